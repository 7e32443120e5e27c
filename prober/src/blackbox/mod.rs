//! A replacement for prometheus/blackbox_exporter. It reads the same `blackbox.yml`, serves the
//! same paths and exports the same metrics, but runs probes like the rest of the prober.
//!
//! docs/how-to/blackbox.md lists where its behaviour differs. A module that asks for something that
//! Probity does not support is rejected when the file is read, never ignored. Results are not sent
//! to coordinators.

mod history;
mod metrics;
mod module;
mod serve;
mod verdict;

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{SystemTime, UNIX_EPOCH};

use probity_proto::v1::Reason;
use probity_resources::blackbox::{Config, parse};
use probity_resources::{Problem, SourceFile};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::kinds;
use crate::run::{ProbeContext, RunInfo, RunResult};
use history::{History, Record};
use module::ProbeRequest;

#[cfg(feature = "fuzz")]
pub(crate) use serve::fuzz;
pub(crate) use serve::probe_router;
pub use serve::{router, serve};

/// Maximum number of concurrent probes. Prometheus scrapes each target only once per interval, so
/// normal use stays below this limit.
const PROBES_MAX: usize = 4_096;
/// Maximum size of the configuration. A real one has a few kilobytes.
const CONFIG_BYTES_MAX: u64 = 16 << 20;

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
}

impl Options {
    /// Options with the defaults of blackbox_exporter.
    pub fn new(config_file: PathBuf) -> Options {
        Options { config_file, timeout_offset_us: 500_000, history_limit: 100 }
    }
}

/// Reads a configuration file. The error has one line per problem.
pub fn load(path: &std::path::Path) -> Result<Config, String> {
    let text = probity_input::text::read_file(path, CONFIG_BYTES_MAX)
        .map_err(|e| format!("cannot read {}: {e}", path.display()))?;
    parse(&SourceFile { name: path.display().to_string(), text }).map_err(|problems| {
        let lines: Vec<String> = problems.iter().map(Problem::to_string).collect();
        lines.join("\n")
    })
}

/// The exporter, with its current configuration and recent probes.
#[derive(Debug)]
pub struct Exporter {
    options: Options,
    context: Arc<ProbeContext>,
    config: RwLock<Arc<Config>>,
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
    pub fn new(options: Options, context: Arc<ProbeContext>) -> Result<Exporter, String> {
        let config = load(&options.config_file)?;
        Ok(Exporter {
            history: Mutex::new(History::new(options.history_limit)),
            options,
            context,
            config: RwLock::new(Arc::new(config)),
            reloaded: Mutex::new(ReloadStatus { successful: true, success_at_s: now_s() }),
            unknown_modules: AtomicU64::new(0),
            running: Semaphore::new(PROBES_MAX),
        })
    }

    /// Reads the configuration again. If it has a problem, the old one stays active.
    pub fn reload(&self) -> Result<(), String> {
        let loaded = load(&self.options.config_file);
        if let Ok(mut reloaded) = self.reloaded.lock() {
            reloaded.successful = loaded.is_ok();
            if loaded.is_ok() {
                reloaded.success_at_s = now_s();
            }
        }
        let config = loaded.inspect_err(|e| {
            tracing::error!("could not reload the blackbox configuration, keeping the old one: {e}")
        })?;
        if let Ok(mut current) = self.config.write() {
            *current = Arc::new(config);
        }
        tracing::info!(file = %self.options.config_file.display(), "reloaded the blackbox \
            configuration");
        Ok(())
    }

    fn config(&self) -> Arc<Config> {
        self.config.read().map(|c| c.clone()).unwrap_or_default()
    }

    async fn probe(&self, asked: &ProbeRequest<'_>) -> Record {
        let started_at = SystemTime::now();
        let started_at_us =
            started_at.duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64;
        let result = match module::build_check(self.context.secrets(), asked).await {
            Ok(spec) => {
                let check = format!("blackbox/{}", asked.name);
                let hidden = module::secret_redactor(&asked.module.prober, &spec);
                let info = RunInfo {
                    check: &check,
                    started_at_us,
                    hidden: Some(&hidden),
                    ..RunInfo::default()
                };
                kinds::run(&self.context, &spec, &info).await
            }
            Err(message) => {
                RunResult { reason: Reason::ProberError, message, ..RunResult::default() }
            }
        };
        let verdict = verdict::judge_run(&asked.module.prober, &result);
        let metrics = metrics::render(asked, &result, &verdict);
        Record {
            id: 0,
            module: asked.name.to_owned(),
            target: asked.target.to_owned(),
            timeout_us: asked.timeout_us,
            started_at_us,
            success: verdict.success,
            why_not: verdict.why_not,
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
