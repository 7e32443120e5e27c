//! The main chart of a probe: the latency and the runs of each zone, on one time axis.
//!
//! The evaluator's series has individual runs, but it is short, and restarts when a check moves or
//! changes. The history's buckets fill the time before it. A bucket does not say when its runs
//! failed, so the bars are cut at the exact starts and ends of the outages.

mod bands;
mod draw;
mod lanes;
mod pings;
mod source;

pub(crate) use draw::run_chart;
pub(crate) use source::Source;
