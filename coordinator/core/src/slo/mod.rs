//! Service level objectives: ledgers of slots, error budgets, burn rates, and policies.
//! [`crate::alerting`] decides from these when an alert fires.

pub(crate) mod bad_runs;
pub mod budget;
pub(crate) mod burn;
pub mod detection_time;
mod explain;
pub(crate) mod fault_periods;
mod forecast;
pub mod ledger;
pub mod policy;

pub(crate) use burn::budget_burnt_ppm;
pub use burn::{Burn, budget_spent_ppm, excluded_counts, share_of_budget_ppm, window_counts};
pub use explain::{Explain, RuleExplain, explain};
pub use forecast::budget_gone_at_us;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

pub(crate) use crate::state::slos::all;
pub use crate::state::slos::{find, of_probe};

/// Returns the problems of an SLO's rules as (path, message, hint).
pub(crate) fn rule_problems(
    slo: &SloSpec,
    policy: Option<&Resource>,
) -> Vec<(String, String, String)> {
    let spec = match policy.and_then(|r| r.spec.as_ref()) {
        Some(Spec::BurnRatePolicy(spec)) => spec.clone(),
        _ => policy::workbook(),
    };
    let path = if slo.policy.is_empty() {
        "spec.objectives[0].target"
    } else {
        "spec.alertPolicies[0].alertPolicyRef"
    };
    spec.rules
        .iter()
        .filter_map(|rule| {
            let (message, hint) = detection_time::never_fires(slo.target_ppm, rule)?;
            Some((path.to_owned(), format!("rule {:?}: {message}", rule.name), hint))
        })
        .collect()
}
