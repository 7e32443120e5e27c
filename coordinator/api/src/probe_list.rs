//! Reads data for two web pages. For the list of probes, it reads the probes that match a search.
//! For the list of probers, it reads the time of each prober's newest run.

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_api::Metadata;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::checks::prober_state;
use probity_core::{State, alerting, checks, maintenance, pair_prefix};
use probity_pages::{PROBES_PER_PAGE, ProbeList, ProbeRow, ProbeState, contains_words};
use probity_proto::v1::*;
use probity_proto::{ResourceKind, lower};

use crate::checks::{outage_of, vote};
use crate::convert::time;
use crate::evidence;
use crate::incremental::{fold, fold_kind};
use crate::overview::searched_text;
use crate::scope::Scope;

fn rank_check(check: &CheckRecord) -> ProbeState {
    match check.verdict() {
        Verdict::Down => ProbeState::Down,
        Verdict::Unknown => ProbeState::Unknown,
        Verdict::Up => ProbeState::Up,
    }
}

/// A probe that matches the search. Details are read only for the probes on the requested page.
struct Found {
    rank: ProbeState,
    metadata: Metadata,
    targets: usize,
    worst_check: String,
}

/// Reads a page of the probes that contain all `words` in their names or labels.
pub(crate) async fn probe_list(
    node: &Node,
    scope: &Scope,
    words: String,
    page: usize,
) -> Result<ProbeList, ProposeError> {
    let (scope, wanted) = (scope.clone(), words.clone());
    let see = move |all: &mut Vec<Found>, state: &State, _: &Live<'_>, probe: &Resource| {
        let shown = || crate::owner_texts::display_name(probe).map(|name| name.to_string());
        let matches = || {
            wanted.is_empty()
                || contains_words(&[&searched_text(probe), &shown().unwrap_or_default()], &wanted)
        };
        if scope.may_read(&probe.namespace) && matches() {
            all.push(rank_probe(state, probe));
        }
    };
    let mut all = fold_kind(node, ResourceKind::Probe, Vec::new(), see).await?;
    all.sort_by_key(|found| found.rank);
    let count = |rank| all.iter().filter(|found| found.rank == rank).count();
    let (total, up, down) = (all.len(), count(ProbeState::Up), count(ProbeState::Down));
    let page = page.min(total.div_ceil(PROBES_PER_PAGE)).max(1);
    let shown: Vec<_> = all.drain((page - 1) * PROBES_PER_PAGE..).take(PROBES_PER_PAGE).collect();
    let rows = node.query(|state, _| shown.into_iter().map(|found| row(state, found)).collect());
    Ok(ProbeList { words, page, total, up, down, rows: rows.await?, ..ProbeList::default() })
}

fn rank_probe(state: &State, probe: &Resource) -> Found {
    let Resource { namespace, name, .. } = probe;
    let mut targets = 0;
    let checks = checks::records_of_probe(state, namespace, name).inspect(|_| targets += 1);
    let is_standby =
        |c: &CheckRecord| c.verdict() == Verdict::Down && alerting::is_standby(state, c);
    let worst = checks.filter(|check| !is_standby(check)).min_by_key(|check| {
        (
            rank_check(check),
            std::cmp::Reverse(super::checks::severity(&(check.verdict(), check.verdict_since_us))),
        )
    });
    let rank = match maintenance::pause_of(state, namespace, name) {
        Some(_) => ProbeState::Paused,
        None => worst.map_or(ProbeState::Unknown, rank_check),
    };
    let metadata = Metadata {
        namespace: namespace.clone(),
        name: name.clone(),
        display_name: crate::owner_texts::display_name(probe),
        ..Metadata::default()
    };
    Found {
        rank,
        metadata,
        targets,
        worst_check: worst.map(|c| c.check.clone()).unwrap_or_default(),
    }
}

fn row(state: &State, found: Found) -> ProbeRow {
    let Found { rank, metadata, targets, worst_check } = found;
    let row = ProbeRow { metadata, state: rank, targets, ..ProbeRow::default() };
    let Some(check) = state.checks.get(&worst_check) else { return row };
    let kind = check.spec.as_ref().and_then(|spec| spec.kind.as_ref());
    let (kind, target) = kind.map(lower::describe).unwrap_or_default();
    let prefix = pair_prefix(&check.check);
    let voter = state
        .voters
        .prefix(&prefix)
        .min_by_key(|voter| prober_state::status(voter) != check.verdict());
    let voter = voter.map(vote);
    let outage = outage_of(state, check).map(evidence::outage);
    ProbeRow { since: time(check.verdict_since_us), outage, kind, target, voter, ..row }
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
