//! Decides whether one check is failing, and in which zones.
//!
//! Runs change the vote of a prober (`prober`), votes change the state of a zone (`zone`), and the
//! zones give the verdict (`threshold`, `check`). `alert` and `recurrence` decide when `downFor`
//! is met. The crate has no dependencies and sees neither names nor other checks, so no guess about
//! a cause can change its result (rule R20). The core stores the state, and supplies the inputs.
//! `series` packs the latest runs. `periods` says what happened, and decides nothing: it makes
//! periods from the streaks of all probers (`streak`), and the failures of each zone (`failure`).

pub mod alert;
mod check;
mod explain;
mod failure;
pub mod periods;
mod prober;
pub mod recurrence;
pub mod series;
mod streak;
mod threshold;
mod verdict;
mod zone;

pub use check::Vote;
pub use explain::Explanation;
pub use prober::{MISSED_RUNS_MAX, Outcome, ProberState, Streaks, VoteRule};
pub use threshold::{Fleet, Pattern, Unit};
pub use verdict::Verdict;
pub use zone::{Zone, probers_needed};
