//! The probers that have ever joined, and their connections to the coordinator.

use probity_proto::names::HOST_LABEL;
use probity_proto::slots::EXTRA_RUNS;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_proto::zone;
use probity_session::{ExtraRuns, Limiter};

use super::fleet::{Fleet, ZONES};
use super::zone_events::Link;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Connection {
    Open,
    /// The prober keeps its results, and learns of no new assignment.
    Cut,
    Deleted,
}

pub(super) struct Prober {
    pub(super) hello: ProberHello,
    pub(super) host: usize,
    pub(super) connection: Connection,
    pub(super) limiter: Limiter,
    pub(super) extra_runs: ExtraRuns,
    /// The number of its last row.
    pub(super) sequence: u64,
}

impl Prober {
    fn new(name: String, host: usize, labels: &[(&str, &str)]) -> Prober {
        let labels =
            labels.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        let extra_runs =
            Capability { name: EXTRA_RUNS.to_owned(), available: true, ..Capability::default() };
        let hello =
            ProberHello { name, labels, capabilities: vec![extra_runs], ..ProberHello::default() };
        Prober {
            hello,
            host,
            connection: Connection::Open,
            limiter: Limiter::default(),
            extra_runs: ExtraRuns::default(),
            sequence: 0,
        }
    }

    fn connect(&mut self) -> ProberJoined {
        self.connection = Connection::Open;
        ProberJoined { hello: Some(self.hello.clone()) }
    }

    fn delete(&mut self) -> Op {
        self.connection = Connection::Deleted;
        Op::RemoveProber(RemoveProber { name: self.hello.name.clone() })
    }
}

/// Changes the connections, and returns the commands that the leader proposes for that.
pub(super) fn change(roster: &mut Vec<Prober>, fleet: Fleet, link: Link) -> Vec<Op> {
    let mut change = FleetChange::default();
    let cut = roster.iter_mut().filter(|prober| prober.connection == Connection::Cut);
    match link {
        Link::Notice => change.left = cut.map(|prober| prober.hello.name.clone()).collect(),
        Link::Restore => change.joined = cut.map(Prober::connect).collect(),
        Link::Delete => return cut.map(Prober::delete).collect(),
        Link::Cut(hosts) => {
            let open = roster.iter_mut().filter(|prober| prober.connection == Connection::Open);
            for prober in open.filter(|prober| hosts.has(prober.host)) {
                prober.connection = Connection::Cut;
            }
            return Vec::new();
        }
        Link::Join(hosts) => {
            let known = roster.len();
            for host in (0..ZONES.len() * fleet.hosts_per_zone).filter(|host| hosts.has(*host)) {
                roster.extend(start(fleet, host, roster.len()));
            }
            change.joined = roster[known..].iter_mut().map(Prober::connect).collect();
        }
    }
    vec![Op::FleetChange(change)]
}

/// The probers of a host. Their names do not tell their zone, so a message must name that itself.
fn start(fleet: Fleet, host: usize, number: usize) -> Vec<Prober> {
    let place = ZONES[fleet.zone_of(host)];
    if fleet.has_up && host == 0 {
        let labels = |letter| [(zone::LABEL, letter), (HOST_LABEL, place)];
        let local = |letter| Prober::new(format!("local-{letter}"), host, &labels(letter));
        return ["a", "b", "c"].map(local).into();
    }
    let labels = [(zone::LABEL, place)];
    vec![Prober::new(format!("p{number}"), host, if fleet.has_zones() { &labels } else { &[] })]
}
