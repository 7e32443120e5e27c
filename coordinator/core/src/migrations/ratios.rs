//! Marks the ratios that releases up to 0.4.0 may have miscounted. `slo/recount.rs` follows the
//! marks until the leader has read these counts again.

use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;

use crate::state::{State, slos};
use crate::table::{Key, path_key};

pub(super) fn mark_all(state: &mut State) {
    let is_ratio = |spec: &SloSpec| {
        spec.group.is_none()
            && spec.indicator.iter().any(|i| matches!(i.kind, Some(Kind::Ratio(_))))
    };
    let ratios = slos::resolved(state).filter(|(_, spec)| is_ratio(spec));
    let keys: Vec<Key> = ratios.map(|(slo, _)| path_key([&slo.namespace, &slo.name])).collect();
    for key in keys {
        if let Some(feed) = state.ledgers.get_mut(&key).and_then(|ledger| ledger.feed.as_mut()) {
            feed.recount_until_us = feed.read_until_us;
        }
    }
}

/// Marks the ratios of 0.4.0 whose bad events are the total less the good ones.
pub(super) fn mark_differences(state: &mut State) {
    let wholes = slos::resolved(state).filter(|(_, spec)| spec.group.is_none());
    let keys: Vec<Key> = wholes.map(|(slo, _)| path_key([&slo.namespace, &slo.name])).collect();
    for key in keys {
        if let Some(feed) = state.ledgers.get_mut(&key).and_then(|ledger| ledger.feed.as_mut())
            && feed.counting() != Counting::Bad
        {
            feed.is_recount_precaution = feed.recount_until_us == 0;
            feed.recount_until_us = feed.read_until_us;
        }
    }
}
