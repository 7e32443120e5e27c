//! The burn-rate rules of an SLO: those of its policy, or the defaults from the SRE workbook,
//! chapter 5.

use probity_proto::ResourceKind;
use probity_proto::severity;
use probity_proto::units::{HOUR_US, MINUTE_US};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::state::{State, slos};

/// Name of the rule that fires when too many runs are missing.
pub const NO_DATA: &str = "no-data";

/// Returns the default alert policy, for an SLO that does not name its own. The three burn-rate
/// rules come from chapter 5 of Google's SRE workbook.
pub fn workbook() -> BurnRatePolicySpec {
    let rule = |name: &str, severity: &str, burn_rate_milli, long_us, short_us| BurnRateRule {
        name: name.to_owned(),
        severity_text: severity.to_owned(),
        burn_rate_milli,
        long_us,
        short_us,
        ..BurnRateRule::default()
    };
    BurnRatePolicySpec {
        rules: vec![
            rule("page-1h", severity::PAGE, 14_400, HOUR_US, 5 * MINUTE_US),
            rule("page-6h", severity::PAGE, 6_000, 6 * HOUR_US, 30 * MINUTE_US),
            rule("ticket-3d", severity::TICKET, 1_000, 72 * HOUR_US, 6 * HOUR_US),
        ],
        evidence: Some(Evidence { bad_runs: 2, probers: 2 }),
        no_data: Some(NoDataRule {
            severity_text: severity::TICKET.to_owned(),
            missing_ppm: 500_000,
            for_us: 5 * MINUTE_US,
            ..NoDataRule::default()
        }),
        ..BurnRatePolicySpec::default()
    }
}

/// The width of the buckets from which a rule's burn rates are computed: a twelfth of its short
/// window.
pub(crate) fn bucket_width_us(rule: &BurnRateRule) -> u64 {
    (rule.short_us / 12).max(1)
}

/// The policy of an SLO; `None` if the SLO has alerts turned off.
pub fn of(state: &State, namespace: &str, slo: &SloSpec) -> Option<BurnRatePolicySpec> {
    let named = state.resources.get(&crate::resource_key(
        ResourceKind::BurnRatePolicy.name(),
        namespace,
        &slo.policy,
    ));
    in_force(slo, named)
}

/// Returns the alert policy that applies to an SLO, or `None` if the SLO has alerts turned off.
/// `named` is the policy resource that the SLO refers to. If there is none, the default policy
/// applies.
pub fn in_force(slo: &SloSpec, named: Option<&Resource>) -> Option<BurnRatePolicySpec> {
    if slo.no_alerts {
        return None;
    }
    if let Some(rules) = &slo.rules {
        return Some(*rules.clone());
    }
    match named.and_then(|r| r.spec.as_ref()) {
        Some(Spec::BurnRatePolicy(spec)) => Some(spec.clone()),
        _ => Some(workbook()),
    }
}

/// The rules that read the ledger of an objective: its own, or those of its composite.
pub(crate) fn readers(
    state: &State,
    namespace: &str,
    name: &str,
    slo: &SloSpec,
) -> Vec<BurnRateRule> {
    let whole = slos::find(state, namespace, slos::slo_name(name)).map(|(_, spec)| spec);
    let composite = whole.filter(|spec| !spec.parts.is_empty());
    of(state, namespace, composite.unwrap_or(slo)).unwrap_or_default().rules
}

/// The longest window of the rules that read the ledger of an objective.
pub(crate) fn longest_us(state: &State, namespace: &str, name: &str, slo: &SloSpec) -> u64 {
    readers(state, namespace, name, slo).iter().map(|rule| rule.long_us).max().unwrap_or(0)
}

/// The names of a policy's alerts.
pub(crate) fn rule_names(policy: &BurnRatePolicySpec) -> impl Iterator<Item = &str> {
    let no_data = policy.no_data.iter().filter(|rule| rule.missing_ppm > 0);
    policy.rules.iter().map(|rule| rule.name.as_str()).chain(no_data.map(|_| NO_DATA))
}
