//! The command `blackbox`: replaces prometheus/blackbox_exporter and takes the same flags.

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use listenfd::ListenFd;
use probity_otel::Otel;
use probity_prober::ProbeContext;
use probity_prober::blackbox::{self, Exporter, Options, PROBE_LOG, Web, WebOptions};
use probity_prober::kinds::ContextConfig;
use probity_prober::policy::AddressPolicy;
use probity_resources::blackbox::Prober;
use probity_rpc::redact::LogWriter;
use probity_server::connections::Connections;
use probity_server::descriptors::{ConnectionLimits, limit};
use tokio::net::TcpListener;
use tokio_util::task::TaskTracker;
use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt;

use super::server;
use crate::args::{BlackboxArgs, Level};
use crate::render::output::{print_err, print_out};
use crate::{Fail, Outcome};

/// Limit for `--history.limit`. Each entry takes a few kilobytes, so a higher value is a mistake.
const HISTORY_MAX: usize = 100_000;

pub(crate) async fn run(args: BlackboxArgs) -> Outcome {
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
        return check(&args);
    }
    let otel = server::otel("probity-blackbox", "blackbox")?;
    start_logging(&args, &otel);
    server::begin_after_logging();
    let options = Options {
        timeout_offset_us: (args.timeout_offset * 1e6) as u64,
        history_limit: args.history_limit,
        logs_probes: true,
        ..Options::new(args.config_file.clone())
    };
    let context = ProbeContext::new(ContextConfig {
        address_policy: AddressPolicy::Anywhere,
        otel,
        ..ContextConfig::default()
    });
    let exporter = Arc::new(Exporter::new(options, Arc::new(context)).map_err(Fail::no)?);
    let web = web(&args)?;
    let stop = server::stop_on_signal();
    let tasks = TaskTracker::new();
    tasks.spawn(blackbox::reload_on_hangup(exporter.clone(), stop.clone()));
    if args.auto_reload && args.auto_reload_interval > 0 {
        let interval = Duration::from_secs(args.auto_reload_interval.into());
        tasks.spawn(blackbox::reload_on_change(exporter.clone(), interval, stop.clone()));
    }
    let connections = Connections::new(ConnectionLimits::of_exporter(limit()));
    let listeners =
        if args.systemd_socket { passed_sockets()? } else { bind(&args.listen).await? };
    for listener in listeners {
        tracing::info!(
            address = listener.local_addr().ok().map(tracing::field::display),
            file = %args.config_file.display(),
            "blackbox exporter started"
        );
        let routes = blackbox::router(exporter.clone());
        tasks.spawn(web.serve(listener, routes, connections.clone(), stop.clone()));
    }
    tasks.close();
    tasks.wait().await;
    Ok(ExitCode::SUCCESS)
}

/// `--config.check`. A module that cannot run is a warning, because the exporter would start.
fn check(args: &BlackboxArgs) -> Outcome {
    let config = blackbox::load(&args.config_file).map_err(Fail::no)?;
    web(args)?;
    for (name, module) in &config.modules {
        if matches!(&module.prober, Prober::Http(http) if http.excludes_own_compression()) {
            print_err!(
                "warning: module {name} expects a compression that its Accept-Encoding excludes, \
                 which blackbox_exporter rejects: change one of them"
            );
        }
    }
    let broken: Vec<_> = config.modules.iter().filter(|(_, m)| !m.problems.is_empty()).collect();
    for (name, module) in &broken {
        for problem in &module.problems {
            print_err!("warning: every probe of module {name} will fail: {problem}");
        }
    }
    let verdict = match broken.len() {
        0 => "ok".to_owned(),
        count => format!("ok, but {count} cannot run"),
    };
    print_out!("{}: {} modules: {verdict}", args.config_file.display(), config.modules.len());
    Ok(ExitCode::SUCCESS)
}

fn web(args: &BlackboxArgs) -> Result<Web, Fail> {
    let options = WebOptions {
        // Service files pass an empty value for a flag that is not used.
        config_file: args.web_config_file.clone().filter(|file| !file.is_empty()).map(Into::into),
        external_url: args.external_url.clone().unwrap_or_default(),
        route_prefix: args.route_prefix.clone().unwrap_or_default(),
    };
    Web::new(options).map_err(Fail::no)
}

fn start_logging(args: &BlackboxArgs, otel: &Otel) {
    let word = |level| match level {
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Error => "error",
    };
    let of_probes = Level::from_str(&args.log_prober, true);
    let levels = [args.log_level, of_probes.clone().unwrap_or(Level::Info)].map(word);
    let filter = EnvFilter::try_from_default_env()
        .unwrap_or_else(|_| EnvFilter::new(format!("{},{PROBE_LOG}={}", levels[0], levels[1])));
    // `LogWriter` hides secrets, because libraries log whole requests.
    let lines = tracing_subscriber::fmt::layer()
        .event_format(args.log_format)
        .with_writer(|| LogWriter(probity_server::log::writer()));
    let _ = otel.subscriber(lines, filter).try_init();
    // blackbox_exporter starts with an unknown level too.
    if of_probes.is_err() {
        let value = args.log_prober.as_str();
        tracing::warn!(value, "--log.prober is not debug, info, warn or error; using info");
    }
}

async fn bind(addresses: &[String]) -> Result<Vec<TcpListener>, Fail> {
    let mut listeners = Vec::new();
    for text in addresses {
        let address = match probity_rpc::config::listen_address(text) {
            Some(address) => Some(address),
            // Like Go, this prefers the IPv4 address of a name.
            None => tokio::net::lookup_host(text)
                .await
                .ok()
                .and_then(|found| found.min_by_key(|address| address.is_ipv6())),
        };
        let address = address.ok_or_else(|| {
            let expected = "expected for example :9115 or localhost:9115";
            Fail::misuse(format!("invalid listen address {text:?}: {expected}"))
        })?;
        let listener = TcpListener::bind(address).await;
        listeners.push(listener.map_err(|e| Fail::no(format!("cannot listen on {address}: {e}")))?);
    }
    Ok(listeners)
}

/// The listeners of systemd's socket activation.
fn passed_sockets() -> Result<Vec<TcpListener>, Fail> {
    let unusable = |e: std::io::Error| Fail::no(format!("--web.systemd-socket: {e}"));
    let mut passed = ListenFd::from_env();
    let mut listeners = Vec::new();
    for index in 0..passed.len() {
        if let Some(listener) = passed.take_tcp_listener(index).map_err(unusable)? {
            listener.set_nonblocking(true).map_err(unusable)?;
            listeners.push(TcpListener::from_std(listener).map_err(unusable)?);
        }
    }
    if listeners.is_empty() {
        return Err(Fail::no(
            "--web.systemd-socket: no socket was passed (start the .socket unit)",
        ));
    }
    Ok(listeners)
}
