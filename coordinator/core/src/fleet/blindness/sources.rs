//! Finds the SLOs that are blind because their source gives no data (rule R17).
//!
//! They join the alert for blind checks, so a source with a hundred SLOs sends one page.
//!
//! A `raw` or threshold query without a value still counts as data while its series exist.

use std::collections::BTreeMap;

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use crate::alerting::built_in::blind;
use crate::checks::recency;
use crate::slo::{self, burn, feed};
use crate::state::State;
use crate::table::{Key, Record, path_key};

/// The wait begins when the newest data is this old.
const AGE_US: i64 = slo::LATE_US_MAX;
/// The watch time until people are told. After a stop of the cluster, the leader reads in it.
const WAIT_US: i64 = 2 * MINUTE_US;

pub(super) fn need_rounds(state: &State) -> bool {
    !state.blind_slos.is_empty() || feed::with_source(state).next().is_some()
}

/// Decides for each objective on metrics whether it is blind. `round_us` names the round.
pub(super) fn examine(state: &mut State, round_us: i64) {
    let found: BTreeMap<Key, Unseen> =
        feed::with_source(state).filter_map(|(slo, spec)| unseen(state, slo, spec)).collect();
    let ended = state.blind_slos.iter().map(Record::key).filter(|key| !found.contains_key(key));
    for key in ended.collect::<Vec<_>>() {
        if let Some(record) = state.blind_slos.remove(&key).and_then(|slo| slo.blind) {
            blind::leave(state, &record);
        }
    }
    let now = recency::now(state);
    for (key, Unseen { why, is_new }) in found {
        let known = state.blind_slos.get(&key).and_then(|slo| slo.blind.clone());
        let mut record = known.clone().unwrap_or_else(|| BlindCheckRecord {
            check: key.to_string(),
            cause: BlindCause::Source.into(),
            since_us: if is_new { now } else { now - AGE_US },
            tell_at_us: now + WAIT_US + if is_new { AGE_US } else { 0 },
            ..BlindCheckRecord::default()
        });
        record.error = why;
        blind::tell_of_slo(state, &mut record, is_new, round_us);
        if known.as_ref() != Some(&record) {
            state.blind_slos.put(BlindSloRecord { blind: Some(record) });
        }
    }
}

struct Unseen {
    why: String,
    /// Whether the objective has never had data.
    is_new: bool,
}

fn unseen(state: &State, slo: &Resource, spec: &SloSpec) -> Option<(Key, Unseen)> {
    let key = path_key([&slo.namespace, &slo.name]);
    let ledger = state.ledgers.get(&key)?;
    let feed = ledger.feed.as_ref()?;
    let seen_us = feed.seen_until_us.max(feed.data_until_us);
    // A slice is read when it is over, and a long one up to five minutes later.
    let slice_us = slo::slice_us(spec).unwrap_or(0) as i64;
    if state.now() - seen_us <= AGE_US + slice_us + (slice_us / 24).min(5 * MINUTE_US) {
        return None;
    }
    let why = burn::source_error(state, ledger, spec)?;
    Some((key, Unseen { why, is_new: seen_us == 0 }))
}
