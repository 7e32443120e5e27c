//! The main task of the prober. It owns the session, and feeds it with the time, outcomes of runs,
//! messages of the coordinator and events of the fault engine.

mod announced;
pub(crate) mod check;
mod farewell;
mod faults;
mod hello;
mod http;
mod inbox;
mod messages;
mod runner_offers;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use probity_chaos::{ControlPath, Engine, EngineConfig, FaultEvent};
use probity_os::Alarm;
use probity_proto::reason::Class;
use probity_proto::v1::prober_message::Message as ToCoordinator;
use probity_proto::v1::*;
use probity_server::beat;
use probity_server::connections::Connections;
use probity_server::descriptors::{self, ConnectionLimits};
use probity_session::{Clock, Config, Session, StoreError, Written};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;

use self::http::Site;
use crate::blackbox::{Exporter, Options};
use crate::config::ProberConfig;
use crate::connection::stream::{self, StreamEvent};
use crate::error::Error;
use crate::run::ProbeContext;
use crate::runs::trials::Trials;
use crate::runs::{Runs, context_config};
use crate::selfcheck::{self, SelfCheckResult};
use crate::store::disk::Disk;
use crate::store::store_file;
use crate::telemetry::health::Health;
use announced::Announced;
use faults::FaultOrders;
use inbox::Inbox;

/// Capacity of the queue of stream events.
const EVENTS: usize = 256;
/// Interval of heartbeats until a coordinator's welcome sets another one.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// The driver's longest sleep while no run is active. Messages, such as a new desired set, wake the
/// driver earlier.
const SLEEP_MAX: Duration = Duration::from_secs(1);
/// The driver's longest sleep while runs are active. A good outcome waits at most this long to be
/// collected. The wait counts towards the 200 ms for which an urgent row stays open.
const OUTCOME_WAIT_MAX: Duration = Duration::from_millis(150);
/// Minimum sleep between two timer wake-ups. Otherwise, ten thousand slots per second would cause
/// as many wake-ups.
const WAKE_INTERVAL_MIN: Duration = Duration::from_millis(10);
/// How long before its planned time a run is handed to the worker threads. The driver sleeps for at
/// least `WAKE_INTERVAL_MIN` at a time, so it can wake up late by that much. Twice that interval
/// lets the run still start on time.
const AHEAD_US: i64 = 2 * WAKE_INTERVAL_MIN.as_micros() as i64;
/// A driver that is awake also hands out the runs that would end its next sleep early.
const SOON_US: i64 = OUTCOME_WAIT_MAX.as_micros() as i64 + AHEAD_US;

struct Driver {
    config: ProberConfig,
    session: Session,
    clock: Clock,
    start: Instant,
    start_wall_us: u64,
    context: Arc<ProbeContext>,
    engine: Engine,
    fault_orders: FaultOrders,
    announced: Announced,
    outgoing: Option<mpsc::Sender<ProberMessage>>,
    /// Ends the present stream. `None` between two streams.
    leave: Option<CancellationToken>,
    /// Whether the coordinator has sent its welcome. Rows are sent only after it.
    welcomed: bool,
    heartbeat: Duration,
    next_heartbeat: tokio::time::Instant,
    /// A timer of tokio would often wake the thread twice for one sleep.
    alarm: Alarm,
    stopping: bool,
    runs: Runs,
    trials: Arc<Trials>,
    disk: Disk,
    /// How long to wait before the next write to the disk, if one is pending.
    disk_wait: Option<Duration>,
    health: Health,
    /// Notifies the self-check task to check this host's network. The driver does so after a bad
    /// run.
    doubt: Arc<Notify>,
}

/// Runs a prober until `stop` is cancelled. When this returns `Ok`, all of the prober's results are
/// on disk.
///
/// A dedicated thread runs the schedule. It hands out slots before they are due, so that runs start
/// on time even if the other threads are busy.
pub fn run(config: ProberConfig, stop: CancellationToken) -> BoxFuture<'static, Result<(), Error>> {
    // Boxing the future keeps the caller's crate from compiling the prober's code again.
    Box::pin(run_on_thread(config, stop))
}

async fn run_on_thread(config: ProberConfig, stop: CancellationToken) -> Result<(), Error> {
    let workers = Handle::current();
    // If the caller drops this future, the prober stops too.
    let stop = stop.child_token();
    let _guard = stop.clone().drop_guard();
    let (ended_tx, ended) = tokio::sync::oneshot::channel();
    let drive = move || {
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(Error::Host);
        let _ = ended_tx
            .send(runtime.and_then(|runtime| runtime.block_on(drive(config, workers, stop))));
    };
    std::thread::Builder::new().name("schedule".to_owned()).spawn(drive).map_err(Error::Host)?;
    ended.await.unwrap_or_else(|_| {
        Err(Error::Host(std::io::Error::other("the schedule thread ended unexpectedly")))
    })
}

async fn drive(
    config: ProberConfig,
    workers: Handle,
    stop: CancellationToken,
) -> Result<(), Error> {
    let offers = runner_offers::follow(config.runner.clone()).await;
    let start_wall_us =
        SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as u64;
    let session = open_session(&config, start_wall_us as i64)?;
    let (events_tx, events) = mpsc::channel(EVENTS);
    let (checks_tx, checks) = mpsc::channel(selfcheck::RESULTS_MAX);
    // The services outlive `stop`: the prober still reports how its faults ended.
    let services_stop = CancellationToken::new();
    let _guard = services_stop.clone().drop_guard();
    let (health, doubt) = (Health::default(), Arc::new(Notify::new()));
    // Start the services on the caller's runtime, so that this thread only keeps the schedule.
    let services = Services {
        config: config.clone(),
        health: health.clone(),
        doubt: doubt.clone(),
        events: events_tx,
        checks: checks_tx,
        stop: services_stop,
    };
    let started = workers.spawn(services.start()).await;
    let (context, engine, fault_events) =
        started.map_err(|e| Error::Host(std::io::Error::other(e)))??;
    let mut inbox = Inbox { events, fault_events, checks };
    let mut driver = Driver {
        runs: Runs::new(context.clone(), health.clone(), &config, &session).map_err(Error::Host)?,
        trials: Trials::new(&config, &context, workers),
        start: Instant::now(),
        start_wall_us,
        announced: Announced::new(engine.announcement(), offers, &config.coordinators).await,
        config,
        session,
        clock: Clock::new(0),
        context,
        engine,
        fault_orders: FaultOrders::default(),
        outgoing: None,
        leave: None,
        welcomed: false,
        heartbeat: HEARTBEAT,
        next_heartbeat: tokio::time::Instant::now(),
        alarm: Alarm::new().map_err(Error::Host)?,
        stopping: false,
        disk: Disk::new(),
        disk_wait: None,
        health,
        doubt,
    };
    // Learn about the faults of an earlier process before a coordinator asks for them.
    driver.take_fault_events(&mut inbox);
    loop {
        driver.process_due().await;
        driver.health.set(
            &driver.config.name,
            driver.session.spooled(),
            driver.session.assignments(),
            driver.welcomed,
        );
        tokio::select! {
            () = stop.cancelled() => break,
            heard = driver.wait(&mut inbox) => heard?,
        }
    }
    driver.end_faults(&mut inbox).await?;
    driver.finish(inbox).await
}

/// Opens the session, with the assignments and results that an earlier process left on the disk.
fn open_session(config: &ProberConfig, now_us: i64) -> Result<Session, Error> {
    let session_config = Config {
        prober: config.name.clone(),
        new_spool_id: format!("{:032x}", rand::random::<u128>()),
        spool_bytes_max: config.spool_bytes_max,
        flush_us: 10_000_000,
        unsteady_flush_us: 200_000,
        ahead_us: AHEAD_US,
    };
    let mut session = store_file::open(&config.data_dir, &session_config, now_us)?;
    session.set_spool_age(config.spool_age_max.as_micros() as u64);
    if config.self_check.is_on() {
        session.enable_self_checks();
    }
    Ok(session)
}

async fn listen(address: SocketAddr) -> Result<TcpListener, Error> {
    TcpListener::bind(address).await.map_err(|source| Error::Listen { address, source })
}

/// The values needed to start a prober's background services: the fault engine, the HTTP server,
/// the connection to the coordinators and the self-checks.
struct Services {
    config: ProberConfig,
    health: Health,
    doubt: Arc<Notify>,
    events: mpsc::Sender<StreamEvent>,
    checks: mpsc::Sender<SelfCheckResult>,
    stop: CancellationToken,
}

impl Services {
    async fn start(self) -> Result<(Arc<ProbeContext>, Engine, mpsc::Receiver<FaultEvent>), Error> {
        let Services { config, health, doubt, events, checks, stop } = self;
        let configured = config.control_path(|name| std::env::var(name).ok());
        let members = config.known_members();
        let engine_config = EngineConfig {
            journal_dir: config.data_dir.clone(),
            proxies: config.proxies.clone(),
            allow: config.faults_allow.clone(),
            commands: config.faults_commands.clone(),
            secrets_dir: config.secrets_dir.clone(),
            injector: config.injector.clone(),
            control_path: ControlPath::new(move || [configured.clone(), members.spared()].concat()),
            toxic_age_max: config.toxiproxy.map_or(Duration::ZERO, |toxiproxy| toxiproxy.age_max),
        };
        let (engine, fault_events) = Engine::open(engine_config).await?;
        if let Some(toxiproxy) = config.toxiproxy {
            let listener = listen(toxiproxy.listen).await?;
            let connections = Connections::new(ConnectionLimits::of_prober(descriptors::limit()));
            let address = listener.local_addr().unwrap_or(toxiproxy.listen);
            tracing::info!(api = %format!("http://{address}"), "serving the API of Toxiproxy");
            tokio::spawn(engine.api().serve(listener, connections, stop.clone()));
        }
        let context = Arc::new(ProbeContext::new(context_config(&config)));
        if let Some(address) = config.http {
            let listener = listen(address).await?;
            let blackbox = config
                .blackbox
                .clone()
                .map(|file| Exporter::new(Options::new(file), context.clone()));
            let blackbox = blackbox.transpose().map_err(Error::Blackbox)?.map(Arc::new);
            if let Some(exporter) = &blackbox {
                tokio::spawn(crate::blackbox::reload_on_hangup(exporter.clone(), stop.clone()));
            }
            let site = Site::new(&config, listener, health, context.clone(), blackbox)?;
            tokio::spawn(site.serve(stop.clone()));
        }
        tokio::spawn(stream::run(
            config.name.clone(),
            config.known_members(),
            config.tls.clone(),
            events,
            stop.clone(),
        ));
        let secrets = context.secrets().clone();
        tokio::spawn(stop.clone().run_until_cancelled_owned(secrets.watch_allow_files()));
        let recordings = crate::store::recordings::Recordings::new(&config.data_dir);
        tokio::spawn(stop.clone().run_until_cancelled_owned(recordings.prune_hourly()));
        if config.self_check.is_on() {
            tokio::spawn(selfcheck::run(config.self_check, doubt, checks, stop));
        }
        Ok((context, engine, fault_events))
    }
}

impl Driver {
    /// Waits for the next message or timer, and handles it.
    async fn wait(&mut self, inbox: &mut Inbox) -> Result<(), Error> {
        let now = tokio::time::Instant::now();
        let heartbeat = self.next_heartbeat.saturating_duration_since(now);
        let sleep = self.sleep().min(heartbeat).max(WAKE_INTERVAL_MIN);
        tokio::select! {
            () = self.alarm.sleep_until((now + sleep).into_std()) => {}
            () = self.runs.wait_for_failure(now + WAKE_INTERVAL_MIN) => {}
            Some(event) = inbox.events.recv() => self.on_stream(event),
            Some(event) = inbox.fault_events.recv() => self.on_fault(event),
            Some(checked) = inbox.checks.recv() => self.on_self_check(checked),
            written = self.disk.written() => self.on_written(written)?,
        }
        if tokio::time::Instant::now() >= self.next_heartbeat {
            self.send_heartbeat();
            self.next_heartbeat = beat::next(self.heartbeat);
        }
        Ok(())
    }

    fn mono_us(&self) -> u64 {
        self.start_wall_us + self.start.elapsed().as_micros() as u64
    }

    /// Returns the current time on the coordinators' clock, in microseconds, as this prober
    /// estimates it.
    fn now(&self) -> i64 {
        self.clock.cluster_us(self.mono_us())
    }

    /// How long to sleep if no message arrives.
    fn sleep(&self) -> Duration {
        let wait = self.session.next_wakeup().map_or(i64::MAX, |at| at - self.now());
        let most = if self.runs.is_busy() { OUTCOME_WAIT_MAX } else { SLEEP_MAX };
        Duration::from_micros(wait.max(0) as u64).min(most).min(self.disk_wait.unwrap_or(most))
    }

    /// Handles the result of a disk write. If the store's file is damaged, a new file replaces it,
    /// and the session writes its state from memory into that file.
    fn on_written(&mut self, written: Result<Written, StoreError>) -> Result<(), Error> {
        match written {
            Ok(written) => self.session.on_written(written),
            Err(damage) if damage.is_damage() => {
                let db = store_file::replace(&self.config.data_dir, &damage)?;
                let old = self.session.replace_store(db)?;
                tokio::task::spawn_blocking(move || drop(old));
            }
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// Does all the work that is due now. Starts new runs, and records the outcomes of finished
    /// runs in rows. Then starts a disk write, gives orders to the fault engine, and sends messages
    /// to the coordinator.
    async fn process_due(&mut self) {
        let now = self.now();
        self.runs.follow(&self.session);
        let mut slots = self.session.due(now);
        slots.extend(self.session.due_soon(now, now + SOON_US));
        if !slots.is_empty() {
            self.runs.start(slots, now);
        }
        for done in self.runs.take_outcomes() {
            if done.run.reason.class() == Class::Bad && !done.is_copy {
                self.doubt.notify_one();
            }
            let ended_us = now - done.ended_at.elapsed().as_micros() as i64;
            self.session.on_run_done(done.assignment, done.n, done.run, ended_us);
        }
        for (assignment, look) in self.runs.take_looks() {
            self.session.on_look_done(assignment, look, now);
        }
        self.session.close_rows(now);
        self.session.save_faults();
        self.disk_wait = self.disk.write(&mut self.session, now);
        self.fault_orders.execute(&self.engine, self.session.fault_actions(now)).await;
        self.send();
    }

    /// Sends fault reports and then rows to the coordinator, until the send queue is full. The
    /// session keeps the rest for later.
    fn send(&mut self) {
        if let Some(leave) = &self.leave
            && self.session.tend_stream(self.mono_us())
        {
            leave.cancel();
        }
        let Some(outgoing) = self.outgoing.clone().filter(|_| self.welcomed) else { return };
        while let Ok(permit) = outgoing.try_reserve() {
            if let Some(report) = self.session.next_fault_report() {
                permit.send(ProberMessage { message: Some(ToCoordinator::Fault(report)) });
                continue;
            }
            let rows = self.session.rows_to_send();
            if rows.is_empty() {
                return;
            }
            permit.send(ProberMessage { message: Some(ToCoordinator::Rows(ReportRows { rows })) });
        }
    }

    fn send_heartbeat(&mut self) {
        if self.announced.needs_hello() {
            // Reconnect: the new hello has the new capabilities.
            (self.outgoing, self.welcomed) = (None, false);
        }
        let Some(Ok(permit)) = self.outgoing.as_ref().map(mpsc::Sender::try_reserve) else {
            return;
        };
        let (spooled_rows, spooled_bytes, dropped_slots) = self.session.spooled();
        let (sick_since_us, sick_reason) = self
            .session
            .self_check_failure()
            .map_or((0, String::new()), |(since, why)| (since, why.to_owned()));
        let heartbeat = Heartbeat {
            sent_us: self.mono_us(),
            desired_revision: self.session.revision(),
            spooled_rows,
            spooled_bytes,
            dropped_slots,
            sick: self.session.self_check_failure().is_some(),
            sick_since_us,
            sick_reason,
            pods: self.announced.take_changed_pods(),
            span_export: crate::telemetry::health::span_export(self.context.otel.span_report()),
            invalid_allow_file: self.context.secrets().broken_allow_file(),
        };
        permit.send(ProberMessage { message: Some(ToCoordinator::Heartbeat(heartbeat)) });
    }

    fn on_self_check(&mut self, checked: SelfCheckResult) {
        let now = self.now();
        let began = now - checked.began.elapsed().as_micros() as i64;
        let was = self.session.self_check_failure().is_some();
        self.session.on_self_check(began, checked.failed.as_deref(), now);
        match (was, self.session.self_check_failure()) {
            (false, Some((_, why))) => tracing::warn!(
                prober = self.config.name,
                why,
                "self-check failed: runs count as missed until the network of this host works again"
            ),
            (true, None) => {
                tracing::info!(prober = self.config.name, "self-check succeeded: runs count again")
            }
            _ => return,
        }
        self.send_heartbeat();
    }

    fn on_fault(&mut self, event: FaultEvent) {
        let at = self.now() - event.ago.as_micros() as i64;
        let (prober, fault, detail) = (&self.config.name, &event.fault_id, &event.detail);
        tracing::info!(prober, fault, state = ?event.state, detail, "fault changed its state");
        self.fault_orders.on_event(&event);
        self.session.faults.on_event(&event.fault_id, event.state, event.detail, event.undo, at);
        if event.met_only_prober {
            self.session.faults.mark_own_traffic();
        }
        self.session.faults.add_findings(&event.contacts, event.helper_end.as_ref());
        self.session.save_faults();
    }
}
