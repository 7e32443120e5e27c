//! Compares the fault proxy without toxics with Toxiproxy: how many bytes and connections each
//! moves per second of its processor time, in the same run.
//!
//! Clients and servers run in this process, on threads of their own. Only the processor time of the
//! proxies counts.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::cluster::Process;
use crate::ports::free_ports;
use crate::stats::{cpu_seconds, median, print_table};
use crate::target;

type Error = Box<dyn std::error::Error>;

/// Each proxy program runs this many proxies, each with its own upstream. A single address has only
/// enough ports for 14,000 connections per second.
const PROXIES: usize = 16;
/// Clients that open connections at the same time.
const CLIENTS: usize = 8;
const WARM_UP: Duration = Duration::from_millis(300);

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

/// What the clients do.
#[derive(Clone, Copy)]
enum Load {
    /// Some clients send as much as they can.
    Stream { clients: usize },
    /// Each client opens a connection, exchanges 100 bytes, and closes it.
    Connect,
}

pub(crate) async fn run(
    probity: &Path,
    toxiproxy: &Path,
    seconds: u64,
    rounds: usize,
) -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let sink = serve(|mut stream| {
        let mut buffer = vec![0; 1 << 20];
        while stream.read(&mut buffer).is_ok_and(|n| n > 0) {}
    })?;
    let echo = serve(|mut stream| {
        let mut buffer = [0; 100];
        while let Ok(n @ 1..) = stream.read(&mut buffer) {
            let _ = stream.write_all(&buffer[..n]);
        }
    })?;
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("load average {}; medians of {rounds} rounds of {seconds} s", load.trim());
    let header = ["LOAD", "PROXY", "PER CPU SECOND", "RATIO", "PER SECOND", "RATIO"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    let loads = [
        ("1 stream", &sink, Load::Stream { clients: 1 }),
        ("8 streams", &sink, Load::Stream { clients: CLIENTS }),
        ("connections", &echo, Load::Connect),
    ];
    for (name, upstreams, load) in loads {
        let programs = start(probity, toxiproxy, upstreams, dir.path()).await?;
        let mut measured: Vec<Measured> = programs.iter().map(|_| Measured::default()).collect();
        for _ in 0..rounds {
            // The programs take turns, so that other load on the machine affects both.
            for (program, measured) in programs.iter().zip(&mut measured) {
                round(program, load, Duration::from_secs(seconds), measured)?;
            }
        }
        rows.extend(rows_of(name, load, &programs, &mut measured));
    }
    print_table(&rows);
    let direct = apply(&echo, Load::Connect, CLIENTS, Duration::from_secs(seconds))?;
    println!("Without a proxy: {} connections per second.", direct / seconds.max(1));
    println!("A proxy makes two connections of each one, on the same cores.");
    Ok(())
}

/// Serves connections, and returns the addresses. A new thread for each connection would take more
/// time than the proxy, so a fixed number of threads accept them.
fn serve(handle: fn(TcpStream)) -> Result<Vec<SocketAddr>, Error> {
    let mut addresses = Vec::new();
    for _ in 0..PROXIES {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        for _ in 0..CLIENTS {
            let listener = listener.try_clone()?;
            thread::spawn(move || listener.incoming().map_while(Result::ok).for_each(handle));
        }
        addresses.push(listener.local_addr()?);
    }
    Ok(addresses)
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
        let ports = free_ports(PROXIES + 1);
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
            // Otherwise it logs each connection.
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
        target::answers("127.0.0.1", program.proxies[PROXIES - 1].port()).await?;
    }
    Ok(programs)
}

fn round(program: &Program, load: Load, time: Duration, into: &mut Measured) -> Result<(), Error> {
    let clients = match load {
        Load::Stream { clients } => clients,
        Load::Connect => CLIENTS,
    };
    apply(&program.proxies, load, clients, WARM_UP)?;
    let pid = program.process.0.id();
    let (cpu, start) = (cpu_seconds(pid), Instant::now());
    let moved = apply(&program.proxies, load, clients, time)? as f64;
    let seconds = start.elapsed().as_secs_f64();
    into.per_cpu_s.push(moved / (cpu_seconds(pid) - cpu).max(0.01));
    into.per_s.push(moved / seconds);
    Ok(())
}

/// Runs the clients for a time. Returns the number of bytes or connections.
fn apply(proxies: &[SocketAddr], load: Load, clients: usize, time: Duration) -> Result<u64, Error> {
    let end = Instant::now() + time;
    let threads: Vec<_> = (0..clients)
        .map(|client| {
            let proxies = proxies.to_vec();
            thread::spawn(move || match load {
                Load::Stream { .. } => stream_until(proxies[client], end),
                Load::Connect => connect_until(&proxies, client, end),
            })
        })
        .collect();
    let mut moved = 0;
    for thread in threads {
        moved += thread.join().map_err(|_| "a client panicked")??;
    }
    Ok(moved)
}

fn stream_until(proxy: SocketAddr, end: Instant) -> std::io::Result<u64> {
    let mut stream = TcpStream::connect(proxy)?;
    let data = vec![0; 128 * 1024];
    let mut sent = 0;
    while Instant::now() < end {
        sent += stream.write(&data)? as u64;
    }
    // The proxy closes the connection when everything has arrived.
    stream.shutdown(Shutdown::Write)?;
    let _ = stream.read(&mut [0]);
    Ok(sent)
}

fn connect_until(proxies: &[SocketAddr], first: usize, end: Instant) -> std::io::Result<u64> {
    let mut made = 0;
    while Instant::now() < end {
        let mut stream = TcpStream::connect(proxies[(first + made) % proxies.len()])?;
        stream.write_all(&[7; 100])?;
        stream.read_exact(&mut [0; 100])?;
        made += 1;
    }
    Ok(made as u64)
}

/// One row for each program.
fn rows_of(
    name: &str,
    load: Load,
    programs: &[Program],
    measured: &mut [Measured],
) -> Vec<Vec<String>> {
    let text = |value: f64| match load {
        Load::Stream { .. } => format!("{:.2} GB", value / 1e9),
        Load::Connect => format!("{value:.0}"),
    };
    let medians = |of: &mut Measured| (median(&mut of.per_cpu_s), median(&mut of.per_s));
    let ours = medians(&mut measured[0]);
    let row = |(program, measured): (&Program, &mut Measured)| {
        let (per_cpu_s, per_s) = medians(measured);
        vec![
            name.to_owned(),
            program.name.to_owned(),
            text(per_cpu_s),
            format!("{:.1}", ours.0 / per_cpu_s),
            text(per_s),
            format!("{:.1}", ours.1 / per_s),
        ]
    };
    programs.iter().zip(measured).map(row).collect()
}
