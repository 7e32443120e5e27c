//! The measurements: the cost of a run, how late runs start, how many runs the processors can
//! handle, and whether memory grows over hours.

use std::path::Path;
use std::time::Duration;

use prost::Message;

use super::sink::Seen;
use super::{Error, Options, Running, START_DELAY_US, Targets, WARM_UP, bare};
use crate::bare::Kind;
use crate::stats::{median, percentile, print_table, rss_mib};

pub(super) async fn measure_cost(
    probity: &Path,
    targets: &Targets,
    options: &Options,
) -> Result<(), Error> {
    println!(
        "\nscheduled runs in the complete pipeline, each probe once a second; compared with a bare \
         loop on one thread, at the same rate and flat out with 32 at the same time; medians of {} \
         rounds of {} s",
        options.rounds, options.seconds
    );
    let mut rows = vec![
        [
            "KIND",
            "ASKED/S",
            "RUNS/S",
            "MISSED OR WRONG",
            "CPU US/RUN",
            "BARE US FLAT OUT",
            "RATIO",
            "BARE/S FLAT OUT",
            "BARE US SAME RATE",
            "RATIO",
        ]
        .map(str::to_owned)
        .to_vec(),
    ];
    for kind in [Kind::Http, Kind::Tcp, Kind::Dns] {
        if kind == Kind::Dns && targets.dns.is_none() {
            println!("knotd is not installed (Debian: knot), so DNS is not measured");
            continue;
        }
        let (mut ours, mut rates, mut wrong) = (Vec::new(), Vec::new(), 0);
        let (mut bares, mut flat_out, mut bare_rates) = (Vec::new(), Vec::new(), Vec::new());
        for round in 0..options.rounds as u64 {
            let running = Running::start(probity, 10_000_000).await?;
            let (checks, first_id) = (options.rate as usize, round << 32 | 1);
            running.sink.want(targets.assignments(kind, checks, 1_000_000, first_id)?);
            tokio::time::sleep(Duration::from_micros(START_DELAY_US as u64) + WARM_UP).await;
            let (cpu_us, rate, others) = running.measure(options.seconds).await?;
            drop(running);
            ours.push(cpu_us);
            rates.push(rate);
            wrong += others;
            bares.push(bare(kind, targets, options.seconds, options.rate).await?.0);
            let (cpu_us, rate) = bare(kind, targets, options.seconds.min(3), 0).await?;
            flat_out.push(cpu_us);
            bare_rates.push(rate);
        }
        let (ours, bare, flat_out) = (median(&mut ours), median(&mut bares), median(&mut flat_out));
        let word = format!("{kind:?}").to_lowercase();
        rows.push(vec![
            word,
            options.rate.to_string(),
            format!("{:.0}", median(&mut rates)),
            wrong.to_string(),
            format!("{ours:.1}"),
            format!("{flat_out:.1}"),
            format!("{:.2}", ours / flat_out),
            format!("{:.0}", median(&mut bare_rates)),
            format!("{bare:.1}"),
            format!("{:.2}", ours / bare),
        ]);
    }
    print_table(&rows);
    Ok(())
}

pub(super) async fn measure_lag(
    probity: &Path,
    targets: &Targets,
    options: &Options,
) -> Result<(), Error> {
    const RATE: usize = 5_000;
    println!(
        "\nhow late slots start at {RATE} HTTP runs/s, {} rounds of {} s",
        options.rounds, options.seconds
    );
    let mut rows = vec![
        ["ROUND", "SAMPLES", "P50 MS", "P99 MS", "P99.9 MS", "WORST MS"]
            .map(str::to_owned)
            .to_vec(),
    ];
    for round in 0..options.rounds {
        // Rows are sent every second, so that each run is in the details of a row with its lag.
        let running = Running::start(probity, 1_000_000).await?;
        running.sink.want(targets.assignments(Kind::Http, RATE, 1_000_000, 1)?);
        tokio::time::sleep(Duration::from_micros(START_DELAY_US as u64) + WARM_UP).await;
        running.sink.take();
        tokio::time::sleep(Duration::from_secs(options.seconds)).await;
        let Seen { mut lags_us, .. } = running.sink.take();
        lags_us.sort_by(f64::total_cmp);
        let at = |percent: f64| format!("{:.3}", percentile(&lags_us, percent) / 1e3);
        rows.push(vec![
            (round + 1).to_string(),
            lags_us.len().to_string(),
            at(50.0),
            at(99.0),
            at(99.9),
            at(100.0),
        ]);
    }
    print_table(&rows);
    Ok(())
}

pub(super) async fn measure_scaling(
    probity: &Path,
    targets: &Targets,
    options: &Options,
) -> Result<(), Error> {
    const RATE: u64 = 1_000;
    println!(
        "\n{RATE} HTTP runs/s from a growing number of probes; memory per probe on top of an idle \
         prober, and without the size of the probe's own specification"
    );
    let mut rows = vec![
        [
            "PROBES",
            "EVERY",
            "RUNS/S",
            "MISSED OR WRONG",
            "CPU US/RUN",
            "RSS MIB",
            "BYTES/PROBE",
            "OF TEXT",
            "BEYOND",
        ]
        .map(str::to_owned)
        .to_vec(),
    ];
    let empty = Running::start(probity, 10_000_000).await?;
    tokio::time::sleep(WARM_UP).await;
    let idle_mib = rss_mib(empty.pid());
    drop(empty);
    for count in [100u64, 1_000, 10_000, 100_000] {
        let interval_us = count * 1_000_000 / RATE;
        let running = Running::start(probity, 10_000_000).await?;
        let assignments = targets.assignments(Kind::Http, count as usize, interval_us, 1)?;
        let text =
            assignments.iter().map(Message::encoded_len).sum::<usize>() as f64 / count as f64;
        running.sink.want(assignments);
        tokio::time::sleep(Duration::from_micros(START_DELAY_US as u64) + 2 * WARM_UP).await;
        let mut measured = Vec::new();
        let (mut rates, mut wrong) = (Vec::new(), 0);
        for _ in 0..options.rounds {
            let (cpu_us, rate, others) = running.measure(options.seconds).await?;
            measured.push(cpu_us);
            rates.push(rate);
            wrong += others;
        }
        let rss = rss_mib(running.pid());
        let each = (rss - idle_mib).max(0.0) * 1_048_576.0 / count as f64;
        rows.push(vec![
            count.to_string(),
            format!("{} s", interval_us as f64 / 1e6),
            format!("{:.0}", median(&mut rates)),
            wrong.to_string(),
            format!("{:.1}", median(&mut measured)),
            format!("{rss:.0}"),
            format!("{each:.0}"),
            format!("{text:.0}"),
            format!("{:.0}", each - text),
        ]);
    }
    print_table(&rows);
    println!("(a prober without probes: {idle_mib:.0} MiB)");
    Ok(())
}

/// Keeps a prober under constant load for a long time, to find leaks. Each minute, it records the
/// prober's memory, database size and open file descriptors.
pub(super) async fn soak(
    probity: &Path,
    targets: &Targets,
    options: &Options,
) -> Result<(), Error> {
    let running = Running::start(probity, 10_000_000).await?;
    running.sink.want(targets.assignments(Kind::Http, options.rate as usize, 1_000_000, 1)?);
    tokio::time::sleep(Duration::from_micros(START_DELAY_US as u64) + Duration::from_secs(30))
        .await;
    let store_mib = |running: &Running| {
        std::fs::metadata(running._dir.path().join("data/prober.redb"))
            .map_or(0.0, |m| m.len() as f64 / 1_048_576.0)
    };
    let descriptors =
        |pid: u32| std::fs::read_dir(format!("/proc/{pid}/fd")).map_or(0, Iterator::count);
    let mut rows = vec![
        [
            "MINUTE",
            "RUNS/S",
            "MISSED OR WRONG",
            "CPU US/RUN",
            "RSS MIB",
            "STORE MIB",
            "DESCRIPTORS",
        ]
        .map(str::to_owned)
        .to_vec(),
    ];
    let first = (rss_mib(running.pid()), store_mib(&running));
    for minute in 1..=options.soak_minutes {
        let (cpu_us, rate, others) = running.measure(60).await?;
        let Seen { rows: sent, .. } = running.sink.take();
        let pid = running.pid();
        rows.push(vec![
            minute.to_string(),
            format!("{rate:.0}"),
            others.to_string(),
            format!("{cpu_us:.1}"),
            format!("{:.1}", rss_mib(pid)),
            format!("{:.1}", store_mib(&running)),
            descriptors(pid).to_string(),
        ]);
        eprintln!("minute {minute}: {sent} rows");
    }
    print_table(&rows);
    println!(
        "growth in {} minutes: memory {:+.1} MiB, store {:+.1} MiB",
        options.soak_minutes,
        rss_mib(running.pid()) - first.0,
        store_mib(&running) - first.1
    );
    Ok(())
}
