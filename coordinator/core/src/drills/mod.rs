//! Drills: which failures of a probe's target would wake somebody?
//!
//! The real probers run copies of one check, first without a fault and then one for each way to
//! fail. The runs of a copy go into a sandbox: a small state of its own, in which the real code of
//! verdicts, ledgers and alert rules runs. A copy is never in the tables of checks, assignments or
//! alerts, so no count, list or incident has to leave it out.
//!
//! `commands` starts drills, `engine` drives them, `stages` takes one copy to its finding, and
//! `ending` closes a drill. `words` makes the sentences and the lines that close gaps.

mod assignments;
mod chance;
mod commands;
mod ending;
mod engine;
mod forecast;
pub(crate) mod foresight;
mod journeys;
mod modes;
pub mod notices;
mod paging;
mod pings;
mod records;
mod sandbox;
mod stages;
pub mod words;

pub(crate) use assignments::{desired, desired_of, take_row};
pub use commands::choose_probes;
pub(crate) use commands::{abort, on_resources_changed, start, unschedule};
pub(crate) use engine::{advance, next_deadline};
pub use records::{finding_name, is_outdated, mode_name, next_at_us, paged_us, result, wait_us};
