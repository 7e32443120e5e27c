//! Measures a storm: thousands of probes fail within one interval, and a few unrelated probes fail
//! while the queues are long.
//!
//! Each alert goes to a healthy, a slow and a rate-limited webhook. The benchmark reports what
//! arrives, how late, and the processor time of each coordinator. A real Alertmanager then gets the
//! same alerts, and is measured for the same time.

mod alertmanager;
mod coordinators;
mod mocks;
mod report;
mod status;

use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use crate::stats::cpu_seconds;
use mocks::{Mocks, Receiver};
use report::Arrivals;

type Error = Box<dyn std::error::Error>;

/// The interval of the storm's probes. All their alerts fire within this time.
const INTERVAL: Duration = Duration::from_secs(30);
/// How long after the first failure each unrelated probe fails.
const PAGE_DELAYS_S: [u64; 3] = [20, 25, 30];
/// The name of a probe is one of these prefixes and a number.
const STORM: &str = "storm-";
const PAGE: &str = "page-";
/// The label `alertname` of all alerts that the benchmark counts.
const ALERT_NAME: &str = "ProbityProbeDown";

#[derive(Debug, clap::Args)]
pub(crate) struct Plan {
    /// Number of alerts in the storm; they fire within 30 s
    #[arg(long, default_value_t = 10_000, value_name = "ALERTS")]
    storm_alerts: usize,
    /// Seconds for which processor time is measured; longer if the healthy webhook lacks alerts
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// Time limit in seconds for each wait: for the first runs, the alerts, and --drain
    #[arg(long, default_value_t = 300, value_name = "SECONDS")]
    timeout: u64,
    /// Also notify mocks of Slack and PagerDuty
    #[arg(long)]
    people: bool,
    /// Repair the targets after the storm, and count Probity's firing and resolved notifications
    #[arg(long)]
    drain: bool,
    /// Do not measure Alertmanager
    #[arg(long)]
    no_alertmanager: bool,
}

impl Plan {
    /// The number of alerts, including the unrelated pages.
    fn all_alerts(&self) -> usize {
        self.storm_alerts + PAGE_DELAYS_S.len()
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }
}

/// The measurements of one period.
#[derive(Debug)]
struct Window {
    length: Duration,
    /// The processor time of each process.
    cpu_s: Vec<f64>,
    arrivals: Arrivals,
}

/// Measures the processes `pids` until `end` completes.
async fn measure(pids: &[u32], mocks: &Mocks, end: impl Future<Output = ()>) -> Window {
    let began = Instant::now();
    let before: Vec<f64> = pids.iter().map(|pid| cpu_seconds(*pid)).collect();
    end.await;
    let cpu_s = pids.iter().zip(before).map(|(pid, before)| cpu_seconds(*pid) - before).collect();
    let length = began.elapsed();
    let arrivals = Arrivals::count(&mocks.lock());
    Window { length, cpu_s, arrivals }
}

/// Waits for `length`, and then until the healthy webhook has all alerts or the time limit passes.
async fn wait_for_storm(mocks: &Mocks, plan: &Plan, length: Duration) {
    tokio::time::sleep(length).await;
    let rest = plan.timeout().saturating_sub(length);
    mocks.wait(rest, |seen| seen.inbox(Receiver::Healthy).firing.len() >= plan.all_alerts()).await;
}

pub(crate) async fn run(probity: &Path, plan: &Plan) -> Result<(), Error> {
    // Alertmanager opens a connection for each alert that waits for the slow webhook.
    let (_, files_max) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, files_max, files_max)?;
    let ours = coordinators::run(probity, plan).await?;
    if plan.no_alertmanager {
        return Ok(());
    }
    if let Some(theirs) = alertmanager::run(plan, ours.storm.length).await? {
        report::print_arrivals(&theirs, plan, &Receiver::WEBHOOKS);
        report::print_comparison(&ours, &theirs);
    }
    Ok(())
}
