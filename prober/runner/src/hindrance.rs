//! Finds out whether the isolation has changed the answer of a command.
//!
//! In its namespaces, `check_procs` counts one process and says OK. The cell therefore watches
//! whether a command lists `/proc`, as `ps`, `pgrep` and their libraries do. Such a run is missed.
//! A refused raw socket shows only in the words of the command.

use std::io;

use crate::config::Isolation;
use crate::helper::CellPlan;
use crate::messages::{End, Miss, Report};
use crate::system::ListingWatch;

const ADVICE: &str = "give it `isolation: none` in runner.yaml";
/// What `ping`, `check_ping`, `check_icmp` and `sudo` say if they lack their privileges.
const REFUSALS: [&str; 4] = [
    "ping: socket: Operation not permitted",
    "Could not interpret output from ping command",
    "Failed to obtain ICMP socket",
    "sudo: The \"no new privileges\" flag is set",
];
/// Errors that the isolation causes, but that a real failure can cause too.
const SUSPECTS: [&str; 3] = ["Operation not permitted", "No such process", "Permission denied"];

pub(crate) struct Watch {
    isolation: Isolation,
    /// Only for commands in namespaces.
    listings: Option<io::Result<ListingWatch>>,
}

impl Watch {
    pub(crate) fn start(plan: &CellPlan) -> Watch {
        let hides_processes = plan.is_isolated && !plan.is_for_journeys;
        Watch { isolation: plan.isolation, listings: hides_processes.then(ListingWatch::start) }
    }

    /// Call this after each run, so that the next one is not blamed for its listing.
    pub(crate) fn review(&self, mut outcome: Result<Report, Miss>) -> Result<Report, Miss> {
        let has_listed = self.listings.iter().flatten().any(ListingWatch::take_listing);
        let Ok(Report::Command(report)) = &mut outcome else { return outcome };
        if has_listed {
            let end = match report.end {
                End::Exit(code) => format!(" (exit code {code})"),
                End::Signal(_) | End::Timeout => String::new(),
            };
            let problem = "the command lists processes, but cannot see those of the host";
            return Err(Miss::Broken(format!("{problem}: {ADVICE}{end}")));
        }
        if let Some(Err(error)) = &self.listings {
            report.note =
                format!("the runner cannot determine if it needs the host's processes: {error}");
        }
        if self.isolation == Isolation::None || report.end == End::Exit(0) {
            return outcome;
        }
        let is_said = |words: &&str| report.stdout.contains(words) || report.stderr.contains(words);
        if let Some(words) = REFUSALS.into_iter().find(is_said) {
            return Err(Miss::Broken(format!("the command lacks privileges ({words}): {ADVICE}")));
        }
        if SUSPECTS.iter().any(is_said) {
            report.note = format!("if the command works by hand, {ADVICE}");
        }
        outcome
    }
}
