//! The overview's table of all probes. Failing probes come first, so they are on its first page.

mod model;
mod rounds;
mod row;
mod section;

pub use model::{PROBES_PER_PAGE, ProbeRow, ProbeTable};
pub(crate) use section::probe_table;
