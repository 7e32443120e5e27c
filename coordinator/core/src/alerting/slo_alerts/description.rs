//! Writes the alert text of an SLO that burns its budget too fast: what fails, since when, from
//! where, and why.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::reason::Class;
use probity_proto::times::duration;
use probity_proto::v1::*;

use crate::alerting::AlertText;
use crate::alerting::context::{Beginning, Context, Subject};
use crate::alerting::text::{Evidence, next_step};
use crate::slo::burn::{self, Burn};
use crate::slo::policy;
use crate::state::State;
use crate::table::path_key;

/// Maximum number of failure reasons that an alert text names.
const REASONS_MAX: usize = 2;

/// An SLO together with its alert rules, which are in `policy`.
pub(super) struct SloRules {
    pub(super) namespace: String,
    pub(super) name: String,
    pub(super) service: String,
    pub(super) spec: SloSpec,
    pub(super) policy: BurnRatePolicySpec,
}

/// Writes the alert text for an SLO whose `rule` fires. `short` has the counts of the rule's short
/// window.
pub(super) fn describe(
    state: &State,
    slo: &SloRules,
    rule: &BurnRateRule,
    short: &Burn,
) -> AlertText {
    let now = state.now();
    let window_start = now - rule.long_us as i64;
    let witnesses = burn::witnesses(state, &slo.namespace, &slo.spec.probe, window_start);
    let service = if slo.service.is_empty() { &slo.name } else { &slo.service };
    let reasons = common_reasons(&witnesses.reasons);
    // If no run failed, either runs were slower than the SLO allows, or the failure is over.
    let (problem, why) = match (reasons.is_empty(), slo.spec.max_duration_us) {
        (true, max) if max > 0 => ("slow", format!("took longer than {}", duration(max))),
        (true, _) => ("failing", "the runs are good again".to_owned()),
        (false, _) => ("failing", reasons),
    };
    let unit = match slo.spec.unit() {
        SliUnit::Run => "runs",
        SliUnit::Round => "rounds",
    };
    let beginning = beginning(state, slo, rule);
    // Prefer the counts since the failures began. After one minute of full outage, "17 % in the
    // last 5 min" would understate the problem.
    let (recent, recent_us) =
        since_beginning(state, slo, rule, beginning).unwrap_or((*short, rule.short_us));
    let share = (recent.bad * 100 / recent.known().max(1)).clamp(1, 100);
    let subject = Subject {
        namespace: &slo.namespace,
        service: &slo.service,
        source: &slo.name,
        probe: &slo.spec.probe,
        rule: &rule.name,
    };
    let around = beginning.unwrap_or(Beginning { from_us: now, to_us: now });
    let show_runs = format!(
        "`probity describe probe {} -n {}` shows the failed runs",
        slo.spec.probe, slo.namespace
    );
    let evidence = Evidence {
        problem: format!("{service} is {problem}"),
        extent: format!("{share} % of {unit} in the last {}", duration(recent_us)),
        outlook: budget_outlook(state, slo, &recent),
        since_us: beginning.map_or(0, |beginning| beginning.from_us),
        seen_from: seen_from(state, &witnesses.bad, witnesses.assigned.len()),
        why,
        context: Context::around(state, subject, around),
        next_step: next_step(&slo.policy.annotations, show_runs),
        trace_id: burn::traced_bad_run(state, &slo.namespace, &slo.spec.probe, window_start),
    };
    evidence.text(now)
}

/// The most common reasons of bad runs, as text.
pub(crate) fn common_reasons(counts: &BTreeMap<i32, u32>) -> String {
    let mut reasons: Vec<(u32, Reason)> = counts
        .iter()
        .map(|(number, count)| (*count, probity_proto::reason::from_number(*number)))
        .filter(|(_, reason)| reason.class() == Class::Bad)
        .collect();
    // The sort is stable, so equally common reasons stay in the order of their enum numbers.
    reasons.sort_by_key(|(count, _)| std::cmp::Reverse(*count));
    let names: Vec<String> =
        reasons.iter().take(REASONS_MAX).map(|(_, reason)| reason.label()).collect();
    names.join(", ")
}

/// Returns the time bucket in which the SLO's latest outage began. Bad runs belong to one outage as
/// long as the time between them does not exceed the rule's short window.
fn beginning(state: &State, slo: &SloRules, rule: &BurnRateRule) -> Option<Beginning> {
    let width = policy::bucket_width_us(rule);
    let gap = rule.short_us / width;
    let record = state.ledgers.get(&path_key([&slo.namespace, &slo.name]))?;
    let series = record.series.iter().find(|s| s.width_us == width)?;
    let mut first: Option<u64> = None;
    for bucket in series.buckets.iter().rev().filter(|b| b.bad > 0) {
        if first.is_some_and(|later| later - bucket.index > gap) {
            break;
        }
        first = Some(bucket.index);
    }
    let bucket = |index: u64, width: u64| Beginning {
        from_us: (index * width) as i64,
        to_us: ((index + 1) * width) as i64,
    };
    let rough = bucket(first?, width);
    // The series with the narrowest buckets comes first. It may not reach back that far.
    let finest = record.series.first()?;
    let within = |b: &Beginning| rough.from_us <= b.from_us && b.from_us < rough.to_us;
    let mut bad =
        finest.buckets.iter().filter(|b| b.bad > 0).map(|b| bucket(b.index, finest.width_us));
    Some(bad.find(within).unwrap_or(rough))
}

/// Measures an outage that has only just begun. Returns the SLO's slot counts from `beginning`
/// until now, and the length of that period in microseconds.
///
/// Returns `None` if the period is longer than `rule.short_us`, or contains no bad run.
fn since_beginning(
    state: &State,
    slo: &SloRules,
    rule: &BurnRateRule,
    beginning: Option<Beginning>,
) -> Option<(Burn, u64)> {
    let ago = state.now().saturating_sub(beginning?.from_us).max(0) as u64;
    let record = state.ledgers.get(&path_key([&slo.namespace, &slo.name]))?;
    let width = record.series.first()?.width_us;
    let recent = burn::over(state, record, &slo.spec, width, ago.next_multiple_of(width));
    (ago < rule.short_us && recent.bad > 0).then_some((recent, ago))
}

/// Says how long the error budget lasts at the present rate.
fn budget_outlook(state: &State, slo: &SloRules, short: &Burn) -> String {
    let window = duration(slo.spec.window_us);
    let spent = burn::budget_spent_ppm(state, &slo.namespace, &slo.name).unwrap_or(0);
    let left_ppm = 1_000_000u64.saturating_sub(spent);
    if left_ppm == 0 {
        return format!("the {window} budget is spent");
    }
    let left = u128::from(slo.spec.window_us) * u128::from(left_ppm) / 1_000;
    let left = left / u128::from(short.burn_milli.max(1));
    format!("at this rate the {window} budget is gone in {}", duration(left as u64))
}

/// Says how many of the assigned probers see the problem, and in which zones.
pub(crate) fn seen_from(state: &State, bad: &BTreeSet<String>, assigned: usize) -> String {
    let records = bad.iter().filter_map(|name| state.probers.get(name));
    let zones: BTreeSet<&str> =
        records.filter_map(|p| p.labels.get("zone")).map(String::as_str).collect();
    let zones = zones.into_iter().collect::<Vec<_>>().join(", ");
    let place = if zones.is_empty() { zones } else { format!(", in {zones}") };
    format!("{} of {assigned} probers{place}", bad.len())
}
