//! Arguments of `probity ca`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum CaCommand {
    /// Create a certificate authority, and a directory with a certificate for each member, prober
    /// and person
    #[command(after_help = "Example:\n  probity ca init --dir ./tls --coordinator c1=127.0.0.1 \
            --coordinator c2=127.0.0.1 --coordinator c3=127.0.0.1 \\\n      --prober edge-1 \
            --prober edge-2 --admin me")]
    Init(CaInitArgs),
    /// Create a token: for a single enrolment, for reading, or for adding annotations
    #[command(
        after_help = "Examples:\n  probity ca token --prober edge-3 > token\n  probity ca token \
            --client anna=operator:shop,chaos:shop,viewer\n  probity ca token --coordinator \
            c4=c4.example.com --valid 10m\n  probity ca token --read grafana=viewer:shop --valid \
            90d"
    )]
    Token(CaTokenArgs),
    /// Enrol with a token: creates a key on this machine, and gets its certificate from the cluster
    #[command(
        after_help = "Example:\n  probity ca enrol --token-file token --dir ./tls/me --server \
            c1.example.com:7601"
    )]
    Enrol(CaEnrolArgs),
    /// Sign the issuing certificate of a newly joined coordinator with the root key
    #[command(
        after_help = "Example:\n  probity ca sign --dir ./tls --name c4 --csr issuer.csr --out \
            issuer.crt"
    )]
    Sign(CaSignArgs),
    /// Revoke a name, a certificate or a token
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
    /// Coordinator, as name=host[,host...] with the names and addresses under which others connect
    /// to it; repeatable
    #[arg(long, value_name = "NAME=HOSTS")]
    pub(crate) coordinator: Vec<String>,
    /// Name of a prober; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) prober: Vec<String>,
    /// Name of a person with the role admin, who may do everything; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) admin: Vec<String>,
    /// Name of a person with the role operator, who may change resources; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) operator: Vec<String>,
    /// Name of a person with the role chaos, who may run game days; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) chaos: Vec<String>,
    /// Person or program with other roles, as name=role or name=role:namespace, separated by
    /// commas; repeatable
    #[arg(long, value_name = "NAME=ROLES")]
    pub(crate) client: Vec<String>,
    /// Domain or address for which coordinators may issue server certificates; repeatable [default:
    /// any]
    #[arg(long, value_name = "DOMAIN")]
    pub(crate) domain: Vec<String>,
    /// Name of a person with the role viewer, who may only read; repeatable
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
    /// Create a token for a coordinator, as name=host[,host...] with the names and addresses under
    /// which others connect to it
    #[arg(long, value_name = "NAME=HOSTS", group = "who")]
    pub(crate) coordinator: Option<String>,
    /// Create a token for a person or program, as name=role or name=role:namespace, separated by
    /// commas; roles: viewer, operator, chaos, annotator, admin
    #[arg(long, value_name = "NAME=ROLES", group = "who")]
    pub(crate) client: Option<String>,
    /// Create a token for reading over HTTP, as name[=viewer:namespace,...]
    #[arg(long, value_name = "NAME[=ROLES]", group = "who")]
    pub(crate) read: Option<String>,
    /// Create a token that only allows adding annotations, for CI, as name[=annotator:namespace]
    #[arg(long, value_name = "NAME[=ROLES]", group = "who")]
    pub(crate) annotate: Option<String>,
    /// How long the token is valid [default: 1h to enrol, 90d to read or annotate]
    #[arg(long, value_name = "DURATION")]
    pub(crate) valid: Option<String>,
    /// How long the certificate is valid; it is renewed automatically [default: 30d]
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["read", "annotate"])]
    pub(crate) lifetime: Option<String>,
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
    /// Certificate request that `probity ca enrol` wrote (issuer.csr)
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

#[derive(Debug, Args)]
pub(crate) struct CaRevokeArgs {
    /// A name, a serial number or the id of a token; long hexadecimal numbers, and numbers with
    /// colons, count as serial numbers
    pub(crate) what: String,
    /// Treat the argument as a serial number, even if it is short
    #[arg(long, conflicts_with = "name")]
    pub(crate) serial: bool,
    /// Treat the argument as a name, even if it looks like a serial number
    #[arg(long)]
    pub(crate) name: bool,
    /// Reason for the revocation, which the audit log shows
    #[arg(long, default_value = "requested by the admin")]
    pub(crate) reason: String,
}
