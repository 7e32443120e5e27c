//! Arguments of `probity ca`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Create a certificate authority, and a directory with a certificate for each member, prober
    /// and user
    #[command(after_help = "Example:\n  probity ca init --dir ./tls --coordinator c1=127.0.0.1 \
            --coordinator c2=127.0.0.1 --coordinator c3=127.0.0.1 \\\n      --prober edge-1 \
            --prober edge-2 --admin me")]
    Init(CaInitArgs),
    /// In a pod: create a certificate authority in a Kubernetes Secret, unless it exists
    #[command(after_help = "Example:\n  probity ca init-secret probity-authority")]
    InitSecret {
        /// Name of the Secret, and of the ConfigMap that gets only the certificate
        name: String,
        /// Also create this Secret, with the certificate of a viewer, such as Prometheus
        #[arg(long, value_name = "SECRET")]
        viewer: Option<String>,
    },
    /// Issue one certificate with the root key, without a running cluster
    #[command(after_help = "Example:\n  probity ca issue --dir ./tls --coordinator \
            c4=c4.example.com --out ./tls/c4")]
    Issue(CaIssueArgs),
    /// Create a single-use token for getting a certificate; for other tokens, use `token create`
    #[command(
        after_help = "Examples:\n  probity ca token --prober edge-3 > token\n  probity ca token \
            --client anna=operator:shop,chaos:shop,viewer\n  probity ca token --coordinator \
            c4=c4.example.com --valid 10m"
    )]
    Token(CaTokenArgs),
    /// Enrol with a token: creates a key on this machine, and gets its certificate from the cluster
    #[command(
        after_help = "Example:\n  probity ca enrol --token-file token --dir ./tls/me --server \
            c1.example.com:7601"
    )]
    Enrol(CaEnrolArgs),
    /// Let a coordinator issue certificates: sign its certificate request with the root key
    #[command(
        after_help = "Example:\n  probity ca sign --dir ./tls --name c4 --csr issuer.csr --out \
            issuer.crt"
    )]
    Sign(CaSignArgs),
    /// Revoke a certificate, a token, or all credentials of one prober, coordinator or user
    #[command(
        after_help = "Examples:\n  probity ca revoke edge-3 --reason 'stolen'\n  probity ca revoke \
            5f0c2a...\n  probity ca revoke t-1a2b3c4d"
    )]
    Revoke(CaRevokeArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CaInitArgs {
    /// Directory for ca.crt, ca.key, and one directory per certificate
    #[arg(long, default_value = "./tls", value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Name of a coordinator with its DNS names and IP addresses, as in c1=c1.example.com,10.0.0.1;
    /// repeatable
    #[arg(long, value_name = "NAME=HOSTS")]
    pub(crate) coordinator: Vec<String>,
    /// Name of a prober; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) prober: Vec<String>,
    /// Name of a user with the role admin, who may do everything; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) admin: Vec<String>,
    /// Name of a user with the role operator, who may change resources; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) operator: Vec<String>,
    /// Name of a user with the role chaos, who may run game days; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) chaos: Vec<String>,
    /// Name and roles of a user or program; repeatable. For example, anna=operator:shop,viewer
    /// makes anna an operator in the namespace shop, and a viewer everywhere
    #[arg(long, value_name = "NAME=ROLES")]
    pub(crate) client: Vec<String>,
    /// Domain or address for which coordinators may issue server certificates; repeatable [default:
    /// any]
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Vec<String>,
    /// Name of a user with the role viewer, who may only read; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) viewer: Vec<String>,
    /// Validity of the certificates in days
    #[arg(long, default_value_t = 365)]
    pub(crate) days: u32,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("who").required(true))]
pub(crate) struct CaTokenArgs {
    /// Create a token for a prober with this name
    #[arg(long, value_name = "NAME", group = "who")]
    pub(crate) prober: Option<String>,
    /// Create a token for the coordinator NAME. HOSTS lists the coordinator's DNS names and IP
    /// addresses, as in c4=c4.example.com,10.0.0.4
    #[arg(long, value_name = "NAME=HOSTS", group = "who")]
    pub(crate) coordinator: Option<String>,
    /// Create a token for a user or program. For example, anna=operator:shop,viewer makes anna an
    /// operator in the namespace shop, and a viewer everywhere. The roles are viewer, operator,
    /// chaos, annotator and admin
    #[arg(long, value_name = "NAME=ROLES", group = "who")]
    pub(crate) client: Option<String>,
    /// How long the token is valid
    #[arg(long, default_value = "1h", value_name = "DURATION")]
    pub(crate) valid: String,
    /// How long the certificate is valid; it is renewed automatically [default: 365d]
    #[arg(long, value_name = "DURATION")]
    pub(crate) lifetime: Option<String>,
}

#[derive(Debug, Args)]
#[command(group = clap::ArgGroup::new("who").required(true))]
pub(crate) struct CaIssueArgs {
    /// Directory with ca.crt and ca.key
    #[arg(long, default_value = "./tls", value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Name of a coordinator with its DNS names and IP addresses, as in c4=c4.example.com,10.0.0.4
    #[arg(long, value_name = "NAME=HOSTS", group = "who")]
    pub(crate) coordinator: Option<String>,
    /// Name and roles of a user or program, as in anna=operator:shop,viewer
    #[arg(long, value_name = "NAME=ROLES", group = "who")]
    pub(crate) client: Option<String>,
    /// Directory for the new files
    #[arg(long, value_name = "DIR")]
    pub(crate) out: PathBuf,
    /// How long the certificate is valid; it is renewed automatically
    #[arg(long, default_value = "365d", value_name = "DURATION")]
    pub(crate) lifetime: String,
    /// Overwrite the certificate and the keys in the directory of --out
    #[arg(long)]
    pub(crate) replace: bool,
}

#[derive(Debug, Args)]
pub(crate) struct CaEnrolArgs {
    /// File with the token, or - for standard input
    #[arg(long, value_name = "FILE")]
    pub(crate) token_file: PathBuf,
    /// Directory for ca.crt, tls.crt and tls.key
    #[arg(long, value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct CaSignArgs {
    /// Directory with ca.crt and ca.key
    #[arg(long, default_value = "./tls", value_name = "DIR")]
    pub(crate) dir: PathBuf,
    /// Name of the coordinator
    #[arg(long)]
    pub(crate) name: String,
    /// The coordinator's certificate request (issuer.csr), or the issuer.crt to renew
    #[arg(long, value_name = "FILE")]
    pub(crate) csr: PathBuf,
    /// File for the signed certificate
    #[arg(long, default_value = "issuer.crt", value_name = "FILE")]
    pub(crate) out: PathBuf,
    /// Domain or address for which the coordinator may issue certificates; repeatable [default:
    /// any]
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Vec<String>,
    /// Validity in days
    #[arg(long, default_value_t = 1_825)]
    pub(crate) days: u32,
}

#[derive(Debug, Default, Args)]
pub(crate) struct CaRevokeArgs {
    /// Name of a prober, coordinator or user, serial number of a certificate, or a token or its id.
    /// A hexadecimal value is read as a serial number if it is long or has colons
    pub(crate) what: String,
    /// Treat the argument as a serial number, even if it is short
    #[arg(long, conflicts_with = "name")]
    pub(crate) serial: bool,
    /// Treat the argument as a name, even if it looks like a serial number
    #[arg(long)]
    pub(crate) name: bool,
    /// For the id of an invitation: also revoke the probers that have joined with that invitation
    #[arg(long, conflicts_with_all = ["name", "serial"])]
    pub(crate) with_probers: bool,
    /// Reason for the revocation, which the audit log shows
    #[arg(long, default_value = "requested by the admin")]
    pub(crate) reason: String,
}
