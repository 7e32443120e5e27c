//! Arguments of `apply`, `diff` and `validate`.

use std::path::PathBuf;

use clap::Args;

#[derive(Debug, Args)]
pub(crate) struct FilesArgs {
    /// File, directory (*.yaml, *.yml and *.json in it) or - for standard input; repeatable
    #[arg(short, long, required = true, value_name = "PATH")]
    pub(crate) file: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct ValidateArgs {
    #[command(flatten)]
    pub(crate) files: FilesArgs,
    /// Value of $(params.NAME) in the files; repeatable
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,
    /// For manifests: the operator's trusted namespaces, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) trusted_namespaces: Vec<String>,
}

#[derive(Debug, Args)]
pub(crate) struct ApplyArgs {
    #[command(flatten)]
    pub(crate) change: ChangeArgs,
    /// Show the changes and review their effect on paging, without applying them
    #[arg(long)]
    pub(crate) dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ChangeArgs {
    #[command(flatten)]
    pub(crate) files: FilesArgs,
    /// Value of $(params.NAME) in the files; repeatable
    #[arg(long, value_name = "NAME=VALUE")]
    pub(crate) set: Vec<String>,
    /// Fail if the change makes a failure page late, unreliably or not at all. Also fail if a file
    /// names a namespace other than -n
    #[arg(long)]
    pub(crate) strict: bool,
    /// Accept a lost page, for this change only. Give the value that the review prints, such as
    /// probe/NAME; repeatable
    #[arg(long, value_name = "LOSS", requires = "strict")]
    pub(crate) accept: Vec<String>,
    /// Delete resources that match --selector but are not in the files
    #[arg(long, requires = "selector")]
    pub(crate) prune: bool,
    /// Limit --prune to resources with these labels, as key=value,key2=value2
    #[arg(short = 'l', long, value_name = "SELECTOR", requires = "prune")]
    pub(crate) selector: Option<String>,
}
