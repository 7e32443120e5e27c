//! For one prober, a target fails from a bad run until the first of `recoverAfter` good runs. The
//! target is down while it fails for a quorum of the probers that have a run.

use std::collections::BTreeMap;
use std::ops::Range;

use probity_proto::v1::*;

use crate::checks::zones::evaluation::{Evaluation, Pattern};
use crate::checks::{assign, verdict};
use crate::gameday::clocks::Clock;
use crate::gameday::measure::outage_bounds::DownTime;
use crate::gameday::readings;
use crate::state::State;

pub(in crate::gameday) fn of_check(
    state: &State,
    check: &str,
    mut streaks: Vec<&RunStreak>,
    clock: &Clock<'_>,
) -> DownTime {
    streaks.sort_by_key(|streak| (&streak.prober, streak.from_us));
    let rule = verdict::rule(state, check);
    let evaluation = Evaluation::of(state, check);
    let is_enough = |failing: &[&str]| evaluation.is_enough(Pattern::Lasting, failing);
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
