//! The ticket `ProbityPastOutage`: an outage began and ended while nobody could be told, for
//! example without a quorum. Nothing is left to repair, so it wakes nobody.
//!
//! The ticket is an episode without an alert, because no problem lasts. It stays open for a while:
//! Alertmanager drops an alert that has resolved before its group is sent.

use std::collections::BTreeMap;

use probity_proto::severity;
use probity_proto::v1::alert_evidence::{PastOutage, Problem};
use probity_proto::v1::*;

use super::{AlertSource, episodes};
use crate::state::{Rule, State};
use crate::table::path_key;

const RULE: &str = "past-outage";
const OPEN_US: i64 = 15 * 60 * 1_000_000;

fn outage_of(episode: &EpisodeRecord) -> Option<&PastOutage> {
    let Problem::PastOutage(outage) = episode.evidence.as_ref()?.problem.as_ref()? else {
        return None;
    };
    Some(outage)
}

/// Opens a ticket about the failed runs of a probe, unless one tells of that time already.
pub(super) fn report(state: &mut State, namespace: &str, probe: &str, runs: &BadRuns) {
    let source = AlertSource::Probe { probe, target: "" };
    let prefix = format!("{}#", &*path_key([namespace, &source.to_string(), RULE]));
    let from_us = state.calendar().date_us(runs.first_us);
    let outage = PastOutage { from_us, until_us: from_us + runs.first_good_us - runs.first_us };
    let overlaps = |o: &PastOutage| o.from_us < outage.until_us && outage.from_us < o.until_us;
    let is_told = state.episodes.prefix(&prefix).filter_map(outage_of).any(overlaps);
    if is_told || !state.follows(Rule::PastOutageTicket) {
        return;
    }
    let alert = AlertRecord {
        namespace: namespace.to_owned(),
        slo: source.to_string(),
        source: Some(source.record()),
        rule: RULE.to_owned(),
        severity_text: severity::TICKET.to_owned(),
        ..AlertRecord::default()
    };
    let labels = [("alertname", "ProbityPastOutage"), source.label(), ("rule", RULE)];
    let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    episodes::open(state, &alert, labels, BTreeMap::new(), Problem::PastOutage(outage).into());
}

/// The tickets that are open.
pub(crate) fn open(state: &State) -> impl Iterator<Item = &EpisodeRecord> {
    state.episodes.iter().filter(|e| e.resolved_at_us == 0 && outage_of(e).is_some())
}

/// Resolves the tickets that have been open for long enough.
pub(crate) fn resolve_due(state: &mut State) {
    let due = open(state).filter(|episode| episode.fired_at_us + OPEN_US <= state.now());
    for id in due.map(|episode| episode.id.clone()).collect::<Vec<_>>() {
        episodes::resolve(state, &id);
    }
}
