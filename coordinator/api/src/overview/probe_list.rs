//! Reads data for two web pages. For the overview, it reads one page of the table of probes.
//! For the list of probers, it reads the time of each prober's newest run.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_api::{HealthState, Metadata};
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::admission::Change;
use probity_core::alerting::reach::{self, Answers};
use probity_core::{State, alerting, resource_key, slo};
use probity_pages::{PROBES_PER_PAGE, ProbeRow, ProbeTable};
use probity_proto::severity::is_urgent;
use probity_proto::v1::{Resource, VoterRecord};
use probity_proto::{ResourceKind, lower};

use crate::health::{self, Assessor, Ranked};
use crate::probe::{checks, evaluation};
use crate::read::convert::{seconds_u, text, time};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, fold, run};
use crate::read::owner_texts::display_name;

/// Selects the rows of the table of probes.
#[derive(Debug, Default)]
pub struct RowQuery {
    /// The only status to list.
    pub status: Option<HealthState>,
    /// The number of the page, from 1. A number outside the table means the nearest page.
    pub page: usize,
}

/// Sorts the probes by status, and reads the details of those on one page.
pub(crate) async fn probe_list(
    node: &impl StateReader,
    mut all: Vec<Ranked>,
    query: RowQuery,
) -> Result<ProbeTable, ProposeError> {
    let mut counts = BTreeMap::<HealthState, usize>::new();
    for probe in &all {
        *counts.entry(probe.state.clone()).or_default() += 1;
    }
    all.retain(|probe| query.status.as_ref().is_none_or(|status| *status == probe.state));
    // The latest outage comes first, so that a page of old ones cannot hide it.
    all.sort_by_key(|probe| (probe.state.clone(), Reverse(probe.down_since_us)));
    let pages = all.len().div_ceil(PROBES_PER_PAGE).max(1);
    let page = query.page.clamp(1, pages);
    all.truncate(page * PROBES_PER_PAGE);
    let unread = all.split_off((page - 1) * PROBES_PER_PAGE).into_iter();
    let rows = run(node, Rows { unread, answers: None, rows: Vec::new() }).await?.rows;
    Ok(ProbeTable { status: query.status, page, pages, counts, rows })
}

struct Rows {
    unread: std::vec::IntoIter<Ranked>,
    answers: Option<Answers>,
    rows: Vec<ProbeRow>,
}

impl IncrementalRead for Rows {
    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let answers = self.answers.get_or_insert_with(|| Answers::of(state));
        for ranked in self.unread.by_ref() {
            self.rows.extend(read_row(state, &ranked, answers));
            if !turn.has_time() {
                return false;
            }
        }
        true
    }
}

/// Returns `None` for a probe that was deleted meanwhile.
fn read_row(state: &State, ranked: &Ranked, answers: &Answers) -> Option<ProbeRow> {
    let (namespace, name) = &ranked.key;
    let probe = state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, name))?;
    let spent = slo::of_probe(state, namespace, name)
        .filter_map(|(slo, _)| slo::budget_spent_at_most(state, namespace, &slo.name))
        .max_by_key(|spent| spent.ppm);
    let is_unnotified = alerting::is_unnotified(state, namespace, name);
    let mut row = ProbeRow {
        metadata: Metadata {
            namespace: namespace.clone(),
            name: name.clone(),
            display_name: display_name(probe),
            ..Metadata::default()
        },
        state: ranked.state.clone(),
        targets: ranked.targets,
        targets_down: ranked.targets_down,
        budget_left: spent.map(|spent| 1.0 - spent.ppm as f64 / 1e6),
        is_budget_estimated: spent.is_some_and(|spent| spent.is_estimated),
        is_unnotified,
        can_page: !is_unnotified && can_page(state, probe, answers),
        ..ProbeRow::default()
    };
    if let Some(check) = state.checks.get(&ranked.worst_check) {
        let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
        row.kind = kind.map_or("", |kind| lower::describe(kind).0);
        let health = health::describe(&mut Assessor::default(), state, check);
        row.check = checks::check(state, check, health, evaluation::with_runs(state, check));
        row.interval_seconds = seconds_u(check.interval_us);
        row.problem = state.push_checks.get(&check.check).and_then(|job| text(&job.problem));
    }
    Some(row)
}

fn can_page(state: &State, probe: &Resource, answers: &Answers) -> bool {
    let slos = slo::of_probe(state, &probe.namespace, &probe.name).map(|(slo, _)| slo);
    slos.chain([probe])
        .flat_map(|resource| reach::of_resource(state, &Change::default(), resource, answers))
        .filter(|rule| rule.obstacle.is_none())
        .any(|rule| rule.labels.get("severity").is_some_and(|severity| is_urgent(severity)))
}

/// Reads the planned time of each prober's newest run. Unlike heartbeats, which only the leader
/// has, these times are known to every member.
pub(crate) async fn newest_runs(node: &Node) -> Result<BTreeMap<String, Timestamp>, ProposeError> {
    let see = |all: &mut BTreeMap<String, i64>, _: &State, _: &Live<'_>, voter: &VoterRecord| {
        if all.get(&voter.prober).is_none_or(|newest| *newest < voter.last_at_us) {
            all.insert(voter.prober.clone(), voter.last_at_us);
        }
    };
    let all = fold(node, |state| &state.voters, BTreeMap::new(), see).await?;
    Ok(all.into_iter().filter_map(|(prober, us)| Some((prober, time(us)?))).collect())
}

#[cfg(test)]
mod tests {
    use probity_pages::Search;
    use probity_proto::v1::{CheckRecord, Verdict};
    use probity_rpc::access::Caller;

    use super::*;
    use crate::overview::wall::wall;
    use crate::read::scope::Scope;
    use crate::serve::fixed_state::FixedState;

    /// 10,000 probes, of which the last 60 went down one after the other.
    fn fleet() -> FixedState {
        let mut state = State::new();
        for number in 0..10_000 {
            let verdict = if number < 9_940 { Verdict::Up } else { Verdict::Down };
            state.resources.put(Resource {
                kind: "Probe".to_owned(),
                namespace: "shop".to_owned(),
                name: format!("p{number:04}"),
                ..Resource::default()
            });
            state.checks.put(CheckRecord {
                check: format!("shop/p{number:04}"),
                namespace: "shop".to_owned(),
                probe: format!("p{number:04}"),
                verdict: verdict as i32,
                verdict_since_us: number,
                ..CheckRecord::default()
            });
        }
        FixedState::of(state)
    }

    #[test]
    fn failing_probes_come_before_all_healthy_ones() {
        let node = fleet();
        let scope = Scope::of(&Caller::local(String::new()));
        for (status, page, index, expected) in [
            (None, 0, 0, Some("p9999")),
            (None, 2, 9, Some("p9940")),
            (None, 2, 10, Some("p0000")),
            (None, usize::MAX, 49, Some("p9939")),
            (Some(HealthState::Up), 1, 0, Some("p0000")),
            (Some(HealthState::Paused), 7, 0, None),
        ] {
            let all = FixedState::done(wall(&node, &scope, &Search::default())).ranked;

            let table =
                FixedState::done(probe_list(&node, all, RowQuery { status: status.clone(), page }));

            let name = table.rows.get(index).map(|row| row.metadata.name.as_str());
            assert_eq!(name, expected, "{status:?}, page {page}");
            assert_eq!(table.counts[&HealthState::Down], 60);
        }
    }
}
