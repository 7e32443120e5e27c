//! Measures for how long a probe was down in a step.
//!
//! For one prober, a target fails from a bad run until the first of `recoverAfter` good runs. The
//! target is down while it fails for a quorum of the probers that have a run. All outages of a
//! step add up, and the worst target stands for the probe.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use probity_proto::check::CheckName;
use probity_proto::footprint;
use probity_proto::v1::*;

use super::clocks::{self, Clock};
use super::{readings, streaks};
use crate::checks::zones::panel::{Panel, Pattern};
use crate::checks::{self, assign, verdict};
use crate::state::State;

#[derive(Debug, Default)]
pub(super) struct DownTime {
    pub(super) down_us: u64,
    /// Like `down_us`, if the target was also down whenever no prober had a run.
    pub(super) at_worst_us: u64,
    /// The outages of all targets. One that is not over ends at `i64::MAX`.
    pub(super) outages: Vec<Range<i64>>,
}

impl DownTime {
    pub(super) fn is_over(&self) -> bool {
        self.outages.iter().all(|outage| outage.end != i64::MAX)
    }
}

/// Returns `None` if the game day had no room for the runs of the probe.
pub(super) fn of_step(
    state: &State,
    day: &GameDayRecord,
    probe: &str,
    clock: &Clock<'_>,
) -> Option<DownTime> {
    let evidence = day.evidence.as_ref()?;
    if evidence.streaks_dropped.iter().any(|name| name == probe) {
        return None;
    }
    let mut by_check: BTreeMap<&str, Vec<&RunStreak>> = BTreeMap::new();
    for streak in &evidence.streaks {
        if CheckName::parse(&streak.check).is_some_and(|name| name.probe == probe) {
            by_check.entry(&streak.check).or_default().push(streak);
        }
    }
    let mut worst = DownTime::default();
    for (check, streaks) in by_check {
        let found = of_check(state, check, streaks, clock);
        worst.down_us = worst.down_us.max(found.down_us);
        worst.at_worst_us = worst.at_worst_us.max(found.at_worst_us);
        worst.outages.extend(found.outages);
    }
    Some(worst)
}

fn of_check(
    state: &State,
    check: &str,
    mut streaks: Vec<&RunStreak>,
    clock: &Clock<'_>,
) -> DownTime {
    streaks.sort_by_key(|streak| (&streak.prober, streak.from_us));
    let rule = verdict::rule(state, check);
    let panel = Panel::of(state, check);
    let is_enough = |failing: &[&str]| panel.is_enough(Pattern::Lasting, failing);
    let Some(record) = state.checks.get(check) else {
        // The outage of a target ends with its removal.
        let end_us = streaks.iter().map(|s| s.until_us).max().unwrap_or(0).min(clock.until_us);
        let mut found = add_up(&streaks, rule, is_enough, 0, clock.ordered_us..end_us);
        found.outages.iter_mut().for_each(|outage| outage.end = outage.end.min(end_us));
        return found;
    };
    // Bad runs are reported sooner than good ones, so only the time that all have reported counts.
    let reported =
        verdict::deciding(state, check).filter(|a| verdict::is_trusted(state, &a.prober));
    let reported = reported.map(|a| assign::schedule(a).due(a.next_n));
    let end_us = reported.fold(clock.until_us.min(state.now()), i64::min);
    // A prober that has died can still count as alive.
    let run_us = record.spec.as_ref().map_or(0, CheckSpec::longest_us) as i64;
    let end_us = end_us.max(clock.until_us.min(state.now() - run_us - readings::REPORT_US));
    let start_us = clock.ordered_us.max(record.created_at_us);
    add_up(&streaks, rule, is_enough, record.interval_us as i64, start_us..end_us)
}

/// `streaks` are sorted by prober and time.
fn add_up(
    streaks: &[&RunStreak],
    rule: VerdictRule,
    is_enough: impl Fn(&[&str]) -> bool,
    interval_us: i64,
    time: Range<i64>,
) -> DownTime {
    // At each time: the changes in whether a prober has a run, and in whether it fails.
    let mut changes: BTreeMap<i64, Vec<(&str, i64, i64)>> = [(time.end, Vec::new())].into();
    for own in streaks.chunk_by(|a, b| a.prober == b.prober) {
        let mut count = |from_us: i64, until_us: i64, failing: i64| {
            for (at_us, sign) in [(from_us, 1), (until_us, -1)] {
                let at_us = at_us.max(time.start).min(time.end);
                changes.entry(at_us).or_default().push((&own[0].prober, sign, sign * failing));
            }
        };
        // The run before this one is older than the game day, which has begun with the probe up.
        if own[0].from_us <= time.start + interval_us {
            count(i64::MIN, own[0].from_us, 0);
        }
        for (i, streak) in own.iter().enumerate() {
            let is_between_bad =
                i > 0 && own[i - 1].is_bad && own.get(i + 1).is_some_and(|s| s.is_bad);
            let is_short =
                streak.until_us - streak.from_us < i64::from(rule.recover_after) * interval_us;
            count(
                streak.from_us,
                streak.until_us,
                (streak.is_bad || is_between_bad && is_short).into(),
            );
        }
    }
    let mut found = DownTime::default();
    let mut seeing = 0;
    let mut failures: BTreeMap<&str, i64> = BTreeMap::new();
    for ((at_us, change), next_us) in changes.iter().zip(changes.keys().skip(1)) {
        for (prober, sees, fails) in change {
            seeing += sees;
            *failures.entry(prober).or_default() += fails;
        }
        let failing =
            Vec::from_iter(failures.iter().filter(|(_, n)| **n > 0).map(|(prober, _)| *prober));
        let length_us = next_us.abs_diff(*at_us);
        let open = found.outages.last_mut().filter(|outage| outage.end == i64::MAX);
        if seeing == 0 {
            found.at_worst_us += length_us;
        } else if failures.values().sum::<i64>() >= seeing || is_enough(&failing) {
            found.down_us += length_us;
            found.at_worst_us += length_us;
            if open.is_none() {
                found.outages.push(*at_us..i64::MAX);
            }
        } else if let Some(outage) = open {
            outage.end = *at_us;
        }
    }
    found
}

/// Notes each outage that may have exceeded its limit. Its pages are real from now on.
pub(super) fn note_overruns(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    for expectation in &plan.expect {
        let Some(e) = footprint::failover(expectation).filter(|e| e.outage_max_us > 0) else {
            continue;
        };
        let Some(clock) = clocks::of_step(state, plan, &expectation.step).pop() else { continue };
        if of_step(state, day, &e.probe, &clock).is_some_and(|t| t.at_worst_us <= e.outage_max_us) {
            continue;
        }
        let steps_end = clock.entries.end as u32;
        let known = &mut day.evidence.get_or_insert_default().overruns;
        if !known.iter().any(|one| one.probe == e.probe && one.steps_end == steps_end) {
            known.push(Overrun { probe: e.probe.clone(), steps_end, at_us: state.now() });
        }
    }
}

/// Replaces the streaks of an ended game day with the lengths of its outages.
pub(super) fn close(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    let mut outages = Vec::new();
    for clock in clocks::of_step(state, plan, "") {
        for probe in BTreeSet::from_iter(streaks::expected(plan).map(|e| &e.probe)) {
            let check = checks::records_of_probe(state, &plan.namespace, probe).next();
            let tolerance_us = check.map_or(0, |check| 2 * check.interval_us);
            let is_reported =
                readings::is_reported(state, &plan.namespace, probe, clock.undone.at_us);
            outages.extend(of_step(state, day, probe, &clock).map(|time| StepOutage {
                probe: probe.clone(),
                step: clock.name.to_owned(),
                down_us: time.down_us,
                // Missing runs can hide more of the outage.
                is_over: time.is_over()
                    && is_reported
                    && time.at_worst_us <= time.down_us + tolerance_us,
            }));
        }
    }
    if let Some(evidence) = &mut day.evidence {
        evidence.outages = outages;
        evidence.streaks = Vec::new();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text has the runs of a prober: `.` is good, `x` is bad, and a blank is missed.
    fn measure(probers: &[&str]) -> (u64, u64, bool) {
        let mut streaks = Vec::new();
        for (prober, runs) in probers.iter().enumerate() {
            let mut from_us = 0;
            for same in runs.as_bytes().chunk_by(|a, b| a == b) {
                let until_us = from_us + same.len() as i64;
                if same[0] != b' ' {
                    streaks.push(RunStreak {
                        prober: prober.to_string(),
                        from_us,
                        until_us,
                        is_bad: same[0] == b'x',
                        check: String::new(),
                    });
                }
                from_us = until_us;
            }
        }
        let rule = VerdictRule { quorum: 2, down_after: 2, recover_after: 2 };
        let found = add_up(&Vec::from_iter(&streaks), rule, |failing| failing.len() >= 2, 1, 0..8);
        (found.down_us, found.at_worst_us, found.is_over())
    }

    #[test]
    fn outage_is_the_time_in_which_a_quorum_fails() {
        for (probers, expected) in [
            (&["........"][..], (0, 0, true)),
            (&[".x......"], (1, 1, true)),
            (&[".x.x.x.."], (5, 5, true)),
            (&[".xx..x.."], (3, 3, true)),
            (&[".xx   .."], (2, 5, true)),
            (&[".....xxx"], (3, 3, false)),
            (&["xxxxxxxx", "........"], (0, 0, true)),
            (&["xxxxxxxx", ".xxx....", "........"], (3, 3, true)),
            (&[".       ", ".xxxx..."], (4, 4, true)),
        ] {
            assert_eq!(measure(probers), expected, "{probers:?}");
        }
    }
}
