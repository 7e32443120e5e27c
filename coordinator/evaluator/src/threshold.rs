//! Decides whether the probers that see a problem are enough for its written severity.
//!
//! Two failing zones are enough, and so is half of the zones. With one zone, or with a written
//! quorum, probers are counted instead. Verdicts, alerts and game days share this threshold.
//!
//! | Zones (`x` fails, `.` works, `_` is absent) | Enough |
//! |---|---|
//! | `x .` and `x . _` | yes: half |
//! | `x . .` | no |
//! | `x x . . . .` | yes: two |

use crate::verdict::Verdict;
use crate::zone::{AGREEING, Zone, probers_needed};

/// How a problem shows in the runs of a prober.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pattern {
    /// Each run fails. A zone that stopped reporting while it failed counts too.
    Down,
    /// Another problem that lasts, such as slowness, or a failure at a past time.
    Lasting,
    /// Some runs fail. One of two zones is not enough, because one lossy link causes this.
    Scattered,
}

/// What a threshold counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// Failing zones.
    Zones,
    /// Failing probers, whatever their zones are.
    Probers,
}

/// The zones and probers that decide on one check. Both are identified by their positions.
#[derive(Debug, Clone)]
pub struct Fleet {
    /// The zones that count.
    pub zones: Vec<Zone>,
    /// The zone of each prober. It may be missing unless there are several zones.
    pub probers: Vec<Option<usize>>,
    /// What is counted if there are several zones.
    pub unit: Unit,
    /// How many probers must agree, if probers are counted.
    pub quorum: usize,
    /// The probe's `count`, which also limits the number of its zones.
    pub probers_max: usize,
    /// Whether the check has succeeded nowhere, and a prober has yet to try it. The target may be
    /// private to that prober's zone.
    pub awaits_first_runs: bool,
}

impl Fleet {
    /// Whether the threshold counts zones.
    pub fn counts_zones(&self) -> bool {
        self.zones.len() > 1 && self.unit == Unit::Zones
    }

    /// Whether enough probers see a problem. All probers together are always enough.
    pub fn agrees(&self, pattern: Pattern, sees: impl Fn(usize) -> bool) -> bool {
        let seeing = (0..self.probers.len()).filter(|prober| sees(*prober));
        let seeing: Vec<Option<usize>> = seeing.map(|prober| self.probers[prober]).collect();
        let are_all = if self.counts_zones() {
            self.zones_where(|zone| zone.is_present).all(|zone| self.zone_agrees(zone, &seeing))
        } else {
            seeing.len() == self.probers.len()
        };
        !seeing.is_empty() && (are_all || self.is_enough(pattern, &seeing))
    }

    /// Whether some probers are enough, even if all others see no problem. `seeing` has the zone of
    /// each. They need not run the check any more.
    pub fn is_enough(&self, pattern: Pattern, seeing: &[Option<usize>]) -> bool {
        let failed_last = |zone: usize| {
            pattern == Pattern::Down
                && self.zones.len() > 1
                && self.zones[zone].state == Verdict::Down
                && self.probers_in(zone).next().is_none()
        };
        let zones = 0..self.zones.len();
        if !self.counts_zones() {
            return seeing.len() + zones.filter(|zone| failed_last(*zone)).count() >= self.quorum;
        }
        let failing = zones.filter(|zone| self.zone_agrees(*zone, seeing) || failed_last(*zone));
        self.are_enough_zones(pattern, &Vec::from_iter(failing), |zone| !zone.is_absent())
    }

    /// Whether `failing` is enough among itself and the other zones that `counts` selects.
    pub(crate) fn are_enough_zones(
        &self,
        pattern: Pattern,
        failing: &[usize],
        counts: fn(&Zone) -> bool,
    ) -> bool {
        if self.awaits_first_runs {
            return false;
        }
        let [only] = failing else { return failing.len() >= AGREEING };
        let others = self.zones_where(counts).filter(|zone| zone != only).count();
        self.zones_needed(others + 1) == 1
            && pattern != Pattern::Scattered
            && !self.zones[*only].is_muted
    }

    /// How many of this many zones must fail: two, or half.
    pub(crate) fn zones_needed(&self, zones: usize) -> usize {
        zones.min(self.probers_max).div_ceil(2).clamp(1, AGREEING)
    }

    pub(crate) fn zones_where(&self, has: impl Fn(&Zone) -> bool) -> impl Iterator<Item = usize> {
        (0..self.zones.len()).filter(move |zone| has(&self.zones[*zone]))
    }

    pub(crate) fn probers_in(&self, zone: usize) -> impl Iterator<Item = usize> {
        (0..self.probers.len()).filter(move |prober| self.probers[*prober] == Some(zone))
    }

    fn zone_agrees(&self, zone: usize, seeing: &[Option<usize>]) -> bool {
        let own = seeing.iter().filter(|of| **of == Some(zone)).count();
        own >= probers_needed(self.probers_in(zone).count())
    }
}
