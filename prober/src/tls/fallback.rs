//! What an attempt knows about its change from rustls to OpenSSL. A handshake writes this state,
//! and the loop in `tries` reads it.

use std::sync::Arc;

use probity_resources::oddity::Oddity;

use super::choice::{Choice, ServerKey};
use super::stream::{Effects, Events};
use crate::failure::Failure;

/// The part of an attempt's state that chooses the TLS library.
#[derive(Debug, Default)]
pub(crate) struct Fallback<'c> {
    pub(crate) check: &'c str,
    /// What the current exchange may change on the server.
    pub(crate) effects: Effects,
    /// The servers for which the next connection tries OpenSSL.
    pub(crate) trials: Vec<Trial>,
    /// Whether a handshake has failed, and another try may succeed.
    pub(crate) wants_retry: bool,
    /// The connections of the current try.
    pub(crate) connections: Vec<Connection>,
}

/// A choice that has not worked yet.
#[derive(Debug)]
pub(crate) struct Trial {
    pub(crate) server: ServerKey,
    pub(crate) choice: Choice,
    /// The failure that the run reports if the trial fails too.
    pub(crate) failure: Option<Failure>,
}

/// A connection that was handed to the caller.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) server: ServerKey,
    /// `None` for a connection of rustls.
    pub(crate) choice: Option<Choice>,
    pub(crate) events: Arc<Events>,
    /// What was odd about the handshake.
    pub(crate) oddities: Vec<Oddity>,
}

impl<'c> Fallback<'c> {
    /// `check` is the name of the check. It is empty for a manual run.
    pub(crate) fn new(check: &'c str) -> Fallback<'c> {
        Fallback { check, ..Fallback::default() }
    }

    /// The oddities of the current try's connections. A run that reuses one of these connections
    /// must note them again.
    pub(crate) fn oddities(&self) -> Vec<Oddity> {
        self.connections.iter().flat_map(|connection| &connection.oddities).copied().collect()
    }

    pub(crate) fn plan(&mut self, trial: Trial) {
        self.trials.push(trial);
        self.wants_retry = true;
    }

    pub(crate) fn take_trial(&mut self, server: ServerKey) -> Option<Trial> {
        let index = self.trials.iter().position(|trial| trial.server == server)?;
        Some(self.trials.remove(index))
    }
}
