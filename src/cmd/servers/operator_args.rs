//! Arguments of `probity operator`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use probity_proto::names::Name;

use super::blackbox_args::listen_address;

#[derive(Debug, Args)]
pub(crate) struct OperatorArgs {
    /// Name with which this operator marks its resources. The operator deletes each marked resource
    /// that Kubernetes does not have, so operators that share coordinators need different names
    #[arg(long, value_parser = Name::parse)]
    pub(crate) name: Name,
    /// Serve only these Kubernetes namespaces, separated by commas; by default all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = Name::parse)]
    pub(crate) namespaces: Vec<Name>,
    /// Let the resources of these namespaces refer to other namespaces, and inject faults into
    /// hosts
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = Name::parse)]
    pub(crate) trusted_namespaces: Vec<Name>,
    /// In a pod: get the certificate for --tls-dir with the Kubernetes service account. The
    /// directory has the files `token` and `ca.crt`, the certificate of Probity's authority
    #[arg(long, value_name = "DIR")]
    pub(crate) service_account: Option<PathBuf>,
    /// Serve /healthz and /readyz in plain HTTP at this address, such as :7604
    #[arg(long, value_name = "ADDRESS", value_parser = listen_address)]
    pub(crate) health_listen: Option<SocketAddr>,
    /// After an operator was removed or killed: set the statuses that it left to unknown, and exit.
    /// This needs no coordinator
    #[arg(long, conflicts_with_all = ["service_account", "health_listen"])]
    pub(crate) mark_stopped: bool,
}
