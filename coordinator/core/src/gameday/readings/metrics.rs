//! The evidence about SLOs that have no probe: those on metrics, and composites.
//!
//! Such an SLO is known only while its source delivers. Its points arrive a step or two after the
//! events, so a game day waits for them before it judges a step.

use std::ops::Range;

use probity_proto::units::HOUR_US;
use probity_proto::v1::*;

use crate::alerting::conditions::watched;
use crate::slo::buckets::{self};
use crate::slo::{self, burn};
use crate::state::State;
use crate::table::path_key;

/// A source sees an event with its next scrape, which this many steps cover.
const SCRAPE_STEPS: u64 = 2;

/// An SLO without a probe.
#[derive(Clone, Copy)]
pub(in crate::gameday) struct Metric<'a> {
    state: &'a State,
    ledger: &'a LedgerRecord,
    spec: &'a SloSpec,
}

/// The subject whose sightings say when such an SLO had data. No alert has an empty rule.
pub(in crate::gameday) fn subject(slo: &str) -> String {
    format!("{slo}/")
}

/// The SLOs without a probe that a plan refers to.
pub(in crate::gameday) fn all<'a>(state: &'a State, plan: &GameDayPlan) -> Vec<Metric<'a>> {
    watched::slos(plan).iter().filter_map(|name| Metric::of(state, &plan.namespace, name)).collect()
}

impl<'a> Metric<'a> {
    /// Finds the SLO with this name.
    pub(in crate::gameday) fn of(
        state: &'a State,
        namespace: &str,
        name: &str,
    ) -> Option<Metric<'a>> {
        let (_, spec) = slo::find(state, namespace, name).filter(|(_, s)| s.probe.is_empty())?;
        Some(Metric { state, ledger: state.ledgers.get(&path_key([namespace, name]))?, spec })
    }

    /// Finds the SLO of an alert, or of a [`subject`].
    pub(in crate::gameday) fn of_subject(
        state: &'a State,
        namespace: &str,
        name: &str,
    ) -> Option<Metric<'a>> {
        let (slo, rule) = name.split_once('/')?;
        let metric = Metric::of(state, namespace, slo)?;
        let policy = slo::policy::of(state, namespace, metric.spec).unwrap_or_default();
        (rule.is_empty() || slo::policy::rule_names(&policy).any(|known| known == rule))
            .then_some(metric)
    }

    pub(in crate::gameday) fn name(&self) -> &'a str {
        &self.ledger.slo
    }

    /// The ledgers that hold the counts, each with its objective.
    pub(in crate::gameday) fn sources(&self) -> Vec<(&'a LedgerRecord, &'a SloSpec)> {
        burn::counted(self.state, self.ledger, self.spec).collect()
    }

    /// Whether the source delivers, and the past is read.
    pub(in crate::gameday) fn is_known(&self) -> bool {
        burn::source_error(self.state, self.ledger, self.spec).is_none()
            && !self.sources().iter().any(|(ledger, _)| slo::partial::of_newest(ledger).is_some())
            && !self.sources().iter().any(|(ledger, _)| slo::impossible::of(ledger).is_some())
            && slo::budget_spent_ppm(self.state, &self.ledger.namespace, self.name()).is_some()
    }

    /// Whether the points cover all events before `until_us`.
    pub(in crate::gameday) fn is_read(&self, until_us: i64) -> bool {
        self.sources().iter().all(|(ledger, _)| {
            let scraped_us =
                until_us.saturating_add_unsigned(SCRAPE_STEPS * buckets::step_us(ledger));
            ledger.feed.as_ref().is_none_or(|feed| {
                feed.read_until_us >= scraped_us.max(until_us.saturating_add_unsigned(feed.late_us))
            })
        })
    }

    /// The longest time that the points need to show an event.
    pub(in crate::gameday) fn lag_us(&self) -> i64 {
        let lag = |(ledger, spec): &(&LedgerRecord, &SloSpec)| {
            let steps = if ledger.feed.is_some() { SCRAPE_STEPS + 3 } else { 0 };
            let late_us = ledger.feed.as_ref().map_or(0, |feed| feed.late_us);
            late_us + steps * buckets::step_us(ledger) + slo::slice_us(spec).unwrap_or(0)
        };
        self.sources().iter().map(lag).max().unwrap_or(0) as i64
    }

    /// Whether each source has counted something in this time.
    pub(in crate::gameday) fn has_counts(&self, from_us: i64, until_us: i64) -> bool {
        self.sources().iter().all(|(ledger, _)| {
            let end_us = buckets::end_us(ledger, self.state.now());
            let counts = buckets::between(ledger, from_us, until_us, end_us);
            counts.good > 0 || counts.bad > 0
        })
    }

    /// Whether the service is back after faults in the time `faults`. Its newest point must have no
    /// more errors than the objective allows, or than twice those of the hour before the faults.
    /// `None` if that point has no events, or can still contain the faults.
    pub(in crate::gameday) fn is_back(&self, faults: Range<i64>) -> Option<bool> {
        let of_source = |(ledger, spec): &(&LedgerRecord, &SloSpec)| {
            let end_us = buckets::end_us(ledger, self.state.now());
            let from_us = match ledger.feed {
                Some(_) => end_us - slo::slice_us(spec).unwrap_or(buckets::step_us(ledger)) as i64,
                None => buckets::ceil(faults.end, buckets::step_us(ledger)),
            };
            let share_ppm = |from_us, until_us| {
                let Bucket { good, bad, .. } = buckets::between(ledger, from_us, until_us, end_us);
                (good + bad > 0).then(|| buckets::scaled(1_000_000, bad, good + bad))
            };
            let before_us = buckets::floor(faults.start, buckets::step_us(ledger));
            let usual_ppm = share_ppm(before_us - HOUR_US as i64, before_us).unwrap_or(0);
            let limit_ppm = slo::budget::allowed_ppm(spec.target_ppm).max(2 * usual_ppm);
            Some(share_ppm(from_us, end_us).filter(|_| from_us >= faults.end)? <= limit_ppm)
        };
        let all: Option<Vec<bool>> = self.sources().iter().map(of_source).collect();
        all.filter(|_| self.is_known()).map(|all| !all.contains(&false))
    }

    /// The share of the budget that was spent since `from_us`.
    pub(in crate::gameday) fn spent_ppm(&self, from_us: i64) -> u64 {
        let time = (from_us, self.state.now());
        burn::burnt_between_ppm(self.state, &self.ledger.namespace, self.name(), time).unwrap_or(0)
    }
}
