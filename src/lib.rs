//! The `probity` command: parses the arguments, runs a subcommand, and prints the result. The other
//! crates contain the logic.

// All output goes through `output`, which escapes it.
#![deny(clippy::print_stdout, clippy::print_stderr)]

mod allocator;
mod args;
mod client;
mod cmd;
mod guess;
mod last_release;
mod outcome;
mod render;
mod runtime;

use std::process::ExitCode;

use clap::Parser;
use clap::error::ErrorKind;

pub(crate) use outcome::{Fail, Outcome, exit};
use render::output;

/// The tree of all subcommands and flags.
pub fn command_line() -> clap::Command {
    <args::Cli as clap::CommandFactory>::command()
}

/// Parses the command line. If the user probably meant another command, prints that one.
fn parse_arguments() -> Option<args::Cli> {
    let typed = std::env::args_os().skip(1).map(|word| word.to_string_lossy().into_owned());
    let typed = Vec::from_iter(typed);
    let print_tip = |command: &str| {
        output::print_err!("tip: did you mean `{} {command}`?", output::invoked());
    };
    let error = match args::Cli::try_parse() {
        Ok(cli) => {
            if guess::is_doubtful(&cli.command, &typed)
                && let Some(command) = guess::suggest(&typed)
            {
                print_tip(&command);
            }
            return Some(cli);
        }
        Err(error) => error,
    };
    if matches!(error.kind(), ErrorKind::InvalidSubcommand | ErrorKind::UnknownArgument)
        && let Some(command) = guess::suggest(&typed)
    {
        output::print_error(error.to_string().lines().next().unwrap_or_default());
        print_tip(&command);
        return None;
    }
    // Only a call that ends with help or an error pays for rendering the groups.
    args::help::grouped(command_line()).try_get_matches().err().unwrap_or(error).exit()
}

/// Runs the command given on the command line, and returns its exit code. `commit` is the commit
/// from which the program was built, if that is known.
pub fn run(commit: Option<&str>) -> ExitCode {
    if let Some(code) =
        probity_runner::run_if_helper().or_else(probity_chaos::helper_guard::run_if_guard)
    {
        return code;
    }
    let Some(cli) = parse_arguments() else { return ExitCode::from(exit::MISUSE) };
    allocator::configure(&cli.command);
    let runtime = match runtime::start(&cli.command) {
        Ok(runtime) => runtime,
        Err(error) => {
            output::print_err!("error: cannot start the async runtime: {error}");
            return ExitCode::FAILURE;
        }
    };
    let outcome = runtime.block_on(cmd::run(cli, commit));
    // All tasks were told to stop and have ended. A blocking task that is stuck must not keep the
    // process running.
    runtime.shutdown_timeout(std::time::Duration::from_secs(3));
    if probity_server::log::is_started() {
        output::stop_waiting();
    }
    let code = match outcome {
        Ok(code) => code,
        Err(fail) => {
            // Each problem of a file has its own line.
            let message = probity_rpc::redact::for_log(&fail.message);
            let mut lines = message.split('\n');
            output::print_err!("error: {}", lines.next().unwrap_or_default());
            lines.for_each(output::print_error);
            ExitCode::from(fail.code)
        }
    };
    probity_server::log::finish();
    code
}
