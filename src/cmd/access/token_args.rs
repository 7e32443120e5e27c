//! Arguments of `probity token`.

use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum TokenCommand {
    /// Create a token for the web pages, the HTTP API and the command line
    #[command(after_help = "Examples:\n  probity token create grafana --role viewer:shop\n  \
        probity token create anna --role operator:shop,viewer --valid 30d")]
    Create {
        /// The user or program that gets the token
        name: String,
        /// Roles, separated by commas: viewer, operator, chaos, annotator or admin. ROLE:NAMESPACE
        /// limits a role to one namespace
        #[arg(long, default_value = "viewer", value_delimiter = ',')]
        role: Vec<String>,
        /// How long the token is valid
        #[arg(long, default_value = "90d", value_name = "DURATION")]
        valid: String,
    },
    /// List all tokens, without their secrets
    #[command(alias = "ls")]
    List,
    /// Revoke one token
    Revoke {
        /// The token, its id, or the name of an owner with only one token
        token: String,
        /// Reason for the revocation, which the audit log shows
        #[arg(long, default_value = "requested by the admin")]
        reason: String,
    },
}
