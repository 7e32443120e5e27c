//! The ticket `ProbityPastOutage`: an outage began and ended while nobody could be told, for
//! example without a quorum. Nothing is left to repair, so it wakes nobody.
//!
//! The ticket is an episode without an alert, because no problem lasts. It stays open for a while:
//! Alertmanager drops an alert that has resolved before its group is sent.

use std::collections::BTreeMap;

use probity_proto::v1::alert_evidence::{PastOutage, Problem};
use probity_proto::v1::*;

use crate::alerting::alerts::catalog::BuiltInAlert;
use crate::alerting::alerts::episodes;
use crate::alerting::recipients::routes::{self, Audience};
use crate::alerting::{AlertSource, HasSource};
use crate::slo;
use crate::state::State;
use crate::table::{Record, pair_prefix};

/// Alertmanager's usual `group_wait`. It drops an alert that ends within this time.
const GROUP_WAIT_US: i64 = 30 * 1_000_000;

/// The outage that an episode reports, if it is such a ticket.
pub(crate) fn outage_of(episode: &EpisodeRecord) -> Option<&PastOutage> {
    let Problem::PastOutage(outage) = episode.evidence.as_ref()?.problem.as_ref()? else {
        return None;
    };
    Some(outage)
}

/// Opens a ticket about the failed runs of a probe, unless one tells of that time already.
pub(crate) fn report(state: &mut State, namespace: &str, probe: &str, runs: &BadRuns) {
    let alert = BuiltInAlert::PastOutage { namespace, probe };
    let prefix = format!("{}#", &*alert.record().key());
    let from_us = state.calendar().date_us(runs.first_us);
    let outage = PastOutage { from_us, until_us: from_us + runs.first_good_us - runs.first_us };
    let overlaps = |o: &PastOutage| o.from_us < outage.until_us && outage.from_us < o.until_us;
    let is_reported = state.episodes.prefix(&prefix).filter_map(outage_of).any(overlaps);
    if is_reported {
        return;
    }
    let found = Problem::PastOutage(outage).into();
    episodes::open(state, &alert.record(), alert.labels(), BTreeMap::new(), found);
}

/// Opens a ticket about an alert that ends before an Alertmanager has accepted it. Other receivers
/// learn of the outage from its resolve, but Alertmanager drops that. The same holds for an alert
/// that has fired on the first part of a backlog, when its outage was over already.
pub(crate) fn report_undelivered(state: &mut State, id: &str) {
    let is_lost = |row: &OutboxRecord| {
        is_failing(row)
            && routes::audience(state, &row.namespace, &row.receiver)
                == Some(Audience::Alertmanager)
    };
    let Some(episode) = state.episodes.get(id).filter(|e| e.rehearsal.is_none()) else { return };
    let was_over = state.now() - episode.fired_at_us < GROUP_WAIT_US
        && episode.outage.is_some_and(|runs| {
            runs.first_good_us.saturating_add_unsigned(runs.interval_us) < episode.fired_at_us
        });
    if !was_over && !state.outbox.prefix(&pair_prefix(id)).any(is_lost) {
        return;
    }
    let probe = match episode.source() {
        AlertSource::Probe { probe, .. } => Some(probe.to_owned()),
        AlertSource::Slo(name) => {
            slo::find(state, &episode.namespace, name).map(|(_, spec)| spec.probe.clone())
        }
        _ => None,
    };
    let runs = episode.outage.filter(|runs| runs.first_good_us > runs.first_us);
    if let Some((probe, runs)) = probe.filter(|probe| !probe.is_empty()).zip(runs) {
        let namespace = episode.namespace.clone();
        report(state, &namespace, &probe, &runs);
    }
}

/// Whether a notification has only failed so far, and is still retried.
pub(crate) fn is_failing(row: &OutboxRecord) -> bool {
    row.delivered_revision == 0 && row.attempts > 0 && !row.given_up
}
