//! Measures what an everyday load costs: HTTP probes that run once a minute from three probers.
//!
//! `probity up`, a cluster of three, and Prometheus with blackbox_exporter probe the same nginx at
//! the same time, so other load on the machine affects all of them.

mod systems;
mod usage;

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;
use probity_test_support::free_ports;

use crate::stats::print_table;
use crate::target;
use systems::{Kind, System};
use usage::Usage;

type Error = Box<dyn std::error::Error>;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Numbers of probes
    #[arg(long, value_delimiter = ',', default_value = "10,1000,10000")]
    probes: Vec<usize>,
    /// The systems to measure
    #[arg(long, value_delimiter = ',', value_enum, default_value = "up,cluster,prometheus")]
    systems: Vec<Kind>,
    /// Seconds before each measurement; the first two runs of a check are reported at once
    #[arg(long, default_value_t = 135)]
    warm_up: u64,
    /// Seconds per measurement; coordinators save their state every 2 minutes
    #[arg(long, default_value_t = 240, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

pub(crate) async fn run(probity: &Path, options: Options) -> Result<(), Error> {
    let (dir, port) = (tempfile::tempdir()?, free_ports(1)[0]);
    let hosts = target::addresses(target::ADDRESSES);
    let _nginx =
        target::nginx(dir.path(), &hosts, port).map_err(|e| format!("cannot start nginx: {e}"))?;
    target::answers("127.0.0.1", port).await?;
    for count in &options.probes {
        let url = |i| format!("http://{}:{port}/{i}", hosts[i % hosts.len()]);
        let urls: Vec<String> = (0..*count).map(url).collect();
        let mut systems = Vec::new();
        for kind in &options.systems {
            systems.push(System::start(*kind, probity, &urls).await?);
        }
        println!("\n{count} probes, measured for {} s", options.seconds);
        tokio::time::sleep(Duration::from_secs(options.warm_up)).await;
        measure(&systems, Duration::from_secs(options.seconds)).await?;
    }
    Ok(())
}

async fn measure(systems: &[System], length: Duration) -> Result<(), Error> {
    let parts: Vec<_> = systems.iter().flat_map(|system| &system.parts).collect();
    let usages = join_all(parts.iter().map(|part| Usage::measure(part, length))).await;
    let header = ["PART", "WRITTEN MB/MIN", "SYNCS/S", "CPU %", "MEMORY MB", "TRAFFIC KB/MIN"];
    let mut rows = vec![header.map(str::to_owned).to_vec()];
    for (part, usage) in parts.iter().zip(usages) {
        let usage = usage?;
        rows.push(vec![
            part.name.to_owned(),
            format!("{:.2}", usage.written_bytes_per_s * 60.0 / 1e6),
            usage.syncs_per_s.map_or("-".to_owned(), |syncs| format!("{syncs:.2}")),
            format!("{:.2}", usage.cores * 100.0),
            format!("{:.0}", usage.memory_bytes / 1e6),
            usage.traffic_bytes_per_s.map_or("-".to_owned(), |b| format!("{:.0}", b * 60.0 / 1e3)),
        ]);
    }
    print_table(&rows);
    // A system that skips its work would look cheap.
    for system in systems {
        println!("{}", system.count_runs().await?);
    }
    Ok(())
}
