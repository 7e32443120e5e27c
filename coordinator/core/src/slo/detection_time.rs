//! Predicts how a burn-rate rule behaves: how soon it fires in a full outage, how many failures it
//! needs, and whether it can fire at all (SRE workbook, chapter 5).

use probity_proto::v1::resource::Spec;
use probity_proto::v1::{BurnRatePolicySpec, BurnRateRule, Resource, SloSpec};

use super::budget;

/// The error ratio at which a rule fires, in parts per million: burn rate x (1 - objective).
pub fn firing_ratio_ppm(target_ppm: u32, rule: &BurnRateRule) -> u64 {
    budget::allowed_ppm(target_ppm) * rule.burn_rate_milli / 1_000
}

/// The time from the start of a full outage until the rule fires, in microseconds: (1 - objective)
/// x burn rate x long window, and the rule's delay.
pub fn full_outage_us(target_ppm: u32, rule: &BurnRateRule) -> u64 {
    let over_us = u128::from(firing_ratio_ppm(target_ppm, rule)) * u128::from(rule.long_us);
    (over_us / 1_000_000) as u64 + rule.for_us
}

/// [`full_outage_us`] for an SLO. A time slice counts only when it is over, so an outage that
/// begins with a slice takes a whole number of them.
pub fn of_slo_us(slo: &SloSpec, rule: &BurnRateRule) -> u64 {
    let over_us = full_outage_us(slo.target_ppm, rule) - rule.for_us;
    over_us.next_multiple_of(super::slice_us(slo).unwrap_or(1).max(1)) + rule.for_us
}

/// [`of_slo_us`], and the time until the probers have had the bad runs that a policy's `evidence`
/// asks for. `probe` is that of the SLO, and `probers` counts all probers of the cluster.
pub fn with_evidence_us(
    slo: &SloSpec,
    rule: &BurnRateRule,
    policy: &BurnRatePolicySpec,
    probe: Option<&Resource>,
    probers: usize,
) -> u64 {
    let by_rate_us = of_slo_us(slo, rule);
    let Some(Spec::Probe(probe)) = probe.and_then(|probe| probe.spec.as_ref()) else {
        return by_rate_us;
    };
    let each = match &probe.placement {
        Some(placement) if placement.all => probers,
        Some(placement) if placement.count != 0 => probers.min(placement.count as usize),
        Some(_) | None => probers.min(3),
    };
    let runs = (each.max(1) * probe.targets.len().max(1)) as u64;
    let further = policy.evidence.map_or(0, |least| least.bad_runs.saturating_sub(1));
    let by_runs_us = probe.interval_us.saturating_mul(further.into()) / runs + rule.for_us;
    // The first two bad runs are within the error of the estimate.
    if further > 1 && super::counts_runs(slo) { by_rate_us.max(by_runs_us) } else { by_rate_us }
}

/// How many bad runs make the rule fire, given the number of runs planned in its long window.
pub fn failures_to_fire(
    target_ppm: u32,
    rule: &BurnRateRule,
    planned_in_long: u64,
    bad_runs_evidence: u32,
) -> u64 {
    let by_rate = (u128::from(firing_ratio_ppm(target_ppm, rule)) * u128::from(planned_in_long))
        .div_ceil(1_000_000) as u64;
    by_rate.max(u64::from(bad_runs_evidence)).max(1)
}

/// Why a rule can never fire for an objective, and how to fix it: (message, hint).
pub fn never_fires(target_ppm: u32, rule: &BurnRateRule) -> Option<(String, String)> {
    if firing_ratio_ppm(target_ppm, rule) <= 1_000_000 {
        return None;
    }
    let milli = |v: u64| {
        let text = format!("{}.{:03}", v / 1_000, v % 1_000);
        text.trim_end_matches('0').trim_end_matches('.').to_owned()
    };
    let largest = 1_000_000_000 / budget::allowed_ppm(target_ppm).max(1);
    let percent = milli(u64::from(target_ppm) / 10);
    Some((
        format!(
            "can never fire: a burn rate of {} at an objective of {percent}% needs more than 100% \
             bad runs",
            milli(rule.burn_rate_milli)
        ),
        format!(
            "use a burn rate of at most {} for this objective (1 / (1 - objective))",
            milli(largest)
        ),
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn page_1h() -> BurnRateRule {
        super::super::policy::workbook().rules[0].clone()
    }

    #[test]
    fn detection_times_match_the_workbook() {
        for (target_ppm, seconds) in [(990_000, 518), (995_000, 259), (999_000, 51), (999_900, 5)] {
            assert_eq!(full_outage_us(target_ppm, &page_1h()) / 1_000_000, seconds, "{target_ppm}");
        }
    }

    #[test]
    fn page_needs_the_expected_number_of_failures() {
        // (objective, interval in seconds, failures), for one location and without an evidence
        // rule.
        let table = [
            (990_000, 10, 52),
            (990_000, 30, 18),
            (990_000, 60, 9),
            (990_000, 300, 2),
            (999_000, 10, 6),
            (999_000, 30, 2),
            (999_000, 60, 1),
            (999_000, 300, 1),
            (999_900, 10, 1),
            (999_900, 60, 1),
        ];
        for (target_ppm, interval, failures) in table {
            assert_eq!(
                failures_to_fire(target_ppm, &page_1h(), 3_600 / interval, 1),
                failures,
                "{target_ppm} every {interval} s"
            );
        }
    }

    #[test]
    fn rule_that_can_never_fire_is_explained() {
        assert!(never_fires(930_000, &page_1h()).is_some());
        assert!(never_fires(931_000, &page_1h()).is_none());
        let (message, hint) =
            never_fires(900_000, &page_1h()).expect("14.4 x 10% is more than 100%");
        assert_eq!(
            message,
            "can never fire: a burn rate of 14.4 at an objective of 90% needs more than 100% bad \
             runs"
        );
        assert_eq!(hint, "use a burn rate of at most 10 for this objective (1 / (1 - objective))");
    }
}
