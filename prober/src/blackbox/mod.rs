//! A replacement for prometheus/blackbox_exporter. It reads the same `blackbox.yml`, serves the
//! same paths and exports the same metrics, but runs probes like the rest of the prober.
//!
//! docs/reference/blackbox.md lists where its behaviour differs. A module that asks for something
//! that Probity does not support fails each of its probes, and says why. Results are not sent to
//! coordinators.

mod cel;
mod config;
mod findings;
#[cfg(feature = "fuzz")]
mod fuzz_entries;
mod history;
mod metrics;
mod module;
mod pattern;
mod probe;
mod procedures;
mod proxy;
mod serve;
mod target;
mod web;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use probity_error::Error;
use probity_proto::v1::Reason;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::run::{ProbeContext, RunResult};
use config::Loaded;
use history::{History, Record};
use module::ProbeRequest;

pub use config::load;
#[cfg(feature = "fuzz")]
pub(crate) use fuzz_entries::{fuzz_cel, fuzz_texts};
pub use probity_resources::blackbox::{grpc_address, http_url};
#[cfg(feature = "fuzz")]
pub(crate) use serve::fuzz;
pub(crate) use serve::probe_router;
pub use serve::router;
pub use web::{Web, WebOptions};

/// The target of the log lines about single probes.
pub const PROBE_LOG: &str = "blackbox_probe";
/// Maximum number of concurrent probes. Prometheus scrapes each target only once per interval, so
/// normal use stays below this limit.
const PROBES_MAX: usize = 4_096;

/// Options of the exporter.
#[derive(Debug, Clone)]
pub struct Options {
    /// The path of `blackbox.yml`.
    pub config_file: PathBuf,
    /// The safety margin that is subtracted from Prometheus' scrape time-out, so that the response
    /// arrives in time.
    pub timeout_offset_us: u64,
    /// How many recent runs the web pages `/` and `/logs` show. The exporter also keeps up to this
    /// many older runs that failed.
    pub history_limit: usize,
    /// Whether the result of each probe is logged, with the target [`PROBE_LOG`].
    pub logs_probes: bool,
}

impl Options {
    /// Options with the defaults of blackbox_exporter.
    pub fn new(config_file: PathBuf) -> Options {
        Options { config_file, timeout_offset_us: 500_000, history_limit: 100, logs_probes: false }
    }
}

/// The exporter, with its current configuration and recent probes.
#[derive(Debug)]
pub struct Exporter {
    options: Options,
    context: Arc<ProbeContext>,
    config: RwLock<Arc<Loaded>>,
    reloaded: Mutex<ReloadStatus>,
    history: Mutex<History>,
    unknown_modules: AtomicU64,
    running: Semaphore,
}

/// The result of the last reload, and the time of the last successful one.
#[derive(Debug, Clone, Copy)]
struct ReloadStatus {
    successful: bool,
    success_at_s: f64,
}

fn now_s() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

impl Exporter {
    /// Creates an exporter and reads its configuration.
    pub fn new(options: Options, context: Arc<ProbeContext>) -> Result<Exporter, Error> {
        let config = Loaded::read(&options.config_file)?;
        config.log_problems();
        Ok(Exporter {
            history: Mutex::new(History::new(options.history_limit)),
            options,
            context,
            config: RwLock::new(Arc::new(config)),
            reloaded: Mutex::new(ReloadStatus { successful: true, success_at_s: now_s() }),
            unknown_modules: AtomicU64::new(0),
            running: Semaphore::new(PROBES_MAX.min(crate::kinds::runs_max())),
        })
    }

    /// Reads the configuration again. If it has a problem, the old one stays active.
    pub fn reload(&self) -> Result<(), Error> {
        let loaded = Loaded::read(&self.options.config_file);
        if let Ok(mut reloaded) = self.reloaded.lock() {
            reloaded.successful = loaded.is_ok();
            if loaded.is_ok() {
                reloaded.success_at_s = now_s();
            }
        }
        let config = loaded.inspect_err(|e| {
            tracing::error!("could not reload the blackbox configuration, keeping the old one: {e}")
        })?;
        config.log_problems();
        if let Ok(mut current) = self.config.write() {
            *current = Arc::new(config);
        }
        tracing::info!(file = %self.options.config_file.display(), "reloaded the blackbox \
            configuration");
        Ok(())
    }

    /// Reloads the configuration if the file differs from it, or if the last reload failed.
    fn reload_if_changed(&self) {
        let is_same = config::read_text(&self.options.config_file)
            .is_ok_and(|text| text == self.config().text);
        if !is_same || !self.reloaded.lock().is_ok_and(|last| last.successful) {
            // `reload` logs the error.
            let _ = self.reload();
        }
    }

    fn config(&self) -> Arc<Loaded> {
        self.config.read().map(|c| c.clone()).unwrap_or_default()
    }

    async fn probe(&self, loaded: &Loaded, asked: &ProbeRequest<'_>) -> Record {
        let started_at = SystemTime::now();
        let started_at_us =
            started_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64;
        let (result, findings) = probe::run(&self.context, loaded, asked, started_at_us).await;
        if self.options.logs_probes {
            log_probe(asked, &result);
        }
        let metrics = metrics::render(asked, &result, &findings);
        Record {
            id: 0,
            module: asked.name.to_owned(),
            target: asked.target.to_owned(),
            timeout_us: asked.timeout_us,
            started_at_us,
            success: result.reason == Reason::Good,
            shown: asked.module.shown.clone(),
            metrics: metrics.into(),
            result,
        }
    }

    fn remember(&self, record: Record) -> Arc<Record> {
        match self.history.lock() {
            Ok(mut history) => history.add(record),
            Err(_) => Arc::new(record),
        }
    }

    fn count_unknown(&self) {
        self.unknown_modules.fetch_add(1, Ordering::Relaxed);
    }

    /// The metrics of the exporter itself.
    pub(crate) fn own_metrics(&self) -> String {
        let reloaded = self
            .reloaded
            .lock()
            .map_or(ReloadStatus { successful: false, success_at_s: 0.0 }, |r| *r);
        metrics::render_exporter(
            reloaded.successful,
            reloaded.success_at_s,
            self.unknown_modules.load(Ordering::Relaxed),
        )
    }
}

/// Reloads the configuration on each SIGHUP, until `stop`.
pub async fn reload_on_hangup(exporter: Arc<Exporter>, stop: CancellationToken) {
    let Ok(mut hangups) = signal(SignalKind::hangup()) else { return };
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            hangup = hangups.recv() => if hangup.is_none() { return },
        }
        let exporter = exporter.clone();
        // `reload` has logged the error.
        let _ = tokio::task::spawn_blocking(move || exporter.reload()).await;
    }
}

/// Looks at the configuration file once per `interval`, and reloads it if it has changed.
pub async fn reload_on_change(
    exporter: Arc<Exporter>,
    interval: Duration,
    stop: CancellationToken,
) {
    while stop.run_until_cancelled(tokio::time::sleep(interval)).await.is_some() {
        let exporter = exporter.clone();
        let _ = tokio::task::spawn_blocking(move || exporter.reload_if_changed()).await;
    }
}

fn log_probe(asked: &ProbeRequest<'_>, result: &RunResult) {
    let (module, target) = (asked.name, asked.target);
    let duration_seconds = result.duration.as_secs_f64();
    if result.reason == Reason::Good {
        tracing::debug!(target: PROBE_LOG, module, target, duration_seconds, "Probe succeeded");
        return;
    }
    let (reason, err) = (result.reason.label(), result.message.as_str());
    tracing::error!(
        target: PROBE_LOG, module, target, duration_seconds, reason, err, "Probe failed"
    );
}
