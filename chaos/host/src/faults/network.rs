//! Injects and undoes network faults. A fault applies to the caller's network namespace. While a
//! fault is active, this module renews the fault's lease and counts the affected packets.

use std::collections::BTreeSet;
use std::io;
use std::time::{Duration, Instant};

use probity_scenario::host::{Effect, Fault, Peer, Traffic, Way};

use super::proxy_path::REMEDY;
use super::redirect::Redirect;
use crate::crash_point::crash_point;
use crate::lookup::host::{TcpSocket, sockets_of, tcp_sockets};
use crate::lookup::select::processes_in;
use crate::netfilter::marked::connection_mark;
use crate::netfilter::netlink::{Netfilter, Request};
use crate::netfilter::nft::{Table, forget_connections, own_tables};
use crate::netfilter::queue::Queue;
use crate::netfilter::rules::{
    ARRIVED, BYPASSED, EFFECT_CHAINS, Handler, PEER_CHAINS, Queues, Rules,
};
use crate::netfilter::senders;
use crate::netfilter::treatment::Treatment;
use crate::observation::{Deed, Observation, Skipped};
use crate::plan::Plan;

/// How long a packet may take from one hook to another on a busy host.
const IN_FLIGHT: Duration = Duration::from_millis(50);

/// An active network fault.
#[derive(Debug)]
pub(crate) struct NetworkFault {
    /// The socket that owns the fault's nftables tables. The kernel removes the tables when this
    /// socket closes.
    netfilter: Netfilter,
    tables: Vec<Table>,
    queues: Vec<Queue>,
    /// Of a DNS fault: the queue that counts the queries of other programs than probers.
    queries: Option<Queue>,
    redirect: Option<Redirect>,
    handler: Option<Handler>,
    /// The conntrack mark that tags each connection redirected to the fault's proxy. The undo uses
    /// this mark to find those connections in the kernel.
    mark: u32,
    deed: Deed,
    /// How many connections to the peers were open before the redirect began.
    open_connections: u64,
    /// How many redirected connection attempts had not reached the proxy at the last check. `None`
    /// if another fault was active then.
    dropped_attempts: Option<u64>,
    injected_at: Instant,
}

/// Keeps the sockets of the programs that a fault is about.
pub(super) fn in_scope(mut sockets: Vec<TcpSocket>, traffic: &Traffic) -> Vec<TcpSocket> {
    if let Some(cgroup) = &traffic.cgroup {
        let held: BTreeSet<String> =
            processes_in(&cgroup.path).into_iter().flat_map(sockets_of).collect();
        sockets.retain(|socket| held.contains(&socket.id));
    }
    sockets
}

/// Counts the open TCP connections from programs on this host to the peers.
fn count_open_connections(traffic: &Traffic) -> u64 {
    let sockets = in_scope(tcp_sockets(), traffic);
    let is_chosen = |remote: &Peer| traffic.peers.iter().any(|peer| peer.covers(remote));
    sockets.iter().filter_map(|socket| socket.connected_to).filter(is_chosen).count() as u64
}

fn deed(effect: &Effect) -> Deed {
    match effect {
        Effect::Latency { .. } | Effect::Reorder { .. } => Deed::Delayed,
        Effect::Loss { .. } | Effect::Partition => Deed::Lost,
        Effect::Duplicate { .. } => Deed::Duplicated,
        Effect::Reject => Deed::Rejected,
        Effect::Bandwidth { .. } => Deed::Paced,
        Effect::Corrupt { .. } | Effect::Dns { .. } | Effect::Proxy(_) | Effect::Watch => {
            Deed::Changed
        }
    }
}

impl NetworkFault {
    /// Injects the fault with a lease. If one step fails, the earlier steps are undone.
    pub(crate) fn inject(
        plan: &Plan,
        effect: &Effect,
        traffic: &Traffic,
        lease_ms: u64,
    ) -> io::Result<NetworkFault> {
        let redirect = match effect {
            Effect::Proxy(proxied) => Some(Redirect::start(proxied, &plan.files.test_authority)?),
            _ => None,
        };
        let (mut queues, numbers) = match (Treatment::of(effect), plan.queue_form) {
            (Some(treatment), Some(form)) => {
                let queues = Queue::take(&treatment.of_both_ways())?;
                let first = queues[Way::In as usize].number;
                (queues, Some(Queues { first, form }))
            }
            _ => (Vec::new(), None),
        };
        let queries = if matches!(effect, Effect::Dns { .. }) { queues.pop() } else { None };
        let mark = connection_mark(&plan.id);
        let handler = redirect.as_ref().map(|r| Handler::Proxy { port: r.port, mark });
        let handler = handler.or(numbers.map(Handler::Queues));
        let surroundings = &plan.surroundings;
        let tables =
            senders::tables(&Rules { id: &plan.id, effect, traffic, surroundings, handler });
        let open_connections = if redirect.is_some() { count_open_connections(traffic) } else { 0 };
        let mut netfilter = Netfilter::open()?;
        let requests: Vec<Request> = tables.iter().flat_map(|t| t.create(lease_ms)).collect();
        netfilter.change(&requests)?;
        Ok(NetworkFault {
            netfilter,
            tables,
            queues,
            queries,
            redirect,
            handler,
            mark,
            deed: deed(effect),
            open_connections,
            dropped_attempts: Some(0),
            injected_at: Instant::now(),
        })
    }

    /// Extends the fault to the peers that its plan has got since. The rules for peers end their
    /// chains, so the new ones are appended, and the counters of the others go on.
    pub(crate) fn add_peers(&mut self, plan: &Plan) -> io::Result<()> {
        let Plan { id, fault: Fault::Network { effect, traffic }, surroundings, .. } = plan else {
            return Ok(());
        };
        let tables =
            senders::tables(&Rules { id, effect, traffic, surroundings, handler: self.handler });
        let mut requests = Vec::new();
        for (new, old) in tables.iter().zip(&self.tables) {
            for (chain, before) in new.chains.iter().zip(&old.chains) {
                let added = chain.rules.iter().filter(|rule| !before.rules.contains(rule));
                requests.extend(added.map(|rule| new.create_rule(chain.name, rule)));
            }
        }
        self.tables = tables;
        self.netfilter.change(&requests)
    }

    fn change(&mut self, requests: fn(&Table) -> Vec<Request>) -> io::Result<()> {
        let requests: Vec<Request> = self.tables.iter().flat_map(requests).collect();
        self.netfilter.change(&requests)
    }

    /// Extends the fault's lease to `lease_ms` from now.
    pub(crate) fn renew(&mut self, lease_ms: u64) -> io::Result<()> {
        let requests: Vec<Request> = self.tables.iter().flat_map(|t| t.renew(lease_ms)).collect();
        self.netfilter.change(&requests)
    }

    /// The sum of the packet counters in these chains.
    fn count(&mut self, chains: &[&str]) -> io::Result<u64> {
        let mut packets = 0;
        for table in &self.tables {
            for chain in chains.iter().filter(|name| table.has_chain(name)) {
                packets += table.count(&mut self.netfilter, chain)?;
            }
        }
        Ok(packets)
    }

    /// How many connection attempts were redirected, but have not reached the proxy.
    fn count_dropped_attempts(&mut self) -> io::Result<u64> {
        let redirected = self.count(EFFECT_CHAINS)?;
        if self.count(&[ARRIVED])? < redirected {
            std::thread::sleep(IN_FLIGHT);
        }
        Ok(redirected.saturating_sub(self.count(&[ARRIVED])?))
    }

    /// Returns a reason to end the fault if a firewall keeps connections from its proxy. The trial
    /// before the fault cannot find rules for other users, or rules that are loaded later.
    pub(crate) fn find_obstacle(&mut self) -> io::Result<Option<String>> {
        if self.redirect.is_none() {
            return Ok(None);
        }
        let dropped = self.count_dropped_attempts()?;
        // Another fault may drop the attempts on purpose.
        if own_tables(&mut self.netfilter)?.len() > self.tables.len() {
            self.dropped_attempts = None;
            return Ok(None);
        }
        if dropped <= *self.dropped_attempts.get_or_insert(dropped) {
            return Ok(None);
        }
        Ok(Some(format!("the firewall blocks connections to the fault's proxy: {REMEDY}")))
    }

    /// The effect of the fault so far.
    pub(crate) fn observe(&mut self) -> io::Result<Observation> {
        // This comes first, so that each packet that the counts lack is newer.
        let active_ms = self.injected_at.elapsed().as_millis() as u64;
        let queries = self.queries.as_ref().map_or(0, Queue::disturbed);
        let sent = senders::Counts::read(|chain| self.count(&[chain]))?;
        let untagged = queries + sent.others;
        let only_probers = untagged == 0 && sent.probers > 0;
        if let Some(redirect) = &self.redirect {
            let (matched, disturbed) = redirect.counts.read();
            let attempts = self.count(&[BYPASSED])? + self.count_dropped_attempts()?;
            let skipped = Skipped { open: self.open_connections, attempts };
            return Ok(Observation::Requests {
                matched,
                disturbed,
                skipped,
                only_probers,
                untagged,
                active_ms,
            });
        }
        let mut disturbed = self.count(EFFECT_CHAINS)?;
        if self.deed == Deed::Rejected {
            // The other packets that match are the fault's own answers, and acknowledgements.
            disturbed += self.queues.iter().map(Queue::disturbed).sum::<u64>();
            return Ok(Observation::Packets {
                matched: disturbed,
                disturbed,
                deed: self.deed,
                only_probers,
                untagged,
                active_ms,
            });
        }
        // The chains count every queued packet, but some pass unchanged. So use the queues' counts.
        if !self.queues.is_empty() && self.deed != Deed::Lost {
            disturbed = self.queues.iter().map(Queue::disturbed).sum();
        }
        // Packets keep arriving, so `matched` is read last. Then it includes all disturbed ones.
        let matched = self.count(PEER_CHAINS)?;
        Ok(Observation::Packets {
            matched,
            disturbed,
            deed: self.deed,
            only_probers,
            untagged,
            active_ms,
        })
    }

    /// Undoes the fault, and verifies that its tables are gone.
    pub(crate) fn undo(mut self) -> io::Result<()> {
        // Removing a table makes the kernel drop the queued packets, so they are released first.
        self.change(Table::end_lease)?;
        crash_point("worker-ended-lease");
        self.queues.iter().chain(&self.queries).for_each(Queue::release);
        if let Some(redirect) = self.redirect.take() {
            redirect.end();
            forget_connections(&mut self.netfilter, self.mark)?;
        }
        self.change(|table| vec![table.delete()])?;
        let left = own_tables(&mut self.netfilter)?;
        let is_left = |table: &Table| left.iter().any(|(_, name)| *name == table.name);
        match self.tables.iter().find(|table| is_left(table)) {
            Some(table) => {
                Err(io::Error::other(format!("the table {} is still there", table.name)))
            }
            None => Ok(()),
        }
    }
}
