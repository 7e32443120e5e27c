//! The answers of the read API about game days.

use jiff::Timestamp;
use serde::Deserialize;

views! {
    /// A game day.
    GameDay {
        /// The name of the scenario.
        scenario: String,
        /// The person who started it.
        actor: String,
        /// The current phase, or `ended`.
        phase: String,
        /// `passed`, `failed`, `aborted` or `inconclusive`.
        result: String,
        /// Why it has this result.
        reason: String,
        /// When it began.
        started_at: Timestamp,
        /// When it ended.
        ended_at: Option<Timestamp>,
        /// Its events.
        timeline: Vec<Happening>,
        /// The expectations of the scenario, with the measured values.
        measured: Vec<Measured>,
        /// The run counts of each probe during the game day.
        accounts: Vec<Account>,
        /// Its faults.
        faults: Vec<Fault>,
        /// The runs of its probes and the burn rates of its alerts. Empty in a list of game days.
        lanes: Vec<Lane>,
    }

    /// Something that happened during a game day.
    Happening {
        /// When.
        at: Timestamp,
        /// When the event happened, in seconds since the game day began.
        offset_seconds: f64,
        /// The kind, such as `first_bad`.
        what: String,
        /// The details, in words.
        detail: String,
    }

    /// An expectation of a scenario.
    Measured {
        /// What was expected.
        what: String,
        /// The time limit of the expectation.
        within_seconds: Option<f64>,
        /// The limit, if it is not a duration.
        limit: String,
        /// The measured duration, to compare with the time limit.
        measured_seconds: Option<f64>,
        /// The measured value, if it is not a duration.
        text: String,
        /// Whether the expectation was met.
        ok: bool,
        /// A remark.
        note: String,
    }

    /// The runs of a probe during a game day.
    Account {
        /// The probe.
        probe: String,
        /// Slots that were due.
        planned: u64,
        /// Good runs.
        good: u64,
        /// Bad runs.
        bad: u64,
        /// Missed slots: there was no run, or its outcome does not count.
        missed: u64,
    }

    /// A fault of a game day.
    Fault {
        /// Its kind.
        kind: String,
        /// The prober on whose host the fault is injected.
        prober: String,
        /// Its state, such as `undone`.
        state: String,
        /// When it began.
        active_at: Option<Timestamp>,
        /// When it ended.
        ended_at: Option<Timestamp>,
    }

    /// The runs of one probe, or the burn rates of one alert, during a game day.
    Lane {
        /// The name of the probe or the alert.
        subject: String,
        /// The runs of a probe.
        runs: Vec<LaneRuns>,
        /// The number of runs that are missing from `runs` because the lane was full.
        left_out: u64,
        /// The burn rates of an alert.
        burns: Vec<BurnSample>,
        /// The burn rate at which the alert fires. 0 for a probe.
        limit: f64,
    }

    /// Consecutive runs of one prober with the same outcome.
    LaneRuns {
        /// The prober.
        prober: String,
        /// When the first run was due.
        from: Timestamp,
        /// The time between two runs.
        interval_seconds: f64,
        /// How many runs.
        count: u64,
        /// `good`, or the reason why the runs were not good.
        reason: String,
    }

    /// The burn rates of a rule at one time.
    BurnSample {
        /// When.
        at: Timestamp,
        /// The burn rate in the long window.
        long: f64,
        /// The burn rate in the short window.
        short: f64,
    }
}

impl GameDay {
    /// The first event of a kind.
    pub(crate) fn first(&self, what: &str) -> Option<&Happening> {
        self.timeline.iter().find(|event| event.what == what)
    }
}
