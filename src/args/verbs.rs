//! Arguments of the verbs that take the name of an object, such as `get`, `delete` and `pause`.

use std::path::PathBuf;

use clap::Args;

use super::durations::positive_duration;
use super::span::SpanArgs;
use crate::client::kind::Kind;
use crate::client::names::Query;
use crate::outcome::Fail;

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// Kind of the objects, singular or plural; or one object, such as probe/shop
    #[arg(default_value = "probes")]
    pub(crate) kind: String,
    /// Name of one object [default: all]
    pub(crate) name: Option<String>,
    /// Include all namespaces
    #[arg(short = 'A', long)]
    pub(crate) all_namespaces: bool,
    /// List only resources or probers with these labels, such as team=shop,env=prod
    #[arg(short = 'l', long, value_name = "SELECTOR")]
    pub(crate) selector: Option<String>,
    #[command(flatten)]
    pub(crate) span: SpanArgs,
    /// Keep running, and show changes
    #[arg(short, long)]
    pub(crate) watch: bool,
    /// Print resources for editing: as they were written, without status and namespace
    #[arg(long, conflicts_with_all = ["watch", "all_namespaces"])]
    pub(crate) export: bool,
}

impl GetArgs {
    /// The kind, or `None` if the only word is a name such as `probe/shop`.
    pub(crate) fn parse_kind(&self) -> Result<Option<Kind>, Fail> {
        if self.name.is_none() && !Query::new(&self.kind, &[]).is_bare() {
            return Ok(None);
        }
        Kind::parse(&self.kind).map(Some)
    }
}

#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// A name such as shop, probe/shop or default/shop; or a kind, if NAME follows
    #[arg(value_name = "OBJECT")]
    pub(crate) first: String,
    /// The name, after a kind
    #[arg(value_name = "NAME")]
    pub(crate) second: Option<String>,
}

impl NameArgs {
    /// The name, for a command that takes these kinds.
    pub(crate) fn query(&self, kinds: &[Kind]) -> Result<Query, Fail> {
        Query::of(&self.first, self.second.as_deref(), kinds)
    }
}

#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// Kind of the objects, or the first name
    #[arg(required_unless_present = "file")]
    pub(crate) kind: Option<String>,
    /// Names of the objects; if one cannot be deleted, none is deleted
    #[arg(value_name = "NAME")]
    pub(crate) names: Vec<String>,
    /// Delete the resources in this file or directory; use `-` for standard input; repeatable
    #[arg(short, long, value_name = "PATH", conflicts_with_all = ["kind", "names"])]
    pub(crate) file: Vec<PathBuf>,
    /// Also delete an SLO's error budget history; by default it stays in the reports
    #[arg(long)]
    pub(crate) purge: bool,
    /// Also remove the resources from the files of the `up` in this directory
    #[arg(long, conflicts_with = "file")]
    pub(crate) remove_from_file: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "In the directory of a running `up`, this changes the file that has the \
    resource. Elsewhere it changes only the stored resource.\n\nExamples:\n  probity edit shop\n  \
    probity edit route/notify")]
pub(crate) struct EditArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// Apply the edit without asking, even if the review fails
    #[arg(short, long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
#[command(after_help = "A pause is a maintenance window. It ends automatically, and survives \
    restarts and changes of the probe.\n\nExample:\n  probity pause shop --for 2h")]
pub(crate) struct PauseArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// How long, up to 30d
    #[arg(long = "for", value_name = "DURATION", default_value = "1h")]
    #[arg(value_parser = positive_duration)]
    pub(crate) duration_us: u64,
    /// Reason, which others see in the list of maintenance windows
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
}

#[derive(Debug, Args)]
#[command(after_help = "Examples:\n  probity ack shop --reason 'rolling back'\n  probity ack \
    incident/12 --undo")]
pub(crate) struct AckArgs {
    #[command(flatten)]
    pub(crate) name: NameArgs,
    /// Note for others, such as 'rolling back'
    #[arg(long, default_value = "", hide_default_value = true)]
    pub(crate) reason: String,
    /// Withdraw the acknowledgement
    #[arg(long, conflicts_with = "reason")]
    pub(crate) undo: bool,
}
