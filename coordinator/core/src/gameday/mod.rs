//! Runs game days. A game day is one run of a scenario. It is a state machine that depends only on
//! the replicated state.
//!
//! The phases are: steady -> steps -> undoing -> settling -> ended. Each step waits, injects its
//! faults, keeps them in force for a while, and withdraws them.
//!
//! Each folder uses only those after it: `plan`, `run`, `result`, `measure`, `faults`, `readings`.
//! The files beside them stand below all folders.
//!
//! An abort or a halt moves a game day from any phase to undoing. Reaching `maxDuration` during the
//! steps counts as an abort. After an abort or a halt, the game day skips settling.
//! After an abort, it stays in the undo phase until its `closing_checks` have run.
//!
//! When a game day ends, all of its faults have been withdrawn. Each fault also ends by itself, at
//! `notAfter` or when its lease expires (rules R4, R5).

mod clocks;
mod faults;
mod measure;
mod plan;
mod readings;
mod record;
mod result;
mod run;
mod timeline;
mod traces;

pub use faults::commands::OBSERVER_LEASE_US;
pub(crate) use faults::on_reports;
pub use faults::{ramps, roles};
pub use measure::explore::first_try;
pub use measure::lanes;
pub(crate) use measure::{extra_runs, run_evidence};
pub use plan::precision::hold_for_max_errors_us;
pub use plan::{launch, preview};
pub use readings::external::{pod_labels_source, promql_conditions, ready_groups};
pub use readings::names::{probe_of_alert, unknown_alerts};
pub use record::{LEASE_US, RUNNING_MAX, running};
pub use result::report::tested_ppm;
pub(crate) use run::engine::{
    abort, abort_for_upgrade, advance, mark_cut_by_upgrade, next_deadline, on_halt,
};
pub(crate) use run::external_answers::on_external_alerts;
pub(crate) use run::people::note;
pub use run::retention::{add_late_note, open_archived};
pub(crate) use run::sick_probers;
pub use run::turns;
pub(crate) use traces::{trace_of_check, traceparent};
