//! Evaluates `slowerThan` in each zone that was once fast, so that a far zone neither fires the
//! rule nor hides a slow one.
//!
//! Only the slow runs are counted by zone, so a healthy check needs no further memory. A zone has
//! its probers' share of all runs.

use probity_proto::v1::*;

use super::evidence::{self, Counted, Evidence};
use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::zones::record;
use crate::slo::ledger::NEVER;
use crate::state::State;

/// The runs of each zone in the window of a rule.
pub(crate) struct SlowZones<'a> {
    state: &'a State,
    rule: &'a SlowerThan,
    evaluation: Evaluation<'a>,
    /// One for each counted zone.
    counts: Vec<Counted>,
}

impl<'a> SlowZones<'a> {
    /// `None` if the runs of the check are judged together.
    pub(crate) fn of(state: &'a State, check: &str, rule: &'a SlowerThan) -> Option<SlowZones<'a>> {
        let evaluation = Some(Evaluation::of(state, check)).filter(Evaluation::has_zones)?;
        let runs = evidence::runs_of(state.check_alerts.get(check)?, rule)?;
        let together = evidence::count_slow(state, check, rule);
        let slow_in = |series| evidence::count_window(state, series).slow;
        // Releases up to 0.4.0 have counted slow runs without their zones.
        if runs.zones.values().map(slow_in).sum::<u64>() < together.slow {
            return None;
        }
        let probers = evaluation.voters.len().max(1) as u64;
        let evaluation = evaluation.of_fast(rule.limit_us);
        let counts = Vec::from_iter(evaluation.counted_zones.iter().map(|counted| {
            let slow = runs.zones.get(&counted.zone.name).map_or(0, slow_in);
            let all = together.all * counted.voters.len() as u64 / probers;
            Counted { slow, all: all.max(slow) }
        }));
        Some(SlowZones { state, rule, evaluation, counts })
    }

    /// The zones that are heard, and too slow for an alert in the state `was`.
    pub(crate) fn slow(&self, was: AlertState) -> Vec<(&'a str, Counted)> {
        let heard = self
            .evaluation
            .counted_zones
            .iter()
            .zip(&self.counts)
            .filter(|(s, _)| !s.voters.is_empty());
        let slow = heard.filter(|(_, counted)| counted.is_too_slow(self.rule, was));
        slow.map(|(counted, runs)| (counted.zone.name.as_str(), *runs)).collect()
    }

    /// The zones in which the newest runs are fast, and the window is far from an alert.
    pub(crate) fn fast(&self) -> Vec<&'a str> {
        let fast =
            self.evaluation.counted_zones.iter().zip(&self.counts).filter(|(counted, runs)| {
                !runs.is_too_slow(self.rule, AlertState::Firing)
                    && counted
                        .agrees(|a| self.evaluation.newest_failures(a, self.rule.limit_us) == 0)
            });
        fast.map(|(counted, _)| counted.zone.name.as_str()).collect()
    }

    /// The evidence for the rule's own alert.
    pub(super) fn for_alert(&self, known: Option<&AlertRecord>) -> Evidence {
        let slow = self.slow(known.map_or(AlertState::Inactive, AlertRecord::state));
        let holds = self.evaluation.agrees(Pattern::Lasting, |a| {
            slow.iter().any(|(zone, _)| *zone == record::zone_of(self.state, &a.prober))
        });
        if holds { self.holds() } else { self.absence(known) }
    }

    /// The evidence for the ticket about few zones.
    pub(super) fn for_ticket(&self, known: Option<&AlertRecord>) -> Evidence {
        let slow = self.slow(known.map_or(AlertState::Inactive, AlertRecord::state));
        let mut counted_zones = self.evaluation.counted_zones.iter().filter(|counted| {
            slow.iter().any(|(zone, _)| *zone == counted.zone.name)
                && !self.evaluation.is_excused(counted)
        });
        // When all zones get slow or recover, their windows follow one after the other.
        let holds = counted_zones.any(|counted| {
            known.is_some()
                || counted.agrees(|a| self.evaluation.newest_failures(a, self.rule.limit_us) > 0)
                    && !self.fast().is_empty()
        });
        if holds { self.holds() } else { self.absence(known) }
    }

    fn holds(&self) -> Evidence {
        Evidence::Holds { since_us: self.state.now(), fires_at_us: self.state.now() }
    }

    /// An alert stays while a zone that it has named is silent.
    fn absence(&self, known: Option<&AlertRecord>) -> Evidence {
        let episode = known.and_then(|alert| self.state.episodes.get(&alert.episode));
        let observed = episode.and_then(|episode| episode.evidence.as_ref()?.observed.as_ref());
        let named = observed.map_or(&[][..], |observed| &observed.failing_zones);
        let mut silent =
            self.evaluation.counted_zones.iter().filter(|counted| counted.voters.is_empty());
        if silent.any(|counted| named.contains(&counted.zone.name)) {
            return Evidence::Unknown;
        }
        Evidence::Absent { until_us: NEVER }
    }
}
