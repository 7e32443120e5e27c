//! The status of game days and faults, and the plan of a game day.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::exploration::{Contact, Impact};
use crate::game_day_results::{GameDayNotifications, GameDayPage, Measured};
use crate::objects::Labels;
use crate::probes::Outcome;
use crate::time::{OptionalTime, Time};
use crate::words::words;

/// The status of a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GameDay {
    /// The plan.
    #[serde(flatten)]
    pub plan: Plan,
    /// The current phase.
    pub phase: GameDayPhase,
    /// The index of the current step in `steps`.
    pub step: u32,
    /// Whether that step is a gate, and waits for its answer.
    #[serde(default)]
    pub at_gate: bool,
    /// The result, once it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<GameDayResult>,
    /// Why the game day has this result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The person who started the game day.
    pub actor: String,
    /// Whether a schedule started the game day. `actor` has then applied the schedule.
    #[serde(default)]
    pub scheduled: bool,
    /// The second person, if the game day needed an approval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub approved_by: Option<String>,
    /// When the game day began.
    #[serde(with = "Time")]
    pub started_at: Timestamp,
    /// When the first fault was injected.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub injected_at: Option<Timestamp>,
    /// When the last fault was undone.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub undone_at: Option<Timestamp>,
    /// When the game day ended.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// The id of the game day's trace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_id: Option<String>,
    /// The link to that trace. Present if you read one game day that has ended, and the coordinator
    /// exports traces and has a `traceUrl`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trace_url: Option<String>,
    /// The events of the game day.
    pub timeline: Vec<Happening>,
    /// The expectations of the scenario, with the measured values.
    pub measured: Vec<Measured>,
    /// In an exploration: what each finished step has done to each probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub impacts: Vec<Impact>,
    /// Up to 100 alerts that fired. Absent in game days of earlier releases, which kept no list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pages: Option<Vec<GameDayPage>>,
    /// The number of alerts that `pages` leaves out.
    #[serde(default)]
    pub pages_omitted: u64,
    /// The counts of each probe's runs during the game day.
    pub accounts: Vec<Account>,
    /// The budget that each SLO spent.
    pub budgets: Vec<BudgetSpent>,
    /// The faults.
    pub faults: Vec<Fault>,
    /// How long the faults were in force, as a share of the time that was planned for them. Only
    /// faults that have ended count.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tested_ppm: Option<u32>,
    /// The data of the chart. Present if you read one game day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lanes: Option<Vec<Lane>>,
}

impl GameDay {
    /// The first event of a kind.
    pub fn first(&self, what: HappeningKind) -> Option<&Happening> {
        self.timeline.iter().find(|event| event.what == what)
    }
}

words! {
    /// The phase of a game day.
    GameDayPhase {
        /// The game day waits for its steady state.
        Steady = "steady",
        /// The steps inject their faults.
        Steps = "steps",
        /// The faults are being undone.
        Undoing = "undoing",
        /// The game day waits for probes and alerts to recover.
        Settling = "settling",
        /// The game day is over.
        Ended = "ended",
    }
}

words! {
    /// The result of a game day.
    GameDayResult {
        /// All expectations were met.
        Passed = "passed",
        /// An expectation was not met.
        Failed = "failed",
        /// The game day was stopped early.
        Aborted = "aborted",
        /// The game day could not test its expectations.
        Inconclusive = "inconclusive",
    }
}

/// The plan of a game day. `probity gameday plan` shows it too.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Plan {
    /// The name of the cluster.
    #[serde(default)]
    pub cluster: String,
    /// The namespace of the scenario.
    #[serde(default)]
    pub namespace: String,
    /// The name of the scenario.
    pub scenario: String,
    /// The values of the scenario's parameters.
    #[serde(default)]
    pub parameters: Labels,
    /// The seed that chose the targets.
    #[serde(default)]
    pub seed: u64,
    /// The time after which the game day is aborted.
    #[serde(default)]
    pub max_duration_seconds: f64,
    /// What happens to the notifications that the faults cause. Absent: they are delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub notifications: Option<GameDayNotifications>,
    /// The receiver that gets diverted notifications.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diverted_to: Option<String>,
    /// The steps, in their order.
    #[serde(default)]
    pub steps: Vec<PlannedStep>,
    /// Why the plan may prove less than expected. Empty once the game day has started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// What the plan can cost. Empty once the game day has started.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub costs: Vec<PlannedCost>,
    /// Why Kubernetes has not confirmed the labels of the chosen pods.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed_labels: Option<String>,
    /// The object in Kubernetes that has asked for it, as `OPERATOR/UID`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
}

/// What a plan costs one SLO of a probe that the scenario refers to.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedCost {
    /// The name of the SLO.
    pub slo: String,
    /// The share of the budget that is spent if each run fails while a fault is in force.
    pub full_outage_ppm: u64,
    /// The share of the budget that is left now.
    pub left_ppm: u64,
    /// Whether the scenario excludes its runs from the budget.
    pub excluded: bool,
}

/// One step of a plan.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlannedStep {
    /// The name of the step.
    pub name: String,
    /// The parallel step that this step is a member of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// The level of a ramp, from 1. Each level is a step with the ramp's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<u32>,
    /// The question, if the step is a gate.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gate: Option<String>,
    /// In an exploration: what the step disturbs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dependency: Option<String>,
    /// The kind of fault. Empty for a gate.
    pub fault: String,
    /// The command that makes the fault, if another tool does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub run: Vec<String>,
    /// The command that undoes it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub undo_by: Vec<String>,
    /// The thing that the fault disturbs, such as a proxy or a process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object: Option<String>,
    /// The parameters of the fault.
    pub params: Labels,
    /// How reliably the fault is undone.
    pub undo: UndoClass,
    /// The pause before the step.
    pub after_seconds: f64,
    /// How long the fault lasts.
    pub hold_seconds: f64,
    /// The probers that inject the fault.
    pub hosts: Vec<String>,
    /// The chosen targets, and up to 100 other candidates. Empty once the game day has started.
    #[serde(default)]
    pub targets: Vec<PlannedTarget>,
    /// The number of candidates that `targets` leaves out.
    #[serde(default)]
    pub targets_omitted: usize,
}

/// A host or a pod that a step could disturb.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct PlannedTarget {
    /// The name of the host or the pod.
    pub name: String,
    /// Whether the step disturbs this target.
    pub chosen: bool,
    /// How the fault would be injected, or `null` if it is refused.
    pub mechanism: Option<String>,
    /// Why the fault is refused, or `null`.
    pub refusal: Option<String>,
}

words! {
    /// How reliably a fault is undone.
    UndoClass {
        /// The fault ends with its lease, even if a process dies or hangs.
        Automatic = "automatic",
        /// The fault ends at the latest when the injecting process restarts.
        Supervised = "supervised",
        /// The fault cannot be undone.
        Permanent = "permanent",
        /// The class is not known.
        Unknown = "unknown",
    }
}

/// An event in the timeline of a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Happening {
    /// When the event happened, according to the host on which it happened.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The same time, counted from the start of the game day.
    pub offset_seconds: f64,
    /// How far that host's clock can be off.
    pub error_seconds: f64,
    /// The kind of event.
    pub what: HappeningKind,
    /// The details, in words.
    pub detail: String,
}

words! {
    /// The kind of an event in the timeline of a game day.
    HappeningKind {
        /// The conditions of the steady state were met.
        Steady = "steady",
        /// The game day stops early, because of `abortIf`, `maxDuration`, a halt or an operator.
        Aborted = "aborted",
        /// The game day stops early, because a fault did not begin.
        Refused = "refused",
        /// The command of a step has started. It counts as injected when it exits with 0.
        CommandStarted = "started",
        /// The command of a step did not start, or did not exit with 0.
        CommandFailed = "failed",
        /// The step of a command without an undo is over.
        CommandEnded = "ended",
        /// A prober injected a fault.
        Injected = "injected",
        /// A fault had an effect for the first time.
        EffectSeen = "effect_seen",
        /// A prober verified that a fault is undone.
        Undone = "undone",
        /// A fault has ended, but its undo could not be verified.
        UndoUnknown = "undo_unknown",
        /// A prober refused a fault.
        FaultRefused = "fault_refused",
        /// The first bad run of a probe after an injection.
        FirstBad = "first_bad",
        /// A check is down.
        Down = "down",
        /// A check is up again.
        Recovered = "recovered",
        /// An alert fires.
        Firing = "firing",
        /// An alert has stopped firing.
        Resolved = "resolved",
        /// A receiver knows that an alert fires.
        Delivered = "delivered",
        /// A receiver knows that an alert is over.
        ToldResolved = "told_resolved",
        /// A receiver knows that a real alert replaces the alert of the game day.
        ToldReplaced = "told_replaced",
        /// The game day waits for probes or alerts before it injects a fault.
        Waiting = "waiting",
        /// The game day waits for a person's answer.
        Gate = "gate",
        /// A person has answered.
        Continued = "continued",
        /// A person's note.
        Note = "note",
    }
}

/// The counts of one probe's runs during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Account {
    /// The name of the probe.
    pub probe: String,
    /// The runs that were due.
    pub planned: u64,
    /// The good runs.
    pub good: u64,
    /// The bad runs.
    pub bad: u64,
    /// The runs that did not happen or do not count.
    pub missed: u64,
    /// The runs that were not reported when the game day ended.
    pub pending: u64,
}

/// The error budget that one SLO spent during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetSpent {
    /// The name of the SLO.
    pub slo: String,
    /// The spent share of the budget when the game day began.
    pub start_ppm: u64,
    /// The spent share when the game day ended.
    pub end_ppm: u64,
    /// The bad runs in between.
    pub bad: u64,
}

/// The runs of one probe, or the burn rates of one alert, during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lane {
    /// The name of the probe or the alert.
    pub subject: String,
    /// The runs of a probe.
    pub runs: Vec<LaneRuns>,
    /// The number of runs that are missing from `runs`, because the lane was full.
    pub left_out: u64,
    /// The burn rates of an alert.
    pub burns: Vec<BurnSample>,
    /// The burn rate at which the alert fires. 0 for a probe.
    pub limit: f64,
}

/// Consecutive runs of one prober with the same outcome.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct LaneRuns {
    /// The name of the prober.
    pub prober: String,
    /// When the first run was due.
    #[serde(with = "Time")]
    pub from: Timestamp,
    /// The time between two runs.
    pub interval_seconds: f64,
    /// The number of runs.
    pub count: u64,
    /// Their outcome.
    pub reason: Outcome,
}

/// The two burn rates of an alert rule at one moment.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct BurnSample {
    /// The moment.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The burn rate in the long window.
    pub long: f64,
    /// The burn rate in the short window.
    pub short: f64,
}

/// The status of a fault of a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Fault {
    /// The name of the fault.
    pub id: String,
    /// The game day, as `NAMESPACE/NAME`.
    pub game_day: String,
    /// The prober that injects the fault.
    pub prober: String,
    /// The kind of fault.
    pub kind: String,
    /// The parameters.
    pub params: Labels,
    /// The state, as the prober last reported it.
    pub state: FaultState,
    /// Whether the game day still wants the fault to be in force.
    pub wanted: bool,
    /// The prober's remark on the state, such as why it refused the fault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// How reliably the fault is undone.
    pub undo: UndoClass,
    /// The servers that `network.watch` has seen in use, once it has ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub contacts: Vec<Contact>,
    /// The log index by which the prober rejects outdated commands.
    pub fence: u64,
    /// When the fault ends at the latest.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub not_after: Option<Timestamp>,
    /// When the fault was injected.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub active_at: Option<Timestamp>,
    /// When the fault first had an effect.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub seen_at: Option<Timestamp>,
    /// When the fault ended.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Timestamp>,
    /// The planned duration.
    #[serde(default)]
    pub hold_seconds: f64,
    /// The measured duration. Present once the fault has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_force_seconds: Option<f64>,
    /// In a game day's status: the level of its ramp, with the values.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<String>,
}

words! {
    /// The state of a fault.
    FaultState {
        /// The prober has not injected the fault yet.
        Wanted = "wanted",
        /// The fault is injected.
        Active = "active",
        /// The fault has had an effect.
        Seen = "seen",
        /// The prober verified that the fault is undone.
        Undone = "undone",
        /// The prober refused the fault.
        Refused = "refused",
        /// The fault has ended, but its undo could not be verified.
        Unknown = "unknown",
    }
}
