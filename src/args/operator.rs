//! Arguments of `probity operator`.

use std::path::PathBuf;

use clap::Args;
use probity_proto::names::Name;

#[derive(Debug, Args)]
pub(crate) struct OperatorArgs {
    /// Marks the resources of this operator. It deletes each marked resource that Kubernetes does
    /// not have, so operators that share coordinators need different names
    #[arg(long, value_parser = Name::parse)]
    pub(crate) name: Name,
    /// Serve only these Kubernetes namespaces, separated by commas; by default all
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = Name::parse)]
    pub(crate) namespaces: Vec<Name>,
    /// Let the resources of these namespaces reach other namespaces, and disturb hosts
    #[arg(long, value_name = "NAMES", value_delimiter = ',', value_parser = Name::parse)]
    pub(crate) trusted_namespaces: Vec<Name>,
    /// In a pod: get the certificate for --tls-dir with the Kubernetes service account. The
    /// directory has the files `token` and `ca.crt`, the certificate of Probity's authority
    #[arg(long, value_name = "DIR")]
    pub(crate) service_account: Option<PathBuf>,
    /// After an operator was removed or killed: set the statuses that it left to unknown, and exit.
    /// This needs no coordinator
    #[arg(long, conflicts_with = "service_account")]
    pub(crate) mark_stopped: bool,
}
