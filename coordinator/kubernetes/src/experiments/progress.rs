//! The status of a GameDay or a Drill. It is also all that the operator remembers about one.

use k8s_openapi::jiff::Timestamp;
use kube::api::DynamicObject;
use probity_api::GameDayResult;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::conditions::{self, shorten};

/// Limit for the report and for the timeline. Kubernetes stores about 1 MiB for an object.
const LINES_MAX: usize = 100;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Phase {
    #[default]
    Pending,
    /// The coordinators may have got the request.
    Starting,
    AwaitingApproval,
    Running,
    Passed,
    Failed,
    Aborted,
    Inconclusive,
    NotStarted,
}

impl Phase {
    pub(super) fn of(result: &GameDayResult) -> Phase {
        match result {
            GameDayResult::Passed => Phase::Passed,
            GameDayResult::Failed => Phase::Failed,
            GameDayResult::Aborted => Phase::Aborted,
            GameDayResult::Inconclusive | GameDayResult::Other(_) => Phase::Inconclusive,
        }
    }

    /// The value and the reason of the condition `Passed`.
    fn passed(self) -> (Option<bool>, &'static str) {
        match self {
            Phase::Pending | Phase::Starting => (None, "Pending"),
            Phase::AwaitingApproval => (None, "AwaitingApproval"),
            Phase::Running => (None, "Running"),
            Phase::Passed => (Some(true), "Passed"),
            Phase::Failed => (Some(false), "Failed"),
            Phase::Aborted => (Some(false), "Aborted"),
            Phase::Inconclusive => (Some(false), "Inconclusive"),
            Phase::NotStarted => (Some(false), "NotStarted"),
        }
    }

    pub(super) fn is_final(self) -> bool {
        self.passed().0.is_some()
    }
}

/// `definitions.rs` has the schema of these fields.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Progress {
    pub(super) phase: Phase,
    pub(super) message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) name: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) number: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) probes: Option<usize>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) report: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) timeline: Vec<String>,
}

impl Progress {
    /// `None` for the status of a later release, which must not start anything again.
    pub(super) fn of(object: &DynamicObject) -> Option<Progress> {
        let status = object.data.get("status");
        status.map_or(Some(Progress::default()), |status| Progress::deserialize(status).ok())
    }

    pub(super) fn enter(&mut self, phase: Phase, message: impl AsRef<str>) {
        self.phase = phase;
        self.message = shorten(message.as_ref());
    }

    pub(super) fn to_status(&self, object: &DynamicObject) -> Value {
        let (passed, reason) = self.phase.passed();
        let finding = |holds| (holds, reason, self.message.clone());
        let mut findings =
            vec![("Finished", finding(Some(passed.is_some()))), ("Passed", finding(passed))];
        match passed {
            None => findings.push(("Reconciling", finding(Some(true)))),
            Some(false) => findings.push(("Stalled", finding(Some(true)))),
            Some(true) => {}
        }
        let mut status = json!(self);
        status["observedGeneration"] = json!(object.metadata.generation);
        status["conditions"] = json!(conditions::build(object, findings, Timestamp::now()));
        status
    }
}

/// The first lines, and the number of the others.
pub(super) fn first_lines(mut all: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> = all.by_ref().take(LINES_MAX).map(|line| shorten(&line)).collect();
    if let more @ 1.. = all.count() {
        lines.push(format!("and {more} more"));
    }
    lines
}

/// What people have asked of an experiment, and its progress.
pub(super) struct Case<'a> {
    pub(super) namespace: &'a str,
    /// The uid of the object. It is also the id of the request that starts it.
    pub(super) uid: &'a str,
    pub(super) owner: &'a str,
    /// Why it must stop.
    pub(super) abort: Option<String>,
    /// The name of the gate that it may pass.
    pub(super) gate: Option<&'a String>,
    pub(super) progress: &'a mut Progress,
}
