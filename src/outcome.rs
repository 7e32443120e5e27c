//! The result of a command: an exit code, or an error to print.

use std::fmt::Display;
use std::process::ExitCode;

/// The exit codes of the `probity` program, shared by all subcommands.
pub(crate) mod exit {
    /// The request was refused, the object was not found, or the cluster is degraded.
    pub(crate) const NO: u8 = 1;
    /// The command line or a configuration file is wrong.
    pub(crate) const MISUSE: u8 = 2;
    /// No coordinator answered, or there is no quorum.
    pub(crate) const UNREACHABLE: u8 = 3;
    /// A game day was aborted.
    pub(crate) const ABORTED: u8 = 4;
    /// The result of a game day is inconclusive.
    pub(crate) const INCONCLUSIVE: u8 = 5;
}

/// An early end of a command: the message to print, and the exit code.
#[derive(Debug)]
pub(crate) struct Fail {
    pub(crate) code: u8,
    pub(crate) message: String,
}

impl Fail {
    pub(crate) fn new(code: u8, message: impl Display) -> Self {
        Fail { code, message: message.to_string() }
    }

    pub(crate) fn no(message: impl Display) -> Self {
        Fail::new(exit::NO, message)
    }

    pub(crate) fn misuse(message: impl Display) -> Self {
        Fail::new(exit::MISUSE, message)
    }

    /// Creates a `Fail` whose message has the error and its causes on one line.
    pub(crate) fn of(code: u8, error: &(dyn std::error::Error + 'static)) -> Self {
        let mut message = error.to_string();
        let mut cause = error.source();
        while let Some(inner) = cause {
            let text = inner.to_string();
            if !message.contains(&text) {
                message.push_str(": ");
                message.push_str(&text);
            }
            cause = inner.source();
        }
        Fail { code, message }
    }
}

pub(crate) type Outcome = Result<ExitCode, Fail>;
