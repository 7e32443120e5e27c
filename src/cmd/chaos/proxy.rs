//! The command `proxy`: runs fault proxies, which Toxiproxy clients can control.

use std::process::ExitCode;
use std::time::Duration;

use probity_chaos::toxiproxy::Proxies;
use probity_server::connections::Connections;
use probity_server::descriptors::{ConnectionLimits, limit};
use tokio::net::TcpListener;

use crate::args::ProxyArgs;
use crate::cmd::servers::server;
use crate::{Fail, Outcome, exit};

/// Limit for the file of `--config`. A list of 1,000 proxies has about 100 KB.
const FILE_BYTES_MAX: u64 = 16 << 20;

pub(crate) async fn run(args: ProxyArgs) -> Outcome {
    let otel = server::otel("probity-proxy", "proxy")?;
    server::begin("info", &otel);
    let seed = args.seed.unwrap_or_else(new_seed);
    let mut proxies = Proxies::new(seed, Duration::from_micros(args.max_age));
    if let Some(file) = &args.config {
        let fail = |e: String| Fail::new(exit::MISUSE, format!("{}: {e}", file.display()));
        let text = probity_input::text::read_file(file, FILE_BYTES_MAX)
            .map_err(|e| fail(e.to_string()))?;
        proxies.populate(&text).await.map_err(|e| fail(e.to_string()))?;
    }
    let listener = TcpListener::bind(args.listen)
        .await
        .map_err(|e| Fail::no(format!("cannot listen on {}: {e}", args.listen)))?;
    let address = listener.local_addr().unwrap_or(args.listen);
    tracing::info!(api = %format!("http://{address}"), seed, "fault proxy started");
    if !address.ip().is_loopback() {
        tracing::warn!("everybody who can reach the API can control the proxies");
    }
    let connections = Connections::new(ConnectionLimits::of_exporter(limit()));
    proxies.serve(listener, connections, server::stop_on_signal()).await;
    Ok(ExitCode::SUCCESS)
}

/// Returns a random seed with at most six digits, so that people can type it.
fn new_seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(()) % 1_000_000
}
