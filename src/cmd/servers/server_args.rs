//! Arguments of `probity coordinator` and `probity prober`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Configuration file
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Only check that the server could start: its configuration, certificate, data directory and
    /// addresses. Changes nothing, and works while the server runs
    #[arg(long)]
    pub(crate) check: bool,
    /// Use plain text instead of mutual TLS; allowed only if every address is on loopback
    #[arg(long)]
    pub(crate) insecure: bool,
}

/// Arguments of `probity prober`, which can also enrol itself.
#[derive(Debug, Args)]
pub(crate) struct ProberArgs {
    #[command(flatten)]
    pub(crate) server: ServerArgs,
    /// Get the prober's first certificate with the token in this file (- for standard input).
    /// Create the token with `probity ca token --prober NAME`. Ignored if the prober already has a
    /// certificate that has not expired
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
    /// In a pod: get the prober's certificate with its Kubernetes service account. The directory
    /// has the files `token` and `ca.crt`, the certificate of Probity's authority
    #[arg(long, value_name = "DIR", conflicts_with = "token_file")]
    pub(crate) service_account: Option<PathBuf>,
    /// Add a label to those of the configuration file, as in node=worker-3; repeatable
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_label)]
    pub(crate) label: Vec<(String, String)>,
    /// Used by `probity join`: report which checks work from this host. If there is a
    /// coordinator.yaml beside the configuration file, also run that coordinator
    #[arg(long, conflicts_with_all = ["check", "insecure"])]
    pub(crate) joined: bool,
}

pub(crate) fn parse_label(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    let (key, value) = pair.ok_or("expected KEY=VALUE, for example node=worker-3")?;
    Ok((key.to_owned(), value.to_owned()))
}
