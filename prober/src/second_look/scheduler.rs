//! Starts the looks at a prober's checks, and collects their results for the driver.
//!
//! A look runs beside the schedule, so it delays no run and no report. While a check works, it
//! costs one entry with what its last good run saw.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use probity_proto::check::CheckName;
use probity_proto::endpoint::rate_limit_key;
use probity_proto::reason::Class;
use probity_proto::v1::{CheckSpec, Reason, SecondLook};
use probity_server::panics;
use probity_session::SharedLimiter;
use probity_session::looks::{Address, Pace, Watch};
use tokio::sync::Notify;

use super::plan;
use super::take::{Cost, Past, Subject, take};
use super::usual::Usual;
use crate::run::memory::is_memory_scarce;
use crate::run::{ProbeContext, RunInfo, RunResult, TARGET};
use crate::telemetry::health::{Health, LookOutcome};

#[derive(Debug, Default)]
struct Known {
    usual: Option<Usual>,
    watch: Option<Box<Watch>>,
    /// The reason and the HTTP status of the newest bad run.
    failure: (Reason, u16),
}

#[derive(Debug, Default)]
struct State {
    by_assignment: HashMap<u64, Known>,
    /// The looks that the driver has not collected yet, with their assignments.
    ended: Vec<(u64, SecondLook)>,
}

/// The looks of one prober.
#[derive(Debug)]
pub(crate) struct Looks {
    context: Arc<ProbeContext>,
    health: Health,
    /// Wakes the driver.
    failed: Arc<Notify>,
    limiter: SharedLimiter,
    since: Instant,
    state: Mutex<State>,
}

impl Looks {
    pub(crate) fn new(
        context: Arc<ProbeContext>,
        health: Health,
        failed: Arc<Notify>,
        limiter: SharedLimiter,
    ) -> Arc<Looks> {
        let (since, state) = (Instant::now(), Mutex::default());
        Arc::new(Looks { context, health, failed, limiter, since, state })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn now_us(&self) -> i64 {
        self.since.elapsed().as_micros() as i64
    }

    /// Notes a run, and starts a look if one is due. Returns whether an alert should wait for it.
    pub(crate) fn on_run(
        self: &Arc<Self>,
        spec: &CheckSpec,
        info: &RunInfo<'_>,
        run: &RunResult,
    ) -> bool {
        let (Some(kind), Some(assignment)) = (plan::kind_of(spec), info.assignment) else {
            return false;
        };
        let host = || rate_limit_key(info.check, spec).to_owned();
        let namespace = CheckName::parse(info.check).map_or("", |name| name.namespace);
        let Some((pace, past, host)) = self.begin(assignment, namespace, run, host) else {
            return false;
        };
        let plan = plan::of(spec, kind, run, pace);
        let (looks, spec, check) = (self.clone(), spec.clone(), info.check.to_owned());
        let (n, run) = (info.n, run.clone());
        let ended_at_us = info.started_at_us + (run.offset + run.duration).as_micros() as i64;
        let is_awaited = pace == Pace::Quick && run.reason.class() == Class::Bad;
        let namespace = namespace.to_owned();
        let mut ending = Ending { looks, assignment, namespace, host, result: None };
        tokio::spawn(async move {
            let subject =
                Subject { check: &check, spec: &spec, run: &run, past, pace, ended_at_us };
            let taken = panics::contain(TARGET, take(&ending.looks.context, &subject, &plan)).await;
            if let Ok((look, cost)) = taken {
                ending.set(SecondLook { n, ..look }, cost);
            }
        });
        is_awaited
    }

    /// Returns the pace of the look that begins now, the check's past, and the host that pays.
    fn begin(
        &self,
        assignment: u64,
        namespace: &str,
        run: &RunResult,
        host: impl FnOnce() -> String,
    ) -> Option<(Pace, Past, String)> {
        let mut state = self.state();
        let known = state.by_assignment.entry(assignment).or_default();
        if run.reason == Reason::Good {
            known.usual = Some(Usual::of(run, known.usual));
            if known.watch.is_none() && !run.trail.fell_back {
                return None;
            }
        }
        if run.reason.class() == Class::Bad {
            known.failure = (run.reason, run.http_status);
        }
        let now_us = self.now_us();
        let watch = known.watch.get_or_insert_default();
        let address = if run.trail.fell_back { Address::Later } else { Address::First };
        let Some(pace) = watch.on_run(run.reason, address, now_us) else {
            known.watch.take_if(|watch| watch.is_idle(now_us));
            return None;
        };
        let host = host();
        let mut limiter = self.limiter.lock();
        let is_paused = !plan::is_rejected(run) && limiter.pauses_look(&host, assignment);
        if is_memory_scarce() || is_paused || !limiter.begin_look(namespace, &host) {
            self.health.count_look(LookOutcome::Skipped, 0);
            return None;
        }
        watch.begin(run.reason, now_us);
        Some((pace, Past { usual: known.usual, failure: known.failure }, host))
    }

    /// Takes the looks that have ended since the last call, with their assignments.
    pub(crate) fn take_ended(&self) -> Vec<(u64, SecondLook)> {
        std::mem::take(&mut self.state().ended)
    }

    /// Forgets ended assignments, once they are as many as the present ones.
    pub(crate) fn keep_only(&self, count: usize, present: impl Iterator<Item = u64>) {
        let mut state = self.state();
        if state.by_assignment.len() > 2 * count {
            let present: HashSet<u64> = present.collect();
            state.by_assignment.retain(|id, _| present.contains(id));
        }
    }
}

/// Ends a look when it is dropped, so that a panic does not keep its place in the limiter.
struct Ending {
    looks: Arc<Looks>,
    assignment: u64,
    namespace: String,
    host: String,
    result: Option<(SecondLook, Cost)>,
}

impl Ending {
    fn set(&mut self, look: SecondLook, cost: Cost) {
        self.result = Some((look, cost));
    }

    fn inform_limiter(&self, cost: Cost) {
        let mut limiter = self.looks.limiter.lock();
        limiter.end_look(&self.namespace, &self.host, cost.requests);
        if cost.pause_us > 0 {
            limiter.request_pause(&self.host, self.assignment, cost.pause_us);
        }
        if cost.has_hit_limit {
            limiter.suspect_limit(&self.host);
        }
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        let (look, cost) = self.result.take().unzip();
        let cost = cost.unwrap_or_default();
        let has_finding = look.as_ref().is_some_and(|look| look.finding.is_some());
        let outcome = if has_finding { LookOutcome::Finding } else { LookOutcome::Nothing };
        self.looks.health.count_look(outcome, cost.requests);
        self.inform_limiter(cost);
        let mut state = self.looks.state();
        let known = state.by_assignment.get_mut(&self.assignment);
        if let Some(watch) = known.and_then(|known| known.watch.as_mut()) {
            watch.end(look.as_ref().and_then(|look| look.repeats).unwrap_or_default());
        }
        state.ended.extend(look.map(|look| (self.assignment, look)));
        self.looks.failed.notify_one();
    }
}
