//! Remembers which servers need OpenSSL, for each check.
//!
//! Without this memory, each run would begin with a failed handshake, which a server logs and may
//! punish. The memory fades, so that a check returns to rustls after the server has been upgraded.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

use quick_cache::sync::Cache;
use tokio::time::Instant;

/// The memory holds up to this many choices.
const CHOICES_MAX: usize = 32_768;
/// After this time, a check tries rustls again.
const CHOICE_LIFETIME: Duration = Duration::from_secs(3_600);

/// The decision to use OpenSSL for a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Choice {
    pub(crate) cause: Cause,
    pub(crate) ciphers: Ciphers,
}

/// Why a connection uses OpenSSL.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cause {
    /// rustls does not support the probe's options, or the server's name.
    Options,
    /// rustls and the server could not agree.
    Handshake,
    /// The server ended the handshake of rustls without saying why. IIS does so if it shares no
    /// cipher with the client, but a failing server does so too.
    Hangup,
    /// The server asked for a second handshake.
    Renegotiation,
    /// The server might ask for a second handshake, and the request must not be sent twice.
    Precaution,
}

impl Cause {
    /// The value of the fact `tls.openssl`.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Cause::Options => "options",
            Cause::Handshake | Cause::Hangup => "handshake",
            Cause::Renegotiation => "renegotiation",
            Cause::Precaution => "precaution",
        }
    }
}

/// The ciphers that OpenSSL offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ciphers {
    All,
    /// For a server that prefers DHE, but has a group that is too short.
    WithoutDhe,
    /// Those of rustls, for a server that has already accepted one of them.
    Modern,
}

/// Identifies a server of a check. It is a hash, so that an entry has a fixed size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct ServerKey(u64);

/// The choices of all checks.
#[derive(Debug)]
pub(crate) struct Choices {
    hasher: RandomState,
    known: Cache<ServerKey, (Choice, Instant)>,
}

impl Choices {
    pub(crate) fn new() -> Choices {
        Choices { hasher: RandomState::new(), known: Cache::new(CHOICES_MAX) }
    }

    /// `peer` is the address of the connection. Only its port counts, because the addresses of a
    /// host may change between two connections.
    pub(crate) fn key(&self, check: &str, host: &str, name: &str, peer: &str) -> ServerKey {
        ServerKey(self.hasher.hash_one((check, host, name, peer.rsplit(':').next())))
    }

    pub(crate) fn get(&self, server: ServerKey, now: Instant) -> Option<Choice> {
        let (choice, until) = self.known.get(&server)?;
        (now < until).then_some(choice)
    }

    pub(crate) fn remember(&self, server: ServerKey, choice: Choice, now: Instant) {
        self.known.insert(server, (choice, now + CHOICE_LIFETIME));
    }

    pub(crate) fn forget(&self, server: ServerKey) {
        self.known.remove(&server);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choice_belongs_to_one_check_and_fades() {
        let (choices, now) = (Choices::new(), Instant::now());
        let choice = Choice { cause: Cause::Handshake, ciphers: Ciphers::All };
        let key = |check, peer| choices.key(check, "shop.test", "", peer);
        choices.remember(key("a/b", "127.0.0.1:443"), choice, now);
        assert_eq!(choices.get(key("a/b", "[::1]:443"), now), Some(choice));
        assert_eq!(choices.get(key("a/b", "127.0.0.1:444"), now), None);
        assert_eq!(choices.get(key("a/c", "127.0.0.1:443"), now), None);
        assert_eq!(choices.get(key("a/b", "127.0.0.1:443"), now + CHOICE_LIFETIME), None);
    }
}
