//! Repeats an exchange with OpenSSL when rustls cannot talk to the server.
//!
//! A failed handshake leaves its connection unusable, so the exchange begins again with a new one,
//! including any proxy or STARTTLS. The caller owns that loop:
//!
//! ```text
//! let mut tries = attempt.begin_tries(Effects::None);
//! loop {
//!     let outcome = exchange(attempt).await;
//!     if let Some(outcome) = tries.conclude(attempt, outcome) { return outcome }
//! }
//! ```
//!
//! The phases of the run show only the last try.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use tokio::time::Instant;

use crate::run::phases::PhasesMark;
use crate::run::{Attempt, Failure, Oddity};
use crate::tls::choice::{Cause, Choice, Ciphers};
use crate::tls::fallback::Connection;
use crate::tls::refusal::NO_OPENSSL;
use crate::tls::stream::{Effects, Events};

/// The most connections of one exchange. A server may need three, and a proxy before it one more.
const TRIES_MAX: u8 = 4;

/// Counts the tries of one exchange.
#[derive(Debug)]
pub(crate) struct Tries {
    begin: PhasesMark,
    count: u8,
}

impl Tries {
    /// Returns the outcome of the exchange, or `None` if the caller must try again.
    pub(crate) fn conclude<T>(
        &mut self,
        attempt: &mut Attempt<'_>,
        outcome: Result<T, Failure>,
    ) -> Option<Result<T, Failure>> {
        self.count += 1;
        let declined = attempt.note_tls_events();
        let fallback = &mut attempt.fallback;
        let mut wants_retry = std::mem::take(&mut fallback.wants_retry);
        let Err(mut failure) = outcome else {
            fallback.trials.clear();
            return Some(outcome);
        };
        if let Some(events) = declined {
            if cfg!(feature = "openssl") && events.may_repeat(fallback.effects) {
                wants_retry = true;
            } else {
                explain_renegotiation(&mut failure);
            }
        }
        if wants_retry && self.count < TRIES_MAX {
            attempt.phases.rewind(&self.begin);
            return None;
        }
        // If a trial is left, the new connection failed before its handshake.
        let first = fallback.trials.drain(..).find_map(|trial| trial.failure);
        Some(Err(first.unwrap_or(failure)))
    }
}

/// Adds to a failure that rustls has declined to renegotiate.
fn explain_renegotiation(failure: &mut Failure) {
    let remedy = if cfg!(feature = "openssl") { "the next run allows that" } else { NO_OPENSSL };
    failure.message += &format!(" (the server asked to renegotiate; {remedy})");
}

impl Attempt<'_> {
    /// Begins an exchange that may have to be repeated with OpenSSL.
    pub(crate) fn begin_tries(&mut self, effects: Effects) -> Tries {
        self.fallback.effects = effects;
        Tries { begin: self.phases.mark(), count: 0 }
    }

    /// Notes what happened on the connections of a try that has timed out.
    pub(crate) fn abandon_tries(&mut self, outcome: &mut Result<(), Failure>) {
        if let (Some(_), Err(failure)) = (self.note_tls_events(), outcome) {
            explain_renegotiation(failure);
        }
    }

    /// Notes what happened on the connections of a try, and remembers servers that renegotiate.
    /// Returns the events of a connection on which rustls had to decline that.
    fn note_tls_events(&mut self) -> Option<Arc<Events>> {
        let mut declined = None;
        for Connection { server, choice, events, .. } in
            std::mem::take(&mut self.fallback.connections)
        {
            if events.has_renegotiated.load(Relaxed) {
                self.note(Oddity::TlsRenegotiation);
                let first = Choice { cause: Cause::Renegotiation, ciphers: Ciphers::Modern };
                let next = choice.unwrap_or(first);
                if cfg!(feature = "openssl") {
                    self.context.tls.choices.remember(server, next, Instant::now());
                }
                if choice.is_none() {
                    declined = Some(events);
                    continue;
                }
            }
            if events.lacks_close_notify.load(Relaxed) {
                self.note(Oddity::TlsNoCloseNotify);
            }
        }
        declined
    }
}
