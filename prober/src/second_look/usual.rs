//! What the last good run of a check saw. A prober keeps this for each check, so it holds hashes.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::{IpAddr, SocketAddr};

use crate::run::RunResult;
use crate::run::needs::Need;

/// One property of good runs.
#[derive(Debug, Clone, Copy, Default)]
struct Mark {
    hash: u32,
    /// The number of further good runs that must have this value before a change means something.
    unsteady_runs: u8,
}

impl Mark {
    /// Names behind a CDN change their addresses every few minutes.
    const UNSTEADY_RUNS: u8 = 20;

    fn after(before: Option<Mark>, hash: u32) -> Mark {
        let unsteady_runs = match before {
            Some(before) if before.hash == hash => before.unsteady_runs.saturating_sub(1),
            Some(_) => Mark::UNSTEADY_RUNS,
            None => 0,
        };
        Mark { hash, unsteady_runs }
    }

    fn has_changed(self, hash: u32) -> bool {
        self.unsteady_runs == 0 && self.hash != hash
    }
}

/// The last good run of a check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usual {
    pub(super) address: Option<IpAddr>,
    pub(super) duration_us: u32,
    host: u32,
    addresses: Mark,
    certificate: Mark,
    redirect: Mark,
    server: Mark,
}

impl Usual {
    /// Describes a good run. `before` describes the good run before it.
    pub(super) fn of(run: &RunResult, before: Option<Usual>) -> Usual {
        Usual {
            address: peer_of(run).map(|peer| peer.ip()),
            duration_us: u32::try_from(run.duration.as_micros()).unwrap_or(u32::MAX).max(1),
            host: hash(&run.trail.host),
            addresses: Mark::after(before.map(|b| b.addresses), addresses_hash(run)),
            certificate: Mark::after(before.map(|b| b.certificate), hash(&certificate(run))),
            redirect: Mark::after(before.map(|b| b.redirect), hash(&run.trail.redirect)),
            server: Mark::after(before.map(|b| b.server), hash(&run.trail.server)),
        }
    }

    /// Whether the name of a run has lost the address that worked.
    pub(super) fn has_moved(&self, run: &RunResult) -> bool {
        let now = addresses_of(run);
        self.host == hash(&run.trail.host)
            && self.addresses.has_changed(addresses_hash(run))
            && self.address.is_some_and(|was| now.iter().all(|address| address.ip() != was))
            && now
                .iter()
                .any(|address| Some(address.is_ipv4()) == self.address.map(|a| a.is_ipv4()))
    }

    pub(super) fn has_other_certificate(&self, run: &RunResult) -> bool {
        let now = certificate(run);
        now.is_some()
            && self.host == hash(&run.trail.host)
            && self.certificate.has_changed(hash(&now))
    }

    pub(super) fn has_other_redirect(&self, run: &RunResult) -> bool {
        !run.trail.redirect.is_empty() && self.redirect.has_changed(hash(&run.trail.redirect))
    }

    pub(super) fn has_other_server(&self, run: &RunResult) -> bool {
        run.trail.server[0] != 0 && self.server.has_changed(hash(&run.trail.server))
    }
}

fn hash(value: &impl Hash) -> u32 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish() as u32
}

/// The order of the addresses does not count.
fn addresses_hash(run: &RunResult) -> u32 {
    addresses_of(run).iter().map(hash).fold(0, u32::wrapping_add)
}

fn certificate(run: &RunResult) -> Option<&str> {
    let fact = run.facts.iter().find(|(name, _)| *name == "tls.server.hash.sha256");
    fact.map(|(_, value)| value.as_str())
}

/// The addresses that the last lookup of a run has found.
pub(super) fn addresses_of(run: &RunResult) -> &[SocketAddr] {
    match &run.needs.last {
        Need::AnyOf(addresses) if !ends_in(run, "resolve") => addresses,
        Need::AnyOf(_) | Need::HostResolver | Need::Unknown => &[],
    }
}

/// The address that a run has talked to. That of a ping has the port 0.
pub(super) fn peer_of(run: &RunResult) -> Option<SocketAddr> {
    run.peer.parse().ok().or_else(|| Some(SocketAddr::new(run.peer.parse().ok()?, 0)))
}

/// Whether this is the last phase that a run has reached.
pub(super) fn ends_in(run: &RunResult, phase: &str) -> bool {
    run.phases.last().is_some_and(|last| last.name == phase)
}
