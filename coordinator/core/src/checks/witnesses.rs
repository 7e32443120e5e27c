//! Remembers which probers could see the target of a check at a past time, so that runs which are
//! reported late are judged as they would have been then (rule R17). Such a prober is a *witness*.
//!
//! | Time | What happens | What is kept |
//! |---|---|---|
//! | 10:00 | `a` and `b` are off; `c` runs the check alone, and loses the coordinators | |
//! | 10:05 | `c` sees an outage of three minutes | |
//! | 10:20 | `a` and `b` return, and get the check | `c` was the only witness until now |
//! | 10:25 | `c` reports its runs | its streak, which alone is an outage |
//!
//! Nothing is kept while all probers report in time.

use std::ops::Range;

use probity_proto::reason::Class;
use probity_proto::v1::late_runs::{Streak, Witnesses};
use probity_proto::v1::*;

use super::assign::{self, SlotSpan};
use super::verdict;
use super::zones::evaluation::{Evaluation, Pattern};
use crate::pair_key;
use crate::state::State;

/// A run is late if it is unreported this long after its time limit and the next run's start.
const LATE_AFTER_US: i64 = 20_000_000;
/// How many periods and how many streaks a check keeps.
const KEPT: usize = 8;

/// Whether the run `n` of an assignment should have been reported by now.
pub(super) fn is_late(state: &State, a: &AssignmentRecord, n: u64) -> bool {
    let due_us = assign::schedule(a).due(n.saturating_add(1)).saturating_add_unsigned(a.timeout_us);
    a.prober != assign::JOB && state.now().saturating_sub(due_us) > LATE_AFTER_US
}

/// Call this before a check moves. `ending` are the assignments that will end.
pub(crate) fn before_move(state: &mut State, check: &str, ending: &[u64]) {
    let now = state.now();
    let unreported_us = |a: &AssignmentRecord| assign::schedule(a).due(a.next_n);
    let is_behind = |a: &AssignmentRecord| {
        let is_silent = state.probers.get(&a.prober).is_some_and(|prober| !prober.alive);
        is_silent && unreported_us(a) < now || is_late(state, a, a.next_n)
    };
    let open = || verdict::counting(state, check);
    let Some(from_us) = open().filter(|a| is_behind(a)).map(unreported_us).min() else { return };
    // A prober that loses the check while it is behind may never report.
    let stays = |a: &&AssignmentRecord| !(ending.contains(&a.id) && is_behind(a));
    let witnesses = open().filter(|a| a.from_us <= from_us).filter(stays);
    let probers: Vec<String> = witnesses.map(|a| a.prober.clone()).collect();
    let names: Vec<&str> = probers.iter().map(String::as_str).collect();
    if Evaluation::of(state, check).is_enough(Pattern::Scattered, &names) {
        return;
    }
    let Some(record) = state.checks.get_mut(check) else { return };
    let all = &mut record.late_runs.get_or_insert_default().witnesses;
    all.retain(|period| now - period.until_us < assign::SPOOL_AGE_US);
    all.push(Witnesses { from_us, until_us: now, probers });
    all.drain(..all.len().saturating_sub(KEPT));
    state.current.ended_failures.push((check.to_owned(), from_us..now));
}

/// Counts runs of an ended assignment that no vote takes.
pub(super) fn on_former_slots(state: &mut State, span: &SlotSpan<'_>) {
    let a = span.assignment;
    let kept = streaks(state, &a.check).iter().position(|streak| {
        streak.assignment == a.id && streak.runs.is_some_and(|runs| runs.first_good_us == 0)
    });
    let begins = span.reason.class() == Class::Bad && is_late(state, a, span.first_n);
    if kept.is_none() && !begins {
        return;
    }
    let (schedule, end_n) = (assign::schedule(a), span.first_n + span.count);
    let first_us = schedule.due(span.first_n);
    let has_recovered = end_n >= assign::last_end_n(a) && is_seen_up(state, &a.check);
    let down_after = u64::from(verdict::rule(state, &a.check).down_after);
    let Some(record) = state.checks.get_mut(&a.check) else { return };
    let all = &mut record.late_runs.get_or_insert_default().streaks;
    let new = BadRuns { first_us, interval_us: a.interval_us, ..BadRuns::default() };
    let mut runs = kept.and_then(|at| all.remove(at).runs).unwrap_or(new);
    match span.reason.class() {
        Class::Bad => {
            runs.bad += span.count;
            runs.last_us = schedule.due(end_n - 1);
        }
        Class::Good => runs.first_good_us = first_us,
        Class::Missed => {}
    }
    if runs.first_good_us == 0 && has_recovered {
        runs.first_good_us = schedule.due(end_n);
    }
    if runs.first_good_us == 0 || runs.bad >= down_after {
        all.push(Streak { assignment: a.id, prober: a.prober.clone(), runs: Some(runs) });
        all.drain(..all.len().saturating_sub(KEPT));
    }
    if runs.first_good_us != 0 {
        state.current.ended_failures.push((a.check.clone(), runs.first_us..runs.first_good_us));
    }
}

/// Whether the present probers have good runs, and no bad ones.
fn is_seen_up(state: &State, check: &str) -> bool {
    let voter = |a: &AssignmentRecord| state.voters.get(&pair_key(check, &a.prober));
    let voters = || verdict::deciding(state, check).filter_map(voter);
    voters().any(|voter| voter.good_streak > 0) && voters().all(|voter| voter.bad_streak == 0)
}

/// The streaks of the probers that no longer have a check.
pub(super) fn streaks<'a>(state: &'a State, check: &str) -> &'a [Streak] {
    state.checks.get(check).and_then(|record| record.late_runs.as_ref()).map_or(&[], |l| &l.streaks)
}

/// The witnesses of one check, at any time.
pub(super) struct History<'a> {
    present: Vec<&'a str>,
    periods: &'a [Witnesses],
    absences: Vec<(&'a str, Range<i64>)>,
}

impl<'a> History<'a> {
    pub(super) fn of(state: &'a State, check: &str) -> History<'a> {
        let late = state.checks.get(check).and_then(|record| record.late_runs.as_ref());
        let present: Vec<&str> = verdict::deciding(state, check).map(|a| &*a.prober).collect();
        let voters = present.iter().filter_map(|name| state.voters.get(&pair_key(check, name)));
        let absent = voters.filter(|voter| voter.absent_until_us != 0);
        let absences = absent.map(|v| (&*v.prober, v.absent_from_us..v.absent_until_us)).collect();
        History { present, periods: late.map_or(&[], |late| &late.witnesses), absences }
    }

    /// The periods in which the witnesses differ from the present ones.
    pub(super) fn periods(&self) -> impl Iterator<Item = Range<i64>> {
        let few = self.periods.iter().map(|period| period.from_us..period.until_us);
        few.chain(self.absences.iter().map(|(_, absence)| absence.clone()))
    }

    /// Whether `failing` has all witnesses of the time `at_us`. A prober that has returned counts
    /// only `delay_us` later.
    pub(super) fn all_fail(&self, failing: &[&str], at_us: i64, delay_us: i64) -> bool {
        let covers = |from_us, until_us: i64| (from_us..until_us + delay_us).contains(&at_us);
        let agrees = |prober: &str| {
            failing.contains(&prober)
                || self.absences.iter().any(|(name, a)| *name == prober && covers(a.start, a.end))
        };
        let mut few = self.periods.iter().filter(|p| covers(p.from_us, p.until_us));
        self.present.iter().all(|prober| agrees(prober))
            || few.any(|period| period.probers.iter().all(|prober| agrees(prober)))
    }
}
