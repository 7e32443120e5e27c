//! Decides whether the stated times of an outage are true.
//!
//! An outage can start with the first run of any streak of bad runs, and end with the last one. But
//! it neither starts nor ends in the middle of a solid failure of the same target in another zone.
//! Whether stray errors belong to an outage is left to the product.

use std::collections::BTreeSet;

use probity_proto::times::{DAY_US, SECOND_US};

use crate::claims::{Between, Extent, Outage, Subject};
use crate::history::{Act, has};
use crate::truth::{Lane, Streak, Truth};

/// Users would not call two failures one if the target has worked for so many intervals between.
const PAUSE_INTERVALS: i64 = 6;
/// Fewer separate failures of a prober have no error rate.
const RECURRING_FAILURES: usize = 3;

pub(crate) struct Outages<'a> {
    truth: &'a Truth<'a>,
    lanes: &'a [Lane<'a>],
    streaks: Vec<(&'a Lane<'a>, Streak)>,
    /// The streaks that are too long for stray errors: each prober of a zone has failed three times
    /// or more, and the target had worked from there.
    solid: Vec<(&'a Lane<'a>, Streak)>,
    /// The longest interval.
    slack_us: i64,
}

impl<'a> Outages<'a> {
    pub(crate) fn of(truth: &'a Truth<'a>, lanes: &'a [Lane<'a>]) -> Outages<'a> {
        let of_lane = |lane: &'a Lane<'a>| {
            lane.streaks(truth.now_us).into_iter().map(move |streak| (lane, streak))
        };
        let slack_us = lanes.iter().map(|lane| lane.interval_us).max().unwrap_or(0) + SECOND_US;
        let streaks = Vec::from_iter(lanes.iter().flat_map(of_lane));
        let solid = streaks.iter().filter(|(lane, streak)| {
            let mut zone =
                lanes.iter().filter(|l| (l.check(), l.zone) == (lane.check(), lane.zone));
            let fails_too = |other: &Lane<'_>| {
                let runs = Vec::from_iter(other.between(streak.first_us, streak.last_us));
                runs.len() > 2 && runs.iter().all(|run| run.is_bad)
            };
            streak.last_us - streak.first_us >= 2 * lane.interval_us
                && lane.has_worked_before(streak.first_us)
                && zone.all(fails_too)
        });
        let solid = solid.copied().collect();
        Outages { truth, lanes, streaks, solid, slack_us }
    }

    fn starts(&self) -> impl Iterator<Item = i64> {
        let first = self.streaks.iter().filter(|(lane, own)| {
            !self.solid.iter().any(|(other, solid)| {
                let inside = solid.first_us + lane.interval_us + 1..solid.last_us;
                other.check() == lane.check() && inside.contains(&own.first_us)
            })
        });
        first.map(|(_, streak)| streak.first_us)
    }

    /// A stopped coordinator cannot receive a job's reports, so a silence counts anew after it.
    fn resumed_silences(&self) -> impl Iterator<Item = i64> {
        let starts = self.truth.past_acts().filter(|(_, act)| *act == Act::StartCoordinator);
        starts.flat_map(|(start_us, _)| {
            let jobs = self.lanes.iter().filter(|l| self.truth.history.probes[l.probe].is_job());
            let runs = jobs.flat_map(move |l| l.between(start_us, start_us + 2 * l.interval_us));
            runs.filter(|run| run.is_bad).map(|run| run.at_us)
        })
    }

    fn ends(&self) -> impl Iterator<Item = Between> {
        let last = self.streaks.iter().filter(|(lane, own)| {
            !self.solid.iter().any(|(other, solid)| {
                let inside = solid.first_us + 1..solid.last_us - lane.interval_us;
                other.check() == lane.check() && inside.contains(&own.until_us)
            })
        });
        last.map(|(_, streak)| Between(streak.last_us, streak.until_us))
    }

    fn is_near(&self, stated: Option<Between>, time: Between) -> bool {
        stated.is_none_or(|stated| stated.is_near(time, self.slack_us))
    }

    pub(crate) fn refute(&self, outage: &Outage) -> Option<&'static str> {
        let all = || self.streaks.iter().map(|(_, streak)| streak);
        // A full outage can be the worst part of a longer one.
        let (mut starts, mut ends): (Vec<i64>, Vec<Between>) = match outage.listed {
            Some(Extent::Full) => {
                all().map(|s| (s.first_us, Between(s.last_us, s.until_us))).unzip()
            }
            Some(Extent::Partial | Extent::Unstated) | None => {
                (self.starts().collect(), self.ends().collect())
            }
        };
        starts.extend(self.resumed_silences());
        starts.retain(|at_us| self.is_near(outage.start, Between::exactly(*at_us)));
        // With "at least", the stated end is only that of the results.
        let is_open = outage.length.is_some_and(|length| length.1 == DAY_US);
        let failed_then = all().any(|s| self.is_near(outage.end, Between(s.first_us, s.until_us)));
        ends.retain(|end| if is_open { failed_then } else { self.is_near(outage.end, *end) });
        if starts.is_empty() {
            return Some("no outage began then");
        } else if ends.is_empty() {
            return Some("no outage ended then");
        }
        let pairs = starts.iter().flat_map(|start| ends.iter().map(|end| (*start, *end)));
        let mut fitting = Vec::from_iter(pairs.filter(|(start, end)| {
            let length = Between(end.0 - start, end.1 - start);
            *start <= end.1
                && outage.length.is_none_or(|own| own.is_near(length, 2 * self.slack_us))
        }));
        if fitting.is_empty() {
            return Some("the outage had another length");
        }
        if outage.length.is_some() && !outage.has_pauses {
            fitting.retain(|(start, end)| !self.has_pause(*start, end.0));
        }
        if fitting.is_empty() {
            return Some("the outage had a long pause");
        }
        outage.listed.and_then(|extent| self.refute_entry(outage, extent))
    }

    fn has_pause(&self, from_us: i64, until_us: i64) -> bool {
        let inside = |streak: &Streak| streak.last_us >= from_us && streak.first_us <= until_us;
        let solid =
            Vec::from_iter(self.solid.iter().map(|(_, streak)| streak).filter(|s| inside(s)));
        solid.iter().any(|before| {
            let recovery = before.until_us..before.until_us + PAUSE_INTERVALS * self.slack_us;
            let fails =
                |other: &Streak| other.last_us > recovery.start && other.first_us < recovery.end;
            solid.iter().any(|after| after.first_us >= recovery.end)
                && !self.streaks.iter().any(|(_, other)| fails(other))
        })
    }

    /// A report calls its entries outages, which single bad runs are only if they recur.
    fn refute_entry(&self, outage: &Outage, extent: Extent) -> Option<&'static str> {
        let from_us = outage.start?.0;
        let until_us = outage.end.map_or(self.truth.now_us, |end| end.1);
        let is_outage = self.streaks.iter().any(|(lane, streak)| {
            let is_job = self.truth.history.probes[lane.probe].is_job();
            let is_long = streak.runs > 1 || streak.until_us - streak.first_us > self.slack_us;
            (is_long || is_job) && streak.until_us >= from_us && streak.first_us <= until_us
        });
        let recurs = self.lanes.iter().any(|lane| {
            let streaks = lane.streaks(self.truth.now_us);
            let inside = streaks.iter().filter(|s| s.until_us >= from_us && s.first_us <= until_us);
            inside.count() >= RECURRING_FAILURES
        });
        let works = |margin_us: i64| {
            let runs =
                self.lanes.iter().map(|l| l.between(from_us + margin_us, until_us - margin_us));
            runs.flatten().any(|run| !run.is_bad)
        };
        match extent {
            _ if !is_outage && !recurs => Some("only single runs have failed"),
            Extent::Full if works(self.slack_us) => Some("a zone or a target has worked meanwhile"),
            Extent::Partial if !works(-self.slack_us) => {
                Some("all zones and targets have failed throughout")
            }
            Extent::Full | Extent::Partial | Extent::Unstated => None,
        }
    }

    pub(crate) fn has_onset(&self, at: Between) -> bool {
        let firsts = self.streaks.iter().map(|(_, streak)| streak.first_us);
        let mut onsets = firsts.chain(self.resumed_silences());
        onsets.any(|at_us| self.is_near(Some(at), Between::exactly(at_us)))
    }

    /// The length can end with the last bad run of a target, or now.
    pub(crate) fn has_lasted(&self, length: Between) -> bool {
        self.streaks.chunk_by(|a, b| a.0.check() == b.0.check()).any(|check| {
            let last_us = check.iter().map(|(_, streak)| streak.last_us).max().unwrap_or(0);
            // Only a target that has just been repaired can still count as failing.
            let is_recent = check
                .iter()
                .any(|(lane, streak)| streak.until_us >= self.truth.now_us - 2 * lane.interval_us);
            let latest_us = self.streaks.iter().map(|(_, streak)| streak.last_us).max();
            let end_us = if is_recent { last_us } else { latest_us.unwrap_or(0) };
            self.has_onset(Between(end_us - self.slack_us - length.1, self.truth.now_us - length.0))
        })
    }

    /// Whether the failures of one of the targets have ended at this time.
    pub(crate) fn has_ended_at(&self, at: Between) -> bool {
        self.streaks.chunk_by(|a, b| a.0.check() == b.0.check()).any(|check| {
            let counted =
                check.iter().filter(|(lane, _)| lane.has_worked_before(self.truth.now_us));
            // The report of a run of the last second can be on its way.
            [self.truth.now_us, self.truth.now_us - SECOND_US].into_iter().any(|known_us| {
                let known = counted.clone().map(|(_, s)| s).filter(|s| s.first_us <= known_us);
                // The prober that was the last to see a good run need not have the last bad one.
                let ends = known.map(|streak| Between(streak.last_us, streak.until_us));
                let end = ends.reduce(|a, b| Between(a.0.max(b.0), a.1.max(b.1)));
                end.is_some_and(|end| self.is_near(Some(at), end))
            })
        })
    }

    /// Whether all zones have failed together for several runs after a time.
    pub(crate) fn was_down_after(&self, at: Between) -> bool {
        self.solid.iter().any(|(lane, own)| {
            let from_us = own.first_us.max(at.1) + self.slack_us;
            let mut check = self.lanes.iter().filter(|other| other.check() == lane.check());
            !lane.is_removed
                && check.all(|other| {
                    let lasts = |s: &Streak| s.last_us > from_us + 2 * self.slack_us;
                    other
                        .streaks(self.truth.now_us)
                        .iter()
                        .any(|s| s.first_us <= from_us && lasts(s))
                })
        })
    }

    /// The solid failures about which the pager got a page.
    fn paged(&self) -> impl Iterator<Item = &(&'a Lane<'a>, Streak)> {
        self.solid.iter().filter(|(lane, streak)| {
            self.truth.pages.iter().any(|(at_us, Subject { probes, targets })| {
                let is_meant = has(*probes, lane.probe) && has(*targets, lane.target);
                is_meant && (streak.first_us..=streak.until_us).contains(at_us)
            })
        })
    }

    pub(crate) fn are_listed(&self, entries: &[(Subject, Outage)]) -> bool {
        self.paged().all(|(lane, streak)| {
            entries.iter().any(|(subject, entry)| {
                let from_us = entry.start.map_or(0, |start| start.0);
                let time = Between(from_us, entry.end.map_or(self.truth.now_us, |end| end.1));
                let is_meant = has(subject.probes, lane.probe) && has(subject.targets, lane.target);
                is_meant && time.is_near(Between(streak.first_us, streak.last_us), 0)
            })
        })
    }

    pub(crate) fn refute_probe_count(&self, count: usize) -> Option<&'static str> {
        let least = BTreeSet::from_iter(self.paged().map(|(lane, _)| lane.probe)).len();
        let most = BTreeSet::from_iter(self.streaks.iter().map(|(lane, _)| lane.probe)).len();
        (!(least..=most).contains(&count)).then_some("another number of probes has had an outage")
    }

    /// The time without results, which a report leaves out. The first run after a restart can be an
    /// interval away.
    fn unwatched_us(&self) -> i64 {
        let stopped_us = self.truth.stopped_us();
        if stopped_us == 0 { 0 } else { stopped_us + self.slack_us }
    }

    /// The longest outage has the length of a real one, however few zones have failed in it.
    pub(crate) fn refute_longest(&self, stated: Between) -> Option<&'static str> {
        let length = Between(stated.0, stated.1 + self.unwatched_us());
        let is_split = self.resumed_silences().next().is_some();
        let is_longer = |streak: &Streak| {
            !is_split && streak.last_us - streak.first_us > length.1 + 2 * self.slack_us
        };
        if self.solid.iter().any(|(_, streak)| is_longer(streak)) {
            return Some("another outage was longer");
        }
        self.refute(&Outage { length: Some(length), ..Outage::default() })
    }

    /// The time of failures, in proportion to the zones and targets that they have affected.
    fn downtime(&self) -> Between {
        let stopped_us = self.unwatched_us();
        let sure = self
            .solid
            .iter()
            .map(|(_, s)| (s.last_us - s.first_us - self.slack_us - stopped_us).max(0));
        let possible = self.streaks.iter().map(|(lane, streak)| {
            let until_us = streak.until_us.min(streak.last_us + lane.interval_us);
            until_us - streak.first_us + 2 * self.slack_us
        });
        // While other lanes have no results, the failing ones have a larger share.
        let lasts = |lane: &&Lane<'_>| !lane.is_removed && !lane.runs[0].is_bad;
        let lasting = self.lanes.iter().filter(lasts).count().max(1) as i64;
        let least_us = sure.sum::<i64>() / self.lanes.len().max(1) as i64;
        Between(least_us, possible.sum::<i64>() / lasting + stopped_us)
    }

    pub(crate) fn refute_downtime(&self, length: Between) -> Option<&'static str> {
        (!self.downtime().is_near(length, 0)).then_some("the downtime was another one")
    }

    /// The lanes must have the measure `Maintenance`.
    pub(crate) fn refute_maintenance(&self, length: Between) -> Option<&'static str> {
        let time = if self.streaks.is_empty() { Between::exactly(0) } else { self.downtime() };
        (!time.is_near(length, 0)).then_some("the maintenance had another length")
    }

    pub(crate) fn refute_uptime(&self, ppm: Between) -> Option<&'static str> {
        let first_us = self.lanes.iter().map(|lane| lane.runs[0].at_us).min()?;
        let longest_us = self.truth.now_us - first_us + self.slack_us;
        let planned_us: i64 = self.truth.windows().map(|(_, time)| time.end - time.start).sum();
        let shortest_us = longest_us - 3 * self.slack_us - self.truth.stopped_us() - planned_us;
        let down_us = |ppm: i64, watched_us: i64| (1_000_000 - ppm) * watched_us / 1_000_000;
        self.refute_downtime(Between(
            down_us(ppm.1, shortest_us.max(0)),
            down_us(ppm.0, longest_us),
        ))
    }
}
