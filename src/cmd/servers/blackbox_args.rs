//! Arguments of `probity blackbox` and `probity import blackbox`.

use std::ffi::OsString;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};
use probity_proto::units;

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity blackbox --config.file=/etc/prometheus/blackbox.yml \
        --config.check\n  probity blackbox --config.file=/etc/prometheus/blackbox.yml \
        --web.listen-address=:9115\n  curl \
        'http://127.0.0.1:9115/probe?module=http_2xx&target=https://example.com&debug=true'\n\n\
        Differences from blackbox_exporter: docs/reference/blackbox.md")]
pub(crate) struct BlackboxArgs {
    /// Configuration file; reloaded on SIGHUP and POST /-/reload
    #[arg(long = "config.file", default_value = "blackbox.yml", value_name = "FILE")]
    pub(crate) config_file: PathBuf,
    /// Check the configuration and exit
    #[arg(long = "config.check")]
    pub(crate) config_check: bool,
    /// Reload the configuration file when it has changed
    #[arg(long = "config.enable-auto-reload")]
    pub(crate) auto_reload: bool,
    #[arg(long = "no-config.enable-auto-reload", hide = true, overrides_with = "auto_reload")]
    no_auto_reload: bool,
    /// How often --config.enable-auto-reload looks at the file
    #[arg(long = "config.auto-reload-interval", default_value_t = 30, value_name = "SECONDS")]
    pub(crate) auto_reload_interval: u32,
    /// Address to listen on, for example :9115 or localhost:9115; can be repeated
    #[arg(long = "web.listen-address", default_value = ":9115", value_name = "ADDR")]
    pub(crate) listen: Vec<String>,
    /// Listen on the sockets that systemd passes, instead of --web.listen-address
    #[arg(long = "web.systemd-socket")]
    pub(crate) systemd_socket: bool,
    #[arg(long = "no-web.systemd-socket", hide = true, overrides_with = "systemd_socket")]
    no_systemd_socket: bool,
    /// File with TLS and passwords, in the format of Prometheus' exporters
    #[arg(long = "web.config.file", value_name = "FILE")]
    pub(crate) web_config_file: Option<OsString>,
    /// URL at which users reach the exporter, for example through a reverse proxy
    #[arg(long = "web.external-url", value_name = "URL")]
    pub(crate) external_url: Option<String>,
    /// Path below which the exporter serves; by default the path of --web.external-url
    #[arg(long = "web.route-prefix", value_name = "PATH")]
    pub(crate) route_prefix: Option<String>,
    /// Seconds to subtract from the timeout that Prometheus asks for
    #[arg(long, default_value_t = 0.5, value_name = "SECONDS")]
    pub(crate) timeout_offset: f64,
    /// Number of probes to show on / and /logs
    #[arg(long = "history.limit", default_value_t = 100, value_name = "N")]
    pub(crate) history_limit: usize,
    /// Lowest level that is logged
    #[arg(long = "log.level", value_enum, ignore_case = true, default_value_t = Level::Info)]
    pub(crate) log_level: Level,
    /// Lowest level for lines about single probes: a failure is an error, a success is debug
    #[arg(long = "log.prober", default_value = "info", value_name = "LEVEL")]
    pub(crate) log_prober: String,
    /// Format of log lines
    #[arg(long = "log.format", value_enum, default_value_t = LogFormat::Logfmt)]
    pub(crate) log_format: LogFormat,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    Logfmt,
    Json,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Level {
    Debug,
    Info,
    Warn,
    Error,
}

/// Parses a listen address as Go does. An address without a host, such as `:9115`, means all IPv4
/// and IPv6 addresses of this host.
pub(crate) fn listen_address(text: &str) -> Result<SocketAddr, String> {
    probity_rpc::config::listen_address(text).ok_or_else(|| {
        format!("invalid listen address {text:?}: expected for example :9115 or 127.0.0.1:9115")
    })
}

#[derive(Debug, Args)]
#[command(
    after_help = "The targets of blackbox modules are in prometheus.yml: set them with --target, \
        or edit the output.\n\nExamples:\n  probity import blackbox blackbox.yml --target \
        http_2xx=https://example.com >probes.yaml\n  probity validate -f probes.yaml"
)]
pub(crate) struct BlackboxImportArgs {
    /// Configuration file to convert
    #[arg(value_name = "FILE")]
    pub(crate) file: PathBuf,
    /// Set a module's target, such as http_2xx=https://example.com; repeatable. A module without a
    /// target gets the placeholder host name "target.invalid"
    #[arg(long = "target", value_name = "MODULE=TARGET", value_parser = target)]
    pub(crate) targets: Vec<(String, String)>,
    /// How often the probes run. Set this to the same value as scrape_interval in your Prometheus
    /// configuration
    #[arg(
        long,
        default_value = "30s",
        value_parser = units::parse_duration,
        value_name = "DURATION"
    )]
    pub(crate) interval: u64,
}

fn target(text: &str) -> Result<(String, String), String> {
    let wrong =
        || format!("invalid target {text:?}: expected for example http_2xx=https://example.com");
    let (module, target) = text.split_once('=').ok_or_else(wrong)?;
    if module.is_empty() || target.is_empty() {
        Err(wrong())
    } else {
        Ok((module.to_owned(), target.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listen_addresses_are_read_as_in_go() {
        assert_eq!(listen_address(":9115"), Ok("[::]:9115".parse().expect("an address")));
        assert_eq!(listen_address("127.0.0.1:1"), Ok("127.0.0.1:1".parse().expect("an address")));
        assert!([":", "9115", ":x", "host:1"].iter().all(|a| listen_address(a).is_err()));
    }
}
