//! Decides whether a statement is true of the requests that the targets have seen.
//!
//! Each time may be off by one interval. A statement that could be true passes: this file knows no
//! threshold, quorum or recovery period of the product. `outages.rs` has the times of outages.

use std::collections::BTreeSet;
use std::ops::Range;

use probity_proto::times::MINUTE_US;

use crate::claims::{Between, Claim, Statement, Status, Subject};
use crate::history::{Act, Set, has};
use crate::outages::Outages;
use crate::truth::{Lane, Measure, Truth};

/// Returns why a statement is false.
pub(crate) fn refute(truth: &Truth<'_>, statement: &Statement) -> Option<&'static str> {
    let Statement { subject, claim, .. } = statement;
    let mut reasons = measures(claim).iter().map(|one| refute_by(truth, *subject, claim, *one));
    let first = reasons.next().flatten()?;
    reasons.all(|reason| reason.is_some()).then_some(first)
}

/// A claim must hold by one of these measures.
fn measures(claim: &Claim) -> &'static [Measure] {
    match claim {
        Claim::OfSlowRuns(_) => &[Measure::Slow],
        Claim::Maintenance(_) => &[Measure::Maintenance],
        Claim::Outage(outage) if outage.listed.is_some() => &[Measure::Downtime],
        Claim::Is(Status::UnderMaintenance)
        | Claim::ProbesWithOutage(_)
        | Claim::Downtime(_)
        | Claim::Longest(_)
        | Claim::Uptime(_)
        | Claim::Lists(_) => &[Measure::Downtime],
        // The words of these do not say whether runs failed or were slow.
        Claim::Is(Status::Degraded | Status::WasDegraded)
        | Claim::Outage(_)
        | Claim::FailingSince(_)
        | Claim::FailingFor(_)
        | Claim::NoFailureSince(_)
        | Claim::FailsFrom(_)
        | Claim::FailedFrom(_) => &[Measure::Failed, Measure::Slow, Measure::FailedOrSlow],
        Claim::Is(_)
        | Claim::UpSince(_)
        | Claim::Runs { .. }
        | Claim::Strip { .. }
        | Claim::WorksFrom(_)
        | Claim::LostFrom(_)
        | Claim::TargetsDown { .. }
        | Claim::Banner { .. }
        | Claim::ProbesUp(_) => &[Measure::Failed],
    }
}

fn refute_by(
    truth: &Truth<'_>,
    subject: Subject,
    claim: &Claim,
    measure: Measure,
) -> Option<&'static str> {
    let lanes = truth.lanes(subject, measure);
    let (view, outages) = (View { truth, lanes: &lanes }, Outages::of(truth, &lanes));
    let unless = |is_true: bool, why| if is_true { None } else { Some(why) };
    match claim {
        Claim::Is(status) => view.refute_status(*status),
        Claim::Outage(outage) => outages.refute(outage),
        Claim::FailingSince(at) => unless(outages.has_onset(*at), "no zone began to fail then"),
        Claim::FailingFor(length) => {
            unless(outages.has_lasted(*length), "no zone began to fail that long ago")
        }
        Claim::UpSince(at) => unless(!outages.was_down_after(*at), "it was down later"),
        Claim::NoFailureSince(at) => {
            unless(outages.has_ended_at(*at), "the last failure was at another time")
        }
        Claim::Runs { start, end, bad, good } => view.refute_runs((*start, *end), *bad, *good),
        Claim::Strip { zone, marks } => unless(view.has_strip(*zone, marks), "the runs differ"),
        Claim::FailsFrom(zones) => {
            unless(view.in_each(*zones, |lane| view.may_fail(lane)), "a named zone does not fail")
        }
        Claim::FailedFrom(zones) => {
            let has_failed = |lane: &Lane<'_>| lane.runs.iter().any(|run| run.is_bad);
            unless(view.in_each(*zones, has_failed), "a named zone has never failed")
        }
        Claim::WorksFrom(zones) => {
            unless(view.in_each(*zones, |lane| !view.surely_fails(lane)), "a named zone fails")
        }
        Claim::LostFrom(zones) => {
            let is_lost = |lane: &Lane<'_>| {
                view.was_lost_failing(lane) || view.is_unsettled() && view.may_fail(lane)
            };
            unless(view.in_each(*zones, is_lost), "a named zone reports, or was not failing")
        }
        Claim::OfSlowRuns(inner) => refute_by(truth, subject, inner, measure),
        Claim::TargetsDown { down, all } => view.refute_targets(*down, *all),
        Claim::Banner { named, more } => {
            let unnamed = view.probes_down().into_iter().filter(|probe| !has(*named, *probe));
            unless(unnamed.count() <= *more || truth.is_unsettled(), "more probes are down")
        }
        Claim::ProbesUp(up) => {
            let all = BTreeSet::from_iter(lanes.iter().map(|lane| lane.probe)).len();
            let new = truth.history.probes.len() - all;
            unless(up + view.probes_down().len() <= all + new, "fewer probes are up")
        }
        Claim::ProbesWithOutage(count) => outages.refute_probe_count(*count),
        Claim::Downtime(length) => outages.refute_downtime(*length),
        Claim::Longest(length) => outages.refute_longest(*length),
        Claim::Maintenance(length) => outages.refute_maintenance(*length),
        Claim::Uptime(ppm) => outages.refute_uptime(*ppm),
        Claim::Lists(entries) => {
            unless(outages.are_listed(entries), "an outage that has paged is missing")
        }
    }
}

/// The lanes of a subject at present.
struct View<'a> {
    truth: &'a Truth<'a>,
    lanes: &'a [Lane<'a>],
}

impl View<'_> {
    fn current(&self) -> impl Iterator<Item = &Lane<'_>> {
        self.lanes.iter().filter(|lane| !lane.is_removed)
    }

    /// Like `has_bad_vote`, but an old run or one before a gap is not a present failure.
    fn has_just_failed(&self, lane: &Lane<'_>) -> bool {
        self.has_bad_vote(&lane.present(self.truth.now_us))
    }

    /// Whether one of the last two runs was bad, now or an interval ago.
    fn has_bad_vote(&self, lane: &Lane<'_>) -> bool {
        !lane.is_removed && lane.latest(self.truth.now_us, 2).iter().any(|run| run.is_bad)
    }

    /// Also true between scattered errors, and for some runs after the last one.
    fn may_fail(&self, lane: &Lane<'_>) -> bool {
        let now_us = self.truth.now_us;
        let present = lane.present(now_us);
        // After failures that have returned, two good runs do not show a repair.
        let mut check = self.lanes.iter().filter(|other| other.check() == lane.check());
        let runs: usize = if check.any(|other| other.streaks(now_us).len() > 1) { 4 } else { 2 };
        // Extra runs make these runs a short time.
        let recent = present.between(now_us - (runs as i64 + 1) * lane.interval_us, now_us);
        let has_failed = recent.chain(present.latest(now_us, runs)).any(|run| run.is_bad);
        let is_at_risk = !present.runs.is_empty() && self.truth.is_at_risk(lane);
        !lane.is_removed && (has_failed || is_at_risk)
    }

    /// Whether a zone fell silent in a solid failure. No run has shown its recovery.
    fn has_lost_zone(&self) -> bool {
        let now_us = self.truth.now_us;
        let is_lost = |lane: &Lane<'_>| {
            lane.present(now_us).runs.is_empty()
                && lane.has_worked_before(now_us)
                && lane.runs.iter().rev().take(3).all(|run| run.is_bad)
        };
        self.current().any(|lane| self.most_of_zone(lane, is_lost))
    }

    /// Whether one of these windows belongs to the subject, and had not ended by `from_us`.
    fn has_any(&self, mut all: impl Iterator<Item = (usize, Range<i64>)>, from_us: i64) -> bool {
        all.any(|(probe, time)| time.end >= from_us && self.lanes.iter().any(|l| l.probe == probe))
    }

    /// Whether the present failure began in a maintenance window that is still active.
    fn is_planned(&self) -> bool {
        self.truth.history.failures.iter().any(|failure| {
            self.lanes.iter().any(|lane| lane.probe == failure.probe)
                && failure.time.contains(&self.truth.now_us)
                && self.truth.is_planned(failure.probe, failure.time.start)
        })
    }

    /// Whether the last two runs were bad, now and throughout the last interval.
    fn surely_fails(&self, lane: &Lane<'_>) -> bool {
        let now_us = self.truth.now_us;
        let runs = lane.latest(now_us, 2);
        let is_fresh = runs.last().is_some_and(|run| run.at_us >= now_us - lane.interval_us);
        let has_gap =
            runs.windows(2).any(|two| two[1].at_us - two[0].at_us >= 2 * lane.interval_us);
        !lane.is_removed && is_fresh && !has_gap && runs.len() > 2 && runs.iter().all(|r| r.is_bad)
    }

    /// Whether the runs have stopped before two good ones had ended a failure. The stop can have
    /// cut off the report of one more.
    fn was_lost_failing(&self, lane: &Lane<'_>) -> bool {
        let has_stopped = lane.latest(self.truth.now_us, 0).is_empty();
        !lane.is_removed && has_stopped && lane.runs.iter().rev().take(3).any(|run| run.is_bad)
    }

    fn has_good_run_between_bad_ones(&self) -> bool {
        let all = || self.lanes.iter().flat_map(|lane| lane.runs);
        let bad = || all().filter(|run| run.is_bad).map(|run| run.at_us);
        let Some((first_us, last_us)) = bad().min().zip(bad().max()) else { return false };
        all().any(|run| !run.is_bad && (first_us..=last_us).contains(&run.at_us))
    }

    fn in_each(&self, zones: Set, is_true: impl Fn(&Lane<'_>) -> bool) -> bool {
        let mut named = (0..self.truth.history.zones).filter(|zone| has(zones, *zone));
        named.all(|zone| self.lanes.iter().any(|lane| lane.zone == zone && is_true(lane)))
    }

    /// Whether something is true for most probers in the zone of a lane, for its target.
    fn most_of_zone(&self, lane: &Lane<'_>, is_true: impl Fn(&Lane<'_>) -> bool) -> bool {
        let zone = self.lanes.iter().filter(|l| (l.check(), l.zone) == (lane.check(), lane.zone));
        2 * zone.clone().filter(|one| is_true(one)).count() > zone.count()
    }

    fn checks(&self) -> impl Iterator<Item = &[Lane<'_>]> {
        self.lanes.chunk_by(|a, b| a.check() == b.check()).filter(|check| !check[0].is_removed)
    }

    fn is_surely_down(&self, check: &[Lane<'_>]) -> bool {
        check.iter().all(|lane| self.surely_fails(lane))
    }

    fn probes_down(&self) -> BTreeSet<usize> {
        self.checks().filter(|check| self.is_surely_down(check)).map(|c| c[0].probe).collect()
    }

    /// Whether a restart or a change may have interrupted the results.
    fn is_unsettled(&self) -> bool {
        let interval_us = self.lanes.iter().map(|lane| lane.interval_us).max().unwrap_or(0);
        let from_us = self.truth.now_us - 3 * interval_us - 2 * MINUTE_US;
        let mut acts = self.truth.past_acts().filter(|(at_us, _)| *at_us > from_us);
        self.lanes.is_empty()
            || self.has_any(self.truth.pauses(), from_us)
            || acts.any(|(_, act)| {
                !matches!(act, Act::Browse | Act::BrowseAndType | Act::StartWindow { .. })
            })
    }

    fn refute_status(&self, status: Status) -> Option<&'static str> {
        let now_us = self.truth.now_us;
        // A zone in which a target has never worked may have no access to it.
        let has_broken =
            |lane: &Lane<'_>| self.surely_fails(lane) && lane.has_worked_before(now_us);
        let is_stale = |lane: &Lane<'_>| lane.latest(now_us, 0).is_empty();
        let is_any_down = self.checks().any(|check| self.is_surely_down(check));
        let is_paused = self.has_any(self.truth.pauses(), now_us);
        let has_window = self.has_any(self.truth.windows(), now_us);
        let (is_true, why) = match status {
            Status::AllDown if self.is_planned() => (false, "the failure is maintenance"),
            Status::Up | Status::Operational if self.has_lost_zone() => {
                (false, "a failing zone fell silent")
            }
            Status::AllDown => (
                self.current().any(|lane| self.has_just_failed(lane))
                    && self.current().all(|lane| {
                        self.most_of_zone(lane, |one| self.has_just_failed(one) || is_stale(one))
                    }),
                "a zone or a target works",
            ),
            Status::Down => {
                (self.current().any(|lane| self.has_just_failed(lane)), "no recent run fails")
            }
            Status::VotedDown => {
                (self.current().any(|lane| self.has_bad_vote(lane)), "the latest runs are good")
            }
            Status::Failing | Status::Degraded => {
                (self.current().any(|lane| self.may_fail(lane)), "it was repaired, or is silent")
            }
            Status::Up => (!is_any_down && !self.current().any(has_broken), "a zone fails"),
            Status::Operational => (
                !is_any_down && !self.current().any(|lane| self.most_of_zone(lane, has_broken)),
                "a zone fails",
            ),
            Status::Reachable => (!is_any_down, "all zones fail"),
            Status::Resolved => {
                (!self.current().any(|lane| self.surely_fails(lane)), "a zone still fails")
            }
            Status::Failed | Status::WasDegraded => {
                (self.lanes.iter().flat_map(|lane| lane.runs).any(|r| r.is_bad), "it never failed")
            }
            Status::HadErrors => (self.has_good_run_between_bad_ones(), "no errors were scattered"),
            Status::Paused => (is_paused, "no pause is active"),
            Status::InWindow => (has_window || is_paused, "no maintenance window is active"),
            Status::UnderMaintenance => (
                is_paused || has_window && !self.current().any(|lane| self.surely_fails(lane)),
                "no window is active, or the failure began before it",
            ),
            Status::NoData => (
                self.is_unsettled() || self.current().any(|lane| self.was_lost_failing(lane)),
                "all runs were reported",
            ),
        };
        (!is_true).then_some(why)
    }

    fn refute_targets(&self, down: usize, all: usize) -> Option<&'static str> {
        let least = self.checks().filter(|check| self.is_surely_down(check)).count();
        let has_failed = |check: &&[Lane<'_>]| check.iter().any(|lane| self.has_just_failed(lane));
        let is_true = (least..=self.checks().filter(has_failed).count()).contains(&down);
        (!is_true || all != self.checks().count()).then_some("another number of targets is down")
    }

    /// The runs of all lanes bound a count from above. The lanes that have failed in one check
    /// bound it from below, because the statement may be about that check alone.
    fn refute_runs(
        &self,
        (start, end): (Between, Option<Between>),
        bad: usize,
        good: Option<usize>,
    ) -> Option<&'static str> {
        let end = end.unwrap_or(Between::exactly(self.truth.now_us));
        let (mut most, mut least) = ([0; 2], Vec::new());
        for check in self.lanes.chunk_by(|a, b| a.check() == b.check()) {
            let slack_us = check[0].interval_us;
            let (mut sure, mut is_meant) = ([0; 2], false);
            for lane in check {
                for run in lane.between(start.0 - slack_us, end.1 + slack_us) {
                    most[usize::from(run.is_bad)] += 1;
                    is_meant |= run.is_bad;
                }
                let inner = Vec::from_iter(lane.between(start.1 + slack_us, end.0 - slack_us));
                let counts = lane.has_worked_before(start.0) || check.len() == 1;
                if let Some(last) = inner.iter().rposition(|run| run.is_bad).filter(|_| counts) {
                    inner[..=last].iter().for_each(|run| sure[usize::from(run.is_bad)] += 1);
                }
            }
            least.extend(is_meant.then_some(sure));
        }
        if bad > most[1] || good.is_some_and(|good| good > most[0]) {
            return Some("there were fewer runs in that time");
        }
        // An edit or a stop can cut off one run of each prober, which is then never reported.
        let cuts = self
            .truth
            .past_acts()
            .filter(|(_, act)| changes_probe(*act) || matches!(act, Act::StopProber { .. }));
        let lost = cuts.count() * self.truth.history.probers.len();
        let fits = |sure: &[usize; 2]| {
            bad + lost >= sure[1] && good.is_none_or(|good| good + lost >= sure[0])
        };
        (!least.iter().any(fits)).then_some("there were more runs in that time")
    }

    /// The latest good runs may not have been reported yet.
    fn has_strip(&self, zone: usize, marks: &str) -> bool {
        let own = Vec::from_iter(self.lanes.iter().filter(|lane| lane.zone == zone));
        let is_shared = own.windows(2).any(|pair| pair[0].check() == pair[1].check());
        let shows = |lane: &&Lane<'_>| {
            let all = String::from_iter(lane.runs.iter().map(|r| if r.is_bad { 'x' } else { '.' }));
            let unreported = lane.latest(self.truth.now_us, 1).len();
            // The failures of a zone in which the target has never worked are shown as missed.
            !lane.has_worked_before(lane.runs[0].at_us)
                || (0..=unreported).any(|cut| all[..all.len() - cut].ends_with(marks))
        };
        // A report that a job sends to a stopped coordinator is lost.
        let is_job = own.iter().any(|lane| self.truth.history.probes[lane.probe].is_job());
        // An edit can cut off a run, which the strip then lacks.
        let is_edited = self.truth.past_acts().any(|(at_us, act)| {
            let shows_it = |lane: &&Lane<'_>| lane.between(at_us, i64::MAX).count() <= marks.len();
            changes_probe(act) && own.iter().any(shows_it)
        });
        is_shared || is_edited || is_job && self.truth.stopped_us() > 0 || own.iter().any(shows)
    }
}

/// Whether an act replaces or ends the assignments of a probe, as an edit does.
fn changes_probe(act: Act) -> bool {
    matches!(act, Act::Edit { .. } | Act::Rename { .. } | Act::Pause { .. })
}

/// The subjects that a page says are failing.
pub(crate) fn paged(statements: &[Statement]) -> impl Iterator<Item = Subject> {
    let is_page = |s: &&Statement| {
        matches!(s.claim, Claim::Is(Status::Down | Status::Failing | Status::Degraded))
    };
    statements.iter().filter(is_page).map(|statement| statement.subject)
}
