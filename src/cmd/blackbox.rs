//! The command `blackbox`: replaces prometheus/blackbox_exporter and takes the same flags.

use std::process::ExitCode;
use std::sync::Arc;

use probity_prober::ProbeContext;
use probity_prober::blackbox::{Exporter, Options, load, reload_on_hangup, serve};
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_server::connections::Connections;
use probity_server::descriptors::{ConnectionLimits, limit};
use tokio::net::TcpListener;
use tokio_util::task::TaskTracker;

use super::server;
use crate::args::{BlackboxArgs, Level};
use crate::output::print_out;
use crate::{Fail, Outcome};

/// Limit for `--history.limit`. Each entry takes a few kilobytes, so a higher value is a mistake.
const HISTORY_MAX: usize = 100_000;

pub(super) async fn run(args: BlackboxArgs) -> Outcome {
    if !(0.0..=3_600.0).contains(&args.timeout_offset) {
        return Err(Fail::misuse(format!(
            "--timeout-offset {} is out of range (expected 0 to 3600 seconds)",
            args.timeout_offset
        )));
    }
    if args.history_limit > HISTORY_MAX {
        return Err(Fail::misuse(format!(
            "--history.limit {} is out of range (expected at most {HISTORY_MAX})",
            args.history_limit
        )));
    }
    if args.config_check {
        let config = load(&args.config_file).map_err(Fail::no)?;
        print_out!("{}: {} modules: ok", args.config_file.display(), config.modules.len());
        return Ok(ExitCode::SUCCESS);
    }
    let otel = server::otel("probity-blackbox", "blackbox")?;
    let log_level = match args.log_level {
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Error => "error",
    };
    server::begin(log_level, &otel);
    let options = Options {
        timeout_offset_us: (args.timeout_offset * 1e6) as u64,
        history_limit: args.history_limit,
        ..Options::new(args.config_file.clone())
    };
    let context = ProbeContext::new(ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        otel,
        ..ContextConfig::default()
    });
    let exporter = Arc::new(Exporter::new(options, Arc::new(context)).map_err(Fail::no)?);
    let stop = server::stop_on_signal();
    let tasks = TaskTracker::new();
    let connections = Connections::new(ConnectionLimits::of_exporter(limit()));
    for address in &args.listen {
        let listener = TcpListener::bind(address)
            .await
            .map_err(|e| Fail::no(format!("cannot listen on {address}: {e}")))?;
        tracing::info!(
            address = %listener.local_addr().unwrap_or(*address),
            file = %args.config_file.display(),
            "blackbox exporter started"
        );
        tasks.spawn(serve(listener, exporter.clone(), connections.clone(), stop.clone()));
    }
    tasks.spawn(reload_on_hangup(exporter, stop.clone()));
    tasks.close();
    tasks.wait().await;
    Ok(ExitCode::SUCCESS)
}
