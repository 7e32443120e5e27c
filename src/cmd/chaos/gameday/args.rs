//! Arguments of `probity gameday`, and of the import of experiments.

use std::collections::BTreeMap;
use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::Fail;
use crate::args::durations::positive_duration;
use crate::cmd::chaos::proxy_args;

#[derive(Debug, Subcommand)]
pub(crate) enum GameDayCommand {
    /// Show which faults a game day would inject, and where
    Plan(Box<GameDayRunArgs>),
    /// Run a scenario as a game day; Ctrl-C or SIGTERM aborts it, and waits for the undo
    #[command(after_help = "Examples:\n  probity gameday run shop-outage\n  probity gameday run \
            shop-slow --set delay=500ms --yes\n  probity gameday run -f chaos.yaml --yes \
        -o junit > report.xml\n\nExit codes: 0 passed, 1 failed, 4 aborted, 5 \
            inconclusive")]
    Run(Box<GameDayRunArgs>),
    /// Approve and start a game day that another user has requested; `get scenarios` lists the
    /// requests
    Approve(ApproveArgs),
    /// Run a command on this machine, and measure its fault, deploy or failover as a game day
    #[command(after_help = "Examples:\n  probity gameday observe checkout --undo 'kubectl delete \
            -f slow.yaml' -- kubectl apply -f slow.yaml\n  probity gameday observe checkout cart \
            --for 2m --max-errors 1% -- ./deploy v42\n\nExit codes: 0 passed, 1 failed, 4 \
            aborted, 5 inconclusive")]
    Observe(ObserveArgs),
    /// Find a service's dependencies, and test what happens when each one is unreachable or slow
    #[command(after_help = "Without --pods, --hosts, --unit or --container, it explores the \
            fault proxies.\n\nExamples:\n  probity gameday explore checkout --pods app=checkout\n  \
            probity gameday explore shop --unit shop.service --write shop-dependencies.yaml\n\n\
            Exit codes: 0 complete, 1 an error, 4 aborted, 5 a cell is unknown or a host \
            rejected a fault")]
    Explore(Box<super::explore::args::ExploreArgs>),
    /// Compare the latest game day of a scenario with earlier ones
    #[command(after_help = "Exit codes: 0 not slower, 1 a measured time got longer, 5 unknown")]
    Trend {
        /// Name of the scenario, or observe-PROBE
        scenario: String,
    },
    /// Show the report of a game day, also with -o junit or -o markdown
    Report {
        /// Name, such as shop-outage-1
        name: String,
        /// Also write the report with its charts to this standalone HTML file
        #[arg(long, value_name = "FILE")]
        html: Option<PathBuf>,
    },
    /// Add a note to the timeline of a game day, also after its end
    Note {
        /// Name, such as shop-outage-1
        name: String,
        /// What you saw or did
        text: String,
    },
    /// Continue a game day that is waiting for confirmation at a gate step
    Continue {
        /// Name, such as shop-outage-1
        name: String,
        /// Your answer to the gate's question, which the report shows
        #[arg(long, value_name = "TEXT")]
        note: Option<String>,
    },
    /// Abort a game day now, and undo its faults
    Abort {
        /// Name, such as shop-outage-1
        name: String,
        /// Reason for the abort, which the report shows
        #[arg(long, default_value = "requested by the operator")]
        reason: String,
    },
}

impl GameDayCommand {
    pub(crate) fn prints_report(&self) -> bool {
        matches!(self, Self::Observe(_) | Self::Report { .. })
            || matches!(self, Self::Run(args) if !args.detach)
            || matches!(self, Self::Explore(args) if !args.list)
    }
}

#[derive(Debug, Args)]
pub(crate) struct ObserveArgs {
    /// Probes to watch; they must be up at the start and at the end
    #[arg(required = true, value_name = "PROBE")]
    pub(crate) probes: Vec<String>,
    /// Command that undoes the fault; it also runs after a failure, an abort, Ctrl-C or SIGTERM
    #[arg(long, value_name = "COMMAND")]
    pub(crate) undo: Option<String>,
    /// What the probes must do [default: down with --undo, otherwise up]
    #[arg(long, value_enum)]
    pub(crate) expect: Option<Expected>,
    /// Alert that must page, or with --expect up must not fire; repeatable
    #[arg(long = "alert", value_name = "SOURCE/RULE")]
    pub(crate) alerts: Vec<String>,
    /// With --expect up: the maximum error rate, such as 1%
    #[arg(long, value_name = "PERCENT", value_parser = probity_proto::units::parse_percent_ppm)]
    pub(crate) max_errors: Option<u32>,
    /// Time from the command's exit to the undo [default: long enough to evaluate the probes, their
    /// alerts and --max-errors; at least 30s]
    #[arg(long = "for", value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) hold: Option<u64>,
    /// Time in which the probes must go down and page, from the command's start [default: as --for]
    #[arg(long, value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) within: Option<u64>,
    /// Time in which the probes must be up again, counted from the start of the undo. Without
    /// --undo, it counts from the start of the command [default: 2m more than the probes need]
    #[arg(long, value_name = "DURATION", value_parser = positive_duration)]
    pub(crate) recovers_within: Option<u64>,
    /// Stop the command if it takes longer
    #[arg(long, value_name = "DURATION", value_parser = positive_duration, default_value = "15m")]
    pub(crate) timeout: u64,
    /// Program and arguments, which run without a shell
    #[arg(last = true, required = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Expected {
    /// Go down, and recover
    Down,
    /// Stay up
    Up,
}

#[derive(Debug, Args)]
#[command(after_help = "Example:\n  probity import chaostoolkit experiment.json > scenario.yaml")]
pub(crate) struct ChaosToolkitArgs {
    /// The experiment, in JSON or YAML; - for standard input
    pub(crate) file: PathBuf,
    /// Value of ${NAME}, instead of the one in the experiment's configuration; repeatable
    #[arg(long = "set", value_name = "NAME=VALUE")]
    pub(crate) values: Vec<String>,
    /// Leave out the activity or control with this name; repeatable
    #[arg(long, value_name = "NAME")]
    pub(crate) skip: Vec<String>,
}

/// Reads the values of `--set`.
pub(crate) fn named_values(texts: &[String]) -> Result<BTreeMap<String, String>, Fail> {
    texts
        .iter()
        .map(|text| match text.split_once('=') {
            Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
            _ => Err(Fail::misuse(format!("invalid --set {text:?}: expected name=value"))),
        })
        .collect()
}

#[derive(Debug, Args)]
pub(crate) struct ApproveArgs {
    /// Name of the scenario
    pub(crate) scenario: String,
    /// Number of the request; the command fails if a different request is pending
    #[arg(long, value_name = "NUMBER")]
    pub(crate) request: Option<u64>,
    /// Reject the request, or withdraw your own
    #[arg(long)]
    pub(crate) reject: bool,
    /// Approve without asking for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

#[derive(Debug, Args)]
pub(crate) struct GameDayRunArgs {
    /// Name of the scenario; with -f, needed only if the files have several scenarios
    #[arg(required_unless_present = "file")]
    pub(crate) scenario: Option<String>,
    /// Value of a parameter, as name=value; repeatable
    #[arg(long = "set", value_name = "NAME=VALUE")]
    pub(crate) parameters: Vec<String>,
    /// Seed for choosing the targets; the same seed chooses the same ones [default: a new one if
    /// the scenario has random or oneOf, otherwise 1]
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Start the game day without asking for confirmation; `gameday plan` ignores this flag
    #[arg(long)]
    pub(crate) yes: bool,
    /// `run` only: return as soon as the game day has started; it continues in the cluster
    #[arg(long)]
    pub(crate) detach: bool,
    #[command(flatten)]
    pub(crate) alone: AloneArgs,
}

impl GameDayRunArgs {
    pub(crate) fn scenario(&self) -> &str {
        self.scenario.as_deref().unwrap_or_default()
    }
}

#[derive(Debug, Default, Args)]
pub(crate) struct AloneArgs {
    /// Use no server: run the scenario and the probes of this file or directory on this machine;
    /// repeatable
    #[arg(short, long, value_name = "PATH", conflicts_with = "detach")]
    pub(crate) file: Vec<PathBuf>,
    /// With -f: run a fault proxy, as `up` does; repeatable
    #[arg(long, value_name = "NAME=ADDR,SERVICE", requires = "file")]
    #[arg(value_parser = proxy_args::proxy)]
    pub(crate) proxy: Vec<probity_chaos::ProxyConfig>,
    /// With -f: the faults that the game day can inject, separated by commas [default: proxy.*]
    #[arg(long, value_name = "KINDS", value_delimiter = ',', requires = "file")]
    #[arg(value_parser = proxy_args::allowed_fault)]
    pub(crate) allow_faults: Vec<String>,
    /// With -f: a command that the scenario's steps may run; repeatable
    #[arg(long, value_name = "COMMAND", requires = "file")]
    pub(crate) allow_command: Vec<probity_proto::commands::AllowedCommand>,
    /// With -f: run the commands and journeys of this runner.yaml
    #[arg(long, value_name = "FILE", requires = "file")]
    pub(crate) runner: Option<PathBuf>,
    /// With -f: a file with keys of coordinator.yaml, such as secretsDir
    #[arg(long, value_name = "FILE", requires = "file")]
    pub(crate) config: Option<PathBuf>,
}
