//! Tests that `cluster init` forms exactly one cluster, even when things go wrong. The tests
//! interrupt the command, run it concurrently, and erase members' data.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Config, Founder, Input, Replica, Reply, Role, next_attempt};
use prost::Message as _;

use crate::common::*;

/// The simulated hosts that form a new cluster. They are named `c0`, `c1` and so on. Each host runs
/// one member. When a host gets a new disk, its member gets a new id.
struct Hosts {
    net: Net,
    ids: Vec<u64>,
    next_id: u64,
}

/// A simulated `cluster init` command. A test advances the command one request at a time, and so
/// can interrupt it at any point.
struct Init {
    formation: Option<Formation>,
    /// The identities of the members that have answered so far. `cluster init` asks the members one
    /// by one, and clears this list after the last answer. If it asks them all a second time,
    /// `seen_first` keeps the first set of answers.
    seen: Vec<Founder>,
    seen_first: Option<Vec<Founder>>,
    formed: usize,
}

/// The progress of one run of `cluster init`.
#[derive(Debug, PartialEq)]
enum Progress {
    Continues,
    /// The command has formed a cluster. The string is the cluster's id.
    Done(String),
    Refused(String),
}

impl Hosts {
    fn start(members: usize) -> Hosts {
        let mut hosts = Hosts { net: Net::empty(Config::default()), ids: Vec::new(), next_id: 1 };
        for _ in 0..members {
            hosts.ids.push(0);
            hosts.lose_data(hosts.ids.len() - 1);
        }
        hosts
    }

    /// Simulates the loss of a host's disk. Stops the host's member, and starts a replacement with
    /// a new id and an empty disk.
    fn lose_data(&mut self, host: usize) {
        self.net.crash(self.ids[host]);
        self.ids[host] = self.next_id;
        self.next_id += 1;
        self.net.start(self.ids[host]).expect("it opens");
    }

    fn member(&self, host: usize) -> &Replica {
        self.net.member(self.ids[host])
    }

    fn identify(&self, host: usize) -> Founder {
        let member = self.member(host);
        Founder {
            record: record(self.ids[host], &format!("c{host}")),
            cluster_id: member.identity().cluster_id,
            formation: member.formation().cloned(),
        }
    }

    /// Returns the member id and the cluster id of each member that has the data of a cluster.
    fn initialised(&self) -> Vec<(u64, String)> {
        let members = self.ids.iter().map(|id| (*id, self.net.member(*id)));
        members
            .map(|(id, member)| (id, member.state().meta().cluster_id.clone()))
            .filter(|(_, cluster)| !cluster.is_empty())
            .collect()
    }

    fn leader_of(&self, cluster: &str) -> Option<u64> {
        let members = self.ids.iter().map(|id| self.net.member(*id).status());
        members
            .filter(|s| s.role == Role::Leader && s.identity.cluster_id == cluster)
            .max_by_key(|s| s.term)
            .map(|s| s.identity.id)
    }

    /// Waits until `cluster` has a leader, and then proposes `op` to that leader.
    fn propose(&mut self, cluster: &str, op: &Op) -> Result<(), String> {
        for _ in 0..200 {
            if let Some(leader) = self.leader_of(cluster) {
                let command = Command { version: 1, op: Some(op.clone()), ..Command::default() };
                let command = command.encode_to_vec();
                match self.net.ask(leader, |tag| Input::Propose { tag, command }) {
                    Some(Reply::Applied { result, .. }) => match result.result {
                        Some(command_result::Result::Refused(refused)) => {
                            return Err(refused.message);
                        }
                        _ => return Ok(()),
                    },
                    Some(Reply::NotLeader { .. } | Reply::Busy) => {}
                    Some(Reply::ReadReady) | None => return Err("no answer".to_owned()),
                }
            }
            self.net.tick();
        }
        Err("no leader".to_owned())
    }

    /// Runs `cluster init` to its end.
    fn init(&mut self) -> Progress {
        let mut init = Init::new();
        loop {
            match init.step(self) {
                Progress::Continues => {}
                end => return end,
            }
        }
    }
}

impl Init {
    fn new() -> Init {
        Init { formation: None, seen: Vec::new(), seen_first: None, formed: 0 }
    }

    /// Runs one step of `cluster init`: a single request to a member.
    fn step(&mut self, hosts: &mut Hosts) -> Progress {
        let Some(formation) = &self.formation else { return self.look(hosts) };
        if let Some(id) = hosts.ids.get(self.formed) {
            self.formed += 1;
            let member = hosts.net.members.get_mut(id).expect("it runs");
            return match member.form(formation) {
                Ok(()) => Progress::Continues,
                Err(e) => Progress::Refused(e.to_string()),
            };
        }
        let cluster_id = formation.cluster_id.clone();
        let members = formation.members.clone();
        let op = InitCluster { cluster_id, version: 1, members, ..InitCluster::default() };
        match hosts.propose(&formation.cluster_id, &Op::InitCluster(op)) {
            Ok(()) => Progress::Done(formation.cluster_id.clone()),
            Err(why) => Progress::Refused(why),
        }
    }

    /// Asks the next member for its identity. After the last member has answered, chooses the
    /// formation: the id and the members of the new cluster.
    fn look(&mut self, hosts: &Hosts) -> Progress {
        self.seen.push(hosts.identify(self.seen.len()));
        if self.seen.len() < hosts.ids.len() {
            return Progress::Continues;
        }
        let seen = std::mem::take(&mut self.seen);
        let attempt = match next_attempt(&seen) {
            Ok(attempt) => attempt,
            Err(problems) => return Progress::Refused(problems.join("; ")),
        };
        let leaves = |f: &Founder| f.formation.as_ref().is_some_and(|f| f.attempt < attempt);
        match &self.seen_first {
            Some(first) if *first != seen => return Progress::Refused("a change".to_owned()),
            None if seen.iter().any(leaves) => {
                self.seen_first = Some(seen);
                return Progress::Continues;
            }
            Some(_) | None => {}
        }
        let members: Vec<MemberRecord> = seen.into_iter().map(|f| f.record).collect();
        let ids: Vec<u64> = members.iter().map(|m| m.id).collect();
        let cluster_id = format!("{attempt} of {ids:?}");
        self.formation = Some(Formation { cluster_id, attempt, members });
        Progress::Continues
    }
}

/// Interrupts `cluster init`, deletes the data of one member, and runs `cluster init` again.
/// Repeats this for every step at which the command can stop, and for every member.
#[test]
fn init_succeeds_after_an_interrupted_one_and_the_loss_of_any_member() {
    for members in [1, 2, 3, 5] {
        for (lost, ticks) in (0..members).flat_map(|lost| [(lost, 0), (lost, 60)]) {
            for steps in 0.. {
                let mut hosts = Hosts::start(members);
                let mut init = Init::new();
                let ended = (0..steps).any(|_| init.step(&mut hosts) != Progress::Continues);
                if ended {
                    break;
                }
                let case = format!("{members} members, {steps} steps, {ticks} ticks, lost c{lost}");
                hosts.net.ticks(ticks);
                hosts.lose_data(lost);

                let Progress::Done(cluster) = hosts.init() else {
                    panic!("{case}: {:?}", hosts.init())
                };
                hosts.net.ticks(60);
                assert_eq!(hosts.initialised().len(), members, "{case}");
                assert!(hosts.initialised().iter().all(|(_, id)| *id == cluster), "{case}");
            }
        }
    }
}

#[test]
fn initialised_cluster_is_never_formed_again() {
    for lost in 0..3 {
        let mut hosts = Hosts::start(3);
        let Progress::Done(cluster) = hosts.init() else { panic!("it forms") };
        hosts.lose_data(lost);
        let refused = hosts.init();
        assert!(
            matches!(&refused, Progress::Refused(why) if why.contains("belongs to cluster")),
            "{refused:?}"
        );
        let halt = Op::SetHalt(SetHalt { reason: "still here".to_owned() });
        assert_eq!(hosts.propose(&cluster, &halt), Ok(()), "without c{lost}");
    }
}

/// Once a member has `InitCluster` in its log, it must refuse to form a different cluster. A
/// majority may have stored that command too. In that case, the member already belongs to an
/// existing cluster.
#[test]
fn member_with_the_first_command_in_its_log_does_not_leave() {
    let mut hosts = Hosts::start(3);
    let mut init = Init::new();
    while init.formed < 3 {
        assert_eq!(init.step(&mut hosts), Progress::Continues);
    }
    let formation = init.formation.clone().expect("a formation");
    hosts.net.until("a leader", |net| net.leader().is_some());
    let leader = hosts.leader_of(&formation.cluster_id).expect("a leader");
    let host = hosts.ids.iter().position(|id| *id == leader).expect("a host");
    assert!(hosts.member(host).formation().is_some(), "its log has no command yet");
    hosts.net.isolate(leader, true);
    let op = Op::InitCluster(InitCluster { cluster_id: "x".to_owned(), ..Default::default() });
    let command = Command { version: 1, op: Some(op), ..Command::default() }.encode_to_vec();
    hosts.net.step(leader, Input::Propose { tag: 1, command });

    let next = Formation { cluster_id: "next".to_owned(), attempt: 9, ..formation };
    let member = hosts.net.members.get_mut(&leader).expect("it runs");
    assert!(member.form(&next).is_err());
    hosts.net.crash(leader);
    hosts.net.start(leader).expect("it opens");
    let member = hosts.net.members.get_mut(&leader).expect("it runs");
    assert!(member.form(&next).is_err(), "the same after a restart");
}

#[test]
fn member_never_returns_to_a_formation_that_it_left() {
    let mut net = Net::empty(Config::default());
    net.start(1).expect("it opens");
    let (first, second) = (formation("first", 1, &[1, 2, 3]), formation("second", 2, &[1, 4, 3]));
    for (next, accepted) in [(&first, true), (&second, true), (&first, false), (&second, true)] {
        let member = net.members.get_mut(&1).expect("it runs");
        assert_eq!(member.form(next).is_ok(), accepted, "{}", next.cluster_id);
        net.ticks(50);
        net.crash(1);
        net.start(1).expect("it opens");
    }
    assert_eq!(net.member(1).status().voters, [1, 3, 4]);
}

#[test]
fn member_leaves_a_formation_only_if_all_its_members_take_part() {
    let of = |id: u64, formation: Option<Formation>| Founder {
        record: record(id, &format!("c{id}")),
        cluster_id: formation.as_ref().map(|f| f.cluster_id.clone()).unwrap_or_default(),
        formation,
    };
    let other = Some(formation("x", 1, &[1, 3]));
    assert_eq!(
        next_attempt(&[of(1, other), of(2, None)]),
        Err(vec![
            "c1 has begun to form cluster x with members that are not in `initialMembers`: c3"
                .to_owned()
        ])
    );
}

/// A seeded generator of pseudo-random numbers.
struct Dice(u64);

impl Dice {
    fn below(&mut self, limit: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % limit
    }
}

/// Interleaves two `cluster init` commands. At random moments, the test restarts one of the
/// commands or wipes a member's disk.
#[test]
fn concurrent_inits_never_form_two_clusters() {
    let mut formed = 0;
    for seed in 0..300 {
        let mut dice = Dice(seed);
        let mut hosts = Hosts::start(3);
        let mut inits = [Init::new(), Init::new()];
        // The first cluster that confirmed its `InitCluster`, and the members that still have it.
        let mut confirmed: Option<(String, Vec<u64>)> = None;
        let mut losses = 0;
        for _ in 0..60 {
            match dice.below(12) {
                0 if losses < 2 => {
                    losses += 1;
                    hosts.lose_data(dice.below(3));
                }
                1 => inits[dice.below(2)] = Init::new(),
                2 => hosts.net.ticks(dice.below(30)),
                n => {
                    let init = &mut inits[n % 2];
                    match init.step(&mut hosts) {
                        Progress::Continues => {}
                        Progress::Refused(_) => *init = Init::new(),
                        Progress::Done(cluster) => {
                            let formation = std::mem::replace(init, Init::new()).formation;
                            let members = formation.expect("a formation").members;
                            let ids = members.iter().map(|m| m.id).collect();
                            confirmed.get_or_insert((cluster, ids));
                        }
                    }
                }
            }
            let Some((cluster, ids)) = &confirmed else { continue };
            let left = ids.iter().filter(|id| hosts.ids.contains(id)).count();
            if left < 2 {
                // A majority lost its data, and the cluster with it.
                break;
            }
            for (id, other) in hosts.initialised() {
                assert_eq!(other, *cluster, "seed {seed}: member {id}");
            }
        }
        formed += usize::from(confirmed.is_some());
    }
    assert!(formed > 100, "only {formed} of 300 runs formed a cluster");
}
