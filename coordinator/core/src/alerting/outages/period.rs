//! A period in which runs failed, as pages, commands and messages show it.

use probity_proto::times::duration;
use probity_proto::v1::EpisodeRecord;

use crate::slo::bad_runs;

/// What the newest runs say about an outage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// Runs fail now.
    Failing,
    /// The runs are good again, but the alert has not resolved yet.
    Recovered {
        /// The first good run after the last bad one.
        since_us: i64,
    },
    /// Too few runs are reported to tell (rule R15).
    Unknown,
    /// The alert has resolved, or only its budget still recovers.
    Ended,
}

/// A period in which runs failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Outage {
    /// The first bad run.
    pub start_us: i64,
    /// The last bad run.
    pub last_bad_us: i64,
    /// The first good run after the last bad one, but at most one interval after it. While the
    /// outage goes on, or nothing is known after it: the last bad run.
    pub end_us: i64,
    /// The first good run after the outage. It is later than `end_us` if runs are missing between
    /// them. `None` while the outage goes on, or if its alert ended without a good run.
    pub good_us: Option<i64>,
    /// The number of bad runs. 0: an older release did not count them.
    pub bad_runs: u64,
    /// What the newest runs say.
    pub status: Status,
    /// Whether good runs followed the last bad one at once. If not, the outage may be longer.
    pub is_end_seen: bool,
    /// How often the runs failed again after a recovery.
    pub relapses: u32,
    /// The good time before these relapses.
    pub pauses_us: i64,
}

impl Outage {
    /// How long the outage is known to have lasted.
    pub fn length_us(&self) -> u64 {
        (self.end_us - self.start_us - self.pauses_us).max(0) as u64
    }

    /// Whether the outage is over, but runs are missing where it ended.
    pub fn has_unseen_end(&self) -> bool {
        matches!(self.status, Status::Recovered { .. } | Status::Ended) && !self.is_end_seen
    }

    /// The length in words: `2 min`, `at least 2 min`, or `2 min in 3 outages`.
    pub fn length_text(&self) -> String {
        let least = if self.has_unseen_end() { "at least " } else { "" };
        let length = duration(self.length_us().max(1_000_000));
        match self.relapses {
            0 => format!("{least}{length}"),
            relapses => format!("{least}{length} in {} outages", relapses + 1),
        }
    }

    /// Returns the period that covers both. The two may count the same runs, so the larger number
    /// of bad runs is kept.
    #[must_use]
    pub fn join(self, other: Outage) -> Outage {
        let urgency = |status: &Status| match *status {
            Status::Ended => (0, 0),
            Status::Recovered { since_us } => (1, since_us),
            Status::Unknown => (2, 0),
            Status::Failing => (3, 0),
        };
        let last = std::cmp::max_by_key(self, other, |o| (o.last_bad_us, o.good_us));
        let status = std::cmp::max_by_key(self.status, other.status, urgency);
        let is_end_seen =
            [self, other].iter().all(|o| o.is_end_seen || o.last_bad_us < last.last_bad_us);
        Outage {
            start_us: self.start_us.min(other.start_us),
            last_bad_us: last.last_bad_us,
            end_us: self.end_us.max(other.end_us),
            bad_runs: self.bad_runs.max(other.bad_runs),
            good_us: last.good_us.filter(|_| is_over(status, is_end_seen)),
            status,
            is_end_seen,
            relapses: 0,
            pauses_us: 0,
        }
    }
}

pub(super) fn is_over(status: Status, is_end_seen: bool) -> bool {
    is_end_seen || matches!(status, Status::Recovered { .. } | Status::Ended)
}

/// Joins the periods that overlap. The result is sorted.
pub fn merge(mut periods: Vec<Outage>) -> Vec<Outage> {
    periods.sort_by_key(|period| period.start_us);
    let mut merged: Vec<Outage> = Vec::new();
    for period in periods {
        match merged.last_mut() {
            Some(last) if period.start_us <= last.end_us || last.status == Status::Failing => {
                *last = last.join(period);
            }
            Some(_) | None => merged.push(period),
        }
    }
    merged
}

/// Sums up periods of failure, which may overlap.
pub fn total(periods: Vec<Outage>) -> Option<Outage> {
    merge(periods).into_iter().reduce(|sum, next| Outage {
        bad_runs: sum.bad_runs + next.bad_runs,
        is_end_seen: sum.is_end_seen && next.is_end_seen,
        relapses: sum.relapses + 1,
        pauses_us: sum.pauses_us + next.start_us - sum.end_us,
        ..sum.join(next)
    })
}

/// Whether short failures have come regularly, and the next one is not overdue.
pub(crate) fn keeps_returning(episode: &EpisodeRecord) -> bool {
    /// With longer pauses, the service does recover between its failures.
    const PAUSE_INTERVALS_MAX: i64 = 10;
    let ([.., first, second], Some(third)) = (&episode.earlier_outages[..], &episode.outage) else {
        return false;
    };
    let pause_us = (second.first_us - first.last_us).max(third.first_us - second.last_us);
    ![first, second, third].into_iter().any(bad_runs::is_sustained)
        && pause_us <= PAUSE_INTERVALS_MAX * third.interval_us as i64
        && third.newest_good_us - third.last_us < 2 * pause_us
}
