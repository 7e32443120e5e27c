//! The stored firings of alerts, with their labels, names and timelines.

pub mod course;
pub(crate) mod episodes;
pub mod firings;
pub(crate) mod labels;
pub(crate) mod named;
pub(crate) mod timeline;
