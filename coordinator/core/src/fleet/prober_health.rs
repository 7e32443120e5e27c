//! Detects sick probers. A sick prober has a broken network, so its outcomes say nothing about the
//! targets.
//!
//! A prober is sick in two cases:
//!
//! - Its self-check fails. The self-check is the prober's test of its own network.
//! - Most of its checks fail, although other probers find the same targets up. Only checks with at
//!   least three probers count here. One failing check is not enough, because the route to that one
//!   target may be broken.
//!
//! The second case has an exception: all probers of a zone fail in the same way. Then users in that
//! zone see the failures too, so the probers are not sick and their runs count.
//!
//! From the start of a sickness, the prober's runs count as missed, with the reason `prober_sick`
//! (rule R10). A sickness takes time to notice, so some runs are already counted by then. They are
//! corrected if they are still among the recent outcomes that each vote stores.
//!
//! A sick prober keeps its checks, because their outcomes show when it recovers.

use std::collections::BTreeSet;

use probity_proto::reason::{self, Class};
use probity_proto::v1::alert_evidence::{ProberSick, Problem};
use probity_proto::v1::*;

use super::blindness;
use crate::alerting::built_in::{self, BuiltInAlert};
use crate::alerting::conditions::probe_alerts;
use crate::checks::assign::{self, SlotSpan};
use crate::checks::verdict;
use crate::gameday::run_evidence;
use crate::state::{State, events};
use crate::{history, pair_key, slo};

/// Minimum number of checks that must fail on one prober, while they are up elsewhere, to mark that
/// prober as sick. One check is not enough, because only the route to its target may be broken.
const ALONE_MIN: usize = 2;
/// A prober's vote on a check is compared with the other votes only if at least this many other
/// probers have a vote.
const OTHERS_MIN: usize = 2;

/// The start and end of the prober's newest sickness. The end is `i64::MAX` while the prober is
/// sick.
pub(crate) fn sick_period(state: &State, prober: &str) -> Option<(i64, i64)> {
    let prober = state.probers.get(prober).filter(|p| p.sick_since_us != 0)?;
    Some((prober.sick_since_us, if prober.sick { i64::MAX } else { prober.sick_until_us }))
}

/// Stores the result of a self-check, in which a prober tests its own network. A prober is sick
/// while its self-check fails.
pub(crate) fn on_self_check(state: &mut State, op: &ProberSickness) {
    let Some(prober) = state.probers.get(&op.prober).filter(|p| p.self_sick != op.sick).cloned()
    else {
        return;
    };
    let since_us = if op.since_us == 0 { state.now() } else { op.since_us };
    let reason = if op.reason.is_empty() {
        "its self-check fails".to_owned()
    } else {
        format!("its self-check fails: {}", op.reason)
    };
    update_sickness(state, ProberRecord { self_sick: op.sick, ..prober }, since_us, reason);
}

/// How a prober's votes compare with those of other probers.
#[derive(Debug, Default)]
struct Compared {
    /// The number of checks that can be compared: this prober and at least two other probers have a
    /// vote on them.
    comparable: usize,
    /// The number of checks that this prober finds down while most other probers find them up. Only
    /// the checks counted in `comparable` are included.
    down_alone: usize,
    /// One entry for each check that fails on this prober and is up elsewhere: the time at which
    /// its failures began. Includes checks that have not failed often enough for a down vote.
    failing_since: Vec<i64>,
    /// Each check has an interval between its runs. This is the longest interval of any check that
    /// fails on this prober but is up elsewhere.
    interval_us: i64,
}

impl Compared {
    fn most_fail_alone(&self) -> bool {
        self.down_alone >= ALONE_MIN && 2 * self.down_alone > self.comparable
    }

    /// Whether a sick prober agrees with the other probers again. A disagreement is a check that
    /// this prober finds down while most others find it up.
    ///
    /// A prober recovers when it disagrees on at most a quarter of the comparable checks. It
    /// becomes sick only above half (`most_fail_alone`). The gap between the two limits prevents
    /// flapping.
    fn has_recovered(&self) -> bool {
        4 * self.down_alone <= self.comparable
    }

    /// Estimates the time at which the prober became sick.
    ///
    /// A broken network makes all checks fail within one `interval_us`. So this function finds the
    /// moment when most checks had begun to fail, and looks back by one interval. It returns the
    /// earliest start of a failure in that period. Older failures probably have another cause.
    fn onset(&self) -> i64 {
        let mut since = self.failing_since.clone();
        since.sort_unstable();
        let most_failed_at = since.get(self.comparable / 2).or(since.last()).copied().unwrap_or(0);
        since
            .into_iter()
            .find(|s| *s >= most_failed_at - self.interval_us)
            .unwrap_or(most_failed_at)
    }
}

fn compare_votes(state: &State, prober: &str) -> Compared {
    // In each outage, some prober has its vote before the others.
    let may_be_first = state.probers.get(prober).is_some_and(|prober| !prober.lonely);
    let has_just_failed = |other: &AssignmentRecord| {
        state.voters.get(&pair_key(&other.check, &other.prober)).is_some_and(|v| v.bad_streak > 0)
    };
    let mut found = Compared::default();
    for a in assign::of_prober(state, prober).filter(|a| a.until_us == 0) {
        let Some(vote) =
            state.voters.get(&pair_key(&a.check, prober)).filter(|v| v.voice() != Verdict::Unknown)
        else {
            continue;
        };
        let others: Vec<Verdict> = assign::of_check(state, &a.check)
            .filter(|o| o.until_us == 0 && o.prober != prober)
            .map(|o| match verdict::effective_vote(state, &a.check, &o.prober) {
                Verdict::Up if may_be_first && has_just_failed(o) => Verdict::Down,
                vote => vote,
            })
            .filter(|v| *v != Verdict::Unknown)
            .collect();
        if others.len() < OTHERS_MIN {
            continue;
        }
        found.comparable += 1;
        let up = others.iter().filter(|v| **v == Verdict::Up).count();
        if 2 * up <= others.len() {
            continue;
        }
        found.down_alone += usize::from(vote.voice() == Verdict::Down);
        if vote.bad_streak > 0 {
            let first_bad =
                (vote.last_n + 1).saturating_sub(u64::from(vote.bad_streak)).max(a.first_n);
            found.failing_since.push(assign::schedule(a).due(first_bad));
            found.interval_us = found.interval_us.max(a.interval_us as i64);
        }
    }
    found
}

/// Decides whether each suspect prober is sick, by comparing its votes with the votes of other
/// probers. `turned` lists the checks that have a changed vote.
///
/// A prober is a suspect if it finds one of these checks down. A prober that an earlier comparison
/// found sick is a suspect too, because it may have recovered.
pub(crate) fn compare_suspects(state: &mut State, turned: &BTreeSet<String>) {
    if turned.is_empty() {
        return;
    }
    let probers_down = |check: &String| {
        let open: Vec<&AssignmentRecord> =
            assign::of_check(state, check).filter(|a| a.until_us == 0).collect();
        // With fewer probers a check cannot show whether one of them fails alone.
        let voters = if open.len() > OTHERS_MIN { open } else { Vec::new() };
        let down = voters.into_iter().filter(|a| {
            state
                .voters
                .get(&pair_key(check, &a.prober))
                .is_some_and(|v| v.voice() == Verdict::Down)
        });
        down.map(|a| a.prober.clone()).collect::<Vec<_>>()
    };
    let mut suspects: BTreeSet<String> = turned.iter().flat_map(probers_down).collect();
    suspects.extend(state.probers.iter().filter(|p| p.lonely).map(|p| p.name.clone()));
    for name in suspects {
        let Some(prober) = state.probers.get(&name).filter(|p| p.alive).cloned() else { continue };
        let compared = compare_votes(state, &name);
        let is_recovering = compared.failing_since.len() < ALONE_MIN;
        let falls_sick = compared.most_fail_alone() && !is_recovering;
        let lonely = if prober.lonely { !compared.has_recovered() } else { falls_sick };
        let lonely = lonely && !whole_zone_fails(state, &prober, |name| compare_votes(state, name));
        if lonely != prober.lonely {
            let reason = format!(
                "{} of {} checks fail here but are up elsewhere",
                compared.down_alone, compared.comparable
            );
            update_sickness(state, ProberRecord { lonely, ..prober }, compared.onset(), reason);
        }
    }
}

/// Whether a prober would count as sick if all checks failed on the probers that `is_cut` selects.
pub(crate) fn would_be_sick(state: &State, prober: &str, is_cut: impl Fn(&str) -> bool) -> bool {
    /// This many checks of a prober stand for all, so that a drill begins quickly.
    const CHECKS_MAX: usize = 200;
    let compare = |name: &str| {
        let mut found = Compared::default();
        for a in assign::of_prober(state, name).filter(|a| a.until_us == 0).take(CHECKS_MAX) {
            let others = || {
                assign::of_check(state, &a.check).filter(|o| o.until_us == 0 && o.prober != name)
            };
            if others().count() >= OTHERS_MIN {
                let up = others().filter(|other| !is_cut(&other.prober)).count();
                found.comparable += 1;
                found.down_alone += usize::from(is_cut(name) && 2 * up > others().count());
            }
        }
        found
    };
    compare(prober).most_fail_alone()
        && state.probers.get(prober).is_some_and(|p| !whole_zone_fails(state, p, compare))
}

/// Whether the problem of `prober` affects its whole zone. This is the case if every other prober
/// in the zone finds most of its own checks down, although those checks are up elsewhere.
///
/// A prober is left out if it:
///
/// - is offline
/// - fails its own network test
/// - shares too few votes with other probers for a comparison
///
/// Returns false if no other prober remains, or if `prober` has no zone.
fn whole_zone_fails(
    state: &State,
    prober: &ProberRecord,
    compare: impl Fn(&str) -> Compared,
) -> bool {
    let zone = prober.labels.get("zone");
    let others = state.probers.iter().filter(|p| {
        p.alive && !p.self_sick && p.name != prober.name && p.labels.get("zone") == zone
    });
    let mut compared = others.map(|p| compare(&p.name)).filter(|c| c.comparable > 0).peekable();
    zone.is_some() && compared.peek().is_some() && compared.all(|c| c.most_fail_alone())
}

/// Decides from the flags in `prober` whether the prober is sick, and stores the record.
///
/// If the prober has just become sick or recovered, records an event and updates the verdicts of
/// its checks. A new sickness also opens an alert, and changes the runs since `since_us` to missed.
/// A recovery resolves that alert.
fn update_sickness(state: &mut State, mut prober: ProberRecord, since_us: i64, reason: String) {
    let now = state.now();
    let (was, is) = (prober.sick, prober.self_sick || prober.lonely);
    prober.sick = is;
    if is == was {
        state.put_prober(prober);
        return;
    }
    let name = prober.name.clone();
    if is {
        // The new sickness must not overlap the previous one, whose runs already count as missed.
        prober.sick_since_us = since_us.min(now).max(prober.sick_until_us).max(1);
        prober.sick_until_us = 0;
        prober.sick_reason = reason.clone();
    } else {
        prober.sick_until_us = now;
        prober.sick_reason.clear();
    }
    let onset = prober.sick_since_us;
    state.put_prober(prober);
    let message = if is { format!("is sick: {reason}") } else { "has recovered".to_owned() };
    events::record(state, "prober", "", &format!("Prober/{name}"), message);
    let ticket = BuiltInAlert::ProberSick { prober: &name };
    if is {
        built_in::open(state, ticket, Problem::ProberSick(ProberSick { reason }));
    } else {
        built_in::resolve(state, ticket);
    }
    let checks: BTreeSet<String> = assign::of_prober(state, &name)
        .filter(|a| a.until_us == 0)
        .map(|a| a.check.clone())
        .collect();
    for check in checks {
        if is {
            recount_since_onset(state, &check, &name, onset);
        }
        verdict::update(state, &check, now, 0);
        blindness::update(state, &check);
    }
}

/// Changes a sick prober's recent runs of `check` to missed, with the reason `prober_sick`. This
/// affects both good and bad runs, from the start of the sickness (`onset`).
fn recount_since_onset(state: &mut State, check: &str, prober: &str, onset: i64) {
    let open =
        assign::of_check(state, check).find(|a| a.until_us == 0 && a.prober == prober).cloned();
    let (Some(a), Some(voter)) = (open, state.voters.get(&pair_key(check, prober))) else { return };
    let from = assign::schedule(&a).first_at_or_after(onset).max(a.first_n);
    let mut end = a.next_n;
    let mut pieces = Vec::new();
    for run in voter.recent.iter().rev() {
        if end <= from {
            break;
        }
        let first_n = end.saturating_sub(u64::from(run.count)).max(from);
        pieces.push((first_n, end - first_n, reason::from_number(run.reason), run.slower_than));
        end = end.saturating_sub(u64::from(run.count));
    }
    for (first_n, count, reason, slower_than) in pieces {
        if reason.class() == Class::Missed {
            continue;
        }
        let mut moved = 0;
        assign::update(state, a.id, |a| moved = move_to_sick(a, reason, count));
        let span = SlotSpan { assignment: &a, first_n, count: moved, reason, slower_than };
        slo::ledger::recount_as_missed(state, &span);
        history::recount_as_missed(state, &span);
        run_evidence::recount_as_missed(state, &span);
        probe_alerts::take_back(state, &span);
        assign::record_late_slots(state, &span, true);
    }
}

/// Moves up to `count` runs from the assignment's counter for `reason` to its counter for
/// `prober_sick`. These runs then count as missed.
///
/// Returns the number of moved runs. It is less than `count` if some of the runs belong to the
/// prober's previous assignment.
fn move_to_sick(a: &mut AssignmentRecord, reason: Reason, count: u64) -> u64 {
    let moved = match reason.class() {
        Class::Good => {
            let moved = count.min(a.good);
            a.good -= moved;
            moved
        }
        Class::Bad => {
            let counted = a.bad_by_reason.entry(reason as u32).or_default();
            let moved = count.min(*counted);
            *counted -= moved;
            a.bad -= moved;
            a.bad_by_reason.retain(|_, n| *n > 0);
            moved
        }
        Class::Missed => 0,
    };
    if moved > 0 {
        *a.missed.entry(Reason::ProberSick as u32).or_default() += moved;
    }
    moved
}
