//! Tests the `Driver`, which runs a replica. The tests cover when an elected member may start to
//! lead, and how the driver batches proposals.

use std::collections::{BTreeMap, VecDeque};

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{
    Config, Draft, Driver, DriverEvent, HostTime, Leadership, Notice, Proposal, Replica, Reply,
};

use crate::common::{CLUSTER, Disk, formation};

type Event = DriverEvent<&'static str>;

/// Three members, each run by a `Driver`. Their network delivers messages at once.
struct Group {
    drivers: BTreeMap<u64, Driver<&'static str>>,
    mono_us: u64,
    /// Per member: how far its wall clock differs from the right time.
    off_us: [i64; 3],
    /// Whether members receive messages.
    connected: bool,
    replies: Vec<(&'static str, Reply)>,
    notices: Vec<(u64, Notice)>,
    leaderships: Vec<(u64, Leadership)>,
}

impl Group {
    fn with_clocks(off_us: [i64; 3]) -> Group {
        Group::of(&[1, 2, 3], off_us)
    }

    fn of(members: &[u64], off_us: [i64; 3]) -> Group {
        let mut group = Group {
            drivers: BTreeMap::new(),
            mono_us: 0,
            off_us,
            connected: true,
            replies: Vec::new(),
            notices: Vec::new(),
            leaderships: Vec::new(),
        };
        for &id in members {
            let files = Disk::default().files().expect("a store");
            let config = Config { new_id: id, ..Config::default() };
            let mut replica = Replica::open(config, files, id).expect("it opens");
            replica.form(&formation(CLUSTER, 1, members)).expect("it forms");
            group.drivers.insert(id, Driver::new(replica, group.host_time(id)));
        }
        group
    }

    /// Creates a group, and runs it for 60 ticks, so that one member is elected and starts to lead.
    /// Returns the group and the leader's id.
    fn led() -> (Group, u64) {
        let mut group = Group::with_clocks([0; 3]);
        group.ticks(60);
        let leader = group.leader().expect("a leader");
        (group, leader)
    }

    fn host_time(&self, id: u64) -> HostTime {
        let wall_us = 1_000_000_000 + self.mono_us as i64 + self.off_us[id as usize - 1];
        HostTime { mono_us: self.mono_us, wall_us }
    }

    /// Steps one member, and all others that get messages from it.
    fn step(&mut self, id: u64, event: Event) {
        let mut todo = VecDeque::from([(id, vec![event])]);
        while let Some((id, events)) = todo.pop_front() {
            let now = self.host_time(id);
            let driver = self.drivers.get_mut(&id).expect("a driver");
            let actions = driver.step(now, events, || true).expect("a step");
            self.replies.extend(actions.replies);
            self.notices.extend(actions.notices.into_iter().map(|notice| (id, notice)));
            self.leaderships.extend(actions.leadership.map(|leadership| (id, leadership)));
            if actions.more {
                todo.push_back((id, Vec::new()));
            }
            for message in actions.messages.into_iter().filter(|_| self.connected) {
                todo.push_back((message.to, vec![DriverEvent::Peer(message)]));
            }
        }
    }

    fn ticks(&mut self, n: usize) {
        for _ in 0..n {
            self.mono_us += 50_000;
            for id in 1..=self.drivers.len() as u64 {
                let driver = self.drivers.get_mut(&id).expect("a driver");
                driver.replica_mut().set_election_timeout(10 + 3 * id as usize);
                self.step(id, DriverEvent::Tick);
            }
        }
    }

    /// The member that may act as the leader.
    fn leader(&self) -> Option<u64> {
        let newest: BTreeMap<u64, &Leadership> =
            self.leaderships.iter().map(|(id, leadership)| (*id, leadership)).collect();
        newest.into_iter().find(|(_, leadership)| leadership.leading).map(|(id, _)| id)
    }

    fn log_end(&self, id: u64) -> u64 {
        self.drivers[&id].replica().status().last
    }
}

fn halt() -> Draft {
    let op = Op::SetHalt(SetHalt::default());
    Draft::of(Command { op: Some(op), ..Command::default() })
}

fn change(caller: &'static str) -> Event {
    DriverEvent::Propose(Proposal::Command(halt()), caller)
}

#[test]
fn only_a_leader_without_other_members_may_rest() {
    let rest_us = |group: &Group, id| group.drivers[&id].rest_us(group.host_time(id).wall_us);
    let mut alone = Group::of(&[1], [0; 3]);
    assert_eq!(rest_us(&alone, 1), None);
    alone.ticks(60);
    assert!(rest_us(&alone, 1).is_some());

    let (three, _) = Group::led();
    assert_eq!([1, 2, 3].map(|id| rest_us(&three, id)), [None; 3]);
}

#[test]
fn elected_member_leads_after_its_start_is_committed() {
    let (group, leader) = Group::led();
    let of_leader =
        group.leaderships.iter().filter(|(id, l)| *id == leader && l.leader == Some(*id));
    let leading: Vec<bool> = of_leader.map(|(_, l)| l.leading).collect();
    assert_eq!(leading, [false, true]);
    let starts = group.notices.iter().filter(|(_, n)| matches!(n, Notice::StartsToLead { .. }));
    assert_eq!(starts.count(), 1, "{:?}", group.notices);
}

#[test]
fn leader_without_a_quorum_stops_leading() {
    let (mut group, _) = Group::led();
    group.connected = false;
    group.ticks(30);
    assert_eq!(group.leader(), None);
}

#[test]
fn clocks_that_disagree_are_reported_once_and_the_middle_one_leads_the_time() {
    let mut group = Group::with_clocks([20_000_000, 0, -20_000_000]);
    group.ticks(290);
    let reports = group.notices.iter().filter(|(_, notice)| *notice == Notice::ClocksDisagree);
    assert_eq!(reports.count(), 1, "{:?}", group.notices);
    assert_eq!(log_time(&mut group), group.host_time(2).wall_us);
    let found = [1, 2, 3].map(|id| group.drivers[&id].replica().status().clock_off_us);
    assert_eq!(found, group.off_us);
}

/// The time of a command that the leader commits now.
fn log_time(group: &mut Group) -> i64 {
    let leader = group.leader().expect("a leader");
    group.step(leader, change("now"));
    group.drivers[&leader].replica().state().now()
}

#[test]
fn log_time_follows_a_step_of_most_clocks_but_not_of_the_leader_alone() {
    let (mut group, leader) = Group::led();
    let other = leader % 3 + 1;
    for stepped in [leader, other] {
        group.off_us[stepped as usize - 1] = 600_000_000;
        group.ticks(40);
        assert_eq!(log_time(&mut group), group.host_time(other).wall_us, "member {stepped}");
    }
}

#[test]
fn proposals_wait_until_they_are_as_many_as_those_in_progress() {
    let (mut group, leader) = Group::led();
    group.connected = false;
    let first = group.log_end(leader);
    let mut added = Vec::new();
    for caller in ["a", "b", "c", "d"] {
        group.step(leader, change(caller));
        added.push(group.log_end(leader) - first);
    }
    assert_eq!(added, [1, 2, 2, 4], "c waits, because two others are in progress");
    group.step(leader, change("e"));
    assert_eq!(group.log_end(leader) - first, 4);
    group.step(leader, DriverEvent::Tick);
    assert_eq!(group.log_end(leader) - first, 5, "no proposal waits longer than a tick");
}

#[test]
fn callers_that_gave_up_do_not_count_as_in_progress() {
    let (mut group, leader) = Group::led();
    group.connected = false;
    for caller in ["a", "b"] {
        group.step(leader, change(caller));
    }
    let before = group.log_end(leader);
    group.drivers.get_mut(&leader).expect("a driver").forget_callers(|caller| *caller == "b");
    group.step(leader, change("c"));
    assert_eq!(group.log_end(leader), before + 1);
}

#[test]
fn closure_reads_the_state_only_on_the_leader() {
    let (mut group, leader) = Group::led();
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let from_state = |draft: Option<Draft>| Proposal::FromState(Box::new(move |_| draft));
    group.step(leader, DriverEvent::Propose(from_state(Some(halt())), "changes"));
    group.step(leader, DriverEvent::Propose(from_state(None), "changes nothing"));
    let forbidden = Proposal::FromState(Box::new(|_| panic!("a follower read its state")));
    group.step(follower, DriverEvent::Propose(forbidden, "asks a follower"));
    let [(first, Reply::Applied { .. }), (second, refused)] = &group.replies[..] else {
        panic!("{:?}", group.replies)
    };
    assert_eq!((*first, *second), ("changes", "asks a follower"));
    assert_eq!(*refused, Reply::NotLeader { leader: Some(leader) });
}
