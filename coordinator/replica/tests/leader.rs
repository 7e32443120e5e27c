//! Tests which member should be the leader, and which builds may take part in the group.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Config, Fatal, HandoverReason, Input, OpenError, Reply};
use prost::Message as _;

use crate::common::*;

/// Runs the group for `n` seconds. Once a second, tells each member the p99 commit time of its
/// disk, as given by `p99_us`.
fn seconds(net: &mut Net, n: usize, p99_us: impl Fn(u64) -> u64) {
    for _ in 0..n {
        for id in net.members.keys().copied().collect::<Vec<_>>() {
            net.step(id, Input::Persistence { p99_us: p99_us(id) });
        }
        net.ticks(20);
    }
}

#[test]
fn leader_with_a_slow_disk_hands_over_to_the_fastest_member() {
    let mut net = Net::formed(&[1, 2, 3]);
    let slow = net.leader().expect("a leader");
    let fastest = (1..=3).rev().find(|id| *id != slow).expect("another member");
    let p99 = |id| {
        if id == slow {
            400_000
        } else if id == fastest {
            2_000
        } else {
            3_000
        }
    };
    seconds(&mut net, 8, p99);
    assert_eq!(net.leader(), Some(slow), "a short slow phase does not matter");
    seconds(&mut net, 6, p99);
    assert_eq!(net.leader(), Some(fastest));
    assert!(net.handed_over(slow, fastest, HandoverReason::SlowDisk), "{:?}", net.handovers);
    net.write("under the new leader");
    seconds(&mut net, 40, p99);
    assert_eq!(net.leader(), Some(fastest));
}

#[test]
fn member_that_receives_nothing_does_not_answer() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let deaf = (1..=3).find(|id| *id != leader).expect("another member");
    let answering = |net: &Net| {
        net.member(leader).status().progress.values().filter(|member| member.recent).count()
    };

    net.cut.extend((1..=3).map(|from| (from, deaf)));
    seconds(&mut net, 10, |_| 1_000);

    assert_eq!(answering(&net), 2);
    assert_ne!(net.member(leader).status().successor, Some(deaf));
    net.cut.clear();
    seconds(&mut net, 1, |_| 1_000);
    assert_eq!(answering(&net), 3);
}

#[test]
fn member_that_gets_heartbeats_but_no_entries_does_not_answer() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let narrow = (1..=3).find(|id| *id != leader).expect("another member");
    let answers = |net: &Net| net.member(leader).status().progress[&narrow].recent;
    net.narrow = Some(narrow);
    seconds(&mut net, 20, |_| 1_000);
    assert!(answers(&net), "it lacks no entry");

    net.write(&"x".repeat(600));
    seconds(&mut net, 11, |_| 1_000);

    assert!(!answers(&net));
    net.narrow = None;
    seconds(&mut net, 1, |_| 1_000);
    assert!(answers(&net));
}

#[test]
fn successor_has_the_longest_log() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    for (behind, ahead) in [(others[0], others[1]), (others[1], others[0])] {
        // The disk counts only if both logs are equally long.
        seconds(&mut net, 1, |id| if id == behind { 1_000 } else { 2_000 });
        assert_eq!(net.member(leader).status().successor, Some(behind));
        net.isolate(behind, true);
        net.write("only one of them has this");
        assert_eq!(net.member(leader).status().successor, Some(ahead));
        net.isolate(behind, false);
        net.ticks(10);
    }
    assert_eq!(net.member(others[0]).status().successor, None, "only a leader has a successor");
}

#[test]
fn leader_stays_if_no_disk_is_clearly_faster() {
    let all_slow = |_| 400_000;
    let slow_followers = |leader: u64| move |id: u64| if id == leader { 5_000 } else { 900_000 };
    let slightly_faster = |leader: u64| move |id: u64| if id == leader { 120_000 } else { 90_000 };
    for case in 0..3 {
        let mut net = Net::formed(&[1, 2, 3]);
        let leader = net.leader().expect("a leader");
        match case {
            0 => seconds(&mut net, 30, all_slow),
            1 => seconds(&mut net, 30, slow_followers(leader)),
            _ => seconds(&mut net, 30, slightly_faster(leader)),
        }
        assert_eq!(net.leader(), Some(leader), "case {case}");
    }
    // A disk that is slow only now and then does not count as slow.
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    for round in 0..10 {
        seconds(&mut net, 6, |id| if id == leader { 400_000 } else { 1_000 });
        seconds(&mut net, 1, |_| 1_000);
        assert_eq!(net.leader(), Some(leader), "round {round}");
    }
}

fn version(version: u32) -> Op {
    Op::SetClusterVersion(SetClusterVersion { version })
}

fn announce(net: &mut Net, id: u64, max_command_version: u32) {
    let member = MemberRecord { max_command_version, ..record(id, &format!("c{id}")) };
    net.change(Op::PutMember(PutMember { member: Some(member) })).expect("the record is stored");
}

#[test]
fn rolling_upgrade_cannot_be_undone() {
    let mut net = Net::with(Config { command_version: 1, ..Config::default() }, &[1, 2, 3]);
    assert!(
        net.change(version(2))
            .expect_err("no member supports version 2")
            .contains("understands command version 1 only")
    );
    net.config.command_version = 2;
    for id in 1..=3 {
        net.crash(id);
        net.until("a leader", |net| net.leader().is_some());
        net.start(id).expect("it opens");
        net.until("a leader", |net| net.leader().is_some());
        net.write("during the upgrade");
        announce(&mut net, id, 2);
        assert_eq!(net.change(version(2)).is_ok(), id == 3);
    }
    net.assert_equal();
    let newer = Command {
        version: 2,
        op: Some(Op::SetHalt(SetHalt { reason: "new".to_owned() })),
        ..Command::default()
    };
    let leader = net.leader().expect("a leader");
    assert!(
        !format!(
            "{:?}",
            net.ask(leader, |tag| Input::Propose { tag, command: newer.encode_to_vec() })
        )
        .contains("Refused")
    );
    // The old build rejects the store.
    net.config.command_version = 1;
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    net.member(follower);
    net.members.get_mut(&follower).expect("it runs").flush().expect("written");
    net.crash(follower);
    assert!(matches!(net.start(follower), Err(OpenError::Version { cluster: 2, build: 1 })));
    // A new member with the old build is rejected too.
    assert!(
        net.configure(Op::AddMember(AddMember { member: Some(record(9, "c9")) }))
            .expect_err("its build is too old")
            .contains("upgrade it first")
    );
}

#[test]
fn old_build_stops_at_the_first_entry_of_a_newer_version() {
    let mut net = Net::with(
        Config { command_version: 2, log_entries_max: 50, flush_entries: 10, ..Config::default() },
        &[1, 2, 3],
    );
    for id in 1..=3 {
        announce(&mut net, id, 2);
    }
    net.ticks(200);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    net.crash(follower);
    net.change(version(2)).expect("the version is raised");
    net.config.command_version = 1;
    net.start(follower).expect("its own log has version 1");
    net.ticks(30);
    assert!(
        matches!(net.ended.get(&follower), Some(Fatal::Version { cluster: 2, build: 1 })),
        "{:?}",
        net.ended
    );
    // The same happens if the version arrives in a snapshot.
    net.fill(200);
    net.start(follower).expect("its own log has version 1");
    net.ticks(60);
    assert!(
        matches!(net.ended.get(&follower), Some(Fatal::Version { cluster: 2, build: 1 })),
        "{:?}",
        net.ended
    );
    net.config.command_version = 2;
    net.start(follower).expect("it opens");
    net.until("the follower caught up", |net| {
        net.leader().is_some_and(|l| {
            net.member(l).status().applied == net.member(follower).status().applied
        })
    });
    net.assert_equal();
}

/// Sets the clocks of all members. Each wall clock differs from the right time by its entry in
/// `off_us`.
fn clocks(net: &mut Net, now_us: u64, off_us: &[i64]) {
    for (id, off) in (1..).zip(off_us) {
        net.step(
            id,
            Input::Clock { mono_us: now_us, wall_us: 1_000_000_000 + now_us as i64 + off },
        );
    }
}

/// Advances all members and their clocks, one tick at a time, until `done` returns true. Returns
/// false if that takes more than about 600 ticks. `off_us` says how far each member's wall clock is
/// off.
fn ticks_with_clocks(net: &mut Net, off_us: &[i64], done: impl Fn(&Net) -> bool) -> bool {
    for tick in 1..600 {
        clocks(net, tick * 50_000, off_us);
        net.tick();
        if done(net) {
            return true;
        }
    }
    false
}

#[test]
fn leader_with_a_wrong_wall_clock_proposes_nothing_and_hands_over() {
    let mut net = Net::formed(&[1, 2, 3]);
    let first = net.leader().expect("a leader");
    let mut off = [200_000, -200_000, 0];
    off[first as usize - 1] = 30_000_000;
    // The leader learns the time only now, as if it had just been elected.
    clocks(&mut net, 1, &off);
    assert!(!net.member(first).clocks_agree());
    let command =
        Command { version: 1, op: Some(Op::SetHalt(SetHalt::default())), ..Command::default() };
    let halt = |tag| Input::Propose { tag, command: command.encode_to_vec() };
    assert_eq!(net.ask(first, halt), Some(Reply::Busy), "it must not propose with a wrong time");
    let right =
        |net: &Net| net.leader().is_some_and(|l| l != first && net.member(l).clocks_agree());
    assert!(ticks_with_clocks(&mut net, &off, right), "another member leads and may propose");
    let new = net.leader().expect("a leader");
    assert!(net.handed_over(first, new, HandoverReason::Clock), "{:?}", net.handovers);
    net.write("with the right time");
}

#[test]
fn proposals_go_on_without_two_wall_clocks_that_agree() {
    let mut net = Net::formed(&[1, 2, 3]);
    let off = [0, 20_000_000, -20_000_000];
    let any = |net: &Net| net.leader().is_some_and(|l| net.member(l).clocks_agree());
    assert!(!ticks_with_clocks(&mut net, &off, any));
    net.write("again");
}

#[test]
fn busy_leader_announces_its_last_commit_with_a_heartbeat() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    let behind = |net: &Net| net.member(leader).applied() - net.member(follower).applied();
    net.ticks(2);

    net.write("alone");
    assert_eq!(behind(&net), 0, "a single commit is announced at once");
    (0..10).for_each(|_| net.write("one of many"));
    assert_eq!(behind(&net), 1, "each entry announces the commit before it");
    net.ticks(2);
    assert_eq!(behind(&net), 0);
}
