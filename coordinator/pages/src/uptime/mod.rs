//! The report about uptime.

pub(crate) mod report;
