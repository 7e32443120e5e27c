//! Arguments of `probity proxy`, and the options of `probity up` for fault proxies.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use probity_chaos::ProxyConfig;
use probity_proto::units;
use probity_scenario::check_allowed;

use crate::cmd::servers::blackbox_args::listen_address;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity proxy\n  curl -d '{\"name\": \"db\", \"listen\": \
        \"127.0.0.1:15432\", \"upstream\": \"127.0.0.1:5432\"}' \\\n    \
        http://127.0.0.1:8474/proxies\n  curl -d '{\"type\": \"latency\", \"attributes\": \
        {\"latency\": 300}}' \\\n    http://127.0.0.1:8474/proxies/db/toxics\n\nAll toxics: \
        docs/how-to/proxy.md")]
pub(crate) struct ProxyArgs {
    /// Address of the API. Everybody who can reach it can control the proxies; :8474 means all
    /// addresses of this host
    #[arg(
        long,
        default_value = "127.0.0.1:8474",
        value_parser = listen_address,
        value_name = "ADDR"
    )]
    pub(crate) listen: SocketAddr,
    /// JSON or YAML file with the proxies to start with, as in POST /populate
    #[arg(long, value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// Repeat the random decisions of an earlier run [default: a new seed, which the log shows]
    #[arg(long, value_name = "NUMBER")]
    pub(crate) seed: Option<u64>,
    /// How long a toxic lasts after it was added or last changed, such as 10m. A disabled proxy is
    /// also enabled again after this time
    #[arg(
        long,
        default_value = "10m",
        value_parser = units::parse_duration,
        value_name = "DURATION"
    )]
    pub(crate) max_age: u64,
}

/// Parses a fault proxy, such as `db=127.0.0.1:15432,127.0.0.1:5432`.
pub(crate) fn proxy(text: &str) -> Result<ProxyConfig, String> {
    let wrong = || {
        format!("invalid proxy {text:?}: expected for example db=127.0.0.1:15432,127.0.0.1:5432")
    };
    let (name, addresses) = text.split_once('=').ok_or_else(wrong)?;
    let (listen, upstream) = addresses.split_once(',').ok_or_else(wrong)?;
    let (host, port) = upstream.rsplit_once(':').ok_or_else(wrong)?;
    if name.is_empty() || host.is_empty() || port.parse::<u16>().is_err() {
        return Err(wrong());
    }
    Ok(ProxyConfig {
        name: name.to_owned(),
        listen: listen.parse()?,
        upstream: upstream.to_owned(),
    })
}

/// Checks the name of a kind of fault, or a pattern such as `proxy.*`.
pub(crate) fn allowed_fault(text: &str) -> Result<String, String> {
    check_allowed(text).map(|()| text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxies_have_a_name_and_two_addresses() {
        let db = proxy("db=127.0.0.1:15432,db.example.com:5432").expect("valid");
        assert_eq!((db.name.as_str(), db.listen.socket.port()), ("db", 15_432));
        assert_eq!(db.upstream, "db.example.com:5432");
        for wrong in
            ["", "db", "db=127.0.0.1:1", "=127.0.0.1:1,x:2", "db=x:1,x:2", "db=127.0.0.1:1,x"]
        {
            assert!(proxy(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn allowed_faults_are_names_or_patterns() {
        for known in ["proxy.reset", "proxy.*", "*"] {
            assert_eq!(allowed_fault(known).as_deref(), Ok(known));
        }
        for unknown in ["proxy", "proxi.*", ""] {
            assert!(allowed_fault(unknown).is_err(), "{unknown}");
        }
    }
}
