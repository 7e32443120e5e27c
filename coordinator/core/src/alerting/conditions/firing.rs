//! Opens and replaces the episodes of probes and SLOs, and keeps their findings up to date.
//! A game day can claim each new one as its rehearsal.

use std::collections::BTreeMap;

use probity_proto::severity;
use probity_proto::v1::*;

use super::{evidence, findings, rehearsals};
use crate::alerting::alerts::episodes::{self, Found};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::labels::Labels;
use crate::alerting::alerts::observations;
use crate::alerting::outages::{results, subjects};
use crate::state::State;
use crate::table::{Key, Record};

/// Opens an episode for `alert`, and returns its id.
pub(super) fn open(
    state: &mut State,
    alert: &AlertRecord,
    labels: Labels,
    annotations: BTreeMap<String, String>,
    found: Found,
) -> String {
    let id = episodes::open(state, alert, labels, annotations, found);
    rehearsals::claim(state, &id);
    id
}

/// Gives a firing alert a new episode, and returns its id.
pub(crate) fn replace(
    state: &mut State,
    alert: AlertRecord,
    ending: Ending,
    found: Found,
) -> String {
    let id = episodes::replace(state, alert, ending, found);
    rehearsals::claim(state, &id);
    id
}

/// Replaces the episode of an alert whose rule has become urgent, so that its page is routed.
pub(crate) fn follow_severity(state: &mut State, key: &str, severity: &str) {
    let Some(alert) = state.alerts.get(key) else { return };
    let Some(old) = state.episodes.get(&alert.episode) else { return };
    let is_raised = severity::is_urgent(severity) && !old.is_urgent();
    if is_raised && old.is_ongoing() && alert.state() == AlertState::Firing {
        let evidence = AlertEvidence { is_regional: false, ..evidence::renewed(state, old) };
        let found = Found { evidence, outage: old.outage };
        let alert = AlertRecord { severity_text: severity.to_owned(), ..alert.clone() };
        replace(state, alert, Ending::Replaced, found);
    }
}

/// Examines the outages of a check after a second look. Their alerts keep its finding, which people
/// can still read when the incident is over.
pub(crate) fn on_look(state: &mut State, check: &str) {
    let Some(record) = state.checks.get(check) else { return };
    let (keys, target) = (results::keys_of(state, record), evidence::address(record));
    let outages = keys.iter().filter_map(|key| state.outages.get(key));
    let episodes = outages.flat_map(|outage| subjects::present_episodes(state, outage));
    let open: Vec<Key> = episodes.filter(|e| e.resolved_at_us == 0).map(Record::key).collect();
    state.current.outages.extend(keys);
    let (looks, good_zones) = findings::of_check(state, check);
    if looks.is_empty() {
        return;
    }
    for key in open {
        observations::keep_looks(state, &key, &target, &looks, &good_zones);
    }
}
