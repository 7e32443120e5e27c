//! What is known about an alert: its source, its outage, its explanation and its timeline.

use jiff::Timestamp;
use probity_proto::text::failed_and_slow;
use probity_proto::times::duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::looks::SecondLook;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// What an alert is about.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Source {
    /// The kind of object.
    pub kind: SourceKind,
    /// The name of the object.
    pub name: String,
    /// For a probe with named targets: the key of the target.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// Why the object is watched.
    pub origin: Origin,
}

words! {
    /// The kind of object that an alert is about.
    SourceKind {
        /// An SLO.
        Slo = "slo",
        /// One target of a probe.
        Probe = "probe",
        /// The discovered targets of a probe.
        Targets = "targets",
        /// The scheduled drills of a probe.
        Drills = "drills",
        /// The scheduled game days of a scenario.
        Scenario = "scenario",
        /// A prober.
        Prober = "prober",
        /// A coordinator.
        Member = "member",
        /// A receiver.
        Receiver = "receiver",
        /// The probers as a whole.
        Fleet = "fleet",
    }
}

words! {
    /// Why the source of an alert is watched.
    Origin {
        /// It is an applied resource, or a part of Probity.
        Resource = "resource",
        /// A drill's copy of a probe.
        Drill = "drill",
    }
}

/// A period in which runs failed or were slow. Its times come from the runs, not from the alert.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Outage {
    /// What the latest runs say.
    pub state: OutageState,
    /// What was wrong with the bad runs.
    #[serde(default)]
    pub kind: OutageKind,
    /// The first bad run.
    #[serde(with = "Time")]
    pub started_at: Timestamp,
    /// The last bad run.
    #[serde(with = "Time")]
    pub last_bad_at: Timestamp,
    /// The first good run after the last bad one, but at most one interval after it. While the
    /// outage goes on, or nothing is known after it: the last bad run.
    #[serde(with = "Time")]
    pub ended_at: Timestamp,
    /// In the state `recovered`: since when the runs are good. In the state `unknown`: when they
    /// became good, if they did before they went missing.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub recovered_at: Option<Timestamp>,
    /// The length, from `startedAt` to `endedAt`, without the good time before each recurrence.
    pub seconds: f64,
    /// The part of the length that is not downtime, because the failure began in a maintenance
    /// window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_seconds: Option<f64>,
    /// How often the runs failed again after a recovery.
    pub relapses: u32,
    /// The first bad run of the latest recurrence.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub recurred_at: Option<Timestamp>,
    /// True if the outage is over, but runs are missing after the last bad one. It may then have
    /// lasted longer.
    pub end_unseen: bool,
    /// The number of bad runs. 0 if an older release did not count them, and for an SLO that counts
    /// events or time.
    pub bad_runs: u64,
    /// How many of the bad runs succeeded, but took too long.
    #[serde(default)]
    pub slow_runs: u64,
    /// For the kind `errors`: the error rate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error_percent: Option<u64>,
    /// The good runs between the first and the last bad one, in the zones and targets that failed.
    pub good_runs: u64,
    /// Their good runs after the last bad one.
    pub good_runs_since: u64,
}

impl Outage {
    /// Whether the runs are good again.
    pub fn is_over(&self) -> bool {
        matches!(self.state, OutageState::Recovered | OutageState::Ended)
    }

    /// False while only one round of runs has failed. For a daily job, that lasts a day.
    pub fn has_length(&self) -> bool {
        self.is_over() || self.ended_at.duration_since(self.started_at).as_secs() >= 1
    }

    /// What a probe did during the outage, such as `failed` or `was slow`.
    pub fn describe_kind(&self) -> String {
        match (&self.kind, self.error_percent) {
            (OutageKind::Errors, Some(percent)) => format!("had errors in {percent} % of runs"),
            (OutageKind::Errors, None) => "had errors".to_owned(),
            (OutageKind::Slow, _) => "was slow".to_owned(),
            (OutageKind::FailedAndSlow, _) => "had slow and failed runs".to_owned(),
            (OutageKind::Failed | OutageKind::Other(_), _) => "failed".to_owned(),
        }
    }

    /// The bad runs that were not only slow.
    pub fn failed_runs(&self) -> u64 {
        self.bad_runs.saturating_sub(self.slow_runs)
    }

    /// Qualifies `span`, the time from `started_at` to `ended_at`: `at least 6 min, on and off`.
    pub fn describe_length(&self, span: &str) -> String {
        let may_be_longer = match self.state {
            OutageState::Failing | OutageState::Recovered | OutageState::Ended => self.end_unseen,
            OutageState::Unknown | OutageState::Other(_) => self.recovered_at.is_none(),
        };
        let least = if may_be_longer { "at least " } else { "" };
        let pauses = if self.relapses > 0 { ", on and off" } else { "" };
        let mut text = format!("{least}{span}{pauses}");
        if let Some(seconds) = self.maintenance_seconds.filter(|seconds| *seconds >= 1.0) {
            text += &format!(", including {} of maintenance", duration((seconds * 1e6) as u64));
        }
        text
    }

    /// The runs of that time, such as `8 of 13 runs failed`. `None` if they were not counted.
    pub fn describe_runs(&self) -> Option<String> {
        let is_slow = self.slow_runs > 0;
        let (one, many) = if is_slow { ("was slow", "were slow") } else { ("failed", "failed") };
        match (self.bad_runs, self.good_runs) {
            (0, _) => None,
            _ if self.kind == OutageKind::FailedAndSlow => {
                Some(failed_and_slow(self.failed_runs(), self.slow_runs))
            }
            (1, 0) => Some(format!("1 run {one}")),
            (bad, 0) => Some(format!("{bad} runs {many}")),
            (bad, good) => Some(format!("{bad} of {} runs {many}", bad + good)),
        }
    }
}

words! {
    /// What was wrong with the bad runs of an outage.
    OutageKind {
        /// They failed.
        Failed = "failed",
        /// They failed, but for most of the time they were scattered among good runs.
        Errors = "errors",
        /// They succeeded, but took too long.
        Slow = "slow",
        /// Some failed, and others were slow.
        FailedAndSlow = "failed and slow",
    }
}

words! {
    /// What the latest runs say about an outage.
    OutageState {
        /// Runs fail now.
        Failing = "failing",
        /// The runs are good again, but the alert has not resolved yet.
        Recovered = "recovered",
        /// Too few runs are reported to decide.
        Unknown = "unknown",
        /// The alert has resolved.
        Ended = "ended",
    }
}

/// The texts about an alert, in parts. They are made from present data, and their wording can
/// change with any release.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Explanation {
    /// The state of things, such as `checkout is failing` or `checkout is recovering`.
    pub headline: String,
    /// The lines of the description.
    pub facts: Vec<Fact>,
    /// The start of the error response: the current one, or else the one when the alert fired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub body_excerpt: Option<String>,
    /// How to undo the change that most likely caused the problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<String>,
    /// What to do otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_step: Option<String>,
    /// The name of the probe, if `nextStep` is only to look at its runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_step_probe: Option<String>,
    /// The latest second look with a finding of each prober. They stay when the alert resolves.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub second_looks: Vec<SecondLook>,
}

/// One line in the description of an alert.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Fact {
    /// What the line describes.
    pub kind: FactKind,
    /// The line.
    pub text: String,
}

words! {
    /// What a line in the description of an alert describes.
    FactKind {
        /// A description that a policy or an older release wrote. It can have several lines.
        Text = "text",
        /// The cause that a second look has found.
        Finding = "finding",
        /// When the problem began.
        Since = "since",
        /// That the runs are good again, or missing.
        Now = "now",
        /// The extent of the problem, and its consequence.
        HowBad = "how bad",
        /// The probers that see the problem.
        SeenFrom = "seen from",
        /// The address of a failing target.
        Target = "target",
        /// Why the runs fail.
        Why = "why",
        /// What a command or a journey has said beyond its message.
        Output = "output",
        /// A game day or a maintenance window.
        Meanwhile = "meanwhile",
        /// An announced change, such as a deploy.
        Changed = "changed",
        /// That the alert has fired before.
        Again = "again",
    }
}

/// An entry in the timeline of an episode.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct EpisodeEvent {
    /// When it happened.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// What happened.
    pub kind: EpisodeEventKind,
    /// The person who acted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The receiver that was notified, or in which the person acted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub receiver: Option<String>,
    /// The person's comment.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

words! {
    /// What happened to an episode.
    EpisodeEventKind {
        /// The alert fired.
        Fired = "fired",
        /// The alert began to cool down.
        Cooling = "cooling",
        /// The alert fired again while it cooled down.
        FiredAgain = "fired again",
        /// The alert resolved.
        Resolved = "resolved",
        /// A user acknowledged the alert.
        Acknowledged = "acknowledged",
        /// A user withdrew the acknowledgement.
        Unacknowledged = "unacknowledged",
        /// A receiver learned that the alert fires.
        Notified = "notified",
        /// A receiver learned that the alert has resolved.
        NotifiedResolved = "notified resolved",
        /// A route queued a reminder for a receiver.
        Reminded = "reminded",
        /// A route added a receiver, because the alert was not acknowledged in time.
        Escalated = "escalated",
    }
}
