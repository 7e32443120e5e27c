//! Arguments of `probity coordinator` and `probity prober`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Configuration file
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Only check that the server could start: its configuration, certificate, data directory and
    /// addresses. Changes nothing, and works while the server runs. With `cluster restore`, this
    /// flag checks the configuration and the backup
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
    /// certificate
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
}
