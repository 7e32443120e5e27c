//! Arguments of `probity alert` and `probity silence`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    /// Show which receivers an alert notifies; exits with 1 if it cannot notify any
    #[command(after_help = "Examples:\n  probity alert explain shop-availability/page-1h\n  \
                            probity alert explain shop/down")]
    Explain {
        /// The alert, as SLO/RULE or PROBE/RULE
        #[arg(value_name = "SLO/RULE")]
        name: String,
    },
}

#[derive(Debug, Clone, Args)]
pub(crate) struct SilenceArgs {
    /// A name such as shop, shop/down or incident/12; or a kind, if NAME follows
    #[arg(value_name = "OBJECT", required_unless_present = "labels")]
    pub(crate) alert: Option<String>,
    /// The name, after a kind
    pub(crate) name: Option<String>,
    /// The key of the target, if the name is that of one target of a probe.
    #[arg(skip)]
    pub(crate) target: Option<String>,
    /// Silence alerts with these labels, such as service=shop,severity=ticket; `alert explain`
    /// shows an alert's labels
    #[arg(long = "match", value_name = "LABELS")]
    pub(crate) labels: Option<String>,
    /// How long, up to 30d
    #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
    pub(crate) duration: String,
    /// Reason, which others see in the list of silences
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
}
