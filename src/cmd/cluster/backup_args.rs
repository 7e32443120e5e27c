//! Arguments of `probity backup` and `probity restore`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use probity_rpc::config::{HostPort, WebUrl};

use crate::cmd::up::args::{address, host_port, web_url};

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  probity backup probity.tar.age --encrypt-to age1...\n\nRun \
    this on the server, as its user. `age-keygen -o key.txt` creates a key; keep that file on \
    another host. Without a key, the backup has only the state and the history.")]
pub(crate) struct BackupArgs {
    /// File to write; it must not exist yet
    pub(crate) file: PathBuf,
    /// Include keys, secrets, settings and resource files, and encrypt to this public age key;
    /// repeatable [default: the server's backups.encryptTo]
    #[arg(long, value_name = "KEY")]
    pub(crate) encrypt_to: Vec<String>,
    /// Data directory of the running `up` [default: the one in this directory]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Back up the coordinator that runs with this coordinator.yaml, instead of `up`
    #[arg(long, value_name = "FILE", conflicts_with = "data_dir")]
    pub(crate) config: Option<PathBuf>,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity restore probity.tar.age --identity key.txt\n  \
    probity restore probity.tar.age --identity key.txt --check")]
pub(crate) struct RestoreArgs {
    /// File with the backup
    pub(crate) file: PathBuf,
    /// File with the private key, as `age-keygen` writes it
    #[arg(short, long, value_name = "FILE")]
    pub(crate) identity: Option<PathBuf>,
    /// Directory for all files of the server; it must be new or empty
    #[arg(long, value_name = "DIR", default_value = "probity-restored")]
    pub(crate) dir: PathBuf,
    /// New address of the web page; the other ports on its old IP address move with it
    #[arg(long, value_name = "ADDR", value_parser = address)]
    pub(crate) listen: Option<SocketAddr>,
    /// New URL at which users open the web page
    #[arg(long, value_name = "URL", value_parser = web_url)]
    pub(crate) external_url: Option<WebUrl>,
    /// New address at which other hosts reach the gRPC port
    #[arg(long, value_name = "HOST:PORT", value_parser = host_port)]
    pub(crate) advertise: Option<HostPort>,
    /// Only verify the backup and the key
    #[arg(long, conflicts_with_all = ["dir", "listen", "external_url", "advertise"])]
    pub(crate) check: bool,
}
