//! The long reads of a member, for other crates.
//!
//! A generic or async function is compiled in the crate that uses it. These functions are neither,
//! so a change of a server does not compile the reads again.

use std::collections::BTreeMap;
use std::pin::Pin;

use jiff::Timestamp;
use probity_api::{self as wire, Compliance, History, List, Status};
use probity_coordinator_node::{Node, ProposeError};
use probity_core::account::AccountView;
use probity_pages::{ProbeTable, Search};

use crate::health::Ranked;
use crate::overview::probe_list::RowQuery;
use crate::overview::zone_table::{self, TableQuery};
use crate::slo::compliance::Asked;
use crate::uptime::history::{HistoryOf, Period};
use crate::uptime::report;
use crate::uptime::report::UptimeQuery;
use crate::{Answer, Incident, Item, MetricSources, PageSize, Scope, Survey, ViewError, Wall};

/// A read in progress.
pub type Read<'a, T> = Pin<Box<dyn Future<Output = Result<T, ProposeError>> + Send + 'a>>;

/// Answers a path of the API with JSON. A list ends at `whole`.
pub fn answer<'a>(
    node: &'a Node,
    host: Option<&'a dyn MetricSources>,
    path: &'a str,
    scope: &'a Scope,
    whole: PageSize,
) -> Read<'a, Result<Answer, ViewError>> {
    Box::pin(crate::serve::answer::answer(node, host, path, scope, whole))
}

/// Reads the objects at a path of the API.
pub fn objects<'a>(
    node: &'a Node,
    path: &'a str,
    scope: &'a Scope,
) -> Read<'a, Result<wire::Page<Item>, ViewError>> {
    Box::pin(crate::serve::answer::objects(node, path, scope))
}

/// Reads the history of each probe.
pub fn histories(node: &Node, probes: Vec<HistoryOf>, period: Period) -> Read<'_, Vec<History>> {
    Box::pin(crate::uptime::history::histories(node, probes, period))
}

/// Reads one page of the probes that [`wall()`] has found.
pub fn probe_list(node: &Node, all: Vec<Ranked>, query: RowQuery) -> Read<'_, ProbeTable> {
    Box::pin(crate::overview::probe_list::probe_list(node, all, query))
}

/// Reads when each prober last ran a check.
pub fn newest_runs(node: &Node) -> Read<'_, BTreeMap<String, Timestamp>> {
    Box::pin(crate::overview::probe_list::newest_runs(node))
}

/// Reads whether SLOs have met their targets.
pub fn compliance<'a>(
    node: &'a Node,
    scope: &'a Scope,
    asked: Asked,
) -> Read<'a, Result<wire::Answer<List<Compliance>>, ViewError>> {
    Box::pin(crate::slo::compliance::list(node, scope, asked))
}

/// Finds a game day in the archive. The caller checks the rights in its namespace.
pub fn find_archived_game_day<'a>(
    node: &'a Node,
    namespace: &'a str,
    name: &'a str,
) -> Read<'a, Result<(), ViewError>> {
    Box::pin(
        async move { Ok(crate::serve::past::game_day(node, namespace, name).await?.map(drop)) },
    )
}

/// Reads what happened around a probe. The caller checks the right to read its namespace.
pub fn probe_events(
    node: &Node,
    scope: Scope,
    namespace: String,
    name: String,
) -> Read<'_, probity_pages::surroundings::Surroundings> {
    Box::pin(crate::probe::surroundings::read(node, scope, namespace, name))
}

/// Reads what happened around an objective. The caller checks the right to read its namespace.
pub fn slo_events<'a>(
    node: &'a Node,
    scope: &'a Scope,
    namespace: String,
    name: String,
) -> Read<'a, probity_pages::surroundings::Surroundings> {
    Box::pin(crate::slo::events::read(node, scope, namespace, name))
}

/// Reads the health of the cluster. The caller may reuse a recent survey.
pub fn status<'a>(
    node: &'a Node,
    scope: &'a Scope,
    survey: Read<'a, Survey>,
) -> Read<'a, wire::Answer<Status>> {
    Box::pin(crate::overview::totals::status(node, scope, survey))
}

/// Reads the costly part of [`status()`].
pub fn survey<'a>(node: &'a Node, scope: &'a Scope) -> Read<'a, Survey> {
    Box::pin(crate::overview::totals::survey(node, scope))
}

/// Sums up the runs of all checks at the time `t`.
pub fn total(node: &Node, t: i64) -> Read<'_, AccountView> {
    Box::pin(crate::overview::totals::total(node, t))
}

/// Reads the verdict and the latest runs of each check.
pub fn latest_runs(node: &Node) -> Read<'_, Vec<crate::CheckRuns>> {
    Box::pin(crate::probe::latest_runs::read(node))
}

/// Reads the overview of the probes that match a search.
pub fn wall<'a>(node: &'a Node, scope: &'a Scope, search: &'a Search) -> Read<'a, Wall> {
    Box::pin(crate::overview::wall::wall(node, scope, search))
}

/// Reads what the page of an incident shows.
pub fn incident<'a>(
    node: &'a Node,
    scope: &'a Scope,
    namespace: String,
    number: u64,
) -> Read<'a, Result<Incident, ViewError>> {
    Box::pin(crate::incident::page_data::incident(node, scope, namespace, number))
}

/// Reads one page of the table of checks and zones.
pub fn zone_table<'a>(
    node: &'a Node,
    scope: &'a Scope,
    query: TableQuery,
) -> Read<'a, wire::Answer<wire::ZoneTable>> {
    Box::pin(zone_table::read(node, scope, query))
}

/// Adds the SLOs and the incidents to the uptime that `query` has given.
pub fn monthly_report<'a>(
    node: &'a Node,
    scope: &'a Scope,
    query: UptimeQuery,
    uptime: wire::UptimeReport,
) -> Read<'a, Result<wire::MonthlyReport, ViewError>> {
    Box::pin(crate::monthly::complete(node, scope, query, uptime))
}

/// Reads one page of the report about a month's uptime.
pub fn uptime<'a>(
    node: &'a Node,
    scope: &'a Scope,
    query: UptimeQuery,
) -> Read<'a, Result<wire::Answer<wire::UptimeReport>, ViewError>> {
    Box::pin(report::read(node, scope, query))
}
