//! Measures how soon `probity up` answers after a long pause, and its memory.
//!
//! Each start uses a copy of one store, with a wall clock that is set ahead. The pause of 0 days is
//! the usual start. That store is only seconds old, so its ledgers are almost empty.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use probity_test_support::{Client, Recorder, Server, WallClock, free_ports, wait_for};

use crate::pages::system::Error;
use crate::slos::probe_with_slo;
use crate::stats::{cpu_seconds, print_table, rss_mib};

/// For how many seconds after the first answer memory and processor time are watched.
const WATCHED_SECONDS: u32 = 15;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Number of probes, each with an SLO
    #[arg(long, default_value_t = 1_000)]
    slos: usize,
    /// Lengths of the pause
    #[arg(long, value_delimiter = ',', default_value = "0,35,365,3650")]
    days: Vec<u16>,
    /// Another probity binary that writes the store, such as that of the last release
    #[arg(long, value_name = "FILE")]
    written_by: Option<PathBuf>,
}

/// Starts `up`, and waits until it has committed a change.
fn start(program: &Path, data: &Path, clock: &WallClock) -> (Server, Client) {
    let ports: Vec<String> = free_ports(2).iter().map(u16::to_string).collect();
    let mut command = Command::new(program);
    command.args(["up", "--grpc-port", &ports[0], "--http-port", &ports[1], "--data-dir"]);
    command.arg(data).envs(clock.environment());
    let server = Server::spawn(command, &data.with_extension("log"));
    let client = Client { server: format!("127.0.0.1:{}", ports[0]), tls_dir: None };
    wait_for("an answer", || (client.run(&["annotate", "started"]).code == 0).then_some(()));
    (server, client)
}

pub(crate) fn run(probity: &Path, options: &Options) -> Result<(), Error> {
    let dir = tempfile::tempdir()?;
    let clock = WallClock::new(&dir.path().join("clock"));
    let target = Recorder::start();
    let original = dir.path().join("original");
    let (mut first, client) =
        start(options.written_by.as_deref().unwrap_or(probity), &original, &clock);
    let resources: String = (0..options.slos).map(|i| probe_with_slo(i, target.address)).collect();
    client.apply(dir.path(), &resources);
    client.wait_json("the verdicts", &["status"], |s| s["checks"]["up"] == options.slos);
    first.stop();
    let mut rows =
        vec![["Days off", "First change", "CPU", "Highest memory"].map(str::to_owned).to_vec()];
    for (i, days) in options.days.iter().enumerate() {
        let copy = dir.path().join(format!("copy-{i}"));
        if !Command::new("cp").arg("-a").args([&original, &copy]).status()?.success() {
            return Err("cannot copy the store".into());
        }
        clock.set_ahead(i64::from(*days) * 86_400);
        let began = Instant::now();
        let (server, _) = start(probity, &copy, &clock);
        let took = began.elapsed();
        let mut memory = rss_mib(server.id());
        for _ in 0..10 * WATCHED_SECONDS {
            std::thread::sleep(Duration::from_millis(100));
            memory = memory.max(rss_mib(server.id()));
        }
        let cpu = format!("{:.1} s", cpu_seconds(server.id()));
        rows.push(vec![days.to_string(), format!("{took:.1?}"), cpu, format!("{memory:.0} MiB")]);
    }
    print_table(&rows);
    Ok(())
}
