//! Tests that a long command does not delay a member's ticks and messages. The driver applies such
//! a command on another thread; here, the test decides when it runs.

use std::sync::{Arc, Mutex};

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{ApplyJob, Config, Input, Reply};
use prost::Message as _;

use crate::common::*;

/// The jobs that the members have started, with the id of the member.
#[derive(Clone, Default)]
struct Jobs(Arc<Mutex<Vec<(u64, ApplyJob)>>>);

impl Jobs {
    fn of(net: &mut Net) -> Jobs {
        let jobs = Jobs::default();
        for id in net.members.keys().copied().collect::<Vec<_>>() {
            jobs.attach(net, id);
        }
        jobs
    }

    fn attach(&self, net: &mut Net, id: u64) {
        let jobs = self.0.clone();
        let member = net.members.get_mut(&id).expect("it runs");
        member.apply_beside(move |job| jobs.lock().expect("not poisoned").push((id, job)));
    }

    fn count(&self) -> usize {
        self.0.lock().expect("not poisoned").len()
    }

    /// Runs the job at `position` in the list, and hands the resulting state to the member that
    /// started the job.
    fn run(&self, net: &mut Net, position: usize) {
        let (id, job) = self.0.lock().expect("not poisoned").remove(position);
        net.step(id, Input::Applied(Box::new(job.run())));
    }

    /// Runs jobs until no member starts another one.
    fn run_all(&self, net: &mut Net) {
        for _ in 0..20 {
            while self.count() > 0 {
                self.run(net, 0);
            }
            net.tick();
        }
    }

    /// Drops the jobs of a member that crashed.
    fn lose(&self, member: u64) {
        self.0.lock().expect("not poisoned").retain(|(id, _)| *id != member);
    }
}

fn receivers(count: usize) -> Op {
    let receiver = |n| Resource {
        kind: "Receiver".to_owned(),
        namespace: "default".to_owned(),
        name: format!("r{n}"),
        ..Resource::default()
    };
    Op::ApplyResources(ApplyResources {
        put: (0..count).map(receiver).collect(),
        ..ApplyResources::default()
    })
}

fn propose(net: &mut Net, id: u64, tag: u64, op: Op) {
    let command = Command { version: 1, op: Some(op), ..Command::default() };
    net.step(id, Input::Propose { tag, command: command.encode_to_vec() });
}

#[test]
fn leader_keeps_leading_while_a_long_change_is_applied() {
    const CHANGE: u64 = 1_000_001;
    const HALT: u64 = 1_000_002;
    let mut net = Net::formed(&[1, 2, 3]);
    let jobs = Jobs::of(&mut net);
    let leader = net.leader().expect("a leader");
    let before = net.member(leader).status();

    propose(&mut net, leader, CHANGE, receivers(10_000));
    propose(&mut net, leader, HALT, Op::SetHalt(SetHalt { reason: "later".to_owned() }));
    net.ticks(100);

    assert_eq!(jobs.count(), 3, "each member has one job, and applies nothing itself");
    let status = net.member(leader).status();
    assert_eq!((status.role, status.term), (before.role, before.term), "no election");
    assert_eq!((status.commit, status.applied), (before.commit + 2, before.applied));
    assert!(net.replies.is_empty(), "neither change is confirmed: {:?}", net.replies);
    assert!(net.member(leader).state().resources.is_empty(), "half of a change is not visible");

    jobs.run_all(&mut net);

    let applied = |net: &Net, tag| {
        net.replies
            .iter()
            .any(|r| r.0 == leader && r.1 == tag && matches!(r.2, Reply::Applied { .. }))
    };
    assert!(applied(&net, CHANGE) && applied(&net, HALT), "{:?}", net.replies.len());
    assert_eq!(net.member(leader).state().resources.len(), 10_000);
    net.assert_equal();
}

#[test]
fn short_change_is_applied_in_place() {
    let mut net = Net::formed(&[1]);
    let jobs = Jobs::of(&mut net);

    net.change(receivers(100)).expect("applied");

    assert_eq!(jobs.count(), 0);
}

#[test]
fn snapshot_replaces_the_state_that_a_job_has() {
    let mut net = Net::formed(&[1, 2, 3]);
    let slow = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    let jobs = Jobs::default();
    jobs.attach(&mut net, slow);
    net.change(receivers(1_000)).expect("applied");
    net.ticks(5);
    assert!(net.member(slow).is_applying());
    net.isolate(slow, true);
    net.fill(400);
    // The others write their state, and shorten their logs.
    net.ticks(400);

    net.isolate(slow, false);
    net.until("it has the snapshot", |net| !net.member(slow).is_applying());
    jobs.run_all(&mut net);

    assert_eq!(net.member(slow).state().resources.len(), 1_000);
    net.assert_equal();
}

/// Applies every command in a separate job. The jobs finish late and in any order. Meanwhile,
/// members crash, lose their connections, and run out of disk space.
#[test]
fn members_stay_equal_whenever_jobs_end() {
    for seed in 1..=20u64 {
        let mut random = seed;
        let mut below = |n: u64| {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (random >> 33) % n
        };
        let mut net = Net::empty(Config {
            log_entries_max: 50,
            flush_entries: 20,
            piece_bytes: 1_000,
            ..Config::default()
        });
        net.media = true;
        net.form(&[1, 2, 3]);
        net.config.apply_in_place_bytes_max = 0;
        for id in 1..=3 {
            net.crash(id);
            net.start(id).expect("it opens");
        }
        let jobs = Jobs::of(&mut net);
        for step in 0..400 {
            let id = 1 + below(3);
            match below(20) {
                0 => {
                    net.crash(id);
                    jobs.lose(id);
                    net.disks[&id].room_again();
                    net.start(id).expect("it opens");
                    jobs.attach(&mut net, id);
                }
                1 => net.isolate(id, true),
                2 | 3 => net.isolate(id, false),
                4 => net.disks[&id].fail_writes(below(5)),
                5..=9 => {
                    let op = Op::SetHalt(SetHalt { reason: format!("{step}") });
                    propose(&mut net, id, 1_000_000 + step, op);
                }
                10..=14 if jobs.count() > 0 => {
                    jobs.run(&mut net, below(jobs.count() as u64) as usize);
                }
                _ => net.tick(),
            }
        }
        for id in 1..=3 {
            net.isolate(id, false);
            net.disks[&id].room_again();
        }
        for _ in 0..20 {
            jobs.run_all(&mut net);
        }
        assert!(net.ended.is_empty(), "seed {seed}: {:?}", net.ended);
        let leader = net.leader().expect("a leader");
        propose(&mut net, leader, 2_000_000, Op::SetHalt(SetHalt { reason: "last".to_owned() }));
        jobs.run_all(&mut net);
        let halt = net.member(leader).state().meta().halt.as_ref().map(|h| h.reason.as_str());
        assert_eq!(halt, Some("last"), "seed {seed}");
        net.assert_equal();
    }
}
