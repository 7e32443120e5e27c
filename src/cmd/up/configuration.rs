//! Makes the configuration of `up` from its flags, its file and its data directory.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use probity_coordinator::config::{UpConfig, UpFile, UpFlags};

use super::demo::Ports;
use super::{certificates, old_demo};
use crate::Fail;
use crate::args::UpArgs;
use crate::cmd::servers::server;
use crate::render::output::print_err;

/// How long the probers of `probity up` may keep good outcomes. Each report costs a sync.
const FLUSH_INTERVAL: Duration = Duration::from_secs(5);
/// The same for the demo, whose alerts look at a few seconds.
const DEMO_FLUSH_INTERVAL: Duration = Duration::from_secs(1);
const HTTP_PORT: u16 = 7600;
const GRPC_PORT: u16 = 7601;

pub(super) fn read_config(args: &UpArgs) -> Result<UpFile, Fail> {
    let flags = UpFlags {
        data_dir: args.data_dir.clone(),
        listen: args.listen,
        external_url: args.external_url.clone(),
        advertise: args.advertise.clone(),
        login: args.login,
    };
    let mut file = UpFile::read(args.config.as_deref(), flags).map_err(Fail::misuse)?;
    match &args.status_page {
        Some(_) if file.has_status_page() => {
            print_err!("warning: --status-page has no effect, because --config sets statusPage");
        }
        Some(flag) => {
            file.publish(flag).map_err(|e| Fail::misuse(format!("--status-page: {e}")))?
        }
        None => {}
    }
    if args.demo {
        old_demo::keep_apart(&mut file);
    }
    Ok(file)
}

/// Returns the cluster's name: `demo` with `--demo`, otherwise `local`. If the data directory is
/// from an earlier start, returns the earlier name instead. The stored data refers to probers by
/// names such as `demo-a`, so the cluster's name must not change.
pub(super) fn cluster_name(data_dir: &Path, is_demo: bool) -> String {
    let kept =
        ["demo", "local"].into_iter().find(|name| data_dir.join(format!("{name}-a")).is_dir());
    kept.unwrap_or(if is_demo { "demo" } else { "local" }).to_owned()
}

pub(super) fn complete_config(
    mut file: UpFile,
    args: &UpArgs,
    name: &str,
    ports: &mut Ports,
) -> Result<UpConfig, Fail> {
    let [http, grpc] = file.listen();
    let ip = http.map_or(Ipv4Addr::LOCALHOST.into(), |http| http.ip());
    // Proxies and other hosts rely on the ports of a server, so these never move.
    let may_move = !file.is_server() && http.is_none() && args.restore.is_none();
    let mut choose = |what: &str, set: Option<SocketAddr>, port: Option<u16>, default: u16| {
        let set = set.unwrap_or((ip, default).into());
        match port.unwrap_or(set.port()) {
            port if may_move => ports.free(what, port),
            0 => Err(Fail::misuse(format!("invalid port 0 for the {what}: expected 1 to 65535"))),
            port => Ok((set.ip(), port).into()),
        }
    };
    let http = choose("web page", http, args.http_port, HTTP_PORT)?;
    let grpc = choose("gRPC API", grpc, args.grpc_port, GRPC_PORT)?;
    if args.demo {
        file.trace_all_runs_by_default();
    }
    let host = &probity_os::host_name();
    let mut config = file.complete(name, host, [http, grpc]).map_err(Fail::misuse)?;
    let coordinator = &mut config.coordinator;
    if !http.ip().is_loopback() || !grpc.ip().is_loopback() {
        let table = std::fs::read_to_string("/etc/hosts").unwrap_or_default();
        coordinator.http_names.extend(certificates::full_names(host, &table));
    }
    // All parts run in one process, so their internal spans share one service name.
    coordinator.otel = server::otel("probity-coordinator", &coordinator.name)?;
    coordinator.flush = if args.demo { DEMO_FLUSH_INTERVAL } else { FLUSH_INTERVAL };
    coordinator.is_demo = args.demo;
    Ok(config)
}
