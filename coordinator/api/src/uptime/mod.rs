//! The history of probes, and the report about their uptime.

pub mod history;
pub(crate) mod report;
