//! The commands with which the program describes itself: `version`, `completions` and `man`.
//! `deploy/release` puts their output into the packages.

use std::path::Path;
use std::process::ExitCode;

use clap::CommandFactory;
use probity_coordinator::STORE_FORMAT;
use probity_core::COMMAND_VERSION;

use crate::args::{Cli, Format};
use crate::render::output::{print_out, print_result, print_text};
use crate::{Fail, Outcome};

const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Prints one line, so that the second word of the output is the version for scripts.
pub(super) fn print_version(commit: Option<&str>, format: Format) -> Outcome {
    let commit = commit.filter(|commit| !commit.is_empty());
    let optional =
        probity_prober::FEATURES.into_iter().chain([("kubernetes", cfg!(feature = "kubernetes"))]);
    let mut features: Vec<&str> = optional.filter(|(_, on)| *on).map(|(name, _)| name).collect();
    features.sort_unstable();
    let value = serde_json::json!({
        "version": VERSION,
        "commit": commit,
        "storeFormat": STORE_FORMAT,
        "commandVersion": COMMAND_VERSION,
        "features": features,
    });
    print_result(format, &value, || {
        let commit = commit.unwrap_or("unknown");
        let features = if features.is_empty() { "none".to_owned() } else { features.join(" ") };
        vec![format!(
            "probity {VERSION} (commit {commit}, store format {STORE_FORMAT}, command version \
             {COMMAND_VERSION}, features: {features})"
        )]
    });
    Ok(ExitCode::SUCCESS)
}

pub(super) fn print_completions(shell: clap_complete::Shell) -> Outcome {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), "probity", &mut script);
    print_text(&String::from_utf8_lossy(&script));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn write_man_pages(dir: &Path) -> Outcome {
    let mut command = Cli::command().disable_help_subcommand(true);
    command.build();
    let count = std::fs::create_dir_all(dir)
        .and_then(|()| write_pages_of(&command, dir))
        .map_err(|e| Fail::no(format!("cannot write man pages to {}: {e}", dir.display())))?;
    print_out!("wrote {count} man pages to {}", dir.display());
    Ok(ExitCode::SUCCESS)
}

/// Writes the pages of a command and of its subcommands, and returns their number.
fn write_pages_of(command: &clap::Command, dir: &Path) -> std::io::Result<usize> {
    clap_mangen::Man::new(command.clone()).source(format!("Probity {VERSION}")).generate_to(dir)?;
    let mut shown = command.get_subcommands().filter(|command| !command.is_hide_set());
    shown.try_fold(1, |count, command| Ok(count + write_pages_of(command, dir)?))
}
