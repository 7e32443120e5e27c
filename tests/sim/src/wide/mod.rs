//! Simulates three members on a wide network, with syncs of 300 ms.
//!
//! The cluster goes through the stages of [`Stage`]. Each must end in time, only the last may see
//! an election, and none may send a member much more than it needs.
//!
//! No member may receive more than 1.5 MB in a stage, and no check may be without data. The members
//! get their round-trip time from the simulator, and the probers have short links.

mod links;

use probity_core::State;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{DriverEvent, Lane, Stretch};
use prost::Message as _;

use crate::client::{Ask, holder};
use crate::member::{Request, Waiter, command};
use crate::setup::{base, probe_of};
use crate::world::{Event, Phase, World};
use links::Links;

const SECOND_US: u64 = 1_000_000;
/// The size of the large change, and so about that of the state.
const LARGE_BYTES: u64 = 1_000_000;
const LARGE_RESOURCES: u64 = 20;
/// So many targets fail together.
const TARGETS: u64 = 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The members elect a leader, and the probes begin to run.
    Forming,
    /// A large change is committed while a follower is down. The follower then catches up.
    LargeChange,
    /// A follower loses its disk, and its replacement pulls a snapshot.
    Replacement,
    /// All targets fail, and their alerts fire.
    Outage,
    /// The leader dies.
    Failover,
}

impl Stage {
    fn seconds_max(self) -> u64 {
        match self {
            Stage::Forming | Stage::Replacement => 60,
            Stage::LargeChange | Stage::Failover => 30,
            // The alerts take 6 s on a LAN.
            Stage::Outage => 16,
        }
    }
}

/// A simulation on a wide network.
#[derive(Debug)]
pub(crate) struct Wide {
    links: Links,
    stage: Stage,
    since_us: u64,
    /// The term at the start of the stage.
    term: u64,
    /// The data that each member was sent in this stage.
    bytes: [u64; 3],
}

impl Wide {
    pub(crate) fn new(seed: u64) -> Wide {
        Wide { links: Links::new(seed), stage: Stage::Forming, since_us: 0, term: 0, bytes: [0; 3] }
    }

    /// Returns when a message between two members arrives.
    pub(crate) fn send(&mut self, from: usize, to: usize, message: &PeerMessage, now: u64) -> u64 {
        let lane = Lane::of(message);
        let bytes = message.encoded_len() as u64;
        if lane == Lane::Data {
            self.bytes[to] += bytes;
        }
        self.links.send(from, to, lane, bytes, now)
    }
}

impl World {
    /// Applies the first resources, in place of the usual workload.
    pub(crate) fn begin_wide(&mut self) {
        self.phase = Phase::Heal;
        let mut first = base();
        first.push(probe_of("many", 2 * SECOND_US, 3, TARGETS));
        self.clients[0].script.push_back(Ask::Put(first));
        self.at(SECOND_US, Event::Wide);
    }

    /// Measures the round trips, judges the stage, and begins the next. Runs once a second.
    pub(crate) fn wide_turn(&mut self) {
        self.after(SECOND_US, Event::Wide);
        let Some(wide) = &self.wide else { return };
        let stretch = Stretch::for_round_trip(wide.links.round_trip_us);
        let ids: Vec<u64> = self.members.iter().map(|member| member.id).collect();
        for node in self.members.iter_mut().flat_map(|member| &mut member.node) {
            node.inbox.extend(ids.iter().map(|id| DriverEvent::Measured(*id, stretch)));
        }
        let stage = wide.stage;
        if let Some(complaint) = self.complaint(wide) {
            return self.violate("wide", format!("{stage:?}: {complaint}"));
        }
        if let Some((leader, status)) = self.group()
            && self.has_ended(stage)
        {
            let next = self.begin_stage_after(stage, leader);
            self.wide = self.wide.take().map(|wide| Wide {
                stage: next,
                since_us: self.now,
                term: status.term,
                bytes: [0; 3],
                ..wide
            });
        }
    }

    fn complaint(&self, wide: &Wide) -> Option<String> {
        if self.now - wide.since_us > wide.stage.seconds_max() * SECOND_US {
            return Some(format!("not done after {} s", wide.stage.seconds_max()));
        }
        if wide.bytes.iter().any(|bytes| *bytes > LARGE_BYTES * 3 / 2) {
            return Some(format!("the members were sent {:?} bytes", wide.bytes));
        }
        let may_elect = matches!(wide.stage, Stage::Forming | Stage::Failover);
        if !may_elect && self.group().is_none_or(|(_, status)| status.term != wide.term) {
            return Some("the leader was deposed".to_owned());
        }
        let is_blind = self.all_states(|state| count_firing(state, "blind") > 0);
        is_blind.then(|| "Probity says that it is blind".to_owned())
    }

    fn all_states(&self, holds: impl Fn(&State) -> bool) -> bool {
        let mut nodes = self.members.iter().map(|member| member.node.as_ref());
        nodes.all(|node| node.is_some_and(|node| holds(node.replica().state())))
    }

    fn has_ended(&self, stage: Stage) -> bool {
        match stage {
            Stage::Forming => self.all_states(|state| state.assignments.iter().any(|a| a.good > 2)),
            Stage::LargeChange => {
                self.all_states(|state| state.resources.iter().any(|r| r.name == "large-0"))
            }
            Stage::Replacement => self.change.is_none(),
            Stage::Outage => self.all_states(|state| count_firing(state, "down") > TARGETS),
            Stage::Failover => true,
        }
    }

    fn begin_stage_after(&mut self, ended: Stage, leader: usize) -> Stage {
        let follower = (leader + 1) % self.members.len();
        match ended {
            Stage::Forming => {
                self.end_member(follower, false);
                self.after(2 * SECOND_US, Event::StartMember { m: follower });
                self.request(leader, Request::Propose(large_change(), Waiter::Operator));
                Stage::LargeChange
            }
            Stage::LargeChange => {
                self.replace(follower);
                Stage::Replacement
            }
            Stage::Replacement => {
                self.targets_up = false;
                Stage::Outage
            }
            Stage::Outage => {
                self.end_member(leader, false);
                Stage::Failover
            }
            Stage::Failover => {
                self.phase = Phase::Done;
                ended
            }
        }
    }
}

fn count_firing(state: &State, rule: &str) -> u64 {
    state.alerts.iter().filter(|a| a.rule == rule && a.state() == AlertState::Firing).count() as u64
}

fn large_change() -> Box<Command> {
    let large = |n| Resource {
        document_json: "x".repeat((LARGE_BYTES / LARGE_RESOURCES) as usize),
        ..holder(&format!("large-{n}"), "")
    };
    let put = (0..LARGE_RESOURCES).map(large).collect();
    command(Op::ApplyResources(ApplyResources { put, ..ApplyResources::default() }))
}
