//! Service level objectives: ledgers of runs or of metrics, error budgets, burn rates, and
//! policies. [`crate::alerting`] decides from these when an alert fires.

pub(crate) mod bad_runs;
pub(crate) mod bad_times;
pub(crate) mod buckets;
pub mod budget;
pub(crate) mod burn;
pub(crate) mod clock_steps;
pub mod detection_time;
mod explain;
pub(crate) mod fault_periods;
pub mod feed;
mod forecast;
pub mod groups;
pub(crate) mod identities;
pub mod impossible;
pub mod late_counts;
pub(crate) mod layout;
pub mod ledger;
pub mod losses;
pub mod objectives;
pub(crate) mod open_events;
mod overlap;
pub mod packing;
pub(crate) mod partial;
pub mod periods;
pub mod policy;
pub(crate) mod recency;
pub(crate) mod recount;
pub(crate) mod references;
mod retention;
pub(crate) mod slices;
mod window_start;

pub use buckets::offset_surplus;
pub(crate) use burn::budget_burnt_ppm;
pub(crate) use burn::budget_us;
pub use burn::{
    Burn, budget_spent_ppm, counts_between, excluded_counts, share_of_budget_ppm, window_counts,
};
pub use explain::{Explain, RuleExplain, explain};
pub use forecast::budget_gone_at_us;
pub use identities::report_labels;
pub use recency::{LATE_US_MAX, READ_DELAY_US, delay_us};
pub use window_start::{Spent, budget_spent_at_most};
pub(crate) use window_start::{budget_spent_for_gate, is_budget_unknown_for_gate};

pub use crate::state::slos::{
    counts_runs, find, objectives_of, of_probe, slice_us, slo_name, split_group, unit,
};
