//! The result of one check, as a line, as JSON and as a test case.

use std::fmt;
use std::time::Duration;

use probity_prober::RunResult;
use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::v1::{CheckSpec, Reason};
use serde_json::{Value, json};

use crate::cmd::probes::probe;
use crate::cmd::shared::own_runner;
use crate::render::cells::seconds;
use crate::render::junit::{Case, CaseResult};
use crate::render::output::{Line, paint};

#[derive(Debug, Clone)]
pub(super) struct CheckId {
    pub(super) file: String,
    pub(super) namespace: String,
    pub(super) probe: String,
    /// The key of the target. Empty for the only target, and for the probe as a whole.
    pub(super) target: String,
}

impl fmt::Display for CheckId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CheckId { namespace, probe, target, .. } = self;
        write!(f, "{}", CheckName { namespace, probe, target })
    }
}

pub(super) enum Finding {
    Ran(Box<CheckSpec>, Box<RunResult>),
    /// Why no run began.
    NotRun(String),
    /// Why the probe can run only with a server.
    Skipped(&'static str),
}

pub(super) struct CheckResult {
    pub(super) id: CheckId,
    pub(super) finding: Finding,
}

/// The word for a result, as for the runs of a cluster.
pub(super) fn word(result: CaseResult) -> &'static str {
    match result {
        CaseResult::Passed => Class::Good.label(),
        CaseResult::Failed => Class::Bad.label(),
        CaseResult::Unknown => Class::Missed.label(),
        CaseResult::Skipped => "skipped",
    }
}

impl CheckResult {
    pub(super) fn result(&self) -> CaseResult {
        match &self.finding {
            Finding::Ran(_, run) => match run.reason.class() {
                Class::Good => CaseResult::Passed,
                Class::Bad => CaseResult::Failed,
                Class::Missed => CaseResult::Unknown,
            },
            Finding::NotRun(_) => CaseResult::Unknown,
            Finding::Skipped(_) => CaseResult::Skipped,
        }
    }

    fn message(&self) -> String {
        let (spec, run) = match &self.finding {
            Finding::Ran(spec, run) => (spec, run),
            Finding::NotRun(why) => return why.clone(),
            Finding::Skipped(why) => return (*why).to_owned(),
        };
        let (kind, target) = probe::target(spec);
        let mut message = format!("{kind} {target}  {}", seconds(run.duration.as_secs_f64()));
        if run.reason.class() != Class::Good {
            message += &format!("  {}: {}", run.reason.label(), run.message);
        } else if (kind == "command" || kind == "browser" || kind == "domain")
            && !run.message.is_empty()
        {
            message += &format!("  {}", run.message);
        }
        if run.reason == Reason::SecretMissing {
            message += " (see --secrets-dir)";
        }
        message
    }

    pub(super) fn line(&self) -> Line {
        let word = format!("{:<9}", word(self.result()));
        paint(&word).then(format!("{}  {}", self.id, self.message()))
    }

    /// The phases and facts of the run.
    pub(super) fn details(&self) -> Vec<Line> {
        match &self.finding {
            Finding::Ran(spec, run) => {
                let mut lines = probe::lines(spec, run).split_off(1);
                lines.extend(own_runner::lines(run).iter().map(|line| Line::from(line).indented()));
                lines
            }
            Finding::NotRun(_) | Finding::Skipped(_) => Vec::new(),
        }
    }

    pub(super) fn json(&self) -> Value {
        let mut item = match &self.finding {
            Finding::Ran(spec, run) => probe::json(spec, run),
            Finding::NotRun(_) | Finding::Skipped(_) => {
                json!({"outcome": word(self.result()), "message": self.message()})
            }
        };
        if let Finding::Ran(_, run) = &self.finding {
            own_runner::add_json(&mut item, run);
        }
        item["check"] = json!(self.id.to_string());
        item["file"] = json!(self.id.file);
        item
    }

    pub(super) fn case(&self) -> Case {
        let mut case = Case {
            class: format!("{}.{}", self.id.namespace, self.id.probe),
            name: self.id.to_string(),
            seconds: 0.0,
            result: self.result(),
            message: self.message(),
            details: vec![format!("file: {}", self.id.file)],
        };
        if let Finding::Ran(_, run) = &self.finding {
            // Without failed attempts, the offset is a wait in the queue of a runner.
            let earlier = if run.failed.is_empty() { Duration::ZERO } else { run.offset };
            case.seconds = (earlier + run.duration).as_secs_f64();
            for phase in &run.phases {
                let took = seconds(phase.duration_us as f64 / 1e6);
                case.details.push(format!("{}: {took}", phase.name));
            }
            case.details.extend(own_runner::lines(run));
            case.details.extend(run.facts.iter().map(|(name, value)| format!("{name}: {value}")));
        }
        case
    }
}
