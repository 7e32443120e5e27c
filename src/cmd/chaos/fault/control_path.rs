//! Finds the coordinators and collectors that this host must still reach during a fault (rule R8).

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use probity_host_faults::{ProcessView, Wish};
use probity_prober::ProberConfig;
use probity_rpc::tunnel::first_hops;

/// Reads are limited, because any user can start a process that looks like a prober.
const FILE_BYTES_MAX: u64 = 1 << 20;
const RESOLVER_FILES: [&str; 2] = ["/etc/hosts", "/etc/resolv.conf"];
/// Limits for the names of one prober in a container, which are looked up at the same time.
const LOOKUPS_MAX: usize = 32;
const LOOKUP_TIME: Duration = Duration::from_secs(5);

/// Adds the addresses that the fault must not cut off: `servers`, the coordinators given with
/// `--server`, and the coordinators and OTLP collectors of each prober on this host.
pub(super) fn add_to(wish: &mut Wish, servers: &[String]) {
    let variable = |name: &str| std::env::var(name).ok();
    wish.coordinators.extend(servers.iter().flat_map(|server| first_hops(server, &variable)));
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        let process = ProcessView(entry.path());
        let Some(peers) = coordinators_of(&process) else { continue };
        let mut resolved = resolve_in_container(&process, &peers).into_iter().flatten();
        for peer in peers {
            if let Some(addresses) = resolved.next().flatten() {
                wish.coordinators.extend(addresses.iter().map(SocketAddr::to_string));
                wish.resolved_names.push(peer);
            } else {
                // The plan refuses the fault if this host cannot resolve the name either.
                wish.coordinators.push(peer);
            }
        }
    }
    wish.coordinators.sort();
    wish.coordinators.dedup();
}

/// Looks up each peer as the process does, if that has its own resolver: a node does not know the
/// names of a cluster's Services.
fn resolve_in_container(
    process: &ProcessView,
    peers: &[String],
) -> Option<Vec<Option<Vec<SocketAddr>>>> {
    if !RESOLVER_FILES.iter().any(|file| process.has_own(file)) {
        return None;
    }
    let [hosts, conf] = RESOLVER_FILES.map(|f| process.read(f, FILE_BYTES_MAX).unwrap_or_default());
    process.in_network(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let lookups = peers.iter().take(LOOKUPS_MAX).map(|peer| resolve(&hosts, &conf, peer));
        Some(runtime.block_on(join_all(lookups)))
    })
}

async fn resolve(hosts: &str, resolv_conf: &str, peer: &str) -> Option<Vec<SocketAddr>> {
    let (name, port) = peer.rsplit_once(':').filter(|_| peer.parse::<SocketAddr>().is_err())?;
    let port = port.parse().ok()?;
    let lookup = probity_dns::addresses_with_files(hosts, resolv_conf, name, LOOKUP_TIME);
    let addresses = tokio::time::timeout(LOOKUP_TIME, lookup).await.ok()?.ok()?;
    Some(addresses.into_iter().map(|address| SocketAddr::new(address, port)).collect())
}

/// If the process is a prober, returns the addresses of its coordinators and OTLP collectors. They
/// come from the file after `--config`, and from the environment of the process.
fn coordinators_of(process: &ProcessView) -> Option<Vec<String>> {
    let arguments = std::fs::read(process.0.join("cmdline")).ok()?;
    let arguments: Vec<&str> =
        arguments.split(|byte| *byte == 0).map_while(|a| std::str::from_utf8(a).ok()).collect();
    let config = config_of_prober(&arguments)?;
    let config = ProberConfig::parse(&process.read(config, FILE_BYTES_MAX)?).ok()?;
    let environment = std::fs::read(process.0.join("environ")).unwrap_or_default();
    let environment = String::from_utf8_lossy(&environment);
    let variable = |name: &str| {
        let mut entries = environment.split('\0').filter_map(|entry| entry.split_once('='));
        entries.find(|(key, _)| *key == name).map(|(_, value)| value.to_owned())
    };
    let members = config.known_members();
    let learnt = process.read(&members.path.to_string_lossy(), FILE_BYTES_MAX).unwrap_or_default();
    Some([config.control_path(variable), members.spared_in(&learnt)].concat())
}

fn config_of_prober<'a>(arguments: &[&'a str]) -> Option<&'a str> {
    let is_prober = arguments.first()?.ends_with("probity") && arguments.contains(&"prober");
    let mut rest = arguments.iter().filter(|_| is_prober);
    rest.find_map(|argument| argument.strip_prefix("--config=")).or_else(|| {
        let at = arguments.iter().position(|argument| *argument == "--config")?;
        arguments.get(at + 1).copied().filter(|_| is_prober)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn configuration_of_a_prober_is_found_in_its_command_line() {
        for (arguments, expected) in [
            ("/usr/bin/probity prober --config p.yaml", Some("p.yaml")),
            ("probity prober --config=/etc/p.yaml --insecure", Some("/etc/p.yaml")),
            ("probity coordinator --config c.yaml", None),
            ("vim prober --config p.yaml", None),
        ] {
            let arguments: Vec<&str> = arguments.split(' ').collect();
            assert_eq!(config_of_prober(&arguments), expected, "{arguments:?}");
        }
    }
}
