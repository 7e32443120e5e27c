//! The read API (docs/reference/api.md): functions from the state to the types of `probity_api`,
//! shared by HTTP, the command line and the web pages. All of them read the state in short pieces
//! (`incremental.rs`), and every list is split into pages (`page.rs`).

mod alerting;
mod fleet;
mod gameday;
pub mod health;
mod incident;
mod monthly;
mod overview;
mod probe;
mod read;
mod resources;
mod serve;
pub mod slo;
mod uptime;

pub use alerting::alerts::receiver;
pub use fleet::zones;
pub use gameday::game_days::{game_day, plan_json};
pub use gameday::scenarios::last_result;
pub use health::evidence::second_looks;
pub use incident::page_data::Incident;
pub use overview::probe_list::RowQuery;
pub use overview::survey::Survey;
pub use overview::wall::{Affected, Wall};
pub use overview::zone_table::TableQuery;
pub use probe::checks::tried_run;
pub use probe::edits::probe_edits;
pub use probe::latest_runs::{CheckRuns, LatestRun};
pub use probe::surroundings;
pub use read::convert::rfc3339;
pub use read::error::ViewError;
pub use read::hidden_keys::with_real_key;
pub use read::incremental::{StateReader, TimeSlice, fold, fold_kind, walk};
pub use read::item::{Item, Listed};
pub use read::large_answers::count_until_sent;
pub use read::named_records::GameDaySearch;
pub use read::owner_texts;
pub use read::page::PageSize;
pub use read::routes::{PREFIX, Route};
pub use read::scope::{Rights, Scope};
pub use read::selector::parse_selector;
pub use resources::change_review;
pub use resources::diff::diff;
pub use serve::answer::{Answer, slot};
pub use serve::boxed::{
    Read, answer, compliance, find_archived_game_day, histories, incident, latest_runs,
    monthly_report, newest_runs, objects, probe_events, probe_list, slo_events, status, survey,
    total, uptime, wall, zone_table,
};
#[cfg(any(test, feature = "fixed-state"))]
pub use serve::fixed_state::FixedState;
pub use serve::request::{may_differ, parameters};
pub use slo::spending;
pub use slo::status::of as slo_status;
pub use slo::verify::source::{MetricSources, Points};
pub use uptime::history;
pub use uptime::report::UptimeQuery;
