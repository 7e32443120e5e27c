//! Incidents, with their timelines.

pub(crate) mod incidents;
pub(crate) mod lookup;
pub(crate) mod packer;
pub(crate) mod page_data;
mod timeline;
