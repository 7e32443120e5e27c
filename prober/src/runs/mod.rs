//! Starts runs when their slots are due, and collects their outcomes.
//!
//! A good outcome does not wake the driver, which collects it when it wakes up anyway.

mod outcome;
mod threads;
pub(crate) mod trials;

use std::io;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use probity_proto::v1::{AssignmentSpec, CheckSpec, Reason, SecondLook};
use probity_session::{RunDone, Session, SlotStart};
use prost::DecodeError;
use quick_cache::sync::Cache;
use tokio::sync::Notify;
use tokio_util::task::TaskTracker;
use tokio_util::task::task_tracker::TaskTrackerToken;

use crate::config::ProberConfig;
use crate::copies::Copies;
use crate::kinds;
use crate::paths::Paths;
use crate::run::memory::RUNS_MAX;
use crate::run::{ContextConfig, ProbeContext, RunInfo, RunResult};
use crate::second_look::scheduler::Looks;
use crate::selfcheck::per_run::HostNetwork;
use crate::store::recordings::Recordings;
use crate::telemetry::health::Health;
use crate::telemetry::readings::LastRun;
use crate::telemetry::run_metrics;
use outcome::outcome_of;
use threads::{Lanes, Scheduled};

/// Limits the slots that wait for their start, run, or have an uncollected outcome. Runs have the
/// lower limit [`RUNS_MAX`], which namespaces share, so only a stalled prober reaches this one.
const SLOTS_MAX: usize = 4 * RUNS_MAX;
/// Maximum number of concurrent runs of copies. They do not count towards [`RUNS_MAX`].
const COPIES_MAX: usize = 2_048;
/// A copy has three sockets, and copies may use a quarter of the process's file descriptors.
const DESCRIPTORS_PER_COPY: usize = 12;
/// How long after its planned time a run may still start. If the delay is longer, the run is
/// skipped, and counts as missed with the reason `overloaded`. This keeps a busy thread from
/// starting many overdue runs in a burst.
const LATENESS_MAX_US: u64 = 1_000_000;

/// The prober caches a check only if the check's interval is at most this long.
///
/// Checks are stored as encoded bytes, and each run must first decode its check. The cache saves
/// this work for frequent checks, by keeping a decoded copy.
const KEPT_INTERVAL_MAX_US: u64 = 2_000_000;
/// Limits the cache of decoded checks. A check takes about 2 KiB.
///
/// Only checks with an interval of at most 2 seconds are cached. So at up to about 16,000 runs per
/// second, a check stays in the cache until its next run.
const KEPT_MAX: usize = 32_768;

/// A decoded check, ready to run.
#[derive(Debug)]
struct Prepared {
    /// The encoded assignment from which this check was decoded.
    packed: Arc<[u8]>,
    spec: AssignmentSpec,
}

/// The outcome of a finished run.
#[derive(Debug)]
pub(crate) struct Done {
    pub(crate) assignment: u64,
    pub(crate) n: u64,
    pub(crate) is_copy: bool,
    pub(crate) run: RunDone,
    pub(crate) ended_at: Instant,
}

/// The part of a prober's configuration that runs need.
pub(crate) fn context_config(config: &ProberConfig) -> ContextConfig {
    ContextConfig {
        address_policy: config.address_policy,
        data_dir: Some(config.data_dir.clone()),
        secrets_dir: config.secrets_dir.clone(),
        secrets_need_allow: config.secrets_need_allow,
        needs_grants: true,
        coordinators: Some(crate::secrets::team::Coordinators {
            prober: config.name.clone(),
            members: config.known_members(),
            tls: config.tls.clone(),
        }),
        own_secrets: config.http_token.iter().cloned().collect(),
        bodies_bytes_max: config.bodies_bytes_max,
        otel: config.otel.clone(),
        runner: config.runner.clone(),
        ..ContextConfig::default()
    }
}

/// What all runs of a prober share.
#[derive(Debug)]
struct Shared {
    context: Arc<ProbeContext>,
    /// Made from `config` for the first drill.
    copies: OnceLock<Copies>,
    config: ContextConfig,
    /// Set if the self-check judges each run.
    network: Option<Arc<HostNetwork>>,
    health: Health,
    recordings: Recordings,
    prober: String,
    /// How far cluster time is ahead of the dates in traces.
    ahead_us: AtomicI64,
    /// Outcomes that the driver has not collected yet. A run counts as active until its outcome is
    /// collected.
    outcomes: Mutex<Vec<Done>>,
    /// Signals an outcome that is not good, or the end of a look.
    failed: Arc<Notify>,
    looks: Arc<Looks>,
    paths: Arc<Paths>,
    /// Decoded checks by assignment.
    prepared: Cache<u64, Arc<Prepared>>,
}

impl Shared {
    /// Returns the check to run in `slot`. The slot carries the check in encoded form. Decodes the
    /// check, unless a decoded copy is already cached.
    fn prepare(&self, slot: &SlotStart) -> Result<Arc<Prepared>, DecodeError> {
        if let Some(kept) = self
            .prepared
            .get(&slot.assignment)
            .filter(|kept| Arc::ptr_eq(&kept.packed, &slot.packed))
        {
            return Ok(kept);
        }
        let prepared = Arc::new(Prepared { packed: slot.packed.clone(), spec: slot.spec()? });
        if prepared.spec.interval_us <= KEPT_INTERVAL_MAX_US && !slot.is_copy {
            self.prepared.insert(slot.assignment, prepared.clone());
        } else {
            // An earlier version of the check may have had a shorter interval.
            self.prepared.remove(&slot.assignment);
        }
        Ok(prepared)
    }

    /// Counts a run that never started in the metrics for OpenTelemetry.
    fn export_missed(&self, spec: &AssignmentSpec, reason: Reason) {
        let (Some(metrics), Some(check)) = (self.context.otel.metrics(), &spec.spec) else {
            return;
        };
        let info = RunInfo {
            check: &spec.check,
            prober: &self.prober,
            assignment: Some(spec.id),
            ..RunInfo::default()
        };
        let mut run =
            run_metrics::describe(check, &info, &RunResult { reason, ..RunResult::default() });
        run.lag_us = None;
        metrics.record(run);
    }
}

/// A point in time, given both as a monotonic clock reading and in cluster time.
#[derive(Debug, Clone, Copy)]
struct Moment {
    at: Instant,
    cluster_us: i64,
}

#[derive(Debug)]
pub(crate) struct Runs {
    shared: Arc<Shared>,
    lanes: Lanes<Start>,
    tasks: TaskTracker,
    active: usize,
    active_copies: usize,
    copies_max: usize,
    /// The revision and the number of the assignments that the exported metrics know.
    followed: Option<(u64, usize)>,
}

impl Runs {
    pub(crate) fn new(
        context: Arc<ProbeContext>,
        health: Health,
        config: &ProberConfig,
        session: &Session,
    ) -> io::Result<Runs> {
        let failed = Arc::new(Notify::new());
        let limiter = session.limiter.clone();
        let shared = Shared {
            looks: Looks::new(context.clone(), health.clone(), failed.clone(), limiter),
            paths: Paths::new(context.clone()),
            context,
            network: config.self_check.per_run.then(|| HostNetwork::new(config.self_check.timeout)),
            health,
            recordings: Recordings::new(&config.data_dir),
            copies: OnceLock::new(),
            config: context_config(config),
            prober: config.name.clone(),
            ahead_us: AtomicI64::new(0),
            outcomes: Mutex::default(),
            failed,
            prepared: Cache::new(KEPT_MAX),
        };
        Ok(Runs {
            shared: Arc::new(shared),
            lanes: Lanes::spawn()?,
            tasks: TaskTracker::new(),
            active: 0,
            active_copies: 0,
            copies_max: COPIES_MAX
                .min(kinds::runs_max() / 4)
                .min(probity_server::descriptors::limit() as usize / DESCRIPTORS_PER_COPY),
            followed: None,
        })
    }

    /// Sets how far cluster time is ahead of calendar time.
    pub(crate) fn set_ahead(&self, ahead_us: i64) {
        self.shared.ahead_us.store(ahead_us, Ordering::Relaxed);
    }

    /// Tells the looks and the exported metrics about changed assignments, so that removed checks
    /// leave them.
    pub(crate) fn follow(&mut self, session: &Session) {
        let present = (session.revision(), session.assignments());
        if self.followed.replace(present) == Some(present) {
            return;
        }
        // Each extra run ends with a change of its order.
        self.shared.health.set_extra_runs(session.extra_runs());
        self.shared.looks.keep_only(session.assignments(), session.assignment_ids());
        self.shared.paths.keep_only(session.assignment_ids());
        if let Some(metrics) = self.shared.context.otel.metrics() {
            metrics.set_assignments(session.assignment_ids().collect());
        }
        self.shared
            .health
            .set_assignments(session.assignment_ids().collect(), std::time::Instant::now());
    }

    /// Whether any run is active or has an outcome to collect.
    pub(crate) fn is_busy(&self) -> bool {
        self.active + self.active_copies > 0
    }

    /// Schedules one run for each slot, and returns without waiting. `now_us` is the current
    /// cluster time. If too many runs are already active, a slot gets no run and counts as missed.
    pub(crate) fn start(&mut self, slots: Vec<SlotStart>, now_us: i64) {
        let now = Moment { at: Instant::now(), cluster_us: now_us };
        let mut of_lanes: Vec<Vec<Start>> = (0..self.lanes.count()).map(|_| Vec::new()).collect();
        for slot in slots {
            let (active, max, lane) = if slot.is_copy {
                (&mut self.active_copies, self.copies_max, self.lanes.lane_of_copies())
            } else {
                (&mut self.active, SLOTS_MAX, self.lanes.thread_for(slot.due_us))
            };
            *active += 1;
            let report = Report {
                shared: self.shared.clone(),
                assignment: slot.assignment,
                n: slot.n,
                is_copy: slot.is_copy,
                run: None,
            };
            let start = Start { slot, now, report, _tracked: self.tasks.token() };
            if *active > max {
                start.overloaded();
            } else {
                of_lanes[lane].push(start);
            }
        }
        for (lane, batch) in of_lanes.into_iter().enumerate().filter(|(_, batch)| !batch.is_empty())
        {
            self.lanes.enqueue(lane, batch).into_iter().for_each(Start::overloaded);
        }
    }

    /// Waits until a run has ended that is not good, and at least until `earliest`.
    pub(crate) async fn wait_for_failure(&self, earliest: tokio::time::Instant) {
        self.shared.failed.notified().await;
        tokio::time::sleep_until(earliest).await;
    }

    /// Takes the outcomes since the last call.
    pub(crate) fn take_outcomes(&mut self) -> Vec<Done> {
        let ended = std::mem::take(
            &mut *self.shared.outcomes.lock().unwrap_or_else(PoisonError::into_inner),
        );
        let copies = ended.iter().filter(|done| done.is_copy).count();
        self.active_copies -= copies;
        self.active -= ended.len() - copies;
        ended
    }

    /// Takes the looks that have ended since the last call, with their assignments.
    pub(crate) fn take_looks(&self) -> Vec<(u64, SecondLook)> {
        self.shared.looks.take_ended()
    }

    /// Waits until all runs have ended.
    pub(crate) async fn wait(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}

/// A slot whose run has not started yet.
#[derive(Debug)]
struct Start {
    slot: SlotStart,
    /// When the scheduler handed out the slot.
    now: Moment,
    report: Report,
    _tracked: TaskTrackerToken,
}

impl Start {
    fn overloaded(self) {
        self.missed(Reason::Overloaded, String::new());
    }

    fn missed(self, reason: Reason, message: String) {
        if self.slot.is_planned()
            && let Ok(prepared) = self.report.shared.prepare(&self.slot)
        {
            self.report.shared.health.count(self.slot.assignment, &prepared.spec.check, reason, 0);
            self.report.shared.export_missed(&prepared.spec, reason);
        }
        self.report.send(RunDone { reason, message, ..RunDone::default() });
    }

    /// The current cluster time, and the lag: how long ago the slot was due.
    fn times(&self) -> (i64, u64) {
        let now_us = self.now.cluster_us + self.now.at.elapsed().as_micros() as i64;
        (now_us, now_us.saturating_sub(self.slot.due_us).max(0) as u64)
    }
}

impl Scheduled for Start {
    fn at(&self) -> Instant {
        self.now.at
            + Duration::from_micros(
                self.slot.due_us.saturating_sub(self.now.cluster_us).max(0) as u64
            )
    }

    fn start(self) {
        tokio::spawn(async move {
            // Measure here, so that a delay of the lane counts as lag.
            let times = self.times();
            if times.1 > LATENESS_MAX_US {
                return self.overloaded();
            }
            let shared = &self.report.shared;
            let prepared = match shared.prepare(&self.slot) {
                Ok(prepared) => prepared,
                Err(e) => {
                    return self
                        .missed(Reason::ProberError, format!("cannot decode the assignment: {e}"));
                }
            };
            let run = run(shared, &prepared, &self.slot, times).await;
            if self.slot.is_planned() {
                shared.health.count(
                    self.slot.assignment,
                    &prepared.spec.check,
                    run.reason,
                    run.duration_us,
                );
                shared.health.started(run.lag_us, run.failed_attempts.len());
            }
            self.report.send(run);
        });
    }
}

/// Runs a check. The last argument holds the start of the run in cluster time, and its lag: how
/// long after the due time it starts.
async fn run(
    shared: &Shared,
    prepared: &Prepared,
    slot: &SlotStart,
    (started_at_us, lag_us): (i64, u64),
) -> RunDone {
    let spec = &prepared.spec;
    let info = RunInfo {
        check: &spec.check,
        prober: &shared.prober,
        n: slot.n,
        game_day_trace: &spec.game_day_trace,
        trace_ppm: spec.trace_ppm,
        started_at_us: started_at_us.saturating_sub(shared.ahead_us.load(Ordering::Relaxed)),
        lag_us,
        assignment: Some(spec.id),
        hidden: None,
    };
    let default = CheckSpec::default();
    let check = spec.spec.as_ref().unwrap_or(&default);
    let mut result = if slot.is_copy {
        shared.copies.get_or_init(|| Copies::new(shared.config.clone())).run(check, &info).await
    } else {
        let began = Instant::now();
        let mut result = kinds::run(&shared.context, check, &info).await;
        if let Some(network) = &shared.network {
            Box::pin(network.judge(check, began, &mut result)).await;
        }
        result
    };
    if probity_proto::runner::wait_us(check.kind.as_ref()).is_none() {
        // A look at a game day's run would change what the alerts know.
        let is_looked_at = !slot.is_copy
            && slot.n < probity_proto::slots::FIRST_GAME_DAY_N
            && shared.looks.on_run(check, &info, &result);
        let path_report = if slot.is_planned() {
            shared.paths.on_run(spec.id, check, &result, started_at_us)
        } else {
            None
        };
        return RunDone { is_looked_at, path_report, ..outcome_of(result, started_at_us, lag_us) };
    }
    if !slot.is_copy {
        let last = LastRun {
            steps_us: run_metrics::steps_us(&result),
            readings: std::mem::take(&mut result.readings),
            until: Instant::now() + Duration::from_micros(spec.interval_us + check.longest_us()),
        };
        shared.health.set_readings(&spec.check, last);
        if let Some(recording) = result.recording.take() {
            shared.recordings.keep(result.trace_id, recording);
        }
    }
    // The run began when it had left the runner's queue.
    let started_at_us = started_at_us + result.offset.as_micros() as i64;
    outcome_of(result, started_at_us, lag_us)
}

/// Guarantees that each slot gets an outcome. If this value is dropped before an outcome was sent,
/// it reports `ProberError`.
#[derive(Debug)]
struct Report {
    shared: Arc<Shared>,
    assignment: u64,
    n: u64,
    is_copy: bool,
    run: Option<RunDone>,
}

impl Report {
    /// Reports the outcome.
    fn send(mut self, run: RunDone) {
        self.run = Some(run);
    }
}

impl Drop for Report {
    fn drop(&mut self) {
        let run = self
            .run
            .take()
            .unwrap_or_else(|| RunDone { reason: Reason::ProberError, ..RunDone::default() });
        let (is_good, ended_at) = (run.reason == Reason::Good, Instant::now());
        let done =
            Done { assignment: self.assignment, n: self.n, is_copy: self.is_copy, run, ended_at };
        self.shared.outcomes.lock().unwrap_or_else(PoisonError::into_inner).push(done);
        if !is_good {
            self.shared.failed.notify_one();
        }
    }
}
