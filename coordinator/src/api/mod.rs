//! The read API (docs/reference/api.md): functions from the state to the types of `probity_api`,
//! shared by HTTP, the command line and the web pages. All of them read the state in short pieces
//! (`incremental.rs`), and every list is split into pages (`page.rs`).

mod alerts;
mod answer;
mod as_of;
mod broken_receivers;
mod checks;
mod convert;
mod diff;
mod drills;
mod error;
mod evidence;
mod exploration;
#[cfg(any(test, feature = "fuzz"))]
mod fixed_state;
mod game_day_findings;
mod game_days;
pub(crate) mod history;
mod incident;
mod incident_timeline;
mod incidents;
mod incremental;
mod item;
mod items;
mod kind;
mod large_answers;
mod listing;
mod lists;
mod maintenance;
mod members;
mod overview;
mod overview_answer;
mod page;
mod probe_edits;
mod probe_list;
mod problems;
mod read_slots;
mod request;
mod routes;
mod scenarios;
mod scope;
pub(crate) mod slos;
mod span_exports;
mod spared;
pub(crate) mod spending;
#[cfg(test)]
mod split_reads_tests;
mod status;
pub(crate) mod surroundings;
mod survey;
pub(crate) mod timing;
mod totals;
mod waiting;

pub(crate) use alerts::receiver;
pub(crate) use answer::{Answer, answer, answer_with, objects, slot};
pub(crate) use checks::detail as run_detail;
pub(crate) use convert::rfc3339;
pub(crate) use diff::diff;
pub(crate) use error::ViewError;
pub(crate) use evidence::second_looks;
#[cfg(any(test, feature = "fuzz"))]
pub(crate) use fixed_state::FixedState;
pub(crate) use game_days::{game_day, plan_json};
pub(crate) use incident::{Incident, incident};
pub(crate) use incremental::{TimeSlice, fold, fold_kind, walk};
pub(crate) use item::{Item, Listed};
pub(crate) use large_answers::count_until_sent;
pub(crate) use overview::{Troubled, Wall, wall};
pub(crate) use page::PageSize;
pub(crate) use probe_edits::probe_edits;
pub(crate) use probe_list::{newest_runs, probe_list};
pub(crate) use request::{may_differ, parameters};
pub(crate) use routes::{PREFIX, Route};
pub(crate) use scope::{Rights, Scope};
pub(crate) use slos::status::of as slo_status;
pub(crate) use slos::verify::source::{MetricSources, Points};
pub(crate) use survey::Survey;
pub(crate) use totals::{status, survey, total, verdicts};
