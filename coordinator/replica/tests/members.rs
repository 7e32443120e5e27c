//! Changes of the group: learners, joint consensus, changes interrupted by a crash, and members
//! that must not return.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Fatal, HandoverReason, Input, OpenError, Role};

use crate::common::*;

fn remove(id: u64) -> Op {
    Op::RemoveMember(RemoveMember { id })
}

#[test]
fn group_grows_from_one_to_five_and_shrinks_again() {
    let mut net = Net::formed(&[1]);
    net.fill(300);
    for id in 2..=5 {
        net.start(id).expect("it opens");
        net.join(record(id, &format!("c{id}"))).expect("it joins");
        net.wait_for_voters(&(1..=id).collect::<Vec<_>>());
        net.write("more");
    }
    net.assert_equal();
    // Five members survive the loss of two, one of which is the leader.
    let leader = net.leader().expect("a leader");
    net.crash(leader);
    net.crash(if leader == 5 { 4 } else { 5 });
    net.until("a new leader", |net| net.leader().is_some());
    net.write("still here");
    let gone: Vec<u64> = (1..=5).filter(|id| !net.members.contains_key(id)).collect();
    for id in gone {
        net.configure(remove(id)).expect("removed");
        let left = net.voters();
        net.wait_for_voters(&left);
    }
    assert_eq!(net.voters().len(), 3);
    net.write("three");
    net.assert_equal();
}

#[test]
fn learner_votes_only_after_it_caught_up() {
    let mut net = Net::formed(&[1, 2]);
    net.fill(10);
    net.start(3).expect("it opens");
    net.isolate(3, true);
    net.join(record(3, "c3")).expect("it joins");
    net.ticks(100);
    assert_eq!(net.voters(), [1, 2]);
    let leader = net.leader().expect("a leader");
    assert_eq!(net.member(leader).status().learners, [3]);
    net.write("without the learner");
    assert_ne!(net.member(3).status().role, Role::Candidate);
    net.isolate(3, false);
    net.wait_for_voters(&[1, 2, 3]);
    net.assert_equal();
}

#[test]
fn new_leader_finishes_a_started_change() {
    let mut net = Net::formed(&[1, 2, 3]);
    let old = net.leader().expect("a leader");
    net.start(4).expect("it opens");
    net.join(record(4, "c4")).expect("it joins");
    // Stops the leader as soon as the joint configuration is active.
    net.until("the joint configuration", |net| {
        !net.member(old).status().voters_outgoing.is_empty()
    });
    net.crash(old);
    net.wait_for_voters(&[1, 2, 3, 4]);
    net.start(old).expect("it opens");
    net.write("after the change");
    net.assert_equal();
}

#[test]
fn replaced_member_cannot_return_with_its_old_disk() {
    let mut net = Net::formed(&[1, 2, 3]);
    let dead = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    net.crash(dead);
    net.fill(20);
    let name = format!("c{dead}");
    net.start(9).expect("it opens");
    assert!(net.join(record(9, &name)).expect_err("the name is taken").contains("cluster replace"));
    net.join(MemberRecord { replaces: dead, ..record(9, &name) }).expect("it joins");
    net.wait_for_voters(
        &(1..=9).filter(|id| net.disks.contains_key(id) && *id != dead).collect::<Vec<_>>(),
    );
    assert!(
        net.configure(Op::AddMember(AddMember { member: Some(record(dead, "again")) }))
            .expect_err("the id is retired")
            .contains("empty its data directory")
    );
    // The replaced member starts again, asks for votes, learns of its removal, and stops.
    net.start(dead).expect("it opens");
    net.until("the replaced member stops", |net| net.ended.contains_key(&dead));
    assert!(matches!(net.ended[&dead], Fatal::Removed { .. }), "{:?}", net.ended);
    net.write("the group still works");
    net.assert_equal();
}

#[test]
fn removed_member_does_not_start_again() {
    let mut net = Net::formed(&[1, 2, 3]);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    net.configure(remove(follower)).expect("removed");
    net.ticks(100);
    assert!(
        !net.member(follower).status().voters.contains(&follower),
        "it stays for a while, because the others may still need its vote"
    );
    net.ticks(120);
    assert!(matches!(net.ended.get(&follower), Some(Fatal::Removed { .. })), "{:?}", net.ended);
    assert!(matches!(net.start(follower), Err(OpenError::Removed { .. })));
}

#[test]
fn leader_must_hand_over_before_it_is_removed() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    assert!(
        net.configure(remove(leader)).expect_err("it is the leader").contains("cluster transfer")
    );
    let others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    net.crash(others[0]);
    net.ticks(30);
    let transfer =
        |net: &mut Net, to| format!("{:?}", net.ask(leader, |tag| Input::Transfer { tag, to }));
    assert!(transfer(&mut net, others[0]).contains("cannot take over"));
    assert!(transfer(&mut net, 77).contains("cannot take over"));
    assert!(transfer(&mut net, leader).contains("cannot take over"));
    assert!(!transfer(&mut net, others[1]).contains("cannot take over"));
    net.until("the new leader", |net| net.leader() == Some(others[1]));
    assert!(net.handed_over(leader, others[1], HandoverReason::Operator), "{:?}", net.handovers);
    net.write("under the new leader");
    net.configure(remove(leader)).expect("the former leader can be removed");
}

#[test]
fn replaced_leader_hands_over() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    net.start(4).expect("it opens");
    let name = format!("c{leader}");
    net.join(MemberRecord { replaces: leader, ..record(4, &name) }).expect("it joins");
    let voters: Vec<u64> = (1..=4).filter(|id| *id != leader).collect();
    net.wait_for_voters(&voters);
    let new = net.handovers.first().map_or(0, |(_, handover)| handover.to);
    assert!(net.handed_over(leader, new, HandoverReason::Removed), "{:?}", net.handovers);
    net.write("under the new leader");
}

#[test]
fn second_concurrent_change_is_refused() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let followers: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
    for id in &followers {
        net.isolate(*id, true);
    }
    let command = |id| Command { version: 1, op: Some(remove(id)), ..Command::default() };
    net.step(leader, Input::Configure { tag: 900, command: command(followers[0]) });
    net.step(leader, Input::Configure { tag: 901, command: command(followers[1]) });
    let reply = format!("{:?}", net.replies.iter().find(|(_, tag, _)| *tag == 901));
    assert!(reply.contains("in progress"), "{reply}");
    assert_eq!(net.voters(), [1, 2, 3], "nothing is decided without a quorum");
}

#[test]
fn retried_join_changes_nothing() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    net.start(4).expect("it opens");
    let op = Op::AddMember(AddMember { member: Some(record(4, "c4")) });
    let command =
        Command { version: 1, request_id: "join".to_owned(), op: Some(op), ..Command::default() };
    let first =
        net.ask(leader, |tag| Input::Configure { tag, command: command.clone() }).expect("a reply");
    net.members.get_mut(&4).expect("it runs").join(CLUSTER).expect("it joins");
    net.wait_for_voters(&[1, 2, 3, 4]);
    let again = net.ask(leader, |tag| Input::Configure { tag, command }).expect("a reply");
    assert_eq!(
        format!("{first:?}").split("result").nth(1),
        format!("{again:?}").split("result").nth(1)
    );
    net.ticks(20);
    assert_eq!(net.voters(), [1, 2, 3, 4], "the member stays a voter");
}

#[test]
fn member_stops_if_its_disk_is_an_old_copy() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.fill(5);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    // Restores an old copy of the disk after more entries were acknowledged, as a restored machine
    // image does.
    net.crash(follower);
    let copy = net.disks[&follower].copy();
    net.start(follower).expect("it opens");
    net.fill(5);
    net.crash(follower);
    net.disks.insert(follower, copy);
    net.start(follower).expect("it opens");
    net.ticks(30);
    assert!(matches!(net.ended.get(&follower), Some(Fatal::Lost { .. })), "{:?}", net.ended);
}

#[test]
fn configuration_survives_a_restart_of_all_members() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.start(4).expect("it opens");
    net.join(record(4, "c4")).expect("it joins");
    net.wait_for_voters(&[1, 2, 3, 4]);
    net.configure(remove(net.leader().map(|l| if l == 1 { 2 } else { 1 }).expect("a leader")))
        .expect("removed");
    net.ticks(240);
    let voters = net.voters();
    assert_eq!(voters.len(), 3);
    for id in voters.clone() {
        net.crash(id);
    }
    for id in voters.clone() {
        net.start(id).expect("it opens");
        assert_eq!(net.member(id).status().voters, voters);
    }
    net.until("a leader", |net| net.leader().is_some());
    net.write("again");
    net.assert_equal();
}

#[test]
fn member_that_answers_never_counts_as_silent() {
    let mut net = Net::formed(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    let silent = |net: &Net| {
        net.member(leader)
            .status()
            .progress
            .into_iter()
            .filter(|(_, p)| !p.recent)
            .map(|(id, _)| id)
            .collect::<Vec<_>>()
    };
    // Long enough for many quorum checks.
    for tick in 0..200 {
        net.tick();
        assert_eq!(silent(&net), [0u64; 0], "tick {tick}");
    }
    let follower = (1..=3).find(|id| *id != leader).expect("a follower");
    net.isolate(follower, true);
    net.ticks(40);
    assert_eq!(silent(&net), [follower]);
}

#[test]
fn join_fails_if_the_disk_fails() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.start(4).expect("it opens");
    net.disks[&4].fail_syncs(true);
    let joins = |net: &mut Net| net.members.get_mut(&4).expect("it runs").join(CLUSTER);
    assert!(joins(&mut net).is_err());
    net.disks[&4].fail_syncs(false);
    assert!(joins(&mut net).is_err(), "the file is not used again after an error");
    // After a restart the member can join.
    net.crash(4);
    net.start(4).expect("it opens");
    net.join(record(4, "c4")).expect("it joins");
    net.wait_for_voters(&[1, 2, 3, 4]);
}
