//! The history of probes, and their uptime.

pub(crate) mod history;
pub(crate) mod report;
