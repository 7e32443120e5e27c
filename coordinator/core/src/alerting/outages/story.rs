//! Sums up the periods and the runs of several checks into the outage that users are shown.

use std::collections::{BTreeMap, BTreeSet};

use probity_evaluator::periods::{Period, error_percent, intersection, union};
use probity_proto::check::CheckName;
use probity_proto::text::failed_and_slow;
use probity_proto::times::duration;
use probity_proto::v1::{ClosedOutage, ClosedPeriod, OutagePart, PartKind};

use super::parts::{self, Counts};

/// A stored outage with more streaks keeps only their counts. Its periods stay exact.
const CLOSED_STREAKS_MAX: usize = 500;

/// What the latest runs say about an outage, from the least urgent to the most.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Status {
    /// The alert has resolved and the runs do not fail again, or only its budget still recovers.
    #[default]
    Ended,
    /// The runs are good again, but the alert has not resolved yet.
    Recovered {
        /// The first good run after the last bad one.
        since_us: i64,
    },
    /// Too few runs are reported to tell (rule R15).
    Unknown,
    /// Runs fail now, or keep failing on and off.
    Failing,
}

impl Status {
    /// Whether the failure has ended, or its alert has.
    pub fn is_over(self) -> bool {
        matches!(self, Status::Recovered { .. } | Status::Ended)
    }
}

/// What was wrong with the bad runs of an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// They failed.
    Failed,
    /// They failed, but for most of the time they were scattered among good runs.
    Errors,
    /// They succeeded, but took too long.
    Slow,
    /// Some failed, and others were slow.
    FailedAndSlow,
}

/// One or more periods in which runs failed or were slow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// What was wrong with the bad runs.
    pub kind: Kind,
    /// The first bad run.
    pub start_us: i64,
    /// The first bad run of the latest period.
    pub latest_start_us: i64,
    /// The last bad run.
    pub last_bad_us: i64,
    /// The first good run after the last bad one, but at most one interval after it. While the
    /// outage goes on, or nothing is known after it: the last bad run.
    pub end_us: i64,
    /// The first good run after the outage. It is later than `end_us` if runs are missing between
    /// them. `None` while the outage goes on, or if its alert ended without a good run.
    pub good_us: Option<i64>,
    /// The number of bad runs. 0 for an SLO on metrics, or if an older release did not count them.
    pub bad_runs: u64,
    /// How many of the bad runs succeeded, but took too long.
    pub slow_runs: u64,
    /// The good runs between the first and the last bad one, in the zones and targets that failed.
    pub good_runs: u64,
    /// Their good runs after the last bad one.
    pub good_runs_since: u64,
    /// What the latest runs say.
    pub status: Status,
    /// Whether good runs followed the last bad one at once. If not, the outage may be longer.
    pub is_end_seen: bool,
    /// Whether good and bad runs alternated at its end.
    pub is_scattered: bool,
    /// Whether it counts as failing only because the good runs are still too few.
    pub awaits_confirmation: bool,
    /// How often the runs failed again after a recovery.
    pub recurrences: u32,
    /// The good time before these recurrences.
    pub pauses_us: i64,
    /// The part of its length that the uptime counts as maintenance.
    pub maintenance_us: u64,
}

impl Outage {
    /// How long the outage is known to have lasted, without its pauses.
    pub fn length_us(&self) -> u64 {
        (self.end_us - self.start_us - self.pauses_us).max(0) as u64
    }

    /// Whether the outage is over, but runs are missing where it ended.
    pub fn has_unseen_end(&self) -> bool {
        self.status.is_over() && !self.is_end_seen
    }

    /// The error rate of scattered errors. While they go on, it includes the latest good runs.
    pub fn error_percent(&self) -> Option<u64> {
        if self.kind != Kind::Errors || self.bad_runs == 0 {
            return None;
        }
        let latest = if self.status == Status::Failing { self.good_runs_since } else { 0 };
        Some(error_percent(self.bad_runs, self.good_runs + latest))
    }

    /// The numbers that a title needs if `down` or `slow` alone would mislead.
    pub fn kind_text(&self) -> Option<String> {
        match self.kind {
            Kind::Failed | Kind::Slow => None,
            Kind::Errors => Some(format!("errors in {} % of runs", self.error_percent()?)),
            Kind::FailedAndSlow => {
                Some(failed_and_slow(self.bad_runs.saturating_sub(self.slow_runs), self.slow_runs))
            }
        }
    }

    /// The length in words: `2 min`, `at least 2 min`, or `9 min, on and off`. It includes the
    /// pauses, because requests can also have failed in them.
    pub fn length_text(&self) -> String {
        let least = if self.has_unseen_end() { "at least " } else { "" };
        let length = duration((self.end_us - self.start_us).max(1_000_000) as u64);
        let pauses = if self.recurrences == 0 { "" } else { ", on and off" };
        format!("{least}{length}{pauses}")
    }
}

/// What happened to some checks.
#[derive(Debug, Clone, Default)]
pub struct Story {
    /// They can overlap.
    periods: Vec<Period>,
    parts: Vec<OutagePart>,
    pub(super) status: Status,
    pub(super) awaits_confirmation: bool,
    /// When an older failure grew into that of the alert.
    pub(crate) worse_from_us: Option<i64>,
    /// The zones that failed as a whole at some time.
    pub(crate) failed_zones: BTreeSet<String>,
    /// The zones that failed in their latest results.
    pub unrecovered_zones: BTreeSet<String>,
}

/// Converts between the two forms of a period, which have the same fields.
macro_rules! convert_period {
    ($from:ident => $to:ident) => {
        |period: &$from| $to {
            start_us: period.start_us,
            last_bad_us: period.last_bad_us,
            good_us: period.good_us,
            is_end_seen: period.is_end_seen,
            interval_us: period.interval_us,
            is_scattered: period.is_scattered,
            is_job: period.is_job,
        }
    };
}

impl Story {
    /// The stored form of a story that has ended.
    pub(super) fn close(mut self) -> ClosedOutage {
        let zones = self.parts.iter().flat_map(|part| &part.zones);
        if zones.map(|zone| zone.streaks.len()).sum::<usize>() > CLOSED_STREAKS_MAX {
            let last_bad_us = self.periods().last().map_or(0, |period| period.last_bad_us);
            self.parts.iter_mut().for_each(|part| parts::condense(part, last_bad_us));
        }
        ClosedOutage {
            periods: self.periods.iter().map(convert_period!(Period => ClosedPeriod)).collect(),
            parts: self.parts,
            worse_from_us: self.worse_from_us,
            failed_zones: Vec::from_iter(self.failed_zones),
            unrecovered_zones: Vec::from_iter(self.unrecovered_zones),
            awaits_confirmation: self.awaits_confirmation,
        }
    }

    pub(super) fn of_closed(closed: &ClosedOutage) -> Story {
        Story {
            periods: closed.periods.iter().map(convert_period!(ClosedPeriod => Period)).collect(),
            parts: closed.parts.clone(),
            status: Status::Ended,
            awaits_confirmation: closed.awaits_confirmation,
            worse_from_us: closed.worse_from_us,
            failed_zones: closed.failed_zones.iter().cloned().collect(),
            unrecovered_zones: closed.unrecovered_zones.iter().cloned().collect(),
        }
    }

    pub(super) fn add_periods(&mut self, periods: impl IntoIterator<Item = Period>) {
        self.periods.extend(periods);
    }

    pub(super) fn add_part(&mut self, part: OutagePart, periods: impl IntoIterator<Item = Period>) {
        self.parts.push(part);
        self.add_periods(periods);
    }

    /// Adds what happened to other checks, or during other alerts.
    pub fn add(&mut self, other: Story) {
        self.status = self.status.max(other.status);
        self.unrecovered_zones.extend(other.unrecovered_zones.iter().cloned());
        self.add_earlier(other);
    }

    /// Adds what happened before. It says nothing about the present.
    pub(super) fn add_earlier(&mut self, other: Story) {
        self.periods.extend(other.periods);
        self.parts.extend(other.parts);
    }

    /// Adds the status of `other`, and its periods as far as they do not date the start.
    pub(super) fn add_later_part(&mut self, mut other: Story) {
        let Some(first) = self.periods.iter().min_by_key(|period| period.start_us) else { return };
        other.periods.retain(|p| p.start_us >= first.start_us || p.last_bad_us > first.end_us());
        for period in &mut other.periods {
            period.start_us = period.start_us.max(first.start_us);
        }
        other.parts.retain(|part| part.from_us >= first.start_us);
        self.add(other);
    }

    pub(super) fn good_since_us(&self) -> i64 {
        let ends = self.periods.iter().map(|period| period.good_us.unwrap_or(period.end_us()));
        ends.max().unwrap_or(0)
    }

    /// Only a bug that the simulator puts back does this.
    pub(super) fn follow_clock(&mut self, now_us: i64) {
        self.periods.iter_mut().for_each(|period| period.last_bad_us = now_us);
    }

    /// The periods in which runs of any check failed, oldest first.
    pub fn periods(&self) -> Vec<Period> {
        let mut periods = Period::union(self.periods.clone());
        if let Some(last) = periods.last_mut()
            && (self.status == Status::Failing || !self.status.is_over() && !last.is_end_seen)
        {
            last.good_us = None;
            last.is_end_seen = false;
        }
        periods
    }

    /// The sum of the periods. `None` if there are none.
    pub fn outage(&self) -> Option<Outage> {
        let periods = self.periods();
        let (first, last) = periods.first().zip(periods.last())?;
        let counts = self.count(last.last_bad_us);
        Some(Outage {
            kind: self.kind(&periods, counts),
            start_us: first.start_us,
            latest_start_us: last.start_us,
            last_bad_us: last.last_bad_us,
            end_us: last.end_us(),
            good_us: last.good_us,
            bad_runs: counts.failed + counts.slow,
            slow_runs: counts.slow,
            good_runs: counts.good,
            good_runs_since: counts.good_since,
            status: self.status,
            is_end_seen: last.is_end_seen,
            is_scattered: last.is_scattered,
            awaits_confirmation: self.awaits_confirmation,
            recurrences: periods.len() as u32 - 1,
            pauses_us: periods.windows(2).map(|two| two[1].start_us - two[0].end_us()).sum(),
            maintenance_us: self.maintenance_us(&periods),
        })
    }

    fn maintenance_us(&self, periods: &[Period]) -> u64 {
        let planned = self.parts.iter().flat_map(|part| &part.maintenance);
        let planned = union(planned.map(|time| time.from_us..time.until_us));
        let failed = union(periods.iter().map(|period| period.start_us..period.end_us()));
        intersection(&planned, &failed).iter().map(|time| time.end.abs_diff(time.start)).sum()
    }

    /// When the failed runs of a period began, and when its slow ones did, oldest first.
    pub fn onsets(&self, period: &Period) -> Vec<(i64, Kind)> {
        let mut all = Vec::from_iter(self.parts.iter().flat_map(|p| parts::onsets(p, period)));
        all.sort_unstable();
        let kind = |is_slow| if is_slow { Kind::Slow } else { Kind::Failed };
        let begins_slow = all.first().is_some_and(|first| first.1);
        let change = all.into_iter().find(|onset| onset.1 != begins_slow);
        let mut onsets = vec![(period.start_us, kind(begins_slow))];
        onsets.extend(change.map(|(at_us, is_slow)| (at_us, kind(is_slow))));
        onsets
    }

    fn kind(&self, periods: &[Period], counts: Counts) -> Kind {
        // Older releases did not count the runs.
        let is_slow = |part: &OutagePart| part.kind() == PartKind::Slow;
        if counts.slow > 0 || !self.parts.is_empty() && self.parts.iter().all(is_slow) {
            return if counts.failed > 0 { Kind::FailedAndSlow } else { Kind::Slow };
        }
        let length_us = |period: &Period| period.end_us() - period.start_us;
        let scattered_us: i64 = periods.iter().filter(|p| p.is_scattered).map(length_us).sum();
        let is_scattered = 2 * scattered_us > periods.iter().map(length_us).sum::<i64>();
        let fails_steadily =
            self.status == Status::Failing && periods.last().is_some_and(|p| !p.is_scattered);
        if is_scattered && !fails_steadily && counts.failed > 0 && counts.good > 0 {
            return Kind::Errors;
        }
        Kind::Failed
    }

    /// Takes each kind of run from the parts that see it.
    fn count(&self, last_bad_us: i64) -> Counts {
        let all = self.sum(last_bad_us, |_| true);
        if self.parts.windows(2).all(|two| two[0].kind == two[1].kind) {
            return all;
        }
        let failed = self.sum(last_bad_us, |kind| kind != PartKind::Slow).failed;
        let slow = self.sum(last_bad_us, |kind| kind != PartKind::Failed).slow;
        // Each part has all runs that succeeded, as good or as slow.
        Counts { failed, slow, good: (all.good + all.slow).saturating_sub(slow), ..all }
    }

    /// Several alerts can be about the same runs, so each time of a check counts once.
    fn sum(&self, last_bad_us: i64, includes: fn(PartKind) -> bool) -> Counts {
        let mut sorted = Vec::from_iter(self.parts.iter().filter(|part| includes(part.kind())));
        sorted.sort_by_key(|part| (part.from_us, std::cmp::Reverse(part.until_us)));
        let failed = BTreeSet::from_iter(self.parts.iter().flat_map(parts::failed_zones));
        let mut counted_until_us: BTreeMap<&str, i64> = BTreeMap::new();
        // For each probe: the sums of all its targets together, and of the single ones.
        let mut sums: BTreeMap<_, [Counts; 2]> = BTreeMap::new();
        for part in sorted {
            let until_us = counted_until_us.entry(&part.check).or_insert(i64::MIN);
            let counts = parts::count(part, &failed, *until_us, last_bad_us);
            *until_us = part.until_us.max(*until_us);
            let name = CheckName::parse(&part.check);
            let is_target = name.as_ref().is_some_and(|name| !name.target.is_empty());
            let probe = name.map(|name| (name.namespace, name.probe));
            let sum = &mut sums.entry(probe).or_default()[usize::from(is_target)];
            *sum = sum.plus(counts);
        }
        let larger = sums.into_values().map(|[whole, targets]| whole.max(targets));
        larger.fold(Counts::default(), Counts::plus)
    }
}
