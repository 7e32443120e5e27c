//! Finds the least, the likely and the greatest length of a target's outages that fit its runs.
//!
//! The least length goes from the first bad run to the last, while enough probers fail or get no
//! response. The greatest goes from the good run before to the good answer after. It includes each
//! time in which any prober fails, or none has an answer.
//!
//! The likely length goes from the first bad run to the next good one, and includes the times in
//! which requests wait for a response.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_proto::v1::{Delay, TimeBounds};

use super::interruptions::Interruption;
use super::tracks::{self, Times, Track, recovery_us};

/// The outages of a target, or of a probe. One that is not over ends at `i64::MAX`.
#[derive(Debug, Default)]
pub(in crate::gameday) struct DownTime {
    pub(in crate::gameday) least_us: u64,
    /// Like `least_us`, without the times in which requests only waited.
    pub(in crate::gameday) least_failing_us: u64,
    /// The likely length, which people see.
    pub(in crate::gameday) down_us: u64,
    /// Like `down_us`, if the target was also down whenever no prober had a run.
    pub(in crate::gameday) at_worst_us: u64,
    pub(in crate::gameday) greatest_us: u64,
    /// The times behind `down_us`.
    pub(in crate::gameday) outages: Vec<Range<i64>>,
    /// The same without stray failures.
    pub(in crate::gameday) lasting: Vec<Range<i64>>,
    /// The times behind `greatest_us`.
    pub(in crate::gameday) unrest: Vec<Range<i64>>,
    /// The starts of those that are only a stray failure.
    pub(in crate::gameday) strays_us: BTreeSet<i64>,
    /// The longest time between two runs of a prober.
    pub(in crate::gameday) step_us: u64,
    /// How much later than its time a good run can have got its answer.
    pub(in crate::gameday) late_us: u64,
    pub(in crate::gameday) watched_until_us: i64,
    /// What the zones have seen, each by itself.
    pub(in crate::gameday) interruptions: Vec<Interruption>,
    /// If errors have outlasted the faults: the error rate from the injection until their end.
    pub(in crate::gameday) lasting_errors_ppm: u64,
    /// Set if runs only waited during `down_us`.
    pub(in crate::gameday) delay: Delay,
}

impl DownTime {
    pub(in crate::gameday) fn is_over(&self) -> bool {
        self.outages.iter().all(|outage| outage.end != i64::MAX)
    }

    /// Whether `down_us` is more than a lower bound. Missing runs can hide more of the outage.
    pub(in crate::gameday) fn is_exact(&self, pace_us: u64) -> bool {
        self.is_over() && self.at_worst_us <= self.down_us + 2 * pace_us
    }

    /// The least and the greatest length, if the runs are too far apart for a likely one.
    pub(in crate::gameday) fn sparse_bounds(&self) -> Option<TimeBounds> {
        let bounds = TimeBounds { least_us: self.least_us, greatest_us: self.greatest_us };
        (self.down_us > 0 && tracks::is_sparse(self.step_us)).then_some(bounds)
    }

    /// The errors that last until the latest run, even in too few zones for an outage.
    pub(in crate::gameday) fn ongoing_errors(&self) -> Option<&Interruption> {
        let mut errors = self.interruptions.iter().filter(|one| one.has_errors());
        errors.find(|one| one.time.end >= self.watched_until_us)
    }

    /// The worst target stands for the probe.
    pub(in crate::gameday) fn add_target(&mut self, other: DownTime) {
        if other.down_us > self.down_us {
            self.delay = other.delay;
        }
        self.least_us = self.least_us.max(other.least_us);
        self.least_failing_us = self.least_failing_us.max(other.least_failing_us);
        self.down_us = self.down_us.max(other.down_us);
        self.at_worst_us = self.at_worst_us.max(other.at_worst_us);
        self.greatest_us = self.greatest_us.max(other.greatest_us);
        self.step_us = self.step_us.max(other.step_us);
        self.late_us = self.late_us.max(other.late_us);
        self.watched_until_us = self.watched_until_us.min(other.watched_until_us);
        self.outages.extend(other.outages);
        self.lasting.extend(other.lasting);
        self.unrest.extend(other.unrest);
        self.interruptions.extend(other.interruptions);
        self.lasting_errors_ppm = self.lasting_errors_ppm.max(other.lasting_errors_ppm);
        self.strays_us.extend(other.strays_us);
    }

    /// The latest end of the failures that began before a time, without the strays.
    pub(in crate::gameday) fn back_by_us(&self, before_us: i64) -> Option<i64> {
        let is_stray = |time: &Range<i64>| {
            self.strays_us.contains(&time.start) && length_us(time) < 2 * self.step_us
        };
        let lasting = self.unrest.iter().filter(|time| time.start < before_us && !is_stray(time));
        lasting.map(|time| time.end).max()
    }

    /// Whether enough good runs in a row have followed the failures that began before this time.
    pub(in crate::gameday) fn has_ceased_by(&self, at_us: i64) -> bool {
        let Some(mut quiet_us) = self.back_by_us(at_us) else { return true };
        let end_us = at_us.min(self.watched_until_us);
        let Times(unrest) = Times::of(self.unrest.iter().cloned().chain(Some(end_us..i64::MAX)));
        unrest.iter().any(|next| {
            let has_recovered =
                next.start.saturating_sub(quiet_us) >= recovery_us(self.step_us) as i64;
            quiet_us = quiet_us.max(next.end);
            has_recovered
        })
    }
}

fn length_us(range: &Range<i64>) -> u64 {
    range.end.abs_diff(range.start)
}

/// The probers of one target in one step.
struct Observers<'a, F> {
    tracks: &'a [Track<'a>],
    is_enough: F,
    /// Nothing changes between two of these times.
    edges: Vec<i64>,
}

impl<F: Fn(&[&str]) -> bool> Observers<'_, F> {
    fn when(&self, holds: impl Fn(i64) -> bool) -> Vec<Range<i64>> {
        tracks::when(&self.edges, holds)
    }

    fn outsiders(&self) -> impl Iterator<Item = &Track<'_>> {
        self.tracks.iter().filter(|track| !track.is_inside)
    }

    /// Whether enough probers fail, or all outside the fault that have a run.
    fn agrees(&self, at_us: i64, fails: impl Fn(&Track<'_>) -> bool) -> bool {
        let failing = Vec::from_iter(self.tracks.iter().filter(|t| fails(t)).map(|t| t.prober));
        let are_all = self.outsiders().any(&fails)
            && self.outsiders().all(|t| fails(t) || !t.good.contain(at_us));
        are_all || !failing.is_empty() && (self.is_enough)(&failing)
    }

    fn is_down(&self, at_us: i64) -> bool {
        self.agrees(at_us, |track| track.lacks_answer(at_us))
    }

    /// One prober is enough here, because a balancer can send all its runs to one backend.
    fn may_be_down(&self, at_us: i64) -> bool {
        let may_fail =
            |track: &Track<'_>| track.lacks_answer(at_us) || track.suspect.contain(at_us);
        self.outsiders().any(|track| !track.has_failed_before && may_fail(track))
            || self.agrees(at_us, may_fail)
    }

    fn is_blind(&self, at_us: i64) -> bool {
        !self.outsiders().any(|track| track.good.contain(at_us))
    }
}

/// Measures one target during `time`. `is_enough` says whether these probers make an outage.
pub(in crate::gameday) fn measure(
    tracks: &[Track<'_>],
    is_enough: impl Fn(&[&str]) -> bool,
    time: Range<i64>,
) -> DownTime {
    let edges = tracks::edges(tracks.iter(), &time);
    let observers = Observers { tracks, is_enough, edges };
    let step_us = observers.outsiders().map(|track| track.step_us).max().unwrap_or(0);
    let late_us = observers.outsiders().map(|track| track.late_us).max().unwrap_or(0);
    let certain =
        observers.when(|at_us| observers.agrees(at_us, |track| track.failing.contain(at_us)));
    let outages = observers.when(|at_us| observers.is_down(at_us));
    let suspect = observers.when(|at_us| observers.may_be_down(at_us));
    // One late or missed run among good ones only widens the gap in which an outage can hide.
    let (unrest, holes): (Vec<_>, Vec<_>) = observers
        .when(|at_us| observers.may_be_down(at_us) || observers.is_blind(at_us))
        .into_iter()
        .partition(|t| length_us(t) > step_us || suspect.iter().any(|s| t.contains(&s.start)));
    let hidden_us = holes.iter().map(length_us).max().unwrap_or(0) + step_us + late_us;
    let widest_us =
        |t: &Range<i64>| length_us(t) + step_us.min(t.start.abs_diff(time.start)) + late_us;
    let at_worst = observers.when(|at_us| observers.is_down(at_us) || observers.is_blind(at_us));
    // The first failure after the injection is the fault's own, however short it is.
    let own = unrest.first().filter(|t| t.start.abs_diff(time.start) < recovery_us(step_us));
    let is_stray =
        |t: &&Range<i64>| length_us(t) < 2 * step_us && t.end < time.end && Some(*t) != own;
    let strays = Times::of(unrest.iter().filter(is_stray).cloned());
    let keeps_waiting = |outage: &Range<i64>| {
        observers.outsiders().any(|track| track.waiting.contain(outage.end + step_us as i64))
    };
    let delay = if outages.is_empty() || !certain.is_empty() {
        Delay::None
    } else if outages.iter().all(keeps_waiting) {
        Delay::Steady
    } else {
        Delay::NoResponse
    };
    let open_ended = |t: &Range<i64>| t.start..if t.end == time.end { i64::MAX } else { t.end };
    let least_us =
        |all: &[Range<i64>]| all.iter().map(|t| length_us(t).saturating_sub(step_us)).sum::<u64>();
    let hangs = outages.iter().filter(|outage| !keeps_waiting(outage));
    DownTime {
        least_us: least_us(&Times::of(hangs.chain(&certain).cloned()).0),
        least_failing_us: least_us(&certain),
        down_us: outages.iter().map(length_us).sum(),
        at_worst_us: at_worst.iter().filter(|t| !holes.contains(t)).map(length_us).sum(),
        greatest_us: hidden_us.max(unrest.iter().map(widest_us).sum()),
        lasting: outages.iter().filter(|t| !strays.contain(t.start)).map(open_ended).collect(),
        outages: outages.iter().map(open_ended).collect(),
        unrest: unrest.iter().map(open_ended).collect(),
        strays_us: strays.0.iter().map(|t| t.start).collect(),
        step_us,
        late_us,
        watched_until_us: time.end,
        interruptions: Vec::new(),
        lasting_errors_ppm: 0,
        delay,
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::RunStreak;

    use super::*;

    /// Each text has the runs of a prober: `.` is good, `x` is bad, and a blank is missed.
    fn of_runs(probers: &[&str]) -> DownTime {
        let mut streaks = Vec::new();
        for (prober, runs) in probers.iter().enumerate() {
            for (from_us, run) in (0..).zip(runs.bytes()).filter(|(_, run)| *run != b' ') {
                streaks.push(RunStreak {
                    prober: prober.to_string(),
                    from_us,
                    until_us: from_us + 1,
                    is_bad: run == b'x',
                    step_us: 1,
                    ..RunStreak::default()
                });
            }
        }
        let streaks = Vec::from_iter(&streaks);
        let own = streaks.chunk_by(|a, b| a.prober == b.prober);
        let tracks = Vec::from_iter(own.map(|own| Track::of(own, 0, i64::MAX)));
        measure(&tracks, |failing| failing.len() >= 2, 0..probers[0].len() as i64)
    }

    #[test]
    fn outage_has_a_least_a_likely_and_a_greatest_length() {
        for (probers, expected) in [
            (&["........"][..], (0, 0, 1)),
            (&["... ...."], (0, 0, 2)),
            (&[".x......"], (0, 1, 2)),
            (&[".x.x.x.."], (4, 5, 8)),
            (&[".xx..x.."], (1, 3, 5)),
            (&[".xx   .."], (1, 2, 6)),
            (&["xxxxxxxx", "........"], (0, 0, 8)),
            (&["xxxxxxxx", ".xxx....", "........"], (2, 3, 8)),
            (&[".       ", ".xxxx..."], (3, 4, 5)),
        ] {
            let found = of_runs(probers);
            assert_eq!((found.least_us, found.down_us, found.greatest_us), expected, "{probers:?}");
        }
    }

    #[test]
    fn failures_cease_with_ten_good_runs_and_a_stray_does_not_postpone_that() {
        for (runs, expected) in [
            (".xxx.........", (Some(4), false)),
            (".xxx..........", (Some(4), true)),
            (".xxx..........x.", (Some(4), true)),
            (".xxx..x..........", (Some(4), true)),
            (".xxx..........xx.", (Some(16), false)),
        ] {
            let found = of_runs(&[runs]);
            assert_eq!(
                (found.back_by_us(i64::MAX), found.has_ceased_by(i64::MAX)),
                expected,
                "{runs}"
            );
        }
    }
}
