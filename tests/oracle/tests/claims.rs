//! What a sentence or a field can state about a history.

use crate::history::{ALL, Set};

/// The values that a rounded time or length can stand for, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Between(pub(crate) i64, pub(crate) i64);

impl Between {
    pub(crate) fn exactly(value: i64) -> Between {
        Between(value, value)
    }

    /// Whether the two ranges are at most `slack` apart.
    pub(crate) fn is_near(self, other: Between, slack: i64) -> bool {
        self.0 - slack <= other.1 && other.0 - slack <= self.1
    }
}

/// The runs that a statement is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subject {
    pub(crate) probes: Set,
    pub(crate) targets: Set,
}

impl Subject {
    pub(crate) const EVERYTHING: Subject = Subject { probes: ALL, targets: ALL };

    pub(crate) fn probe(index: usize) -> Subject {
        Subject { probes: 1 << index, targets: ALL }
    }

    pub(crate) fn all_targets(self) -> Subject {
        Subject { targets: ALL, ..self }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    /// Each target fails in each zone.
    AllDown,
    Down,
    /// The verdict is "down". Unlike a status, it keeps the vote of a silent zone.
    VotedDown,
    /// Some requests fail.
    Failing,
    /// Some requests fail or are slow.
    Degraded,
    /// No zone fails in which the target has ever worked.
    Up,
    /// Like `Up`, but one prober can fail among others of its zone.
    Operational,
    /// The target works from at least one zone.
    Reachable,
    /// No zone fails.
    Resolved,
    /// The subject has failed at some time.
    Failed,
    /// The subject has failed or was slow at some time.
    WasDegraded,
    /// The subject has had good runs between bad ones.
    HadErrors,
    NoData,
    Paused,
    /// A maintenance window is active.
    InWindow,
    /// On the public page: the probe is paused, or a window explains its failure.
    UnderMaintenance,
}

/// How much of the subject a listed outage has affected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    Full,
    Partial,
    Unstated,
}

/// The parts that are stated must all fit one outage.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Outage {
    pub(crate) start: Option<Between>,
    pub(crate) end: Option<Between>,
    pub(crate) length: Option<Between>,
    pub(crate) has_pauses: bool,
    /// Present for an entry of a report.
    pub(crate) listed: Option<Extent>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Claim {
    Is(Status),
    Outage(Outage),
    /// Some zone has begun to fail at this time.
    FailingSince(Between),
    FailingFor(Between),
    /// The target has not been down everywhere after this time.
    UpSince(Between),
    NoFailureSince(Between),
    /// Of the runs in this time, so many were bad, and so many good.
    Runs {
        start: Between,
        end: Option<Between>,
        bad: usize,
        good: Option<usize>,
    },
    /// The latest runs of a zone, as `.` and `x`.
    Strip {
        zone: usize,
        marks: String,
    },
    FailsFrom(Set),
    FailedFrom(Set),
    WorksFrom(Set),
    /// These zones were failing when their results stopped.
    LostFrom(Set),
    /// The claim holds for the slow runs, and not for the failed ones.
    OfSlowRuns(Box<Claim>),
    TargetsDown {
        down: usize,
        all: usize,
    },
    /// A banner names these probes as failing, and counts additional ones.
    Banner {
        named: Set,
        more: usize,
    },
    ProbesUp(usize),
    ProbesWithOutage(usize),
    Downtime(Between),
    /// The length of the longest outage of a report.
    Longest(Between),
    /// The time of failures that began in a maintenance window.
    Maintenance(Between),
    /// In parts per million.
    Uptime(Between),
    /// A report lists all outages, which are these.
    Lists(Vec<(Subject, Outage)>),
}

/// The statements that the guard against vacuity counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Status,
    Start,
    Length,
    Count,
    Zone,
    Target,
    Completeness,
    Slowness,
    Absence,
    Pause,
    Maintenance,
}

#[derive(Debug, Clone)]
pub(crate) struct Statement {
    pub(crate) subject: Subject,
    pub(crate) claim: Claim,
    /// The text from which it was read.
    pub(crate) quote: String,
}

impl Claim {
    pub(crate) fn of_slow_runs(self) -> Claim {
        Claim::OfSlowRuns(Box::new(self))
    }

    fn kinds(&self) -> Vec<Kind> {
        match self {
            Claim::OfSlowRuns(claim) => [claim.kinds(), vec![Kind::Slowness]].concat(),
            Claim::Is(Status::NoData) => vec![Kind::Status, Kind::Absence],
            Claim::Is(Status::Paused) => vec![Kind::Status, Kind::Pause],
            Claim::Maintenance(length) if length.0 > 0 => vec![Kind::Length, Kind::Maintenance],
            Claim::Is(_) => vec![Kind::Status],
            Claim::Outage(Outage { start, length, .. }) => {
                [start.map(|_| Kind::Start), length.map(|_| Kind::Length)]
                    .into_iter()
                    .flatten()
                    .collect()
            }
            Claim::FailingSince(_) | Claim::UpSince(_) | Claim::NoFailureSince(_) => {
                vec![Kind::Start]
            }
            Claim::FailingFor(_)
            | Claim::Downtime(_)
            | Claim::Longest(_)
            | Claim::Maintenance(_)
            | Claim::Uptime(_) => vec![Kind::Length],
            Claim::Runs { .. }
            | Claim::Strip { .. }
            | Claim::ProbesUp(_)
            | Claim::ProbesWithOutage(_) => vec![Kind::Count],
            Claim::FailsFrom(_)
            | Claim::FailedFrom(_)
            | Claim::WorksFrom(_)
            | Claim::LostFrom(_) => vec![Kind::Zone],
            Claim::TargetsDown { .. } => vec![Kind::Target],
            Claim::Banner { .. } | Claim::Lists(_) => vec![Kind::Completeness],
        }
    }
}

impl Statement {
    pub(crate) fn kinds(&self) -> Vec<Kind> {
        let mut kinds = self.claim.kinds();
        if self.subject.targets != ALL {
            kinds.push(Kind::Target);
        }
        kinds
    }
}
