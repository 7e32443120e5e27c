//! The fault `network.watch`: lists the servers that programs use, and disturbs nothing.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;

use probity_proto::footprint::CONTACTS_MAX;
use probity_scenario::host::{Effect, Peer, Traffic};

use super::network::in_scope;
use crate::crash_point::crash_point;
use crate::lookup::host::{process_ids, sockets_of, tcp_sockets};
use crate::lookup::process_view::ProcessView;
use crate::lookup::server_names::{ServerNames, Source};
use crate::netfilter::netlink::Netfilter;
use crate::netfilter::nft::{Table, own_tables};
use crate::netfilter::rules::{DNS_PORT, Rules, Surroundings};
use crate::netfilter::server_sets;
use crate::observation::{Observation, SeenServer};
use crate::plan::Plan;

#[derive(Debug)]
pub(crate) struct Watch {
    /// The kernel removes the table when this socket closes.
    netfilter: Netfilter,
    table: Table,
    names: ServerNames,
    /// The servers of the connections that were open at the start.
    lasting: BTreeSet<SocketAddr>,
    surroundings: Box<Surroundings>,
    is_container: bool,
}

fn is_prober(pid: i32) -> bool {
    let line = std::fs::read_to_string(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let mut words = line.split('\0');
    words.next().is_some_and(|program| program.ends_with("probity"))
        && words.any(|word| word == "prober" || word == "up")
}

fn lasting_servers(traffic: &Traffic) -> BTreeSet<SocketAddr> {
    let sockets = tcp_sockets();
    let served: BTreeSet<u16> = sockets.iter().filter(|s| s.is_listening).map(|s| s.port).collect();
    let own: BTreeSet<String> =
        process_ids().filter(|pid| is_prober(*pid)).flat_map(sockets_of).collect();
    let of_others = in_scope(sockets, traffic).into_iter().filter(|s| !own.contains(&s.id));
    let outgoing = of_others.filter(|s| !served.contains(&s.port));
    let peers = outgoing.filter_map(|socket| socket.connected_to);
    peers.filter_map(|peer| Some(SocketAddr::new(peer.address, peer.port?))).collect()
}

/// Whether a network fault would refuse the server, or `dns.*` is the way to disturb it.
fn is_exempt(surroundings: &Surroundings, server: SocketAddr) -> bool {
    let peer = Peer::host(server.ip(), Some(server.port()));
    server.port() == DNS_PORT
        || server.ip().is_multicast()
        || surroundings.ssh_ports.contains(&server.port())
        || surroundings.coordinators.iter().chain(&surroundings.protected).any(|p| p.covers(&peer))
}

impl Watch {
    /// Begins to watch the network of this thread.
    pub(crate) fn begin(plan: &Plan, traffic: &Traffic, lease_ms: u64) -> io::Result<Watch> {
        let process = plan.container.as_ref().map_or("self".to_owned(), |c| c.main.pid.to_string());
        let names = ServerNames::listen(&ProcessView(format!("/proc/{process}").into()))?;
        let (effect, surroundings) = (&Effect::Watch, &plan.surroundings);
        let rules = Rules { id: &plan.id, effect, traffic, surroundings, handler: None };
        let mut netfilter = Netfilter::open()?;
        let table = server_sets::create(&mut netfilter, &rules, lease_ms)?;
        Ok(Watch {
            netfilter,
            table,
            names,
            lasting: lasting_servers(traffic),
            surroundings: Box::new(surroundings.clone()),
            is_container: plan.container.is_some(),
        })
    }

    pub(crate) fn renew(&mut self, lease_ms: u64) -> io::Result<()> {
        self.netfilter.change(&self.table.renew(lease_ms))
    }

    pub(crate) fn observe(&mut self) -> io::Result<Observation> {
        let mut found = BTreeSet::from_iter(server_sets::read(&mut self.netfilter, &self.table)?);
        found.extend(self.lasting.iter().map(|server| (*server, false)));
        found.retain(|(server, _)| !is_exempt(&self.surroundings, *server));
        self.names.read_answers();
        let seen = |(address, udp): (SocketAddr, bool)| {
            let (source, name) = self.names.of(address.ip()).unzip();
            // A fault in a container resolves names as the host does.
            let name_resolves = source > Some(Source::Reverse) && !self.is_container;
            SeenServer { address, udp, name, name_resolves }
        };
        Ok(Observation::Servers {
            servers: found.into_iter().take(CONTACTS_MAX).map(seen).collect(),
        })
    }

    pub(crate) fn undo(mut self) -> io::Result<()> {
        self.netfilter.change(&self.table.end_lease())?;
        crash_point("worker-ended-lease");
        self.netfilter.change(&[self.table.delete()])?;
        if own_tables(&mut self.netfilter)?.iter().any(|(_, name)| *name == self.table.name) {
            return Err(io::Error::other(format!("the table {} is still there", self.table.name)));
        }
        Ok(())
    }
}
