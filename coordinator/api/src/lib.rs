//! The read API (docs/reference/api.md): functions from the state to the types of `probity_api`,
//! shared by HTTP, the command line and the web pages. All of them read the state in short pieces
//! (`incremental.rs`), and every list is split into pages (`page.rs`).

mod alerts;
mod answer;
mod as_of;
mod boxed;
mod broken_receivers;
pub mod change_review;
mod checks;
mod convert;
mod diff;
mod drills;
mod error;
mod evaluation;
mod evidence;
mod exploration;
#[cfg(any(test, feature = "fixed-state"))]
mod fixed_state;
mod game_day_findings;
mod game_days;
pub mod health;
pub mod history;
mod incident;
mod incident_timeline;
mod incidents;
mod incremental;
mod item;
mod items;
mod kind;
mod large_answers;
mod latest_runs;
mod listing;
mod lists;
mod maintenance;
mod members;
mod overview;
mod overview_answer;
pub mod owner_texts;
mod page;
mod probe_edits;
mod probe_list;
mod problems;
mod read_slots;
mod request;
mod routes;
mod scenarios;
mod scope;
pub mod slos;
mod span_exports;
mod spared;
pub mod spending;
#[cfg(test)]
mod split_reads_tests;
mod status;
pub mod surroundings;
mod survey;
mod timing;
mod totals;
mod triggers;
mod uptime_report;
mod waiting;
pub mod zones;

pub use alerts::receiver;
pub use answer::{Answer, Host, HostWarnings, slot};
pub use boxed::{
    Read, answer, compliance, histories, incident, latest_runs, newest_runs, objects, probe_list,
    status, survey, total, uptime, wall, zone_table,
};
pub use checks::tried_run;
pub use convert::rfc3339;
pub use diff::diff;
pub use error::ViewError;
pub use evidence::second_looks;
#[cfg(any(test, feature = "fixed-state"))]
pub use fixed_state::FixedState;
pub use game_days::{game_day, plan_json};
pub use incident::Incident;
pub use incremental::{StateReader, TimeSlice, fold, fold_kind, walk};
pub use item::{Item, Listed};
pub use large_answers::count_until_sent;
pub use latest_runs::{CheckRuns, LatestRun};
pub use overview::{Affected, Wall};
pub use page::PageSize;
pub use probe_edits::probe_edits;
pub use probe_list::RowQuery;
pub use request::{may_differ, parameters};
pub use routes::{PREFIX, Route};
pub use scenarios::last_result;
pub use scope::{Rights, Scope};
pub use slos::status::of as slo_status;
pub use slos::verify::source::{MetricSources, Points};
pub use survey::Survey;
pub use uptime_report::UptimeQuery;
