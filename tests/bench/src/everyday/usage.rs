//! What a group of processes uses in a period, as the kernel counts it.
//!
//! Syncs are counted by `perf`, which needs root, and traffic by `ss`. Without these programs, the
//! two figures are unknown.

use std::time::{Duration, Instant};

use tokio::process::Command;

use crate::stats::{cpu_seconds, median, rss_mib, written_bytes};

const MEMORY_SAMPLES: u32 = 15;
/// The headers of IPv4 and TCP, with timestamps.
const HEADER_BYTES: u64 = 52;

/// The processes of one row of the table.
pub(super) struct Part {
    pub(super) name: &'static str,
    pub(super) pids: Vec<u32>,
    /// The traffic of the processes with these addresses is counted.
    pub(super) servers: Vec<String>,
}

/// Sums over the processes of a part.
pub(super) struct Usage {
    pub(super) written_bytes_per_s: f64,
    pub(super) syncs_per_s: Option<f64>,
    pub(super) cores: f64,
    /// The median of the resident memory.
    pub(super) memory_bytes: f64,
    pub(super) traffic_bytes_per_s: Option<f64>,
}

impl Usage {
    pub(super) async fn measure(part: &Part, length: Duration) -> Result<Usage, String> {
        let sum = |of: fn(u32) -> f64| part.pids.iter().map(|pid| of(*pid)).sum::<f64>();
        let written = || sum(|pid| written_bytes(pid) as f64);
        let traffic_before = count_traffic(part).await;
        let (began, cpu_before, written_before) = (Instant::now(), sum(cpu_seconds), written());
        let sample_memory = async {
            let mut samples = Vec::new();
            for _ in 0..MEMORY_SAMPLES {
                tokio::time::sleep(length / MEMORY_SAMPLES).await;
                samples.push(sum(rss_mib) * f64::from(1 << 20));
            }
            median(&mut samples)
        };
        let (syncs, memory_bytes) = tokio::join!(count_syncs(&part.pids, length), sample_memory);
        if part.pids.iter().any(|pid| rss_mib(*pid) == 0.0) {
            return Err(format!("a process of {:?} has ended", part.name));
        }
        let seconds = began.elapsed().as_secs_f64();
        let traffic = count_traffic(part).await.zip(traffic_before);
        let traffic = traffic.and_then(|(after, before)| after.checked_sub(before));
        Ok(Usage {
            written_bytes_per_s: (written() - written_before) / seconds,
            syncs_per_s: syncs.map(|syncs| syncs as f64 / seconds),
            cores: (sum(cpu_seconds) - cpu_before) / seconds,
            memory_bytes,
            traffic_bytes_per_s: traffic.map(|bytes| bytes as f64 / seconds),
        })
    }
}

async fn count_syncs(pids: &[u32], length: Duration) -> Option<u64> {
    let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
    let mut perf = Command::new("perf");
    perf.args(["stat", "-x,", "-e", "syscalls:sys_enter_fsync,syscalls:sys_enter_fdatasync"]);
    perf.args(["-p", &pids.join(","), "--", "sleep", &length.as_secs().to_string()]);
    let output = perf.output().await.ok().filter(|output| output.status.success())?;
    let text = String::from_utf8_lossy(&output.stderr);
    let counts = text.lines().filter_map(|line| line.split(',').next()?.parse::<u64>().ok());
    counts.reduce(|a, b| a + b)
}

/// The bytes of the open connections so far, in both directions.
async fn count_traffic(part: &Part) -> Option<u64> {
    let output = Command::new("ss").arg("-tinpOH").output().await.ok()?;
    let is_counted = |line: &&str| {
        let peer = line.split_whitespace().nth(4).unwrap_or_default();
        part.servers.iter().any(|server| server == peer)
            && part.pids.iter().any(|pid| line.contains(&format!("pid={pid},")))
    };
    let bytes = |field: &str| match field.split_once(':')? {
        ("bytes_sent" | "bytes_received", bytes) => bytes.parse::<u64>().ok(),
        ("segs_out" | "segs_in", packets) => Some(packets.parse::<u64>().ok()? * HEADER_BYTES),
        _ => None,
    };
    let text = String::from_utf8_lossy(&output.stdout);
    let fields = text.lines().filter(is_counted).flat_map(str::split_whitespace);
    fields.filter_map(bytes).reduce(|a, b| a + b)
}
