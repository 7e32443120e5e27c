//! Counts the rare states in which the product or a judge once went wrong. A pinned seed must still
//! reach its state, or it would pass without testing anything.

use probity_core::alerting::{AlertSource, HasSource};
use probity_core::{State, assign, pair_key};
use probity_proto::check::CheckName;
use probity_proto::v1::*;

use crate::report::Counts;

pub(super) fn count(state: &State, counts: &mut Counts) {
    for alert in state.alerts.iter().filter(|alert| alert.failing_since_us != 0) {
        count_at_alert(state, alert, counts);
    }
    for episode in state.episodes.iter() {
        let Some(runs) = episode.outage else { continue };
        if episode.reported_late {
            counts.add("rare: an outage is over when it is reported");
        }
        let AlertSource::Slo(slo) = episode.source() else { continue };
        let ledgers = state.ledgers.iter().filter(|ledger| ledger.slo == slo);
        let mut periods = ledgers.flat_map(|ledger| &ledger.outages);
        if periods.any(|period| (period.first_us + 1..=period.last_us).contains(&runs.first_us)) {
            counts.add("rare: a burn alert stands for a part of its period");
        }
    }
}

fn count_at_alert(state: &State, alert: &AlertRecord, counts: &mut Counts) {
    let AlertSource::Probe { probe, target } = alert.source() else { return };
    let check = CheckName { namespace: &alert.namespace, probe, target }.to_string();
    for a in assign::of_check(state, &check).filter(|a| a.until_us == 0) {
        let voter = state.voters.get(&pair_key(&check, &a.prober));
        let Some(voter) = voter.filter(|voter| voter.last_reason() == Reason::Good) else {
            continue;
        };
        if alert.state() == AlertState::Pending
            && voter.last_bad_at_us >= alert.failing_since_us
            && voter.last_at_us < alert.since_us
        {
            counts.add("rare: an alert begins after a good run has followed the bad ones");
        }
        if alert.state() == AlertState::Firing
            && voter.last_at_us < alert.failing_since_us
            && state.probers.get(&a.prober).is_some_and(|prober| prober.alive)
        {
            counts.add("rare: a prober that catches up has only good runs from before an alert");
        }
    }
}
