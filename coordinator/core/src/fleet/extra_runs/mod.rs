//! Extra runs. An interval says how often to ask while all is well; a check also runs when an
//! answer is needed.
//!
//! The coordinators order one run at a time (`orders.rs`), because only they see all probers of a
//! check. Each result (`results.rs`) leads to the next order, so a prober that loses its connection
//! goes back to its interval. With an hourly probe on two probers, and `downFor: 1m`:
//!
//! | Time | Runs | Need |
//! |---|---|---|
//! | 10:00:00 | the planned run of `a` is bad; `b` follows it, always 5 s later | doubt |
//! | 10:00:30 | both are bad again, and the check is down | pending |
//! | 10:01:00 | the third bad runs fire the alert | outage |
//! | 10:01:30 | then at 10:02, 10:03, 10:04, 10:05:30, and at last every 5 min | outage |
//! | 10:41:00 | both are good | doubt |
//! | 10:41:30 | both are good again, and the alert resolves | outage, until 10:44 |
//!
//! A game day adds a standing order of its own (`gameday/measure/extra_runs.rs`).

pub(super) mod backoff;
mod orders;
mod results;
mod same_host;

pub(crate) use orders::plan;
pub(super) use results::count;
pub(crate) use same_host::recheck_hosts;
