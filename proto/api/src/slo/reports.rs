//! What people ask of an SLO: what spent its budget, whether past periods met the objective, and
//! whether its counts are right.

use jiff::Timestamp;
use jiff::civil::Date;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::status::{Amounts, CalendarPeriod, Slo, SloUnit};
use crate::read::objects::Object;
use crate::read::time::{OptionalTime, Time};
use crate::read::words::words;

/// What spent the error budget of one objective.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetUse {
    /// The status of the objective.
    pub slo: Slo,
    /// The parts of the spent budget, largest first, and then the rest. Their `spentPpm` add up to
    /// that of the budget, and their `bad` to that of `amounts`. Empty if the budget is unknown.
    pub parts: Vec<BudgetPart>,
    /// The failures that planned work excludes from the budget. Their `spentPpm` is 0.
    pub excluded: Vec<BudgetPart>,
    /// The period that has not ended yet. Beside a rolling window, it has a budget of its own.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_period: Option<PeriodResult>,
}

/// One cause of failures.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BudgetPart {
    /// What the cause is.
    pub kind: BudgetPartKind,
    /// The cause in words, such as `game day db-gone-3`.
    pub name: String,
    /// The number of the incident, or those of the incidents that a game day caused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub incidents: Vec<u64>,
    /// When it began.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub start: Option<Timestamp>,
    /// When it ended. Absent while it lasts.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub end: Option<Timestamp>,
    /// How long it lasted. For an incident: without the good time between its outages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// The bad amount, in the unit of the SLO. Absent for an objective of a composite, and for the
    /// events that may have left the window.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad: Option<f64>,
    /// The fraction of the whole budget that it spent.
    pub spent_ppm: u64,
    /// True if the amount is a fraction of time buckets, which also hold the time around the cause.
    pub estimated: bool,
}

words! {
    /// What has spent a part of a budget.
    BudgetPartKind {
        /// An incident that no game day caused.
        Incident = "incident",
        /// A game day, with the incidents that it caused.
        GameDay = "game day",
        /// An occurrence of a maintenance window.
        Maintenance = "maintenance",
        /// An objective of a composite.
        Objective = "objective",
        /// All other failures.
        Rest = "rest",
    }
}

/// The periods of one objective.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Compliance {
    /// The `displayName` of the objective.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub objective: Option<String>,
    /// The periods of its calendar, or months in UTC if its window is rolling. Oldest first.
    pub periods: Vec<PeriodResult>,
    /// When the objective was deleted. Absent if it exists.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub deleted_at: Option<Timestamp>,
}

impl Compliance {
    /// The remarks of one of its periods, and whether the objective is deleted.
    pub fn remarks_of(&self, period: &PeriodResult) -> String {
        let mut all = Vec::from_iter(self.deleted_at.map(|_| "deleted".to_owned()));
        all.push(period.remarks());
        all.retain(|remark| !remark.is_empty());
        all.join("; ")
    }
}

/// Whether one period met its objective.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeriodResult {
    /// The period.
    pub period: CalendarPeriod,
    /// Whether the numbers can still change.
    pub state: PeriodState,
    /// Whether the part of the period that has data meets the objective.
    pub result: ComplianceResult,
    /// The objective at the end of the period. 0 for a composite.
    pub target_ppm: u32,
    /// The unit of `amounts`.
    pub unit: SloUnit,
    /// What was counted. Absent for a composite.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub amounts: Option<Amounts>,
    /// The good share, rounded down. Absent if nothing was counted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub achieved_ppm: Option<u32>,
    /// The spent fraction of the whole period's budget. Absent without data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spent_ppm: Option<u64>,
    /// The fraction of the period that has data. In an open period: of the time that has passed.
    pub covered_ppm: u32,
}

impl PeriodResult {
    /// Below this coverage, a report says that data is missing. The margin is for the latest
    /// minutes of an open period, which are never read yet.
    const COVERED_PPM_MIN: u32 = 995_000;

    /// The limits of the result in words, such as `still open; data for 40 % of the time`.
    pub fn remarks(&self) -> String {
        let state = match &self.state {
            PeriodState::Open => Some("still open".to_owned()),
            PeriodState::Closing => Some("late data can still change it".to_owned()),
            PeriodState::Final => None,
            PeriodState::Other(word) => Some(word.clone()),
        };
        let so_far = if self.state == PeriodState::Open { " so far" } else { "" };
        let coverage = match self.covered_ppm {
            _ if self.result == ComplianceResult::NoData => None,
            PeriodResult::COVERED_PPM_MIN.. => None,
            0..10_000 => Some(format!("data for less than 1 % of the time{so_far}")),
            ppm => Some(format!("data for {} % of the time{so_far}", ppm / 10_000)),
        };
        state.into_iter().chain(coverage).collect::<Vec<_>>().join("; ")
    }

    /// The result in words. That of an open period ends with `so far`.
    pub fn verdict(&self) -> String {
        match (&self.state, &self.result) {
            (PeriodState::Open, ComplianceResult::Met) => "met so far".to_owned(),
            (PeriodState::Open, ComplianceResult::Missed) => "missed so far".to_owned(),
            (_, result) => result.to_string(),
        }
    }
}

/// Parses a month such as `2026-11`, and returns its first day.
pub fn parse_month(month: &str) -> Result<Date, String> {
    let first = format!("{month}-01").parse().ok().filter(|_| month.len() == "2026-11".len());
    first.ok_or_else(|| format!("invalid month {month:?}: expected YYYY-MM, for example 2026-11"))
}

/// Answers in one sentence whether the periods of `objectives` met their objectives.
pub fn compliance_summary(objectives: &[Object<Compliance>]) -> String {
    let all = || objectives.iter().flat_map(|objective| &objective.status.periods);
    let count = |is_open: bool, result: ComplianceResult| {
        all().filter(|p| (p.state == PeriodState::Open) == is_open && p.result == result).count()
    };
    let of = |is_open: bool, name: &str, end: &str| {
        let met = count(is_open, ComplianceResult::Met);
        let judged = met + count(is_open, ComplianceResult::Missed);
        let plural = if judged == 1 { "" } else { "s" };
        (judged > 0)
            .then(|| format!("{met} of {judged} {name} period{plural} met the objective{end}"))
    };
    let without = all().filter(|p| p.result == ComplianceResult::NoData).count();
    let parts = [
        of(false, "past", ""),
        of(true, "open", " so far"),
        (without > 0).then(|| format!("{without} without data")),
    ];
    match parts {
        [None, None, _] => "No period has data.".to_owned(),
        parts => format!("{}.", parts.into_iter().flatten().collect::<Vec<_>>().join("; ")),
    }
}

words! {
    /// Whether the numbers of a period can still change.
    PeriodState {
        /// The period has not ended.
        Open = "open",
        /// The period has ended, but late data can still arrive.
        Closing = "closing",
        /// The numbers are stored, and no longer change.
        Final = "final",
    }
}

words! {
    /// Whether a period meets its objective.
    ComplianceResult {
        /// The good share reaches the objective, or there was no traffic.
        Met = "met",
        /// The good share is below the objective.
        Missed = "missed",
        /// The period has no data.
        NoData = "no data",
    }
}

/// The counts of one objective, compared with a record that was made independently of them.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Verification {
    /// The outcome of the comparison.
    pub result: VerificationResult,
    /// The other record in words, such as `the history of probe web`.
    pub against: String,
    /// The unit of the amounts.
    pub unit: SloUnit,
    /// How many buckets of an hour were compared.
    pub compared: usize,
    /// The sums of these buckets, as the SLO has stored them. They include what is excluded.
    pub stored: Tally,
    /// The sums of these buckets in the other record.
    pub recomputed: Tally,
    /// How many of the buckets differ.
    pub different: usize,
    /// The latest 20 of them.
    pub differences: Vec<Difference>,
    /// One sentence for each thing that could not be compared.
    pub not_compared: Vec<String>,
}

/// A good and a bad amount: runs, events or seconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Tally {
    /// The good amount.
    pub good: f64,
    /// The bad amount.
    pub bad: f64,
}

/// A time bucket in which two records differ.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Difference {
    /// When the bucket begins.
    #[serde(with = "Time")]
    pub start: Timestamp,
    /// What the SLO has stored.
    pub stored: Tally,
    /// What the other record says.
    pub recomputed: Tally,
}

words! {
    /// The outcome of a comparison of two records.
    VerificationResult {
        /// All compared buckets are equal.
        Equal = "equal",
        /// At least one bucket differs.
        Different = "different",
        /// No bucket could be compared.
        Unknown = "unknown",
    }
}
