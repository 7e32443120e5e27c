//! Lets the runner carry out a command or a journey.
//!
//! The runner keeps the time, because a run's duration and timeout leave out its wait in the queue.
//! The prober reads the secrets, carries the browser's traffic, and decides the outcome.

mod command;
mod failure_words;
mod hosts;
mod journey;
mod nagios;
mod proxy;
mod runnable;

use std::collections::BTreeMap;
use std::time::Duration;

use probity_otel::SpanIds;
use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::runner::{GRACE_US, WAIT_US_MAX};
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::{BrowserCheck, CheckSpec, CommandCheck, DrillMode, Reason};
use probity_runner::{Choice, Miss, Order, Report, Work};
use probity_server::panics;
use tokio::time::Instant;

use crate::run::{
    Attempt, Failure, ProbeContext, RunInfo, RunResult, TARGET, oddities, outcome_rules,
};
use hosts::Hosts;

/// `probe -f` starts all its runs at once, so they may wait longer than planned runs.
const MANUAL_WAIT_US: u64 = 6 * WAIT_US_MAX;
const _: () = assert!(probity_runner::GRACE.as_micros() <= GRACE_US as u128);

/// A check that needs a runner.
#[derive(Clone, Copy)]
pub(super) enum Task<'a> {
    Command(&'a CommandCheck),
    Journey(&'a BrowserCheck),
}

impl Task<'_> {
    pub(super) fn of(spec: &CheckSpec) -> Option<Task<'_>> {
        if let Kind::Command(check) = spec.kind.as_ref()?.kind.as_ref()? {
            return Some(Task::Command(check));
        }
        probity_proto::runner::browser(spec.kind.as_ref()).map(Task::Journey)
    }
}

impl From<Miss> for Failure {
    fn from(miss: Miss) -> Failure {
        match miss {
            Miss::Refused(why) => Failure::new(Reason::RunnerRefused, why),
            Miss::Busy(why) => Failure::new(Reason::Overloaded, why),
            Miss::Broken(why) => Failure::new(Reason::RunnerError, why),
        }
    }
}

pub(super) async fn run(
    context: &ProbeContext,
    spec: &CheckSpec,
    task: Task<'_>,
    info: &RunInfo<'_>,
    span: (SpanIds, bool),
) -> RunResult {
    let start = Instant::now();
    let net = spec.net.clone().unwrap_or_default();
    let mut attempt = Attempt::new(context, &net, start, span);
    attempt.namespace = CheckName::parse(info.check).map_or("", |name| name.namespace);
    let done = panics::contain(TARGET, carry_out(&attempt, spec, task, info)).await;
    let mut result = match done.unwrap_or_else(|panicked| Err(panicked.into())) {
        Ok(result) => result,
        Err(failure) => return attempt.result(Err(failure), (Duration::ZERO, Vec::new())),
    };
    if result.reason == Reason::Good
        && let Err(failure) = outcome_rules::check_phase_limits(&spec.limits, result.duration, &[])
    {
        result.reason = failure.reason;
        result.message = failure.message;
    }
    result.recording.take_if(|_| result.reason.class() != Class::Bad);
    result.offset = start.elapsed().saturating_sub(result.duration);
    if let Some(recording) = &mut result.recording {
        recording.check = info.check.to_owned();
        recording.prober = info.prober.to_owned();
        recording.started_at_us = info.started_at_us + result.offset.as_micros() as i64;
        if recording.error.is_empty() {
            recording.error.clone_from(&result.message);
        }
    }
    result
}

async fn carry_out(
    attempt: &Attempt<'_>,
    spec: &CheckSpec,
    task: Task<'_>,
    info: &RunInfo<'_>,
) -> Result<RunResult, Failure> {
    oddities::check_known(&spec.fail_on)?;
    let may_drill = matches!(task, Task::Journey(check) if check.allow_drills);
    if spec.drill_mode() != DrillMode::None && !may_drill {
        return Err(Failure::new(Reason::Unsupported, "the probe does not allow drills"));
    }
    let Some(runner) = &attempt.context.runner else {
        let why = "this probe needs a runner: use --runner FILE, or set runner in prober.yaml";
        return Err(Failure::new(Reason::RunnerError, why));
    };
    let _untagged = probity_os::own_traffic::UntaggedRun::begin();
    let mut running = runner.start(&order(attempt, spec, task, info).await?).await?;
    let confused = || Failure::new(Reason::RunnerError, "the runner's response is of another kind");
    let Task::Journey(check) = task else {
        let Report::Command(report) = running.finish().await? else { return Err(confused()) };
        return Ok(command::result(spec, report, &attempt.hidden));
    };
    let listener = running.take_proxy().ok_or_else(confused)?;
    let mut hosts = Hosts::new(check, spec.drill_mode());
    let report = tokio::select! {
        report = running.finish() => report?,
        failure = hosts.serve(attempt, listener) => return Err(failure),
    };
    let Report::Journey(report) = report else { return Err(confused()) };
    hosts.note_report(&report);
    hosts.check_fault_was_met(report.failure.is_some())?;
    let excused = report.excused.clone();
    let mut result = journey::result(check, *report, &hosts, &attempt.hidden);
    journey::note_excused(&mut result, &excused, &spec.fail_on, &attempt.hidden);
    Ok(result)
}

async fn order(
    attempt: &Attempt<'_>,
    spec: &CheckSpec,
    task: Task<'_>,
    info: &RunInfo<'_>,
) -> Result<Order, Failure> {
    let (work, names, wait_us) = match task {
        Task::Command(check) => {
            let work = Work::Command { name: check.name.clone(), with: check.parameters.clone() };
            (work, &check.secrets, check.wait_us)
        }
        Task::Journey(check) => {
            let work = Work::Journey {
                path: check.journey.clone(),
                base_url: check.base_url.clone(),
                own_hosts: check.own_hosts.clone(),
                trace: check.trace && spec.drill_mode() == DrillMode::None,
                choice: Choice {
                    project: check.project.clone(),
                    grep: check.grep.clone(),
                    grep_invert: check.grep_invert.clone(),
                },
            };
            (work, &check.secrets, check.wait_us)
        }
    };
    let mut secrets = BTreeMap::new();
    for (variable, name) in names {
        // The prober cannot know where a program sends a secret. An `.allow` file that lists hosts
        // therefore refuses it.
        secrets.insert(variable.clone(), attempt.secret(name, "").await?);
    }
    let is_copy = spec.drill_mode() != DrillMode::None;
    Ok(Order {
        namespace: attempt.namespace.to_owned(),
        check: info.check.to_owned(),
        work,
        secrets,
        timeout_us: spec.timeout_us,
        wait_us_max: match info.assignment {
            None => MANUAL_WAIT_US,
            Some(_) if is_copy => WAIT_US_MAX,
            Some(_) => wait_us,
        },
        is_extra: is_copy || info.assignment.is_none(),
        traceparent: attempt.traceparent().unwrap_or_default(),
    })
}
