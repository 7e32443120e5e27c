//! The page of an incident, and the list of incidents.

mod advice;
mod affected;
mod head;
pub(crate) mod list;
mod looks;
pub(crate) mod page;
mod timeline;
mod view;
