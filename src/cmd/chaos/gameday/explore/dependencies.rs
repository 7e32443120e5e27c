//! Turns the servers that were seen, or the fault proxies, into the list of what is explored.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{Contact, Proxy};
use serde::Serialize;

use super::service::Service;
use crate::Fail;
use crate::args::ExploreArgs;
use crate::render::output::{Column, print_err};

#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(super) struct Dependency {
    /// `redis.shop:6379`, or the name of a fault proxy.
    pub(super) name: String,
    pub(super) addresses: BTreeSet<String>,
    pub(super) udp: bool,
    /// The name and the port, if a fault can resolve them.
    #[serde(skip)]
    pub(super) peer: Option<String>,
}

pub(super) const COLUMNS: &[Column<Dependency>] = &[
    ("DEPENDENCY", |dependency| dependency.name.clone()),
    ("ADDRESSES", |dependency| Vec::from_iter(dependency.addresses.clone()).join(", ")),
];

/// The addresses with one name and one port are one dependency.
pub(super) fn of_contacts(contacts: &[&Contact]) -> Vec<Dependency> {
    let mut found: BTreeMap<String, Dependency> = BTreeMap::new();
    for Contact { address, udp, .. } in contacts {
        let same = contacts.iter().filter(|other| other.address == *address);
        let best = same.filter_map(|c| Some((c.name_resolves, c.name.as_ref()?))).max();
        let port = address.rsplit(':').next().unwrap_or_default();
        let short = |(_, name): (_, &String)| {
            format!("{}:{port}", name.trim_end_matches(".svc.cluster.local"))
        };
        let name = best.map_or(address.clone(), short) + if *udp { "/udp" } else { "" };
        let peer = best.filter(|(resolves, _)| *resolves).map(|(_, name)| format!("{name}:{port}"));
        let new = Dependency { name: name.clone(), udp: *udp, peer, addresses: BTreeSet::new() };
        found.entry(name).or_insert(new).addresses.insert(address.clone());
    }
    found.into_values().collect()
}

pub(super) fn of_proxies<'a>(proxies: impl Iterator<Item = &'a Proxy>) -> Vec<Dependency> {
    let mut found: BTreeMap<&String, Dependency> = BTreeMap::new();
    for Proxy { name, listen, .. } in proxies {
        let udp = listen.starts_with("udp");
        let new = Dependency { name: name.clone(), udp, ..Dependency::default() };
        found.entry(name).or_insert(new).addresses.insert(listen.clone());
    }
    found.into_values().collect()
}

impl Dependency {
    /// Whether `text` is its name or an address, with or without the port.
    fn is_called(&self, text: &str) -> bool {
        let mut names = self.addresses.iter().chain([&self.name]).chain(&self.peer);
        names
            .any(|name| name == text || name.rsplit_once(':').is_some_and(|(host, _)| host == text))
    }

    fn is_target(&self, target: &str) -> bool {
        let (scheme, rest) = target.split_once("://").unwrap_or(("", target));
        let authority = rest.split(['/', '?']).next().unwrap_or_default();
        let authority = authority.replace("localhost:", "127.0.0.1:");
        match scheme {
            _ if authority.contains(':') => self.is_called(&authority),
            "http" => self.is_called(&format!("{authority}:80")),
            "https" => self.is_called(&format!("{authority}:443")),
            _ => false,
        }
    }
}

/// Applies `--only`. Without it, leaves out what may be only the way of the probes to the service.
pub(super) fn choose(
    mut all: Vec<Dependency>,
    service: &Service,
    args: &ExploreArgs,
) -> Result<Vec<Dependency>, Fail> {
    if let Some(unknown) = args.only.iter().find(|text| !all.iter().any(|d| d.is_called(text))) {
        let known: Vec<&str> = all.iter().map(|dependency| dependency.name.as_str()).collect();
        let known = known.join(", ");
        return Err(Fail::no(format!("{unknown:?} is not among the dependencies: {known}")));
    }
    let sees_probers = args.pods.is_none() && args.unit.is_none() && args.container.is_none();
    all.retain(|dependency| {
        if !args.only.is_empty() {
            return args.only.iter().any(|text| dependency.is_called(text));
        }
        let own = service.probes.iter().find(|p| sees_probers && dependency.is_target(&p.target));
        if let Some(probe) = own {
            let (name, probe) = (&dependency.name, &probe.name);
            print_err!(
                "note: {name} is the target of probe {probe}; it needs --only to be explored"
            );
        }
        own.is_none()
    });
    Ok(all)
}
