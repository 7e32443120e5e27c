//! Evaluates `slowerThan` in each zone that was once fast, so that a far zone neither fires the
//! rule nor hides a slow one.
//!
//! Only the slow runs are counted by zone, so a healthy check needs no further memory. A zone has
//! its probers' share of all runs.

use probity_proto::v1::*;

use super::evidence::{self, Counted, Evidence};
use crate::checks::zones::panel::{Panel, Pattern};
use crate::checks::zones::record;
use crate::slo::ledger::NEVER;
use crate::state::State;

/// The runs of each zone in the window of a rule.
pub(crate) struct SlowZones<'a> {
    state: &'a State,
    rule: &'a SlowerThan,
    panel: Panel<'a>,
    /// One for each seat of the panel.
    counts: Vec<Counted>,
}

impl<'a> SlowZones<'a> {
    /// `None` if the runs of the check are judged together.
    pub(crate) fn of(state: &'a State, check: &str, rule: &'a SlowerThan) -> Option<SlowZones<'a>> {
        let panel = Some(Panel::of(state, check)).filter(Panel::has_zones)?;
        let runs = evidence::runs_of(state.check_alerts.get(check)?, rule)?;
        let together = evidence::count_slow(state, check, rule);
        let slow_in = |series| evidence::count_window(state, series).slow;
        // Releases up to 0.4.0 have counted slow runs without their zones.
        if runs.zones.values().map(slow_in).sum::<u64>() < together.slow {
            return None;
        }
        let probers = panel.voters.len().max(1) as u64;
        let panel = panel.of_fast(rule.limit_us);
        let counts = Vec::from_iter(panel.seats.iter().map(|seat| {
            let slow = runs.zones.get(&seat.zone.name).map_or(0, slow_in);
            let all = together.all * seat.voters.len() as u64 / probers;
            Counted { slow, all: all.max(slow) }
        }));
        Some(SlowZones { state, rule, panel, counts })
    }

    /// The zones that are heard, and too slow for an alert in the state `was`.
    pub(crate) fn slow(&self, was: AlertState) -> Vec<(&'a str, Counted)> {
        let heard = self.panel.seats.iter().zip(&self.counts).filter(|(s, _)| !s.voters.is_empty());
        let slow = heard.filter(|(_, counted)| counted.is_too_slow(self.rule, was));
        slow.map(|(seat, counted)| (seat.zone.name.as_str(), *counted)).collect()
    }

    /// The zones in which the newest runs are fast, and the window is far from an alert.
    pub(crate) fn fast(&self) -> Vec<&'a str> {
        let fast = self.panel.seats.iter().zip(&self.counts).filter(|(seat, counted)| {
            !counted.is_too_slow(self.rule, AlertState::Firing)
                && seat.agrees(|a| self.panel.newest_failures(a, self.rule.limit_us) == 0)
        });
        fast.map(|(seat, _)| seat.zone.name.as_str()).collect()
    }

    /// The evidence for the rule's own alert.
    pub(super) fn for_alert(&self, known: Option<&AlertRecord>) -> Evidence {
        let slow = self.slow(known.map_or(AlertState::Inactive, AlertRecord::state));
        let holds = self.panel.agrees(Pattern::Lasting, |a| {
            slow.iter().any(|(zone, _)| *zone == record::zone_of(self.state, &a.prober))
        });
        if holds { self.holds() } else { self.absence(known) }
    }

    /// The evidence for the ticket about few zones.
    pub(super) fn for_ticket(&self, known: Option<&AlertRecord>) -> Evidence {
        let slow = self.slow(known.map_or(AlertState::Inactive, AlertRecord::state));
        let mut seats = self.panel.seats.iter().filter(|seat| {
            slow.iter().any(|(zone, _)| *zone == seat.zone.name) && !self.panel.is_excused(seat)
        });
        // When all zones get slow or recover, their windows follow one after the other.
        let holds = seats.any(|seat| {
            known.is_some()
                || seat.agrees(|a| self.panel.newest_failures(a, self.rule.limit_us) > 0)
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
        let mut silent = self.panel.seats.iter().filter(|seat| seat.voters.is_empty());
        if silent.any(|seat| named.contains(&seat.zone.name)) {
            return Evidence::Unknown;
        }
        Evidence::Absent { until_us: NEVER }
    }
}
