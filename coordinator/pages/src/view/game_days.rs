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
        /// The data for the game day's chart. One lane holds the runs of one probe, or the burn
        /// rates of one alert. The API omits the lanes when it lists game days.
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

    /// One expectation of a scenario, together with the result that the game day measured.
    Measured {
        /// The expectation in words, such as `paged after injection`.
        what: String,
        /// The time limit of the expectation.
        within_seconds: Option<f64>,
        /// The highest value that meets the expectation, as text. An example is `5%` for the spent
        /// error budget. Empty if the expectation has only a time limit, or no limit.
        limit: String,
        /// The measured duration, to compare with the time limit.
        measured_seconds: Option<f64>,
        /// What the game day observed, as text, such as `up` or `3.5%`. Empty if the result is a
        /// duration, which is in `measured_seconds`.
        text: String,
        /// Whether the expectation was met.
        ok: bool,
        /// Extra detail that Probity adds to the result, such as why an expected alert reached no
        /// receiver. It may be empty.
        note: String,
    }

    /// Accounts for one probe's runs during a game day: how many were planned, good, bad and
    /// missed.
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

    /// The two burn rates of an alert rule at a given moment. A rule measures the burn rate over
    /// both a long and a short time window.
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
