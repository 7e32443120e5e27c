//! The status of game days and faults.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::exploration::{Contact, Impact};
use super::plans::{Plan, UndoClass};
use super::results::{GameDayCommand, GameDayOutage, GameDayPage, Measured, Responses, RoleMove};
use crate::health::runs::Outcome;
use crate::read::objects::Labels;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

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
    /// Whether that step is a gate, and waits for its response.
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
    #[serde(deserialize_with = "super::last_release::read_timeline")]
    pub timeline: Vec<Happening>,
    /// The expectations of the scenario, with the measured values.
    pub measured: Vec<Measured>,
    /// How long each probe of `expect` was down in each step. Present once the game day has ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outages: Vec<GameDayOutage>,
    /// What became of each role. Present once the game day has ended.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<RoleMove>,
    /// The alert sources whose other alerts could not always be read, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unread_sources: Vec<String>,
    /// The response times and the errors of the probes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub responses: Vec<Responses>,
    /// The checks that have begun.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<GameDayCommand>,
    /// The commands of `load` that have begun.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub load_runs: Vec<GameDayCommand>,
    /// In an exploration: what each finished step has done to each probe.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub impacts: Vec<Impact>,
    /// Up to 100 alerts that fired. Absent in game days of earlier releases, which kept no list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pages: Option<Vec<GameDayPage>>,
    /// The number of alerts that `pages` leaves out.
    pub pages_omitted: u64,
    /// The counts of each probe's runs during the game day.
    pub accounts: Vec<Account>,
    /// The budget that each SLO spent.
    pub budgets: Vec<BudgetSpent>,
    /// The faults.
    pub faults: Vec<Fault>,
    /// How long the faults were active, as a fraction of the time that was planned for them. Only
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
        /// A prober rejected a fault.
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
        /// The game day waits for a user's response.
        Gate = "gate",
        /// A user has responded.
        Continued = "continued",
        /// A user's note.
        Note = "note",
        /// A step has chosen its targets by `whereUp`.
        Chosen = "chosen",
        /// A check has started or ended.
        Check = "check",
        /// A load has started or ended.
        Load = "load",
        /// The extra runs of a probe are given up.
        ExtraRuns = "extra_runs",
        /// An alert of another system is active there. Its delivery is not seen.
        Routed = "routed",
    }
}

/// The counts of one probe's runs during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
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
    /// The good extra runs of the game day. `good` counts only scheduled runs.
    pub extra_good: u64,
    /// The bad extra runs of the game day. `bad` counts only scheduled runs.
    pub extra_bad: u64,
}

/// The error budget that one SLO spent during a game day.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetSpent {
    /// The name of the SLO.
    pub slo: String,
    /// The spent fraction of the budget when the game day began.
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
    /// The runs of a probe, scheduled and extra.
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
    /// Whether the game day still wants the fault to be active.
    pub wanted: bool,
    /// The prober's remark on the state, such as why it rejected the fault.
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
        /// The prober rejected the fault.
        Refused = "refused",
        /// The fault has ended, but its undo could not be verified.
        Unknown = "unknown",
    }
}
