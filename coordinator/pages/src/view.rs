//! The responses of the read API (docs/reference/api.md), with only the fields that the pages use.
//! A field that is missing from a response gets its default value.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Deserialize;

/// A list of objects.
#[derive(Debug, Clone, Deserialize)]
pub struct List<S> {
    /// The objects in this page of the API response.
    #[serde(default = "Vec::new")]
    pub items: Vec<Object<S>>,
}

impl<S> Default for List<S> {
    fn default() -> Self {
        List { items: Vec::new() }
    }
}

/// One item that the read API returns, such as a probe or an alert. `S` is the type of its status.
#[derive(Debug, Clone, Default, Deserialize)]
pub struct Object<S> {
    /// Its name and namespace.
    #[serde(default)]
    pub metadata: Metadata,
    /// Its state.
    pub status: S,
}

/// Declares types that are read from JSON with names in camelCase.
macro_rules! views {
    ($($(#[$doc:meta])* $name:ident { $($(#[$field_doc:meta])* $field:ident: $type:ty,)* })*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Default, Deserialize)]
        #[serde(rename_all = "camelCase", default)]
        pub struct $name {
            $($(#[$field_doc])* pub $field: $type,)*
        }
    )*};
}

mod game_days;
pub use game_days::*;

views! {
    /// The name and namespace of an object.
    Metadata {
        /// The name within the namespace.
        name: String,
        /// The namespace. Empty for objects that have none.
        namespace: String,
    }

    /// Says how recent the data in an API response is.
    AsOf {
        /// The time of the cluster.
        time: Timestamp,
        /// How old the data is.
        age_seconds: f64,
    }

    /// The state of the cluster.
    Status {
        /// The time that this status describes.
        as_of: AsOf,
        /// The coordinators.
        members: Vec<Member>,
        /// How many probers there are.
        probers: ProberCounts,
        /// The counts of all runs in the cluster.
        runs: Runs,
        /// Set while all faults are forbidden.
        halt: Option<Halt>,
        /// Problems, as sentences.
        degraded: Vec<String>,
    }

    /// A coordinator.
    Member {
        /// `Some(false)` if the leader gets no answer from it.
        reachable: Option<bool>,
    }

    /// How many probers there are.
    ProberCounts {
        /// The number of probers that send heartbeats.
        alive: u64,
        /// The number of sick probers. Their runs do not count.
        sick: u64,
        /// The number of all probers.
        total: u64,
    }

    /// The counts of planned runs, by outcome.
    Runs {
        /// Slots that were due.
        planned: u64,
        /// Runs that met the expectations.
        good: u64,
        /// Runs that failed.
        bad: u64,
        /// Missed slots, by reason: there was no run, or its outcome does not count.
        missed: BTreeMap<String, u64>,
        /// Slots that are not reported yet.
        pending: u64,
        /// Planned slots that are in none of the other counts. Any value but 0 is a bug.
        unexplained: i64,
    }

    /// A halt of all faults.
    Halt {
        /// The reason that the person gave.
        reason: String,
    }

    /// A probe.
    Probe {
        /// `http`, `tcp`, `dns` and so on.
        kind: String,
        /// What it probes.
        target: String,
        /// `up`, `down` or `unknown`.
        verdict: String,
        /// When the probe's worst target got its current verdict.
        since: Timestamp,
        /// The outcome of the newest run.
        last_reason: String,
        /// The message of the newest run.
        last_message: String,
        /// The duration of the newest run.
        last_duration_seconds: Option<f64>,
        /// The counts of all runs of the probe.
        runs: Runs,
        /// How many targets it has.
        check_count: u64,
        /// How many probers run it.
        prober_count: u64,
        /// Its targets.
        checks: Vec<Check>,
        /// If a target of the probe has no prober, the reason why.
        nobody: Option<String>,
        /// The running maintenances that cover the probe.
        maintenance: Vec<RunningMaintenance>,
    }

    /// A target of a probe.
    Check {
        /// The target.
        target: String,
        /// `up`, `down` or `unknown`.
        verdict: String,
        /// When the target got its current verdict.
        since: Timestamp,
        /// The probers that run it.
        probers: Vec<Voter>,
        /// The problems that the probers' votes reveal, such as a broken network path.
        findings: Vec<Finding>,
    }

    /// A diagnosis of why runs fail, based on the votes of several probers. It blames the target, a
    /// network path or a prober.
    Finding {
        /// `target_down`, `path_broken` or `prober_sick`.
        what: String,
        /// For `path_broken`, the zones that cannot reach the target.
        zones: Vec<String>,
    }

    /// One prober's vote on a target, and its newest runs.
    Voter {
        /// Its name.
        prober: String,
        /// The zone in which the prober runs.
        zone: String,
        /// Its vote: `up`, `down` or `unknown`.
        voice: String,
        /// The outcome of its newest run.
        last_reason: String,
        /// The duration of its newest run.
        last_duration_seconds: Option<f64>,
        /// The time for which its newest run was planned.
        last_at: Timestamp,
        /// Its newest outcomes, oldest first.
        recent: Vec<Outcomes>,
        /// Some of its newest runs in detail, oldest first.
        details: Vec<Run>,
    }

    /// Consecutive runs with the same outcome.
    Outcomes {
        /// The number of runs.
        count: u32,
        /// `good`, or the reason why the runs were not good.
        reason: String,
    }

    /// One run.
    Run {
        /// When it started.
        at: Timestamp,
        /// How long it took.
        duration_seconds: f64,
        /// `good`, or the reason why the run was not good.
        reason: String,
        /// The error, in words.
        message: String,
        /// The address that was probed.
        peer: String,
        /// The id of its trace.
        trace_id: String,
        /// When the target's certificate expires.
        certificate_expires_at: Option<Timestamp>,
        /// The network hops to the target, if the prober traced them.
        path: String,
        /// Its phases, with their durations.
        phases: Vec<Phase>,
    }

    /// A part of a run, such as `connect`.
    Phase {
        /// Its name.
        name: String,
        /// When it began, counted from the start of the run.
        start_seconds: f64,
        /// How long it took.
        duration_seconds: f64,
    }

    /// A maintenance that runs now.
    RunningMaintenance {
        /// Its name.
        name: String,
        /// When it ends.
        end: Timestamp,
        /// The reason for the maintenance.
        reason: String,
        /// `pause` if the maintenance pauses the probe, otherwise `continue`.
        probing: String,
    }

    /// An alert.
    Alert {
        /// `pending`, `firing`, `cooling down` or `inactive`.
        state: String,
        /// The severity, such as `page`.
        severity: String,
        /// When the alert entered its current state.
        since: Timestamp,
        /// The id of the alert's episode. The id ends in `#NUMBER`.
        episode: String,
        /// The texts of its notifications.
        annotations: BTreeMap<String, String>,
        /// The acknowledgement, if a person is handling the alert.
        acknowledged: Option<Acknowledged>,
        /// The holds that delay its notifications.
        held_by: Vec<Hold>,
        /// The state of the delivery to each receiver.
        receivers: Vec<Delivery>,
        /// Labels, such as `service`.
        labels: BTreeMap<String, String>,
    }

    /// An incident: an alert from its first notification to its end.
    Episode {
        /// The number of the incident, as in the URL of its page.
        number: u64,
        /// `firing`, `cooling down` or `resolved`.
        state: String,
        /// The severity, such as `page`.
        severity: String,
        /// The source of the alert. Despite the field's name, the source can be an SLO, a probe or
        /// a prober.
        slo: String,
        /// The name of its rule.
        rule: String,
        /// When the failure began, if that is known.
        began_at: Option<Timestamp>,
        /// When the problem seemed to be over. The alert then "cools down": it waits before it
        /// resolves, in case the problem comes back. `None` while the alert fires.
        cooling_since: Option<Timestamp>,
        /// When it fired.
        fired_at: Timestamp,
        /// When it ended.
        resolved_at: Option<Timestamp>,
        /// The texts of its notifications.
        annotations: BTreeMap<String, String>,
        /// The acknowledgement, if a person is handling the alert.
        acknowledged: Option<Acknowledged>,
        /// One entry per receiver. Each entry says whether the receiver has accepted the newest
        /// notification about this incident.
        receivers: Vec<Delivery>,
    }

    /// A person's acknowledgement of an alert.
    Acknowledged {
        /// The person.
        by: String,
        /// When the person acknowledged the alert.
        at: Timestamp,
    }

    /// A reason why receivers are not notified.
    Hold {
        /// A description of the hold, such as `silence s-1 of anna`.
        what: String,
    }

    /// The delivery of an alert to one receiver.
    Delivery {
        /// The name of the receiver.
        receiver: String,
        /// Whether the receiver accepted the newest notification.
        delivered: bool,
        /// When the receiver last accepted a notification about this alert. A newer notification
        /// may still be waiting, and then `delivered` is false.
        delivered_at: Option<Timestamp>,
        /// The error of the last failed attempt.
        last_error: String,
        /// Whether the notification is held back.
        suppressed: bool,
    }

    /// An SLO.
    Slo {
        /// The probe that it measures.
        probe: String,
        /// The required share of good runs, in parts per million.
        target_ppm: u64,
        /// The length of its window.
        window_seconds: f64,
        /// The remaining error budget.
        budget: Budget,
        /// The run counts for the period that the SLO covers, such as the last 30 days.
        window: Window,
        /// Its burn-rate rules.
        rules: Vec<Rule>,
        /// Whether too much data is missing to evaluate the SLO.
        no_data: bool,
    }

    /// An error budget.
    Budget {
        /// The remaining share of the budget, in parts per million. Negative if the budget is
        /// overspent.
        left_ppm: i64,
        /// The remaining budget, as the duration of a full outage.
        left_seconds: f64,
        /// The whole budget, as the duration of a full outage.
        total_seconds: f64,
    }

    /// The run counts for the period that an SLO covers, such as the last 30 days.
    Window {
        /// Good runs.
        good: u64,
        /// Bad runs.
        bad: u64,
        /// Runs that a maintenance excludes.
        excluded: u64,
        /// The number of runs that were planned in the period. If the SLO is newer than the start
        /// of the period, this includes an estimate for the time before the SLO existed.
        planned: u64,
    }

    /// A burn-rate rule.
    Rule {
        /// Its name.
        name: String,
        /// The severity of its alert, such as `page`.
        severity: String,
        /// Its state.
        state: String,
        /// When the rule entered this state.
        since: Timestamp,
        /// The burn rate at which the rule fires.
        burn_rate: f64,
        /// The burn rate in the long window.
        long_burn: f64,
        /// The burn rate in the short window.
        short_burn: f64,
        /// The length of the rule's long window.
        long_seconds: f64,
        /// The length of the rule's short window.
        short_seconds: f64,
        /// The time from the start of a full outage until this rule fires.
        full_outage_fires_after_seconds: Option<f64>,
    }

    /// A note that records a change to a service, such as "checkout v1.2.3 was deployed". A person
    /// or a CI job sends the note to Probity.
    Annotation {
        /// When it happened.
        at: Timestamp,
        /// The description of the change.
        text: String,
        /// The user or CI job that sent this note to Probity.
        actor: String,
        /// The person who made the change, according to the sender of the note.
        author: String,
    }

    /// A planned or running maintenance.
    Maintenance {
        /// `running` during a window of the maintenance, `planned` while it waits for its next
        /// window, and `over` after its last window has ended.
        phase: String,
        /// When it begins.
        start: Option<Timestamp>,
        /// When it ends.
        end: Option<Timestamp>,
    }
}

impl Probe {
    /// Returns the probers that have a broken network path to a target. They vote "down" while
    /// other probers can reach that target.
    pub(crate) fn cut_off(&self) -> impl Iterator<Item = &Voter> {
        let is_broken = |check: &&Check| check.findings.iter().any(|f| f.what == "path_broken");
        self.checks.iter().filter(is_broken).flat_map(|c| &c.probers).filter(|v| v.voice == "down")
    }
}

impl Slo {
    /// Predicts the time at which the error budget will be used up. The prediction uses the burn
    /// rate from the shortest time window of the SLO's rules.
    ///
    /// There is a prediction only if a rule fires, some budget is left, and that burn rate is above
    /// 1.
    pub(crate) fn gone_at(&self, now: Timestamp) -> Option<Timestamp> {
        self.rules.iter().find(|rule| rule.state == "firing")?;
        let fastest = self.rules.iter().min_by_key(|rule| rule.short_seconds as u64)?;
        let rate = Some(fastest.short_burn).filter(|rate| *rate > 1.0 && self.left() > 0.0)?;
        let seconds = self.left() * self.window_seconds / rate;
        Timestamp::from_second(now.as_second() + seconds as i64).ok()
    }

    /// The remaining share of the budget. Negative if the budget is overspent.
    pub(crate) fn left(&self) -> f64 {
        self.budget.left_ppm as f64 / 1e6
    }
}
