//! The first page, and its text for `probity top`.

mod coverage;
pub(crate) mod digest;
pub(crate) mod groups;
mod open_incidents;
pub(crate) mod page;
pub(crate) mod probe_table;
mod recent;
pub(crate) mod triage;
