//! Counts the runs in the parts of an outage. A part has the runs of one check in one time.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_evaluator::periods::{RunHistory, Streak};
use probity_proto::v1::{BadRuns, OutagePart, OutageStreak, OutageZone};

/// The recorded runs of a check in a time. `names` has the zones of `run_history`.
pub(super) fn recorded(
    check: String,
    time_us: Range<i64>,
    run_history: &RunHistory,
    names: Vec<String>,
) -> OutagePart {
    let zone = |(position, name): (usize, String)| {
        let own = run_history.streaks().iter().filter(|streak| streak.zone == position);
        let streaks = own.filter(|streak| streak.last_us >= time_us.start).map(|streak| {
            let Streak { first_us, last_us, runs, is_bad, .. } = *streak;
            OutageStreak { first_us, last_us, runs, is_bad }
        });
        let has_failed = run_history.failures().iter().any(|failure| failure.zone == position);
        OutageZone { name, has_failed, streaks: streaks.collect() }
    };
    let zones = names.into_iter().enumerate().map(zone).collect();
    OutagePart { check, from_us: time_us.start, until_us: time_us.end, zones, counted: None }
}

/// The runs that an alert has counted.
pub(super) fn counted(check: String, runs: &BadRuns) -> OutagePart {
    let (from_us, until_us) = (runs.first_us, runs.last_us + 1);
    OutagePart { check, from_us, until_us, zones: Vec::new(), counted: Some(*runs) }
}

/// The check of a part, with the name of each zone in which it has failed.
pub(super) fn failed_zones(part: &OutagePart) -> impl Iterator<Item = (&str, &str)> {
    let failed = part.zones.iter().filter(|zone| zone.has_failed);
    failed.map(|zone| (part.check.as_str(), zone.name.as_str()))
}

/// The bad and the good runs from `from_us` to the last bad run of the outage, and the good ones
/// after that. A zone counts throughout if it has failed in any part of the outage.
pub(super) fn count(
    part: &OutagePart,
    failed: &BTreeSet<(&str, &str)>,
    from_us: i64,
    last_bad_us: i64,
) -> [u64; 3] {
    match part.counted {
        None => {
            let has_failed = |zone: &&OutageZone| failed.contains(&(&*part.check, &*zone.name));
            let streaks = part.zones.iter().filter(has_failed).flat_map(|zone| &zone.streaks);
            count_streaks(streaks, from_us.max(part.from_us), last_bad_us)
        }
        Some(runs) if runs.first_us < from_us => [0; 3],
        Some(runs) if runs.last_us < last_bad_us => {
            [runs.bad, runs.good_between + runs.good_after, 0]
        }
        Some(runs) => [runs.bad, runs.good_between, runs.good_after],
    }
}

fn count_streaks<'a>(
    streaks: impl Iterator<Item = &'a OutageStreak>,
    from_us: i64,
    last_bad_us: i64,
) -> [u64; 3] {
    let [mut bad, mut good, mut good_since] = [0; 3];
    for &OutageStreak { first_us, last_us, runs, is_bad } in streaks {
        let streak = Streak { first_us, last_us, runs, ..Streak::default() };
        let during = streak.runs_in(&(from_us..last_bad_us + 1));
        if is_bad {
            bad += during;
        } else {
            good += during;
            good_since += streak.runs_in(&(from_us.max(last_bad_us + 1)..i64::MAX));
        }
    }
    [bad, good, good_since]
}

/// Replaces the streaks of each zone with three that have the same counts.
pub(super) fn condense(part: &mut OutagePart, last_bad_us: i64) {
    let from_us = part.from_us;
    for zone in &mut part.zones {
        let [bad, good, good_since] = count_streaks(zone.streaks.iter(), from_us, last_bad_us);
        let after_us = from_us.max(last_bad_us + 1);
        let end_us = zone.streaks.iter().map(|streak| streak.last_us).fold(after_us, i64::max);
        zone.streaks = vec![
            OutageStreak { first_us: from_us, last_us: last_bad_us, runs: bad, is_bad: true },
            OutageStreak { first_us: from_us, last_us: last_bad_us, runs: good, is_bad: false },
            OutageStreak { first_us: after_us, last_us: end_us, runs: good_since, is_bad: false },
        ];
        zone.streaks.retain(|streak| streak.runs > 0);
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
        };
        let streaks = (0..10).map(streak).collect();
        let zones = vec![OutageZone { name: "ams".to_owned(), has_failed: true, streaks }];
        let mut part = OutagePart { zones, ..OutagePart::default() };
        let failed = BTreeSet::from([("", "ams")]);
        assert_eq!(count(&part, &failed, i64::MIN, 820), [15, 12, 3]);

        condense(&mut part, 820);

        assert_eq!(part.zones[0].streaks.len(), 3);
        assert_eq!(count(&part, &failed, i64::MIN, 820), [15, 12, 3]);
    }
}
