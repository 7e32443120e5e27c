//! The newest drill of a probe: which ways to fail would wake somebody.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::status::GameDayResult;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of the latest drill of a probe. The object has the name of the probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Drill {
    /// Drills that were started together have the same number. Later drills have higher numbers.
    pub number: u64,
    /// The key of the target that was copied, if the probe has a list of targets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    /// The probers that ran the copies.
    pub probers: Vec<String>,
    /// Whether all times are computed from the rules.
    pub quick: bool,
    /// Where notifications went: `none`, `marked`, or the name of a receiver.
    pub deliver: String,
    /// The object in Kubernetes that has asked for it, as `OPERATOR/UID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// The person who started or scheduled the drill.
    pub actor: String,
    /// When the drill began.
    #[serde(with = "Time")]
    pub started_at: Timestamp,
    /// When the drill ended.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// The result. Absent while the drill runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<GameDayResult>,
    /// Why the drill ended early.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Whether the probe, its SLOs, or a route or receiver of its namespace has changed since.
    pub outdated: bool,
    /// When a schedule repeats the drill.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub next_at: Option<Timestamp>,
    /// The ways to fail.
    pub modes: Vec<DrilledMode>,
}

impl Drill {
    /// The number of modes with this outcome.
    pub fn count(&self, outcome: &DrillOutcome) -> usize {
        self.modes.iter().filter(|mode| mode.outcome == *outcome).count()
    }

    /// Whether a gap would still notify a receiver: too late, by chance, or only some receivers.
    pub fn has_partial_gap(&self) -> bool {
        let mut gaps = self.modes.iter().filter(|mode| mode.outcome == DrillOutcome::Gap);
        gaps.any(|mode| {
            mode.sometimes || mode.paged_seconds.is_some() || !mode.still_told.is_empty()
        })
    }

    /// The result of a mode. A journey has one for each host, and the worst stands for all.
    pub fn worst(&self, mode: &str) -> Option<&DrilledMode> {
        use DrillOutcome::{Accepted, Gap, Paged, Running, Unknown};
        let order = [Paged, Accepted, Running, Unknown, Gap];
        let rank = |found: &&DrilledMode| order.iter().position(|known| *known == found.outcome);
        self.modes.iter().filter(|found| found.mode == mode).max_by_key(rank)
    }

    /// The number of modes that can be shown to the probe, and should page.
    pub fn shown(&self) -> usize {
        self.modes.len() - self.count(&DrillOutcome::NotShown) - self.count(&DrillOutcome::Survived)
    }
}

/// One way to fail, and what came of it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrilledMode {
    /// The name for programs, such as `refused`.
    pub mode: String,
    /// The name for people, such as `connection refused`.
    pub title: String,
    /// Whether this failure would page anyone.
    pub outcome: DrillOutcome,
    /// The time from the start of the failure to the first bad or slow run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seen_seconds: Option<f64>,
    /// The time from the start of the failure until `alert` fired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fired_seconds: Option<f64>,
    /// Whether the times are computed from a few runs and the rules, and not measured.
    pub computed: bool,
    /// The alert that fired: `PROBE/RULE` or `SLO/RULE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
    /// The receivers of the alert.
    pub told: Vec<DrillReceiver>,
    /// Why the mode is a gap, is unknown, or cannot be shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why: Option<String>,
    /// What closes the gap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fix: Option<DrillFix>,
    /// Whether this gap paged in an earlier drill.
    pub regressed: bool,
    /// The time from the start of the failure until the last receiver would have the alert.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub paged_seconds: Option<f64>,
    /// If the gap is that another receiver fails: the receivers that still work.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub still_told: Vec<String>,
    /// Whether the gap is that chance decides if the page comes in time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sometimes: bool,
    /// For a journey: the host that fails.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// For a journey: the step that breaks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
}

words! {
    /// Whether a failure mode would page anyone.
    DrillOutcome {
        /// The drill is still at it.
        Running = "running",
        /// An urgent alert fires, and reaches its receivers in time. None is known to be broken.
        Paged = "paged",
        /// No page would be sent.
        Gap = "gap",
        /// No page would be sent, and the probe accepts that. `why` has its reason.
        Accepted = "accepted",
        /// The journey passes without this third party. It does not count.
        Survived = "survived",
        /// The evidence is missing.
        Unknown = "unknown",
        /// The failure cannot be shown to this probe. It does not count.
        NotShown = "not_shown",
    }
}

/// A receiver that a drill notified, or would notify.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrillReceiver {
    /// The name of the receiver.
    pub receiver: String,
    /// What is known about the receiver.
    pub state: DrillReceiverState,
    /// The status code of its response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u32>,
    /// Why it is broken.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// How long the alert waits for its group, in Probity and in an Alertmanager.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wait_seconds: Option<f64>,
    /// For an Alertmanager: the receivers that it chooses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routed_to: Option<String>,
    /// For an Alertmanager: why its routes are not known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub routes_error: Option<String>,
}

words! {
    /// What a drill knows about a receiver.
    DrillReceiverState {
        /// The drill sent nothing, and no earlier notification or test is on record.
        Untested = "untested",
        /// The drill sent nothing. The receiver's last notification or test was delivered.
        Worked = "worked",
        /// The drill's notification is on its way.
        Sending = "sending",
        /// The drill's notification was delivered.
        Accepted = "accepted",
        /// The receiver does not exist, cannot be reached, or rejected a notification.
        Broken = "broken",
    }
}

/// A change that closes a gap.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DrillFix {
    /// What to do with `line`, such as `add to spec.http of the probe`.
    pub action: String,
    /// One line of YAML, or a command. Words in capitals stand for the user's own values.
    pub line: String,
    /// The name of the receiver, if `line` is the command that tests it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tested_receiver: Option<String>,
}

/// What drills do not prove, even if they pass. The command and the operator both say this.
/// `marked_setting` is how their user asks for marked pages.
pub fn drill_caveats<'a>(
    drills: impl Iterator<Item = &'a Drill> + Clone,
    marked_setting: &str,
) -> Vec<String> {
    let mut doubts = std::collections::BTreeSet::new();
    for told in drills.clone().flat_map(|drill| &drill.modes).flat_map(|mode| &mode.told) {
        let name = &told.receiver;
        if told.state == DrillReceiverState::Untested {
            doubts.insert(format!("{name} works; it was never tested"));
        }
        if let Some(why) = &told.routes_error {
            doubts.insert(format!("{name} passes the pages on; its routes are unknown: {why}"));
        }
    }
    let mut all = Vec::from_iter(doubts);
    if drills.into_iter().any(|drill| drill.deliver != "marked") {
        all.push(format!("the real receivers accept the pages; {marked_setting} sends them"));
    }
    all.push("the pages reach the on-call engineer".to_owned());
    all.push("the probe tests what your users need".to_owned());
    all.iter().map(|claim| format!("Not verified: that {claim}.")).collect()
}
