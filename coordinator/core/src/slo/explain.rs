//! Collects the numbers about one SLO: its objective, its remaining budget, and when its rules
//! fire.

use probity_proto::ResourceKind;
use probity_proto::v1::*;

use super::detection_time::with_evidence_us;
use super::{Burn, buckets, burn, detection_time, feed, find, forecast, policy, recency, unit};
use crate::state::alert_source::shown_state;
use crate::state::{State, resource_key};
use crate::table::path_key;

/// The numbers that `slo explain` shows.
#[derive(Debug, Clone)]
pub struct Explain {
    /// The objective, in parts per million.
    pub target_ppm: u32,
    /// The objective's window.
    pub window_us: u64,
    /// The error budget as the duration of a full outage.
    pub budget_us: u64,
    /// The spent share of the budget in parts per million. It is above a million if the SLO has
    /// overspent.
    pub spent_ppm: u64,
    /// The counts over the window, without the excluded outcomes.
    pub window: Burn,
    /// The number of outcomes that do not count against the error budget because of maintenance. It
    /// covers the SLO's whole period, such as 30 days.
    pub excluded: u64,
    /// The alert rules.
    pub rules: Vec<RuleExplain>,
    /// Whether the no-data alert is firing.
    pub no_data: bool,
    /// When the budget is used up if the present outage goes on.
    pub gone_at_us: Option<i64>,
    /// What the counts mean.
    pub unit: CountUnit,
    /// The start of the window, or of the calendar period.
    pub start_us: i64,
    /// The end of the calendar period.
    pub end_us: Option<i64>,
    /// For how much of the window a source had data. For runs: how long the SLO has counted them.
    pub covered_us: u64,
    /// How much of the past is read, in parts per million.
    pub progress_ppm: u64,
    /// Why the source gives no data now.
    pub source_error: Option<String>,
    /// Whether `spent_ppm` is known. If not, it is 0.
    pub is_known: bool,
}

/// One alert rule and its present state.
#[derive(Debug, Clone)]
pub struct RuleExplain {
    /// The rule.
    pub rule: BurnRateRule,
    /// The state of its alert.
    pub state: AlertState,
    /// The time at which the alert entered its current state, by the cluster's clock.
    pub since_us: i64,
    /// Whether the burn rates are not known.
    pub is_unknown: bool,
    /// The burn rate over the long window, in thousandths.
    pub long_burn_milli: u64,
    /// The burn rate over the short window, in thousandths.
    pub short_burn_milli: u64,
    /// The time from the start of a full outage until the rule fires.
    pub full_outage_us: u64,
    /// How many bad runs in the long window make the rule fire, in the unit of the ledger.
    pub failures_to_fire: u64,
}

/// Explains an SLO. Returns `None` if there is no SLO with that name.
pub fn explain(state: &State, namespace: &str, name: &str) -> Option<Explain> {
    let (_, slo) = find(state, namespace, name)?;
    let record = state.ledgers.get(&path_key([namespace, name]))?;
    let policy = policy::of(state, namespace, slo).unwrap_or_default();
    let evidence = policy.evidence.unwrap_or_default().bad_runs;
    let delay_us = recency::delay_us(state, namespace, name, slo);
    let probe =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, &slo.probe));
    let rules = policy
        .rules
        .iter()
        .map(|rule| {
            let alert = state
                .alerts
                .get(&path_key([namespace, name, &rule.name]))
                .cloned()
                .unwrap_or_default();
            let width = policy::bucket_width_us(rule);
            let long = burn::over(state, record, slo, width, rule.long_us);
            let short = burn::over(state, record, slo, width, rule.short_us);
            RuleExplain {
                state: shown_state(&alert),
                since_us: alert.since_us,
                long_burn_milli: long.burn_milli,
                short_burn_milli: short.burn_milli,
                full_outage_us: with_evidence_us(slo, rule, &policy, probe, state.probers.len())
                    + delay_us,
                is_unknown: long.bad.min(short.bad) == 0
                    && burn::is_unknown(state, record, slo, rule),
                failures_to_fire: failures_to_fire(slo, rule, long.planned, evidence),
                rule: rule.clone(),
            }
        })
        .collect();
    let no_data = state
        .alerts
        .get(&path_key([namespace, name, policy::NO_DATA]))
        .is_some_and(|a| a.state() == AlertState::Firing);
    let mut window = burn::window_counts(state, namespace, name).unwrap_or_default();
    let excluded = burn::excluded_counts(state, namespace, name).unwrap_or_default();
    window.good = window.good.saturating_sub(excluded.good);
    window.bad = window.bad.saturating_sub(excluded.bad);
    window.missed = window.missed.saturating_sub(excluded.missed);
    let time = buckets::window(record, state.now());
    let spent_ppm = burn::budget_spent_ppm(state, namespace, name);
    let (covered_us, progress_ppm) = coverage(state, record, slo);
    Some(Explain {
        target_ppm: slo.target_ppm,
        window_us: slo.window_us,
        budget_us: burn::budget_us(state, namespace, name)?,
        spent_ppm: spent_ppm.unwrap_or(0),
        window,
        excluded: excluded.good + excluded.bad + excluded.missed,
        rules,
        no_data,
        gone_at_us: forecast::budget_gone_at_us(state, namespace, name),
        unit: unit(slo),
        start_us: time.as_ref().map_or(state.now(), |time| time.start),
        end_us: time.filter(|_| slo.calendar.is_some()).map(|time| time.end),
        covered_us,
        progress_ppm,
        source_error: burn::source_error(state, record, slo),
        is_known: spent_ppm.is_some(),
    })
}

fn failures_to_fire(slo: &SloSpec, rule: &BurnRateRule, planned: u64, evidence: u32) -> u64 {
    let least = match unit(slo) {
        CountUnit::Runs => evidence,
        CountUnit::MilliEvents => evidence.saturating_mul(1_000),
        CountUnit::Time => 0,
    };
    detection_time::failures_to_fire(slo.target_ppm, rule, planned, least)
}

/// The time of the window that has counts, and the progress of reading it. A composite has the
/// least of its parts.
fn coverage(state: &State, record: &LedgerRecord, slo: &SloSpec) -> (u64, u64) {
    if !slo.parts.is_empty() {
        let parts = burn::parts(state, record, slo).map(|(l, spec, _)| coverage(state, l, spec));
        return parts.reduce(|a, b| (a.0.min(b.0), a.1.min(b.1))).unwrap_or_default();
    }
    let (now, Some(time)) = (state.now(), buckets::window(record, state.now())) else {
        return (0, 0);
    };
    let covered_us = match &record.feed {
        Some(feed) => buckets::between(record, time.start, time.end, feed.read_until_us).planned,
        None => now.abs_diff(time.start.max(record.created_at_us)),
    };
    (covered_us, feed::progress_ppm(state, record, slo))
}
