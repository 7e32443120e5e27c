//! Compares, validates and formats the network paths that probers report.
//!
//! A path lists only the hops that have responded. Two paths differ only where both have a hop,
//! so a router that falls silent changes nothing.

use std::fmt;
use std::net::IpAddr;

use crate::v1::{LossOrigin, PathChange, PathHop, PathReport, TracedPath};

/// The limit of a trace's `maxHops`.
pub const HOPS_MAX: u32 = 64;

impl PathHop {
    /// The hop with this number, at which `address` has responded.
    pub fn new(number: u32, address: IpAddr) -> PathHop {
        let address = match address {
            IpAddr::V4(v4) => v4.octets().to_vec(),
            IpAddr::V6(v6) => v6.octets().to_vec(),
        };
        PathHop { number, address }
    }

    fn ip(&self) -> Option<IpAddr> {
        let bytes = self.address.as_slice();
        let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
        v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
    }

    /// The address, such as `192.0.2.17`.
    pub fn address_text(&self) -> String {
        self.ip().map(|ip| ip.to_string()).unwrap_or_default()
    }

    fn is_valid(&self) -> bool {
        (1..=HOPS_MAX).contains(&self.number) && self.ip().is_some()
    }
}

/// Writes `hop 3 (192.0.2.17)`.
impl fmt::Display for PathHop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "hop {} ({})", self.number, self.address_text())
    }
}

impl TracedPath {
    /// The hop with this number, unless it is silent.
    pub fn hop(&self, number: u32) -> Option<&PathHop> {
        self.hops.iter().find(|hop| hop.number == number)
    }

    /// Whether another address has responded at a hop of both paths.
    pub fn differs_from(&self, other: &TracedPath) -> bool {
        self.hops.iter().any(|own| other.hop(own.number).is_some_and(|hop| hop != own))
    }

    /// Whether an address is on the path.
    pub fn passes(&self, address: &[u8]) -> bool {
        self.hops.iter().any(|hop| hop.address == address)
    }

    /// The address of each hop from the first one on, or `None` for a silent hop.
    pub fn addresses(&self) -> Vec<Option<String>> {
        let last = self.hops.last().map_or(0, |hop| hop.number);
        (1..=last).map(|number| self.hop(number).map(PathHop::address_text)).collect()
    }

    fn is_valid(&self) -> bool {
        !self.hops.is_empty()
            && self.hops.iter().all(PathHop::is_valid)
            && self.hops.is_sorted_by(|a, b| a.number < b.number)
    }
}

/// Formats the addresses of a path as `10.0.0.1 → * → 192.0.2.9`.
pub fn text(addresses: &[Option<String>]) -> String {
    Vec::from_iter(addresses.iter().map(|address| address.as_deref().unwrap_or("*"))).join(" → ")
}

impl PathChange {
    /// The former path and the new one.
    pub fn paths(&self) -> Option<(&TracedPath, &TracedPath)> {
        self.before.as_ref().zip(self.after.as_ref())
    }

    /// When a trace first showed the new path.
    pub fn at_us(&self) -> i64 {
        self.after.as_ref().map_or(0, |after| after.at_us)
    }
}

impl LossOrigin {
    /// Whether no hop lies between the last clean one and the first lossy one.
    pub fn is_exact(&self) -> bool {
        let clean = self.last_clean.as_ref().map_or(0, |hop| hop.number);
        self.first_lossy.as_ref().is_some_and(|lossy| lossy.number == clean + 1)
    }
}

impl PathReport {
    /// Takes over each part that a later report has.
    pub fn update(&mut self, later: PathReport) {
        self.path = later.path.or(self.path.take());
        self.change = later.change.or(self.change.take());
        self.loss = later.loss.or(self.loss.take());
    }

    /// Whether all hops are within their limits, and all times between 0 and `latest_us`.
    pub fn is_valid(&self, latest_us: i64) -> bool {
        let is_time = |at_us: i64| (0..=latest_us).contains(&at_us);
        let is_path = |path: &TracedPath| path.is_valid() && is_time(path.at_us);
        let is_change = |change: &PathChange| {
            change.paths().is_some_and(|(before, after)| is_path(before) && is_path(after))
        };
        let is_loss = |loss: &LossOrigin| {
            let mut hops = loss.last_clean.iter().chain(&loss.first_lossy);
            is_time(loss.at_us) && hops.all(PathHop::is_valid)
        };
        self.path.as_ref().is_none_or(is_path)
            && self.change.as_ref().is_none_or(is_change)
            && self.loss.as_ref().is_none_or(is_loss)
    }
}
