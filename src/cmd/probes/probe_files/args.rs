//! The arguments with which `probity probe` runs the probes of resource files.

use std::path::PathBuf;

use clap::Args;

const FILES: &str = "Probe files";
/// The arguments that describe a probe. With files, they would have no effect.
const OF_TARGETS: [&str; 14] = [
    "targets",
    "timeout",
    "send",
    "expect",
    "invert",
    "retries",
    "max_duration",
    "fail_on",
    "second_look",
    "count",
    "insecure",
    "NetArgs",
    "TlsArgs",
    "HttpArgs",
];

#[derive(Debug, Args)]
pub(crate) struct ProbeFilesArgs {
    /// Run the probes of this file or directory once, instead of targets; - is standard input;
    /// repeatable
    #[arg(short, long, conflicts_with_all = OF_TARGETS, value_name = "PATH", help_heading = FILES)]
    pub(crate) file: Vec<PathBuf>,
    /// Value of $(params.NAME) in the files; repeatable
    #[arg(long, conflicts_with = "targets", value_name = "NAME=VALUE", help_heading = FILES)]
    pub(crate) set: Vec<String>,
    /// Run only the probes with these labels, as key=value,key2=value2
    #[arg(short = 'l', long, conflicts_with = "targets", help_heading = FILES)]
    pub(crate) selector: Option<String>,
    /// Directory with one file for each secret that the probes name
    #[arg(long, conflicts_with = "targets", value_name = "DIR", help_heading = FILES)]
    pub(crate) secrets_dir: Option<PathBuf>,
    /// Run the commands and journeys of this runner.yaml, with the rights of this user
    #[arg(long, conflicts_with = "targets", value_name = "FILE", help_heading = FILES)]
    pub(crate) runner: Option<PathBuf>,
    /// Directory for the screenshots and traces of failed journeys
    #[arg(long, requires = "runner", conflicts_with = "targets", value_name = "DIR")]
    #[arg(help_heading = FILES)]
    pub(crate) recordings: Option<PathBuf>,
    /// Directory with the files that fileSD names
    #[arg(long, default_value = ".", conflicts_with = "targets", value_name = "DIR")]
    #[arg(help_heading = FILES)]
    pub(crate) targets_dir: PathBuf,
    /// Number of checks that run at the same time, 1 to 1000
    #[arg(
        long,
        default_value_t = 64,
        value_parser = clap::value_parser!(u16).range(1..=1_000),
        conflicts_with = "targets",
        value_name = "N",
        help_heading = FILES
    )]
    pub(crate) parallel: u16,
}
