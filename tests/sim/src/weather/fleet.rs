//! The hosts of the probers, and their zones.
//!
//! Hosts are numbered zone by zone. The first has the coordinator, and its zone has the private
//! sites. The hosts of further zones are there only while an event lets them join.
//!
//! Three sites are private: one has a private address, and two have names that look public. Every
//! second site has the default placement, and the others have the one that `add` would write. A
//! request from a remote zone takes 300 ms longer. When the probers of the first zone die or lose
//! their link, the coordinator keeps running and stays reachable.

/// The names of the zones. A fleet has the first of them, and the next two can join.
pub(super) const ZONES: [&str; 8] =
    ["office", "singapore", "frankfurt", "virginia", "oregon", "mumbai", "sydney", "santiago"];

/// A range of hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Hosts {
    first: usize,
    end: usize,
}

impl Hosts {
    pub(super) const ALL: Hosts = Hosts { first: 0, end: usize::MAX };

    pub(super) fn one(host: usize) -> Hosts {
        Hosts { first: host, end: host + 1 }
    }

    pub(super) fn has(self, host: usize) -> bool {
        (self.first..self.end).contains(&host)
    }
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Fleet {
    pub(super) zones: usize,
    pub(super) hosts_per_zone: usize,
    /// Whether the first host has the three probers of `up`. Each other host has one prober.
    pub(super) has_up: bool,
}

impl Fleet {
    pub(super) fn has_zones(self) -> bool {
        self.zones > 1
    }

    /// The number of lasting hosts.
    pub(super) fn size(self) -> usize {
        self.zones * self.hosts_per_zone
    }

    pub(super) fn zone_of(self, host: usize) -> usize {
        host / self.hosts_per_zone
    }

    pub(super) fn hosts_in(self, zones: std::ops::Range<usize>) -> Hosts {
        Hosts { first: zones.start * self.hosts_per_zone, end: zones.end * self.hosts_per_zone }
    }

    /// The names of the zones of these hosts. Empty for all hosts.
    pub(super) fn zone_names(self, hosts: Hosts) -> &'static [&'static str] {
        ZONES.get(self.zone_of(hosts.first)..=self.zone_of(hosts.end - 1)).unwrap_or_default()
    }
}

/// The zones that a title names, before it says from where the target works.
pub(super) fn zones_blamed_in(title: &str) -> impl Iterator<Item = &'static str> {
    let blame = title.split_once("works from").map_or(title, |(before, _)| before);
    ZONES.into_iter().filter(move |zone| blame.contains(zone))
}
