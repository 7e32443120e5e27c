//! Adds the SLOs and the longest incidents to the uptime of a month.
//!
//! An incident can span teams, so the report shows only its alerts about the selected probes and
//! SLOs. These are selected by their present labels, or by those at their deletion.

use std::cmp::Reverse;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use probity_api::{Answer, MonthlyReport, ReportedIncident, UptimeReport};
use probity_coordinator_node::{Live, ProposeError, dates};
use probity_core::State;
use probity_core::alerting::incidents::{Incident, all, archive};
use probity_core::history::archive::Names;
use probity_proto::ResourceKind;
use probity_proto::times::DAY_US;
use probity_proto::v1::{IdentityRecord, LedgerRecord, Resource};

use crate::incident::incidents;
use crate::read::error::ViewError;
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, fold, fold_kind, run};
use crate::read::named_records::IncidentSearch;
use crate::read::scope::Scope;
use crate::read::selector::selects;
use crate::slo::compliance::{self, Asked};
use crate::uptime::report::{self, UptimeQuery};

/// The report lists this many incidents.
const INCIDENTS_MAX: usize = 10;
/// The archive dates an incident by its first alert, which can fire this long after the outage.
const ALERT_DELAY_US_MAX: i64 = 3 * DAY_US;

/// Reads one page of the report, limited to what `scope` may see.
pub(crate) async fn read(
    node: &impl StateReader,
    scope: &Scope,
    query: UptimeQuery,
) -> Result<Result<Answer<MonthlyReport>, ViewError>, ProposeError> {
    let Answer { as_of, body: uptime } = match report::read(node, scope, query.clone()).await? {
        Ok(answer) => answer,
        Err(rejected) => return Ok(Err(rejected)),
    };
    let found = if query.from.as_deref().is_none_or(str::is_empty) {
        complete(node, scope, query, uptime).await?
    } else {
        Ok(MonthlyReport { uptime, ..MonthlyReport::default() })
    };
    Ok(found.map(|body| Answer { as_of, body }))
}

/// Adds the SLOs and the incidents to the uptime that `query` has given.
pub(crate) async fn complete(
    node: &impl StateReader,
    scope: &Scope,
    query: UptimeQuery,
    uptime: UptimeReport,
) -> Result<Result<MonthlyReport, ViewError>, ProposeError> {
    let month = probity_api::parse_month(&uptime.month).unwrap_or_default();
    let asked = Asked {
        namespace: query.namespace.clone(),
        selector: query.selector.clone(),
        month: Some(month),
        ..Asked::default()
    };
    let slos = match compliance::list(node, scope, asked).await? {
        Ok(answer) => answer.body,
        Err(rejected) => return Ok(Err(rejected)),
    };
    let names = Arc::new(select_names(node, scope.clone(), query).await?);
    let month_us = log_times(month, &uptime.time_zone);
    let searched_us = month_us.start..month_us.end.saturating_add(ALERT_DELAY_US_MAX);
    let longest = Longest { month_us, found: Vec::new() };
    // The state comes first, so that an incident that moves during the read is still found.
    let Recent { names, longest, .. } =
        run(node, Recent { names, next_number: 0, longest }).await?;
    let look = move |state: &State, _: &Live<'_>| IncidentSearch::new(state, names, searched_us);
    let search = node.read_state("api::monthly", look).await?;
    let see = |longest: &mut Longest, state: &State, incident: &Incident<'_>| {
        longest.add(state, incident);
        ControlFlow::Continue(())
    };
    let (longest, missing_files) = search.fold(node, longest, see).await?;
    Ok(Ok(MonthlyReport {
        uptime,
        slos: slos.items,
        has_more_slos: slos.next.is_some(),
        incidents: longest.found.into_iter().map(|(_, incident)| incident).collect(),
        lacks_incidents: missing_files > 0,
    }))
}

fn log_times(month: Date, time_zone: &str) -> Range<i64> {
    let zone = TimeZone::get(time_zone).unwrap_or(TimeZone::UTC);
    let [start_us, end_us] = [month, month.saturating_add(1.month())].map(|day| {
        dates::log_us(zone.to_timestamp(day.into()).unwrap_or(Timestamp::MAX).as_microsecond())
    });
    start_us..end_us
}

/// The names of the probes and SLOs of a report.
struct Selected {
    scope: Scope,
    query: UptimeQuery,
    names: Names,
}

impl Selected {
    fn add(&mut self, state: &State, kind: ResourceKind, namespace: &str, name: &str) {
        let Selected { scope, query, names } = self;
        if scope.may_read(namespace) && query.namespace.as_deref().is_none_or(|n| n == namespace) {
            let subject = format!("{}/{name}", kind.name());
            names.add(state, namespace, &subject);
        }
    }
}

async fn select_names(
    node: &impl StateReader,
    scope: Scope,
    query: UptimeQuery,
) -> Result<Names, ProposeError> {
    let selected = Selected { scope, query, names: Names::default() };
    let see = |selected: &mut Selected, state: &State, _: &Live<'_>, probe: &Resource| {
        if selects(&selected.query.selector, &probe.labels) {
            selected.add(state, ResourceKind::Probe, &probe.namespace, &probe.name);
        }
    };
    let selected = fold_kind(node, ResourceKind::Probe, selected, see).await?;
    let see = |selected: &mut Selected, state: &State, _: &Live<'_>, old: &IdentityRecord| {
        if old.deleted_at_us != 0 && selects(&selected.query.selector, &old.labels) {
            selected.add(state, ResourceKind::Probe, &old.namespace, &old.probe);
        }
    };
    let selected = fold(node, |state| &state.identities, selected, see).await?;
    let see = |selected: &mut Selected, state: &State, _: &Live<'_>, ledger: &LedgerRecord| {
        if compliance::has_labels(state, ledger, &selected.query.selector) {
            selected.add(state, ResourceKind::Slo, &ledger.namespace, &ledger.slo);
        }
    };
    Ok(fold(node, |state| &state.ledgers, selected, see).await?.names)
}

/// The longest incidents so far.
struct Longest {
    month_us: Range<i64>,
    /// Each with the time from its start to its end, the longest first.
    found: Vec<(i64, ReportedIncident)>,
}

impl Longest {
    /// Replaces an incident with the same number.
    fn add(&mut self, state: &State, incident: &Incident<'_>) {
        let Some(outage) = incident.outage(state) else { return };
        let length_us = outage.end_us - outage.start_us;
        let is_shorter = self.found.get(INCIDENTS_MAX - 1).is_some_and(|last| length_us < last.0);
        if is_shorter || outage.start_us >= self.month_us.end || outage.end_us < self.month_us.start
        {
            return;
        }
        let listed = incidents::listed(state, incident).status;
        let reported = ReportedIncident {
            namespace: incident.lead().namespace.clone(),
            number: listed.number,
            headline: listed.headline,
            display_headline: listed.display_headline,
            outage: listed.outage.unwrap_or_default(),
        };
        self.found.retain(|(_, old)| old.number != reported.number);
        self.found.push((length_us, reported));
        self.found.sort_by_key(|(length_us, one)| (Reverse(*length_us), one.number));
        self.found.truncate(INCIDENTS_MAX);
    }
}

/// Reads the incidents that the state has.
struct Recent {
    names: Arc<Names>,
    next_number: u64,
    longest: Longest,
}

impl IncrementalRead for Recent {
    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let unread = all(state).split_off(&self.next_number);
        // Grouping the alerts of a storm can use up the slice, so the incidents get a new one.
        *turn = TimeSlice::begin();
        for (number, whole) in unread {
            if let Some(own) = whole.part(|one| archive::is_about(state, one, &self.names)) {
                self.longest.add(state, &own);
            }
            self.next_number = number + 1;
            if !turn.has_time() {
                return false;
            }
        }
        true
    }
}
