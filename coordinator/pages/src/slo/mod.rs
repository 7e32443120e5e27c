//! The page, the report and the list of SLOs.

mod budget;
pub(crate) mod list;
pub(crate) mod page;
pub(crate) mod periods;
mod sensitivity;
mod words;
