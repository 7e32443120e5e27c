//! What a burn rate rule needs besides its two rates: sound data, its delay, and enough evidence.

use probity_proto::v1::*;

use super::burn_zones::{self, Extent};
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::regional;
use crate::slo::{self, burn, partial};
use crate::state::State;
use crate::table::path_key;

/// Whether an alert has not fired for the errors in its long window, or has only just fired.
pub(super) fn is_unnotified(alert: &AlertRecord, rule: &BurnRateRule, now: i64) -> bool {
    match alert.state() {
        AlertState::Inactive | AlertState::Pending => true,
        AlertState::Firing => now - alert.since_us < rule.short_us as i64,
        AlertState::CoolingDown => false,
    }
}

/// Whether a source may hide errors from a rule: its data is old, unread or partial.
pub(super) fn is_doubtful(
    state: &State,
    record: &LedgerRecord,
    spec: &SloSpec,
    rule: &BurnRateRule,
) -> bool {
    let mut ledgers = burn::counted(state, record, spec);
    burn::is_unknown(state, record, spec, rule)
        || ledgers.any(|(ledger, _)| partial::touches(ledger, rule.short_us))
}

/// Whether both windows have been over the limit for as long as the rule's delay demands. Doubtful
/// data does not restart the delay, for at most the long window.
pub(super) fn has_waited(
    alert: &mut AlertRecord,
    rule: &BurnRateRule,
    is_over: bool,
    is_doubtful: bool,
    now: i64,
) -> bool {
    if !is_over && is_doubtful && now - alert.failing_since_us < rule.long_us as i64 {
        return false;
    }
    if !is_over || rule.for_us == 0 {
        alert.failing_since_us = 0;
        return is_over;
    }
    if alert.failing_since_us == 0 {
        alert.failing_since_us = now;
    }
    now - alert.failing_since_us >= rule.for_us as i64
}

/// Whether an alert has enough evidence to fire: enough bad runs in total, and enough probers that
/// saw a bad run.
pub(super) fn enough_evidence(
    state: &State,
    record: &LedgerRecord,
    spec: &SloSpec,
    policy: &BurnRatePolicySpec,
    rule: &BurnRateRule,
    long: &burn::Burn,
) -> bool {
    let evidence = policy.evidence.unwrap_or_default();
    let least = match slo::unit(spec) {
        CountUnit::Runs => {
            u64::from(evidence.bad_runs)
                * burn_zones::evidence_factor(state, &record.namespace, spec, rule)
        }
        CountUnit::MilliEvents => u64::from(evidence.bad_runs) * 1_000,
        CountUnit::Time => 0,
    };
    long.bad >= least
        && burn_zones::extent(state, &record.namespace, spec, rule) != Extent::Unproved
}

/// The severity that the alert of a rule has, or would fire with now. It never falls while it
/// fires.
pub(super) fn severity<'a>(
    state: &State,
    record: &LedgerRecord,
    spec: &SloSpec,
    rule: &'a BurnRateRule,
    long: &burn::Burn,
) -> &'a str {
    let alert = state.alerts.get(&path_key([&record.namespace, &record.slo, &rule.name]));
    let extent = || burn_zones::extent(state, &record.namespace, spec, rule);
    let is_ticket = match alert.and_then(|alert| state.episodes.get(&alert.episode)) {
        Some(episode) => {
            regional::is_ticket(episode) && !episode.is_urgent() && extent() != Extent::Enough
        }
        None => long.burn_milli >= rule.burn_rate_milli && extent() == Extent::Few,
    };
    if is_ticket { regional::severity_of(rule.severity_text()) } else { rule.severity_text() }
}
