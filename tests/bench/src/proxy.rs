//! Compares Probity's fault proxy with Toxiproxy, without toxics. It counts the bytes and
//! connections that each proxy handles, both per elapsed second and per CPU second.
//!
//! This process runs the clients and servers that create the traffic. Each kind of traffic is
//! measured twice: first on shared cores, then with one core reserved for the proxy. On shared
//! cores, more traffic makes the clients and servers use more CPU, which holds back the faster
//! proxy. So the rates per elapsed second understate the difference between the proxies.
//!
//! The speed of a virtual machine changes within seconds, so the two proxies take short turns. Each
//! round gives a ratio between them, and the benchmark reports the median ratio.

mod connections;
mod streams;

use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use probity_test_support::free_ports;

use crate::cluster::Process;
use crate::stats::{cpu_seconds, median, print_table};
use crate::target;
use connections::Exchanges;
use streams::Streams;

type Error = Box<dyn std::error::Error>;

/// The number of proxies in the benchmark of short connections. It applies to both Probity and
/// Toxiproxy. Each proxy has its own upstream server. A closed connection blocks its port for a
/// while, so a single address would run out of ports at 14,000 connections per second.
const PROXIES: usize = 16;
const WARM_UP: Duration = Duration::from_millis(50);
/// How long one program is measured in one round.
const TURN: Duration = Duration::from_millis(250);
const THIS_THREAD: Pid = Pid::from_raw(0);

struct Program {
    name: &'static str,
    process: Process,
    proxies: Vec<SocketAddr>,
}

#[derive(Default)]
struct Measured {
    per_cpu_s: Vec<f64>,
    per_s: Vec<f64>,
}

/// The traffic that the benchmark sends through a proxy: either long streams of bytes or many short
/// connections.
enum Load {
    Streams(Streams),
    Connections(Exchanges),
}

impl Load {
    fn name(&self) -> String {
        match self {
            Load::Streams(streams) => streams.name(),
            Load::Connections(exchanges) => format!("connections, {} clients", exchanges.clients),
        }
    }

    fn servers(&self) -> &[SocketAddr] {
        match self {
            Load::Streams(streams) => &streams.servers,
            Load::Connections(exchanges) => &exchanges.servers,
        }
    }

    /// Sends traffic to `addresses` for the given duration. For streams, it returns the number of
    /// bytes sent. For short connections, it returns the number of completed connections.
    fn run(&mut self, addresses: &[SocketAddr], time: Duration) -> std::io::Result<u64> {
        match self {
            Load::Streams(streams) => streams.run(addresses, time),
            Load::Connections(exchanges) => exchanges.run(addresses, time),
        }
    }

    fn format(&self, amount: f64) -> String {
        match self {
            Load::Streams(_) => format!("{:.2} GB", amount / 1e9),
            Load::Connections(_) => format!("{amount:.0}"),
        }
    }
}

/// The CPU cores that the proxy runs on, and the cores that the load runs on.
struct Layout {
    name: &'static str,
    proxy: CpuSet,
    load: CpuSet,
}

/// The layouts that this machine has enough cores for.
fn layouts() -> nix::Result<Vec<Layout>> {
    let all = sched_getaffinity(THIS_THREAD)?;
    let mut layouts = vec![Layout { name: "shared", proxy: all, load: all }];
    let mut cores = (0..CpuSet::count()).filter(|core| all.is_set(*core) == Ok(true));
    if let (Some(first), Some(_)) = (cores.next(), cores.next()) {
        let mut alone = Layout { name: "1 own", proxy: CpuSet::new(), load: all };
        alone.proxy.set(first)?;
        alone.load.unset(first)?;
        layouts.push(alone);
    }
    Ok(layouts)
}

pub(crate) async fn run(probity: &Path, toxiproxy: &Path, rounds: usize) -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("load average {}; medians of {rounds} rounds of {TURN:?}", load.trim());
    let header = ["CORES", "LOAD", "PROXY", "PER CPU SECOND", "RATIO", "PER SECOND", "RATIO"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    for layout in layouts()? {
        // Threads and processes inherit the cores of the thread that starts them.
        sched_setaffinity(THIS_THREAD, &layout.load)?;
        let loads = [
            Load::Streams(Streams::new(1, None)?),
            Load::Streams(Streams::new(1, Some("reno"))?),
            Load::Streams(Streams::new(8, None)?),
            Load::Connections(Exchanges::new(PROXIES, 64)?),
            Load::Connections(Exchanges::new(PROXIES, 256)?),
        ];
        for mut load in loads {
            sched_setaffinity(THIS_THREAD, &layout.proxy)?;
            let programs = start(probity, toxiproxy, load.servers(), dir.path()).await?;
            sched_setaffinity(THIS_THREAD, &layout.load)?;
            let mut measured: Vec<_> = programs.iter().map(|_| Measured::default()).collect();
            for _ in 0..rounds {
                // The programs take turns, so that other load on the machine affects both.
                for (program, measured) in programs.iter().zip(&mut measured) {
                    round(program, &mut load, measured)?;
                }
            }
            rows.extend(rows_of(&layout, &load, &programs, &measured));
        }
    }
    print_table(&rows);
    let mut direct = Exchanges::new(PROXIES, 64)?;
    let made = direct.run(&direct.servers.clone(), Duration::from_secs(1))?;
    println!("Without a proxy, the load makes {made} connections per second.");
    Ok(())
}

/// Starts Probity, and Toxiproxy if it is installed, with the same proxies.
async fn start(
    probity: &Path,
    toxiproxy: &Path,
    upstreams: &[SocketAddr],
    dir: &Path,
) -> Result<Vec<Program>, Error> {
    let mut programs = Vec::new();
    for name in ["probity", "toxiproxy"] {
        let ports = free_ports(upstreams.len() + 1);
        let proxies: Vec<SocketAddr> =
            ports[1..].iter().map(|port| ([127, 0, 0, 1], *port).into()).collect();
        let config = dir.join(format!("{name}.json"));
        let proxy = |(at, to)| serde_json::json!({"name": at, "listen": at, "upstream": to});
        let list = proxies.iter().zip(upstreams).map(proxy);
        std::fs::write(&config, serde_json::to_vec(&list.collect::<Vec<_>>())?)?;
        let api = ports[0].to_string();
        let mut command = if name == "probity" {
            let mut command = Command::new(probity);
            command.args(["proxy", "--listen", &format!("127.0.0.1:{api}"), "--config"]);
            command
        } else {
            let mut command = Command::new(toxiproxy);
            // At its default log level, Toxiproxy logs each connection.
            command.env("LOG_LEVEL", "error").args(["-port", &api, "-config"]);
            command
        };
        command.arg(config).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        match command.spawn() {
            Ok(child) => programs.push(Program { name, process: Process(child), proxies }),
            Err(e) if name == "probity" => return Err(e.into()),
            Err(_) => println!(
                "{} is not installed, so nothing is compared: go install \
                 github.com/Shopify/toxiproxy/v2/cmd/server@v2.11.0",
                toxiproxy.display()
            ),
        }
    }
    for program in &programs {
        target::answers("127.0.0.1", program.proxies[upstreams.len() - 1].port()).await?;
    }
    Ok(programs)
}

fn round(program: &Program, load: &mut Load, into: &mut Measured) -> Result<(), Error> {
    load.run(&program.proxies, WARM_UP)?;
    let pid = program.process.0.id();
    let (cpu, start) = (cpu_seconds(pid), Instant::now());
    let moved = load.run(&program.proxies, TURN)? as f64;
    let seconds = start.elapsed().as_secs_f64();
    into.per_cpu_s.push(moved / (cpu_seconds(pid) - cpu));
    into.per_s.push(moved / seconds);
    Ok(())
}

/// Formats the results as table rows, one for each program.
fn rows_of(
    layout: &Layout,
    load: &Load,
    programs: &[Program],
    measured: &[Measured],
) -> Vec<Vec<String>> {
    let row = |(program, theirs): (&Program, &Measured)| {
        let mut row = vec![layout.name.to_owned(), load.name(), program.name.to_owned()];
        let ours = &measured[0];
        for (ours, theirs) in [(&ours.per_cpu_s, &theirs.per_cpu_s), (&ours.per_s, &theirs.per_s)] {
            let mut ratios: Vec<f64> = ours.iter().zip(theirs).map(|(a, b)| a / b).collect();
            row.push(load.format(median(&mut theirs.clone())));
            row.push(format!("{:.2}", median(&mut ratios)));
        }
        row
    };
    programs.iter().zip(measured).map(row).collect()
}
