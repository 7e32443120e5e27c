//! Benchmarks of the whole system. Several of them also measure a comparable system in the same
//! run.
//!
//! The benchmarks print the tables of docs/reference/benchmarks.md. They do not assert any times,
//! because machines differ. The ratios between the systems can be compared across machines.
//!
//! `cargo build --release && cargo run --release -p probity-bench -- control`

mod bare;
mod blackbox;
mod cluster;
mod connections;
mod control;
mod drill;
mod etcd;
mod everyday;
mod failover;
mod network;
mod notify;
mod pages;
mod pause;
mod prober;
mod proxy;
mod review;
mod rows;
mod slos;
mod stats;
mod storm;
mod target;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Parser, Subcommand};

// The memory allocator that `probity` also uses. A benchmark compares the prober with a minimal
// client in this program, and a different allocator would distort that comparison.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Benchmarks of Probity and of comparable systems
#[derive(Debug, Parser)]
#[command(
    name = "probity-bench",
    after_help = "Examples:\n  cargo run --release -p probity-bench -- control\n  cargo run \
        --release -p probity-bench -- failover --kills 30\n  cargo run --release -p probity-bench \
        -- rows"
)]
struct Cli {
    /// The probity binary; by default the one beside this program
    #[arg(long, global = true, value_name = "FILE")]
    probity: Option<PathBuf>,
    #[command(subcommand)]
    benchmark: Benchmark,
}

#[derive(Debug, Subcommand)]
enum Benchmark {
    /// Disk writes, syncs, processor time, memory and traffic of probes that run once a minute;
    /// needs nginx, Prometheus and blackbox_exporter
    Everyday(everyday::Options),
    /// Committed changes per second and their latency, with three members on this machine; compared
    /// with etcd if it is installed
    Control {
        /// The network between the members
        #[arg(long, value_enum, default_value = "loopback")]
        network: network::Kind,
        /// Seconds per measurement
        #[arg(long, default_value_t = 5)]
        seconds: u64,
        /// Numbers of concurrent clients
        #[arg(long, value_delimiter = ',', default_value = "1,64,256")]
        clients: Vec<usize>,
        /// Number of rounds; the median is printed
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// Time from killing the leader to the first commit under the next leader
    Failover {
        /// The network between the members
        #[arg(long, value_enum, default_value = "loopback")]
        network: network::Kind,
        /// How many times the leader is killed
        #[arg(long, default_value_t = 30)]
        kills: usize,
    },
    /// Time from a failed answer of a target to the arrival of its alert at the receiver, with
    /// three members; then a storm of alerts, compared with Alertmanager if it is installed
    Notify(notify::Options),
    /// How late real runs start during a drill of all probes, and without one; needs nginx and knot
    Drill {
        /// Number of HTTPS probes
        #[arg(long, default_value_t = 100)]
        probes: usize,
        /// Number of drills
        #[arg(long, default_value_t = 1)]
        rounds: usize,
    },
    /// How long the review of one changed probe takes, and that of a route of all probes
    Review {
        /// Number of probes
        #[arg(long, default_value_t = 10_000)]
        probes: usize,
    },
    /// The cost of many SLOs on probes and on Prometheus, and the time to read 30 days for one
    Slos(slos::Options),
    /// Time to the first change, and memory, when `up` starts with many SLOs after a long pause
    Pause(pause::Options),
    /// First paint and size of the web pages, and the cost of their updates
    Pages {
        /// Number of probes
        #[arg(long, default_value_t = 10_000)]
        probes: usize,
        /// Number of simultaneous viewers
        #[arg(long, default_value_t = 200)]
        viewers: usize,
    },
    /// How long members wait for the leader while a client opens many TLS connections at once
    Connections {
        /// Number of connections
        #[arg(long, default_value_t = 400)]
        connections: usize,
        /// Number of rounds; the medians are printed
        #[arg(long, default_value_t = 10)]
        rounds: usize,
        /// A second probity binary to compare with the binary from --probity; the two take turns
        #[arg(long, value_name = "FILE")]
        compare: Option<PathBuf>,
    },
    /// Measure how three coordinators handle reports from many simulated probers
    ///
    /// Each check runs once a second, and each prober reports every 10 s.
    Rows {
        /// Number of probers
        #[arg(long, default_value_t = 1_000)]
        probers: usize,
        /// Number of checks; each runs on one prober
        #[arg(long, default_value_t = 200_000)]
        checks: usize,
        /// Seconds per measurement
        #[arg(long, default_value_t = 30)]
        seconds: u64,
    },
    /// Measure the processor time that `probity blackbox` needs for one /probe request
    ///
    /// If Debian's blackbox_exporter is installed, it is measured too.
    Blackbox {
        /// Probes per round
        #[arg(long, default_value_t = 5_000)]
        probes: usize,
        /// Concurrent probes
        #[arg(long, default_value_t = 16)]
        concurrency: usize,
        /// Number of rounds; the median is printed
        #[arg(long, default_value_t = 3)]
        rounds: usize,
    },
    /// Measure a prober's processor time and memory, and how late its runs start
    ///
    /// The processor time is compared with that of a minimal client. Pings are compared with fping.
    Prober {
        /// The parts to measure
        #[arg(long, value_delimiter = ',', value_enum, default_value = "cost,lag,flat,icmp")]
        parts: Vec<prober::Part>,
        /// Seconds per measurement
        #[arg(long, default_value_t = 10)]
        seconds: u64,
        /// Number of rounds; the median is printed
        #[arg(long, default_value_t = 3)]
        rounds: usize,
        /// Runs per second
        #[arg(long, default_value_t = 10_000)]
        rate: u64,
        /// Look for leaks: keep the prober under load for this many minutes, and ignore --parts
        #[arg(long, default_value_t = 0, value_name = "MINUTES")]
        soak: u64,
    },
    /// Measure how many bytes and connections the fault proxy forwards per second of processor time
    ///
    /// If Toxiproxy is installed, it is measured too.
    Proxy {
        /// The Toxiproxy binary
        #[arg(long, default_value = "toxiproxy-server", value_name = "FILE")]
        toxiproxy: PathBuf,
        /// Number of rounds; the median is printed
        #[arg(long, default_value_t = 21)]
        rounds: usize,
    },
    /// Run a minimal HTTP, TCP or DNS client in a loop, as a baseline for the `prober` benchmark
    #[command(hide = true)]
    Bare {
        kind: bare::Kind,
        #[arg(long, default_value_t = 5)]
        seconds: u64,
        /// Requests per second; with 0, run at full speed with 32 concurrent requests
        #[arg(long, default_value_t = 0)]
        rate: u64,
        addresses: Vec<String>,
    },
    /// Send pings at a fixed rate. The `prober` benchmark runs this subcommand, and compares the
    /// results with those of fping
    #[command(hide = true)]
    Flood { rate: u64, seconds: u64 },
    /// Compares the prober's round-trip times with a capture of the same pings
    #[command(hide = true)]
    Compare { rate: u64, seconds: u64 },
}

impl Benchmark {
    /// Whether the benchmark starts the probity binary.
    fn needs_probity(&self) -> bool {
        match self {
            Benchmark::Control { .. }
            | Benchmark::Failover { .. }
            | Benchmark::Notify(_)
            | Benchmark::Drill { .. }
            | Benchmark::Review { .. }
            | Benchmark::Slos(_)
            | Benchmark::Pause(_)
            | Benchmark::Everyday(_)
            | Benchmark::Pages { .. }
            | Benchmark::Connections { .. }
            | Benchmark::Rows { .. }
            | Benchmark::Proxy { .. }
            | Benchmark::Blackbox { .. } => true,
            Benchmark::Prober { parts, soak, .. } => !prober::only_pings(parts, *soak),
            Benchmark::Bare { .. } | Benchmark::Flood { .. } | Benchmark::Compare { .. } => false,
        }
    }
}

fn main() -> ExitCode {
    let cli = Cli::parse();
    // A flood needs several threads like a prober. Everything else uses one thread and leaves the
    // rest of the machine to the measured processes.
    let mut builder =
        if matches!(cli.benchmark, Benchmark::Flood { .. } | Benchmark::Compare { .. }) {
            tokio::runtime::Builder::new_multi_thread()
        } else {
            tokio::runtime::Builder::new_current_thread()
        };
    match builder.enable_all().build() {
        Ok(runtime) => runtime.block_on(bench(cli)),
        Err(e) => exit_code(Err(e.into())),
    }
}

async fn bench(cli: Cli) -> ExitCode {
    let probity = cli
        .probity
        .unwrap_or_else(|| std::env::current_exe().unwrap_or_default().with_file_name("probity"));
    if cli.benchmark.needs_probity() && !probity.exists() {
        eprintln!(
            "{} does not exist: build it with `cargo build --release`, or set --probity",
            probity.display()
        );
        return ExitCode::from(2);
    }
    let done = match cli.benchmark {
        Benchmark::Control { network, seconds, clients, rounds } => {
            tokio::task::LocalSet::new()
                .run_until(control::run(&probity, network, seconds, &clients, rounds))
                .await
        }
        Benchmark::Failover { network, kills } => failover::run(&probity, network, kills).await,
        Benchmark::Notify(options) => notify::run(&probity, &options).await,
        Benchmark::Review { probes } => review::run(&probity, probes).await,
        Benchmark::Drill { probes, rounds } => drill::run(&probity, probes.max(1), rounds).await,
        Benchmark::Slos(options) => slos::run(&probity, options).await,
        Benchmark::Pause(options) => pause::run(&probity, &options),
        Benchmark::Everyday(options) => everyday::run(&probity, options).await,
        Benchmark::Pages { probes, viewers } => pages::run(&probity, probes, viewers).await,
        Benchmark::Connections { connections, rounds, compare } => {
            let programs: Vec<&Path> =
                compare.iter().map(PathBuf::as_path).chain([probity.as_path()]).collect();
            connections::run(&programs, connections, rounds.max(1)).await
        }
        Benchmark::Rows { probers, checks, seconds } => {
            let plan = rows::Plan {
                probers: probers.max(1),
                checks: checks.max(probers),
                seconds: seconds.max(1),
            };
            tokio::task::LocalSet::new().run_until(rows::run(&probity, plan)).await
        }
        Benchmark::Prober { parts, seconds, rounds, rate, soak } => {
            let options = prober::Options {
                parts,
                seconds: seconds.max(1),
                rounds: rounds.max(1),
                rate: rate.max(1),
                soak_minutes: soak,
            };
            prober::run(&probity, &options).await
        }
        Benchmark::Proxy { toxiproxy, rounds } => {
            proxy::run(&probity, &toxiproxy, rounds.max(1)).await
        }
        Benchmark::Bare { kind, seconds, rate, addresses } => {
            bare::run(kind, addresses, seconds, rate)
                .await
                .map_err(|e| e as Box<dyn std::error::Error>)
        }
        Benchmark::Flood { rate, seconds } => {
            prober::flood(rate, seconds).await;
            Ok(())
        }
        Benchmark::Compare { rate, seconds } => prober::compare(rate, seconds).await,
        Benchmark::Blackbox { probes, concurrency, rounds } => {
            blackbox::run(&probity, probes.max(1), concurrency.max(1), rounds.max(1)).await
        }
    };
    exit_code(done)
}

fn exit_code(done: Result<(), Box<dyn std::error::Error>>) -> ExitCode {
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(e) => {
            eprintln!("{e}");
            ExitCode::from(1)
        }
    }
}
