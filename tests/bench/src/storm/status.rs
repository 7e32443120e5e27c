//! Runs `probity status` at a fixed interval, as an operator does during a storm.
//!
//! The samples show how long the command takes, and whether the leader changes.

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use tokio::process::Command;
use tokio::time::Instant;

const PERIOD: Duration = Duration::from_secs(5);
/// A command that takes longer is killed, and counts as failed.
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Leader {
    pub(super) name: String,
    pub(super) term: u64,
}

#[derive(Debug)]
pub(super) struct Sample {
    pub(super) took: Duration,
    /// `None` if the command failed.
    pub(super) leader: Option<Leader>,
}

/// Takes samples while `work` runs, and one more after it.
pub(super) async fn sample_during<T>(
    probity: &Path,
    servers: &[String],
    work: impl Future<Output = T>,
) -> (T, Vec<Sample>) {
    let is_over = Cell::new(false);
    let working = async {
        let result = work.await;
        is_over.set(true);
        result
    };
    let sampling = async {
        let mut samples = Vec::new();
        loop {
            let is_last = is_over.get();
            let began = Instant::now();
            let leader = read_leader(probity, servers).await;
            samples.push(Sample { took: began.elapsed(), leader });
            if is_last {
                return samples;
            }
            tokio::time::sleep_until(began + PERIOD).await;
        }
    };
    tokio::join!(working, sampling)
}

async fn read_leader(probity: &Path, servers: &[String]) -> Option<Leader> {
    // An empty home directory and environment keep the user's context and token out of the command.
    let home = tempfile::tempdir().ok()?;
    let mut command = Command::new(probity);
    command.arg("status").arg("--server").arg(servers.join(","));
    command.env_clear().env("HOME", home.path()).kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await.ok()?.ok()?;
    // Exit code 1 means that the cluster is degraded, which is true while alerts fire.
    if !matches!(output.status.code(), Some(0 | 1)) {
        return None;
    }
    parse_leader(&String::from_utf8_lossy(&output.stdout))
}

/// Reads the line `leader    c1 (127.0.0.1:7601), term 2, index 538`.
fn parse_leader(status: &str) -> Option<Leader> {
    let line = status.lines().find_map(|line| line.strip_prefix("leader "))?;
    let name = line.split_whitespace().next()?.to_owned();
    let term = line.split_once("term ")?.1.split(',').next()?.parse().ok()?;
    Some(Leader { name, term })
}
