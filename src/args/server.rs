//! Arguments of `probity coordinator` and `probity prober`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct ServerArgs {
    /// Configuration file
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// Check the configuration and the given files, and exit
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
    /// File with a join token (`probity ca token --prober NAME`), or - for standard input; it is
    /// used once, if tls.dir contains no certificate
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: Option<PathBuf>,
}
