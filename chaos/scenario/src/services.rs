//! The Services of Kubernetes that lead to a group of pods.
//!
//! A pod usually calls other pods through a Service, whose address is translated outside of the
//! caller. A fault on the addresses of the pods would miss these calls, so a group as a peer also
//! stands for its Services. A Service that also leads to other pods cannot be cut for the group
//! alone: it *bypasses* the fault.

use std::collections::BTreeSet;

use crate::host::{Peer, parse_peer};

/// A Service that has an address of its own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Service {
    /// Its namespace in Kubernetes.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its cluster IPs.
    pub addresses: Vec<String>,
    /// Each of its ports, with the port of the pods to which that leads.
    pub ports: BTreeSet<ServicePort>,
    /// The addresses of its ready endpoints.
    pub endpoints: BTreeSet<String>,
}

/// A port of a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ServicePort {
    /// The port that clients use.
    pub own: u16,
    /// The port of the pods.
    pub target: u16,
}

impl Service {
    /// The peers by which clients reach this port of the Service's pods, or any port.
    pub(crate) fn peers(&self, target_port: Option<u16>) -> Vec<Peer> {
        let leading = self.ports.iter().filter(|port| Some(port.target) == target_port);
        let ports = match target_port {
            Some(_) => BTreeSet::from_iter(leading.map(|port| Some(port.own))),
            None => BTreeSet::from([None]),
        };
        let addresses = self.addresses.iter().filter_map(|address| address.parse().ok());
        addresses.flat_map(|ip| ports.iter().map(move |port| Peer::host(ip, *port))).collect()
    }

    /// Whether the value of `to` has this Service, by its address or by its name in the DNS.
    pub(crate) fn is_named_in(&self, to: &str) -> bool {
        let name = format!("{}.{}.", self.name, self.namespace);
        let own = self.peers(None);
        to.split(',').any(|part| {
            let peers = parse_peer(part, |_| Ok(Vec::new())).unwrap_or_default();
            format!("{}.", part.trim().replace(':', ".")).starts_with(&name)
                || peers.iter().any(|peer| own.iter().any(|own| peer.contains(own.address)))
        })
    }
}
