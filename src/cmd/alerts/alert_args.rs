//! Arguments of `probity alert`.

use clap::{Args, Subcommand};

#[derive(Debug, Subcommand)]
pub(crate) enum AlertCommand {
    /// List alerts that are pending, firing or cooling down (recovered, but not yet resolved)
    List(NamespacesArgs),
    /// List past and current firings of alerts, latest first
    History,
    /// List the notifications whose delivery has failed or is still pending
    Undelivered(NamespacesArgs),
    /// Show which receivers an alert notifies; exits with 1 if it cannot notify any
    #[command(after_help = "Examples:\n  probity alert explain shop-availability/page-1h\n  \
                            probity alert explain shop/down")]
    Explain {
        /// The alert, as SLO/RULE or PROBE/RULE
        #[arg(value_name = "SLO/RULE")]
        name: String,
    },
    /// Acknowledge a firing alert with the rest of its incident, also in PagerDuty and Opsgenie
    #[command(
        after_help = "Examples:\n  probity alert ack checkout/page-1h --reason 'rolling back'\n  \
            probity alert ack checkout/page-1h --undo"
    )]
    Ack {
        /// The alert, as SLO/RULE or PROBE/RULE
        #[arg(value_name = "SLO/RULE")]
        name: String,
        /// Note for others, such as 'rolling back'
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
        /// Withdraw the acknowledgement
        #[arg(long, conflicts_with = "reason")]
        undo: bool,
    },
    /// Suppress the notifications of some alerts for a while.
    ///
    /// Receivers that already know of an alert still get its "resolved" notification. When the
    /// silence ends, receivers are notified of the problems that still exist
    #[command(
        after_help = "Examples:\n  probity alert silence checkout/page-1h --for 2h --reason \
            'database upgrade'\n  probity alert silence checkout --for 30m            all alerts \
            of this SLO\n  probity alert silence --match service=shop,severity=ticket --for 1d\n  \
            probity alert silences                             shows them\n  probity alert \
            unsilence s-3                        ends one"
    )]
    Silence(SilenceArgs),
    /// List active silences
    Silences,
    /// End silences early
    #[command(after_help = "Example:\n  probity alert unsilence s-3")]
    Unsilence {
        /// Ids, such as s-3
        #[arg(value_name = "ID", required = true)]
        ids: Vec<String>,
    },
}

/// Selects the namespaces that a list covers.
#[derive(Debug, Args)]
pub(crate) struct NamespacesArgs {
    /// All namespaces
    #[arg(long, short = 'A')]
    pub(crate) all_namespaces: bool,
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
