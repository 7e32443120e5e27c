//! Evaluates the conditions of `steadyState` and `abortIf` against the present state.

use probity_proto::v1::*;

use crate::checks::verdict::verdict_label;
use crate::state::State;
use crate::{alerting, slo};

/// Returns the worst verdict among a probe's checks, or unknown if it has none.
pub(crate) fn verdict_of_probe(state: &State, namespace: &str, probe: &str) -> Verdict {
    let verdicts: Vec<Verdict> = crate::checks::of_probe(state, namespace, probe)
        .iter()
        .filter_map(|c| state.checks.get(c))
        .map(|c| c.verdict())
        .collect();
    [Verdict::Down, Verdict::Unknown]
        .into_iter()
        .find(|v| verdicts.contains(v))
        .unwrap_or(if verdicts.is_empty() { Verdict::Unknown } else { Verdict::Up })
}

/// Formats parts per million as a percentage with up to four decimals.
pub(crate) fn percent(ppm: u64) -> String {
    let text = format!("{}.{:04}", ppm / 10_000, ppm % 10_000);
    let text = text.trim_end_matches('0').trim_end_matches('.');
    format!("{text}%")
}

/// Returns whether a condition holds, and a text that describes the present value.
///
/// A limit on spent budget counts only the budget spent during this game day. `spent_before_ppm`
/// returns how much an SLO had already spent when the game day started.
pub(crate) fn holds(
    state: &State,
    namespace: &str,
    condition: &Condition,
    spent_before_ppm: impl Fn(&str) -> u64,
) -> (bool, String) {
    if !condition.probe.is_empty() {
        let now = verdict_of_probe(state, namespace, &condition.probe);
        return (
            now == condition.verdict(),
            format!("probe {} is {}", condition.probe, verdict_label(now)),
        );
    }
    if !condition.alert.is_empty() {
        let firing = alerting::named(state, namespace, &condition.alert)
            .iter()
            .any(|a| a.state() == AlertState::Firing);
        return (
            firing,
            format!(
                "alert {} is {}",
                condition.alert,
                if firing { "firing" } else { "not firing" }
            ),
        );
    }
    if let Some(left) = condition.budget_left_ppm {
        let spent = slo::budget_spent_ppm(state, namespace, &condition.slo).unwrap_or(0);
        let now = 1_000_000u64.saturating_sub(spent);
        return (
            now >= u64::from(left),
            format!("slo {} has {} of its budget left", condition.slo, percent(now)),
        );
    }
    // A maintenance can exclude the bad runs of a game day from the budget. This condition still
    // counts all of them.
    let spent = slo::budget_burnt_ppm(state, namespace, &condition.slo).unwrap_or(0);
    let here = spent.saturating_sub(spent_before_ppm(&condition.slo));
    let limit = u64::from(condition.budget_spent_ppm.unwrap_or(0));
    (
        here >= limit,
        format!("slo {} spent {} of its budget in this game day", condition.slo, percent(here)),
    )
}
