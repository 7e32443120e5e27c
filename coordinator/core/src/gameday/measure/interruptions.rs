//! Finds the times in which a target was not seen to work, apart from isolated failures.
//!
//! The length of an outage counts only while enough zones fail. But a service has not stayed up if
//! the users of one zone lost it, so this applies the same tracks to each zone by itself.
//!
//! A zone hangs if its requests wait for 2 s or more without a response, unless that is the start
//! of a steady latency of up to one recovery period. That period is ten runs, or fewer for a slow
//! probe (`recovery_us`). These cases can make `verdict: up` unknown:
//!
//! - A prober pauses its runs after a bad one, as it does for 429 or `Retry-After`.
//! - Only one of a zone's probers fails, for longer than a recovery period.
//! - No prober has a result for longer than a recovery period.
//! - A zone fails once, and the probe runs less often than every 3 s.

use std::ops::Range;

use probity_evaluator::probers_needed;
use probity_proto::times::measured;
use probity_proto::zone;

use super::tracks::{self, Times, Track, is_sparse, recovery_us};

/// This many separate failures in a zone are not isolated, if they take this much of the time.
const SCATTERED_MIN: usize = 4;
const SCATTERED_PERCENT: u64 = 2;

/// What happened during an interruption. The first two are failures of the target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::gameday) enum Kind {
    /// The runs of a zone failed, all or in part.
    Errors,
    /// The requests of a zone waited, and none got a response.
    Hang,
    /// A prober made no runs after a bad one, as it does for `Retry-After`.
    Pause,
    /// One prober kept failing, while the others of its zone did not.
    OneProber,
    /// No prober had a run.
    NoRuns,
    /// A zone failed once, and its runs are too far apart to show that the failure was short.
    Sparse,
}

#[derive(Debug, Clone)]
pub(in crate::gameday) struct Interruption {
    pub(in crate::gameday) kind: Kind,
    /// The zone or the prober that saw it.
    pub(in crate::gameday) place: String,
    pub(in crate::gameday) time: Range<i64>,
}

impl Interruption {
    pub(in crate::gameday) fn is_failure(&self) -> bool {
        matches!(self.kind, Kind::Errors | Kind::Hang)
    }

    /// Whether runs failed, so that `maxErrors` may allow it.
    pub(in crate::gameday) fn has_errors(&self) -> bool {
        matches!(self.kind, Kind::Errors | Kind::OneProber)
    }

    pub(in crate::gameday) fn describe(&self, probe: &str) -> String {
        let place = zone::shown(&self.place);
        let length = measured(length_us(&self.time) as f64 / 1e6);
        match self.kind {
            Kind::Errors => format!("runs of {probe} failed in zone {place} for {length}"),
            Kind::Hang => format!("requests of {probe} hung in zone {place} for {length}"),
            Kind::Pause => format!(
                "prober {place} did not run {probe} for {length} after a bad run; Probity pauses \
                 extra runs for 429, Retry-After or a suspected rate limit"
            ),
            Kind::OneProber => format!("{probe} failed for {length}, but only on prober {place}"),
            Kind::NoRuns => format!("{probe} had no run for {length}"),
            Kind::Sparse => format!(
                "{probe} failed in zone {place}, and runs too rarely to show that the failure was \
                 isolated"
            ),
        }
    }
}

fn length_us(time: &Range<i64>) -> u64 {
    time.end.abs_diff(time.start)
}

/// Examines one target during `time`. `zones` has the name and the probers of each counting zone.
pub(in crate::gameday) fn find(
    zones: &[(&str, Vec<&Track<'_>>)],
    time: &Range<i64>,
) -> Vec<Interruption> {
    let all = || zones.iter().flat_map(|(_, tracks)| tracks).copied();
    let Some(step_us) = all().map(|track| track.step_us).max() else { return Vec::new() };
    let edges = tracks::edges(all(), time);
    let mut found = Vec::new();
    let mut add = |kind, place: &str, beyond_us, times: Vec<Range<i64>>| {
        let long = times.into_iter().filter(|time| length_us(time) > beyond_us);
        found.extend(long.map(|time| Interruption { kind, place: place.to_owned(), time }));
    };
    for (zone, own) in zones {
        let step_us = own.iter().map(|track| track.step_us).max().unwrap_or(step_us);
        let fails = |at_us| agrees(own, at_us, |track| track.failing.contain(at_us));
        let hangs = |at_us| !fails(at_us) && agrees(own, at_us, |t| t.lacks_answer(at_us));
        let failures = tracks::when(&edges, fails).into_iter();
        let (single, repeated) = failures.partition(|time| length_us(time) <= step_us);
        add(Kind::Errors, zone, step_us, repeated);
        if is_sparse(step_us) {
            add(Kind::Sparse, zone, 0, single);
        }
        add(Kind::Errors, zone, step_us, Vec::from_iter(scattered(own, &edges, time)));
        let mut hangs = tracks::when(&edges, hangs);
        // A steady latency also begins with a gap, but its later requests wait too.
        let is_slow =
            |hang: &Range<i64>| own.iter().any(|t| t.waiting.contain(hang.end + step_us as i64));
        hangs.retain(|hang| length_us(hang) > recovery_us(step_us) || !is_slow(hang));
        add(Kind::Hang, zone, step_us, hangs);
    }
    for track in all() {
        let mut pauses = tracks::when(&edges, |at_us| !track.has_run(at_us));
        pauses.retain(|pause| track.failing.contain(pause.start - 1));
        add(Kind::Pause, track.prober, 2 * track.step_us, pauses);
        let fails = |at_us| !track.has_failed_before && track.lacks_answer(at_us);
        let failures = tracks::when(&edges, fails);
        add(Kind::OneProber, track.prober, recovery_us(track.step_us), failures);
    }
    let gaps = tracks::when(&edges, |at_us| !all().any(|track| track.has_run(at_us)));
    add(Kind::NoRuns, "", recovery_us(step_us), gaps);
    found
}

/// The time of failures that are each isolated on their prober, but too many for the zone.
fn scattered(zone: &[&Track<'_>], edges: &[i64], time: &Range<i64>) -> Option<Range<i64>> {
    let own = zone.iter().map(|track| tracks::when(edges, |at_us| track.failing.contain(at_us)));
    let own = Vec::from_iter(own.filter(|failures| !failures.is_empty()));
    let failed_us: u64 = own.iter().flatten().map(length_us).sum();
    let Times(failures) = Times::of(own.iter().flatten().cloned());
    // A track has joined the failures that are close together.
    let is_long =
        |failure: &Range<i64>| zone.iter().all(|t| length_us(failure) > recovery_us(t.step_us));
    if own.len() < probers_needed(zone.len())
        || failures.len() < SCATTERED_MIN && !failures.iter().any(is_long)
        || 100 * failed_us < SCATTERED_PERCENT * length_us(time) * zone.len() as u64
    {
        return None;
    }
    Some(failures.first()?.start..failures.last()?.end)
}

/// Whether two probers of a zone see something, or the only one that has a run.
fn agrees(zone: &[&Track<'_>], at_us: i64, sees: impl Fn(&Track<'_>) -> bool) -> bool {
    let reporting = zone.iter().filter(|track| track.has_run(at_us)).count();
    zone.iter().filter(|track| sees(track)).count() >= probers_needed(reporting)
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::RunStreak;

    use super::*;

    /// `.` is a good run, `x` a bad one, `w` a waiting one, and a blank is missed.
    fn streaks(runs: &str) -> Vec<RunStreak> {
        let runs = (0..).zip(runs.bytes()).filter(|(_, run)| *run != b' ');
        Vec::from_iter(runs.map(|(from_us, run)| RunStreak {
            from_us,
            until_us: from_us + 1,
            is_bad: run == b'x',
            is_wait: run == b'w',
            step_us: 1,
            ..RunStreak::default()
        }))
    }

    #[test]
    fn only_isolated_failures_and_short_gaps_do_not_interrupt() {
        for (probers, expected) in [
            (&["..x...w..  ..."][..], None),
            (&["..xx.........."], Some(Kind::Errors)),
            (&["..x..x..x....."], Some(Kind::Errors)),
            (&["..www........."], Some(Kind::Hang)),
            (&["..x    ......."], Some(Kind::Pause)),
            (&[".           .."], Some(Kind::NoRuns)),
            (&["..xx..........", ".............."], None),
            (&["..xx..........", "..xx.........."], Some(Kind::Errors)),
            (&["..x.....x.....", ".....x.....x.."], Some(Kind::Errors)),
            (&[".xxxxxxxxxxxx.", ".............."], Some(Kind::OneProber)),
        ] {
            let all = Vec::from_iter(probers.iter().copied().map(streaks));
            let tracks = Vec::from_iter(all.iter().map(|s| Track::of(&Vec::from_iter(s), 0, 14)));

            let found = find(&[("a", tracks.iter().collect())], &(0..14));

            assert_eq!(found.iter().map(|one| one.kind).min(), expected, "{probers:?}");
        }
    }
}
