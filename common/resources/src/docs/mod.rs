//! Makes `probity explain`, the reference page and the JSON Schema from the definitions of fields.

mod explain;
mod rows;
mod schema;
mod structural;

pub use explain::{FieldDoc, explain, explain_in};
pub use rows::reference;
pub use schema::json_schema;
pub(crate) use structural::schema_of;
pub use structural::structural_schema;
