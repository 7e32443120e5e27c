//! What a burn rate rule needs besides its two rates: sound data, its delay, and enough evidence.

use probity_proto::v1::*;

use crate::slo::{self, burn, partial};
use crate::state::State;

/// Whether an alert has not fired for the errors in its long window, or has only just fired.
pub(super) fn is_untold(alert: &AlertRecord, rule: &BurnRateRule, now: i64) -> bool {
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
/// saw a bad run. If a failing target has fewer probers than the policy asks for, that number is
/// enough.
pub(super) fn enough_evidence(
    state: &State,
    record: &LedgerRecord,
    spec: &SloSpec,
    policy: &BurnRatePolicySpec,
    rule: &BurnRateRule,
    long: &burn::Burn,
) -> bool {
    let since = state.now() - rule.long_us as i64;
    let evidence = policy.evidence.unwrap_or_default();
    let found = burn::witnesses(state, &record.namespace, spec, since);
    let wanted = (evidence.probers as usize).min(found.assigned.len());
    let wanted = wanted.min(found.fewest.unwrap_or(wanted));
    let least = match slo::unit(spec) {
        CountUnit::Runs => u64::from(evidence.bad_runs),
        CountUnit::MilliEvents => u64::from(evidence.bad_runs) * 1_000,
        CountUnit::Time => 0,
    };
    long.bad >= least && found.bad.len() >= wanted
}
