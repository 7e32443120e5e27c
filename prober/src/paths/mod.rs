//! Watches the network paths of trace probes and links, and locates the loss of pings.
//!
//! The runs of a trace probe show its path. A link gets light traces beside its runs, and a ping
//! that loses packets gets a survey of its hops. Neither delays a run. Their results travel with
//! the check's next planned run. Other checks cost nothing here.

mod changes;
mod loss;
mod survey;
mod watch;

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use probity_proto::reason::Class;
use probity_proto::v1::{CheckSpec, LossOrigin, PathReport};
use probity_server::panics;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::net;
use crate::run::{ProbeContext, RunResult, TARGET};
use survey::{Budget, Route};
use watch::{Replies, Watch};

/// How many traces can wait for their turn, or run. A link without room tries after its next run.
const TRACES_MAX: usize = 16;
/// Concurrent surveys would share the budget, and all end too late for their alerts.
const SURVEYS_MAX: usize = 1;

/// The paths of one prober.
#[derive(Debug)]
pub(crate) struct Paths {
    context: Arc<ProbeContext>,
    budget: Budget,
    traces: Arc<Semaphore>,
    surveys: Arc<Semaphore>,
    by_assignment: Mutex<HashMap<u64, Watch>>,
}

/// A trace or a survey that runs beside the schedule.
struct Task {
    paths: Arc<Paths>,
    assignment: u64,
    route: Route,
    /// When the task began, in cluster time and on the monotonic clock.
    began: (i64, Instant),
    _permit: OwnedSemaphorePermit,
}

impl Paths {
    pub(crate) fn new(context: Arc<ProbeContext>) -> Arc<Paths> {
        Arc::new(Paths {
            context,
            budget: Budget::default(),
            traces: Arc::new(Semaphore::new(TRACES_MAX)),
            surveys: Arc::new(Semaphore::new(SURVEYS_MAX)),
            by_assignment: Mutex::default(),
        })
    }

    fn watches(&self) -> MutexGuard<'_, HashMap<u64, Watch>> {
        self.by_assignment.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Notes a planned run, and starts the trace or survey that is due. Returns what the run's row
    /// should report.
    pub(crate) fn on_run(
        self: &Arc<Self>,
        assignment: u64,
        spec: &CheckSpec,
        run: &RunResult,
        now_us: i64,
    ) -> Option<Box<PathReport>> {
        let ping = spec.watched_ping().filter(|_| run.reason.class() != Class::Missed)?;
        let to = net::host_address(&run.peer)?;
        let mut watches = self.watches();
        let watch = watches.entry(assignment).or_default();
        watch.follow(to.ip());
        if ping.only_traces() {
            watch.add_trace(&run.path, now_us);
            return watch.take_news();
        }
        let task = |places: &Arc<Semaphore>| {
            let _permit = places.clone().try_acquire_owned().ok()?;
            let net = spec.net.as_deref().cloned().unwrap_or_default();
            let route = Route { net, ping: ping.clone(), to };
            let began = (now_us, Instant::now());
            Some(Task { paths: self.clone(), assignment, route, began, _permit })
        };
        let counts = run.packets.as_ref().and_then(|packets| packets.counts).unwrap_or_default();
        let round_trip_us = run.duration.as_micros() as u64;
        let replies =
            (counts.received > 0).then_some(Replies { ttl: run.trail.reply_ttl, round_trip_us });
        if ping.is_link
            && watch.is_trace_due(replies, now_us)
            && let Some(task) = task(&self.traces)
        {
            watch.begin_trace(replies, now_us);
            tokio::spawn(panics::contain(TARGET, task.trace()));
        }
        let lost = counts.sent - counts.received;
        watch.add_packets(counts.sent.unsigned_abs(), lost.unsigned_abs(), now_us);
        // The second look explains a target without any reply.
        if ping.locates_loss
            && replies.is_some()
            && watch.is_survey_due(now_us)
            && let Some(task) = task(&self.surveys)
        {
            tokio::spawn(panics::contain(TARGET, task.survey()));
        }
        watch.take_news()
    }

    /// Forgets the assignments that have ended.
    pub(crate) fn keep_only(&self, present: impl Iterator<Item = u64>) {
        let mut watches = self.watches();
        if !watches.is_empty() {
            let present: HashSet<u64> = present.filter(|id| watches.contains_key(id)).collect();
            watches.retain(|id, _| present.contains(id));
        }
    }
}

impl Task {
    fn now_us(&self) -> i64 {
        self.began.0 + self.began.1.elapsed().as_micros() as i64
    }

    /// Changes the watch of the check, unless the check has ended or has another address.
    fn update(&self, change: impl FnOnce(&mut Watch, i64)) {
        if let Some(watch) = self.paths.watches().get_mut(&self.assignment)
            && watch.is_about(self.route.to.ip())
        {
            change(watch, self.now_us());
        }
    }

    async fn trace(self) {
        let hops = self.route.trace(&self.paths.context, &self.paths.budget).await;
        self.update(|watch, now_us| watch.add_trace(&hops, now_us));
    }

    /// An earlier result stays until this survey has one, or has ended without one.
    async fn survey(self) {
        let has_result = AtomicBool::new(false);
        let report = |origin: Option<LossOrigin>| {
            if origin.is_some() || has_result.load(Ordering::Relaxed) {
                has_result.store(true, Ordering::Relaxed);
                self.update(|watch, now_us| watch.set_origin(origin, now_us));
            }
            let watches = self.paths.watches();
            watches.get(&self.assignment).is_some_and(|watch| watch.is_about(self.route.to.ip()))
        };
        let ended = self.route.survey(&self.paths.context, &self.paths.budget, report).await;
        self.update(|watch, now_us| {
            if ended.is_none() || !has_result.load(Ordering::Relaxed) {
                watch.set_origin(None, now_us);
            }
        });
        // The pause also follows a survey whose address has changed.
        if let Some(watch) = self.paths.watches().get_mut(&self.assignment) {
            watch.end_survey(self.now_us());
        }
    }
}
