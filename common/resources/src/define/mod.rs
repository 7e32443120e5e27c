//! The language in which the fields of resources are defined.
//!
//! [`fields!`] defines each field once: its key, type, range, default and meaning. A [`Type`] holds
//! both the reader of a value and its [`shape::Shape`], from which `docs/` makes `probity explain`,
//! the reference page and the JSON Schema. So these cannot differ from the parser.
//!
//! A function then converts ("lowers") the fields to a protobuf message, and checks what depends on
//! several values. The compiler warns of a field that this function does not use.

mod collections;
mod field;
mod rules;
mod scalars;
pub(crate) mod shape;
mod value;

pub(crate) use collections::*;
pub(crate) use field::{Field, Here, Object, as_written, fields, ignored, inline, object};
pub(crate) use rules::{Counts, Rule};
pub(crate) use scalars::*;
pub(crate) use value::Type;

pub(crate) use crate::errors::ValidationErrors;
