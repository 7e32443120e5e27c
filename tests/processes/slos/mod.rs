//! SLOs on probes and on metrics.

mod prometheus;
mod reports;
