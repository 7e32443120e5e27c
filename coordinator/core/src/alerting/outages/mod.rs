//! Outages.

pub mod outage;
