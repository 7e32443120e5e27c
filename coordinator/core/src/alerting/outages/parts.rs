//! Counts the runs in the parts of an outage. A part has the runs of one check in one time.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_evaluator::periods::{Period, Streak};
use probity_proto::v1::{BadRuns, OutagePart, OutageStreak, OutageZone, PartKind, TimeRange};

use crate::history::recorded::{Failing, Recorded};

/// The runs of a part, or of several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Counts {
    pub(super) failed: u64,
    pub(super) slow: u64,
    /// The good runs up to the last bad run of the outage.
    pub(super) good: u64,
    /// The good runs after it.
    pub(super) good_since: u64,
}

impl Counts {
    pub(super) fn plus(self, other: Counts) -> Counts {
        Counts {
            failed: self.failed.saturating_add(other.failed),
            slow: self.slow.saturating_add(other.slow),
            good: self.good.saturating_add(other.good),
            good_since: self.good_since.saturating_add(other.good_since),
        }
    }
}

/// The recorded runs of a check in a time.
pub(super) fn recorded(
    check: String,
    time_us: Range<i64>,
    recorded: &Recorded,
    failing: Failing,
) -> OutagePart {
    let Recorded { run_history, are_slow, zones, planned_us, .. } = recorded;
    let zone = |(position, name): (usize, &String)| {
        let all = run_history.streaks().iter().zip(are_slow);
        let own = all.filter(|(s, _)| s.zone == position && s.last_us >= time_us.start);
        let streaks = own.map(|(streak, &is_slow)| {
            let Streak { first_us, last_us, runs, is_bad, .. } = *streak;
            OutageStreak { first_us, last_us, runs, is_bad, is_slow }
        });
        let has_failed = run_history.failures().iter().any(|failure| failure.zone == position);
        OutageZone { name: name.clone(), has_failed, streaks: streaks.collect() }
    };
    let stored = |time: &Range<i64>| TimeRange { from_us: time.start, until_us: time.end };
    let kind = match failing {
        Failing::Bad => PartKind::Failed,
        Failing::Slow(_) => PartKind::Slow,
        Failing::BadOrSlow(_) => PartKind::FailedOrSlow,
    };
    OutagePart {
        check,
        from_us: time_us.start,
        until_us: time_us.end,
        zones: zones.iter().enumerate().map(zone).collect(),
        counted: None,
        maintenance: planned_us.iter().map(stored).collect(),
        kind: kind as i32,
    }
}

/// The runs that an alert has counted.
pub(super) fn counted(check: String, runs: &BadRuns, kind: PartKind) -> OutagePart {
    OutagePart {
        check,
        from_us: runs.first_us,
        until_us: runs.last_us + 1,
        zones: Vec::new(),
        counted: Some(*runs),
        maintenance: Vec::new(),
        kind: kind as i32,
    }
}

/// The check of a part, with the name of each zone in which it has failed.
pub(super) fn failed_zones(part: &OutagePart) -> impl Iterator<Item = (&str, &str)> {
    let failed = part.zones.iter().filter(|zone| zone.has_failed);
    failed.map(|zone| (part.check.as_str(), zone.name.as_str()))
}

/// When each streak of bad runs in a period begins, and whether its runs were only slow.
pub(super) fn onsets(part: &OutagePart, period: &Period) -> Vec<(i64, bool)> {
    let failed = part.zones.iter().filter(|zone| zone.has_failed);
    let bad = failed.flat_map(|zone| &zone.streaks).filter(|streak| streak.is_bad);
    let counted = part.counted.map(|r| (r.first_us, r.last_us, part.kind() == PartKind::Slow));
    bad.map(|streak| (streak.first_us, streak.last_us, streak.is_slow))
        .chain(counted)
        .filter(|&(first_us, last_us, _)| {
            first_us <= period.last_bad_us && last_us >= period.start_us
        })
        .map(|(first_us, _, is_slow)| (first_us.max(period.start_us), is_slow))
        .collect()
}

/// Counts the runs from `from_us` on. A zone counts throughout if it has failed in any part of the
/// outage.
pub(super) fn count(
    part: &OutagePart,
    failed: &BTreeSet<(&str, &str)>,
    from_us: i64,
    last_bad_us: i64,
) -> Counts {
    let Some(runs) = part.counted else {
        let has_failed = |zone: &&OutageZone| failed.contains(&(&*part.check, &*zone.name));
        let streaks = part.zones.iter().filter(has_failed).flat_map(|zone| &zone.streaks);
        return count_streaks(streaks, from_us.max(part.from_us), last_bad_us);
    };
    if runs.first_us < from_us {
        return Counts::default();
    }
    let slow = if part.kind() == PartKind::Slow { runs.bad } else { 0 };
    let good_since = if runs.last_us < last_bad_us { 0 } else { runs.good_after };
    let good = runs.good_between + runs.good_after - good_since;
    Counts { failed: runs.bad - slow, slow, good, good_since }
}

fn count_streaks<'a>(
    streaks: impl Iterator<Item = &'a OutageStreak>,
    from_us: i64,
    last_bad_us: i64,
) -> Counts {
    let mut counts = Counts::default();
    for &OutageStreak { first_us, last_us, runs, is_bad, is_slow } in streaks {
        let streak = Streak { first_us, last_us, runs, ..Streak::default() };
        let during = streak.runs_in(&(from_us..last_bad_us + 1));
        if is_slow {
            counts.slow += during;
        } else if is_bad {
            counts.failed += during;
        } else {
            counts.good += during;
            counts.good_since += streak.runs_in(&(from_us.max(last_bad_us + 1)..i64::MAX));
        }
    }
    counts
}

/// Replaces the streaks of each zone with at most four that have the same counts.
pub(super) fn condense(part: &mut OutagePart, last_bad_us: i64) {
    let from_us = part.from_us;
    for zone in &mut part.zones {
        let counts = count_streaks(zone.streaks.iter(), from_us, last_bad_us);
        let after_us = from_us.max(last_bad_us + 1);
        let end_us = zone.streaks.iter().map(|streak| streak.last_us).fold(after_us, i64::max);
        let good =
            OutageStreak { first_us: from_us, last_us: last_bad_us, ..OutageStreak::default() };
        let bad = |runs: u64, is_slow| {
            let own = zone.streaks.iter().filter(|s| s.is_bad && s.is_slow == is_slow);
            let first_us = own.map(|streak| streak.first_us).fold(last_bad_us, i64::min);
            OutageStreak { first_us: first_us.max(from_us), runs, is_bad: true, is_slow, ..good }
        };
        let condensed = [
            bad(counts.failed, false),
            bad(counts.slow, true),
            OutageStreak { runs: counts.good, ..good },
            OutageStreak { first_us: after_us, last_us: end_us, runs: counts.good_since, ..good },
        ];
        zone.streaks = condensed.into_iter().filter(|streak| streak.runs > 0).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn condensed_part_has_the_same_counts() {
        let streak = |n: i64| OutageStreak {
            first_us: 100 * n,
            last_us: 100 * n + 20,
            runs: 3,
            is_bad: n % 2 == 0,
            is_slow: n == 4,
        };
        let streaks = (0..10).map(streak).collect();
        let zones = vec![OutageZone { name: "ams".to_owned(), has_failed: true, streaks }];
        let mut part = OutagePart { zones, ..OutagePart::default() };
        let failed = BTreeSet::from([("", "ams")]);
        let expected = Counts { failed: 12, slow: 3, good: 12, good_since: 3 };
        assert_eq!(count(&part, &failed, i64::MIN, 820), expected);

        condense(&mut part, 820);

        assert_eq!(part.zones[0].streaks.len(), 4);
        assert_eq!(count(&part, &failed, i64::MIN, 820), expected);
    }
}
