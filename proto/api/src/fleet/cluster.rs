//! The status of the cluster, and of its coordinators and probers.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::alerting::Hold;
use crate::gameday::plans::UndoClass;
use crate::probe::probes::Runs;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// The status of the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    /// The identity of the cluster.
    pub cluster: Cluster,
    /// The leader. Absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<Leader>,
    /// The Raft term.
    pub term: u64,
    /// The latest log index that the responding member has applied.
    pub index: u64,
    /// A hash of the state at `stateHashIndex`. Members with the same index have the same hash,
    /// except during an upgrade.
    pub state_hash: String,
    /// The log index of `stateHash`.
    pub state_hash_index: u64,
    /// The coordinators.
    pub members: Vec<Member>,
    /// The numbers of probers.
    pub probers: ProberCounts,
    /// The numbers of checks.
    pub checks: CheckCounts,
    /// The numbers of alerts.
    pub alerts: AlertCounts,
    /// The first 20 firing alerts whose notifications are suppressed.
    pub held_alerts: Vec<HeldAlert>,
    /// The silences and maintenance windows that suppress notifications now.
    pub muted: Vec<Mute>,
    /// The numbers of notifications.
    pub notifications: NotificationCounts,
    /// The game days.
    pub game_days: RunningGameDays,
    /// The numbers of faults.
    pub faults: FaultCounts,
    /// Present while `probity halt` blocks all faults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub halt: Option<Halt>,
    /// The counts of all runs in the cluster.
    pub runs: Runs,
    /// The first 20 coordinators and the first 20 probers that cannot export spans, or that have
    /// dropped some in the last hour.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub span_exports: Vec<SpanExport>,
    /// The zones that checks lack, by cause. At most 20, and those that count come first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub zone_gaps: Vec<crate::fleet::zones::ZoneGap>,
    /// One sentence for each setting that the members should share, but do not.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing_settings: Vec<String>,
    /// Sentences about stored resources that differ from the files of `up`, or have left them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differing_files: Vec<String>,
    /// Sentences about old records that were shortened or dropped at the size limit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped_records: Vec<String>,
    /// Sentences about at most 20 checks that are degraded or recovering, or that fail in a zone
    /// that does not count, and about limits to check after an upgrade. They are not problems of
    /// the cluster.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub check_notes: Vec<String>,
    /// A sentence about the probes that have no alert for an outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unnotified_probes: Option<String>,
    /// The problems that a user should look at, at most 20 of each kind. The wording can change.
    pub degraded: Vec<String>,
    /// The same problems as in `degraded`, each with the object that it is about.
    pub problems: Vec<Problem>,
}

/// A problem that a user should look at.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Problem {
    /// The problem, in words.
    pub message: String,
    /// Present if the problem is that a probe fails: the probe, as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<String>,
    /// Present if the problem is that an alert fires: the alert, as `NAMESPACE/NAME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alert: Option<String>,
    /// Present if the problem is that a namespace has alerts but no route: the namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unrouted: Option<String>,
}

impl From<String> for Problem {
    fn from(message: String) -> Problem {
        Problem { message, probe: None, alert: None, unrouted: None }
    }
}

/// How the export of spans fares in one process. The counts begin at its start.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SpanExport {
    /// The process, as `member NAME` or `prober NAME`.
    pub process: String,
    /// The spans that the collector has not accepted yet.
    pub waiting: u64,
    /// The dropped spans.
    pub dropped: u64,
    /// The part of `dropped` that belongs to bad runs, or to other work that failed.
    pub dropped_of_failures: u64,
    /// When a span was last dropped.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub dropped_at: Option<Timestamp>,
    /// Why the last request failed. Absent if it succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// The identity of a cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Cluster {
    /// The id.
    pub id: String,
    /// The name.
    pub name: String,
    /// The command version: the set of rules that all coordinators apply.
    pub version: u32,
    /// Whether the cluster has been formed.
    pub initialized: bool,
}

/// The coordinator that leads.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Leader {
    /// The id, in hexadecimal.
    pub id: String,
    /// The name.
    pub name: String,
    /// The gRPC address.
    pub address: String,
}

/// The numbers of probers.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ProberCounts {
    /// All probers.
    pub total: u64,
    /// The probers that send heartbeats.
    pub alive: u64,
    /// The probers that fail their self-check, or most of the checks that their zone passes.
    pub sick: u64,
}

/// The numbers of checks in the namespaces that the caller may see.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CheckCounts {
    /// The checks that are up.
    pub up: usize,
    /// The checks that are down.
    pub down: usize,
    /// The checks without a verdict.
    pub unknown: usize,
    /// The checks that a maintenance window pauses.
    pub paused: usize,
    /// The checks that are not down, but fail or are slow in some runs or zones. This includes
    /// zones that do not count. These checks count as `up` or `unknown` too.
    pub partly_failing: usize,
    /// The checks whose probers are all silent or sick. They count as `unknown` too.
    pub blind: usize,
    /// Present while checks are blind: since when.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub blind_since: Option<Timestamp>,
}

/// The numbers of alerts in the namespaces that the caller may see.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AlertCounts {
    /// The firing alerts, including those that are acknowledged or held.
    pub firing: usize,
    /// The firing alerts that a user has acknowledged.
    pub acknowledged: usize,
    /// The firing alerts whose notifications are suppressed.
    pub held: usize,
    /// The pending alerts.
    pub pending: usize,
    /// The alerts that are cooling down.
    pub cooling_down: usize,
}

/// A firing alert whose notifications are suppressed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HeldAlert {
    /// The name of the alert.
    pub alert: String,
    /// Its namespace.
    pub namespace: String,
    /// The reasons.
    pub held_by: Vec<Hold>,
}

/// A silence or a maintenance window that suppresses notifications.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Mute {
    /// Its namespace.
    pub namespace: String,
    /// The silence or the maintenance, in words.
    pub what: String,
    /// The labels or resource names that it applies to. Absent for all alerts of the namespace.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub of: Option<String>,
    /// When it ends.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub until: Option<Timestamp>,
}

/// The numbers of notifications.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct NotificationCounts {
    /// The notifications that have not been delivered.
    pub undelivered: usize,
}

/// The game days in the status of the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RunningGameDays {
    /// The running game days, each as `NAMESPACE/NAME`.
    pub running: Vec<String>,
}

/// The numbers of faults.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct FaultCounts {
    /// The faults that are active.
    pub active: usize,
}

/// A halt of all faults.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Halt {
    /// The reason that the person gave.
    pub reason: String,
    /// The person.
    pub actor: String,
    /// When the halt began.
    #[serde(with = "Time")]
    pub at: Timestamp,
}

/// The status of a coordinator.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Member {
    /// The id, in hexadecimal.
    pub id: String,
    /// The name.
    pub name: String,
    /// The gRPC address.
    pub address: String,
    /// The HTTP address.
    pub http_address: String,
    /// The version of its program.
    pub version: String,
    /// The latest command version that its binary understands.
    pub command_version: u32,
    /// Its role in Raft.
    pub role: MemberRole,
    /// Whether it votes.
    pub votes: bool,
    /// Whether it is being removed. It votes until the change is complete.
    pub leaving: bool,
    /// The id of the member that leaves when this one becomes a voter.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replaces: Option<String>,
    /// Present during an upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Upgrade>,
    /// How its state compares with that of the others.
    pub state: MemberState,
    /// Why `state` is `differs` or `aligning`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_problem: Option<String>,
    /// The log index at which the states were last compared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_compared_index: Option<u64>,
    /// Why the member does not take part in the cluster, such as a full disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub condition: Option<String>,
    /// Why the member cannot issue certificates, and what to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cannot_issue: Option<String>,
    /// Only if the leader responds: the latest log index that the member has.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub match_index: Option<u64>,
    /// Only if the leader responds: how many log entries the member lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_entries: Option<u64>,
    /// Whether the member has responded to the leader recently. Absent without a leader, and on a
    /// follower during an upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reachable: Option<bool>,
}

words! {
    /// The role of a coordinator in Raft.
    MemberRole {
        /// It leads.
        Leader = "leader",
        /// It votes, and follows the leader.
        Follower = "follower",
        /// It copies the state, and does not vote yet.
        Learner = "learner",
        /// The role is not known, for example because there is no leader.
        Unknown = "unknown",
    }
}

words! {
    /// How the state of a coordinator compares with that of the others.
    MemberState {
        /// It was equal to the majority's.
        Equal = "equal",
        /// It differed.
        Differs = "differs",
        /// It has not been found equal since an upgrade.
        Aligning = "aligning",
        /// No hashes were compared lately.
        Unknown = "unknown",
    }
}

words! {
    /// The progress of a coordinator in an upgrade.
    Upgrade {
        /// It runs the latest binary among the members.
        Done = "done",
        /// It still runs an older program.
        Due = "due",
    }
}

/// The status of a prober.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Prober {
    /// Whether the prober sends heartbeats.
    pub alive: bool,
    /// When `alive` last changed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
    /// Whether it fails its self-check, or most of the checks that its zone passes.
    pub sick: bool,
    /// Why it is sick.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sick_reason: Option<String>,
    /// When it became sick.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub sick_since: Option<Timestamp>,
    /// Its label `zone`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The zone in which it votes, if that differs from the label, as for the probers of `up`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pool: Option<String>,
    /// The version of its program.
    pub version: String,
    /// The number of checks that it runs.
    pub checks: usize,
    /// The kinds of probes and faults that it knows.
    pub capabilities: Vec<Capability>,
    /// Its fault proxies.
    pub proxies: Vec<Proxy>,
    /// Present while the prober has to wait before it gets checks: the end of the wait.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub eligible_at: Option<Timestamp>,
    /// Only if the leader responds: the age of the last heartbeat.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_heartbeat_seconds: Option<f64>,
    /// Only if the leader responds: the reports that wait on the prober's disk.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spooled_rows: Option<u64>,
    /// Only if the leader responds: the size of those reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spooled_bytes: Option<u64>,
    /// Only if the leader responds: the runs whose reports the prober had to drop.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped_slots: Option<u64>,
}

impl Prober {
    /// The zone in which the prober votes.
    pub fn voting_zone(&self) -> Option<&str> {
        self.pool.as_deref().or(self.zone.as_deref())
    }
}

/// A kind of probe or fault.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Capability {
    /// The name.
    pub name: String,
    /// Whether it works on this prober.
    pub available: bool,
    /// How it works there, or why it does not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// For a fault: how reliably this prober undoes it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub undo: Option<UndoClass>,
}

/// A fault proxy of a prober.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Proxy {
    /// The name.
    pub name: String,
    /// The address on which it listens.
    pub listen: String,
    /// The address to which it forwards.
    pub upstream: String,
}
