//! Measures what an everyday load costs: HTTP probes that run once a minute from three probers.
//!
//! `probity up`, a cluster of three, and Prometheus with blackbox_exporter probe the same nginx at
//! the same time, so other load on the machine affects all of them.

mod site;
mod systems;
mod usage;

use std::path::Path;
use std::time::Duration;

use futures_util::future::join_all;

use crate::stats::print_table;
use site::{Scheme, Site};
use systems::{Kind, System};
use usage::Usage;

type Error = Box<dyn std::error::Error>;

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Numbers of probes
    #[arg(long, value_delimiter = ',', default_value = "20,1000")]
    probes: Vec<usize>,
    /// What the probes request
    #[arg(long, value_delimiter = ',', value_enum, default_value = "http,https")]
    schemes: Vec<Scheme>,
    /// The systems to measure
    #[arg(long, value_delimiter = ',', value_enum, default_value = "up,cluster,prometheus")]
    systems: Vec<Kind>,
    /// Seconds of the start, which is measured separately: new checks get extra runs
    #[arg(long, default_value_t = 135)]
    warm_up: u64,
    /// Seconds per measurement; `up` saves its state every 10 minutes
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
}

pub(crate) async fn run(probity: &Path, options: Options) -> Result<(), Error> {
    for count in &options.probes {
        for scheme in &options.schemes {
            let site = Site::start(*scheme, *count).await?;
            let mut systems = Vec::new();
            for kind in &options.systems {
                systems.push(System::start(*kind, probity, &site).await?);
            }
            let load = format!("{count} probes over {}", scheme.name());
            if options.warm_up > 0 {
                println!("\n{load}, in their first {} s", options.warm_up);
                measure(&systems, Duration::from_secs(options.warm_up)).await?;
            }
            println!("\n{load}, measured for {} s", options.seconds);
            measure(&systems, Duration::from_secs(options.seconds)).await?;
        }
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
            format!("{:.3}", usage.cores * 100.0),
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
