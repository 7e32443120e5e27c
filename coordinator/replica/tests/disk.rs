//! Tests members whose disk is full or broken, and the compaction of their files.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Config, Fatal, HandoverReason, Input, Medium, Reply, Role};
use prost::Message;

use crate::common::*;

fn reasons(net: &Net, id: u64) -> String {
    net.member(id).state().meta().halt.as_ref().map(|h| h.reason.clone()).unwrap_or_default()
}

/// Fills the disk of member `id`. Limits that disk to its current size, and then proposes large
/// commands until the member runs out of space.
fn fill_up(net: &mut Net, id: u64) {
    let limit = net.disks[&id].len();
    net.disks[&id].limit(limit);
    for i in 0..5_000 {
        if net.members.get(&id).is_none_or(|m| m.status().disk_full) {
            return;
        }
        let op = Op::SetHalt(SetHalt { reason: format!("{i} {}", "x".repeat(20_000)) });
        let _ = net.change(op);
    }
    panic!("the disk never became full");
}

#[test]
fn leader_with_a_full_disk_hands_over_and_returns_when_there_is_space() {
    let mut net = Net::on_media(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    net.write("before");
    fill_up(&mut net, leader);
    assert!(net.member(leader).disk_full(), "{:?}", net.ended);
    assert_eq!(net.member(leader).status().role, Role::Follower);
    net.until("another one leads", |net| net.leader().is_some_and(|l| l != leader));
    let new = net.leader().expect("a leader");
    assert!(net.handed_over(leader, new, HandoverReason::FullDisk), "{:?}", net.handovers);
    net.write("under the new one");
    // The member answers reads from its state, and accepts no writes.
    assert!(!reasons(&net, leader).is_empty());
    assert_eq!(net.ask(leader, |tag| Input::Read { tag }), Some(Reply::NotLeader { leader: None }));
    net.ticks(100);
    assert!(net.member(leader).disk_full(), "there is no room yet");
    net.disks[&leader].limit(0);
    net.until("it is back", |net| {
        !net.member(leader).disk_full() && reasons(net, leader) == "under the new one"
    });
    net.write("together");
    net.assert_equal();
}

#[test]
fn follower_with_a_full_disk_does_not_disturb_the_others() {
    let mut net = Net::on_media(&[1, 2, 3]);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    let leader = net.leader();
    fill_up(&mut net, follower);
    net.fill(300);
    assert_eq!(net.leader(), leader);
    net.disks[&follower].limit(0);
    net.until("it is back", |net| {
        !net.member(follower).disk_full() && reasons(net, follower) == "299"
    });
    net.assert_equal();
}

#[test]
fn single_member_with_a_full_disk_answers_reads_and_recovers() {
    let mut net = Net::on_media(&[1]);
    net.write("acknowledged");
    fill_up(&mut net, 1);
    let last = reasons(&net, 1);
    assert!(net.change(Op::SetHalt(SetHalt { reason: "refused".to_owned() })).is_err());
    net.disks[&1].limit(0);
    net.until("it leads again", |net| net.leader() == Some(1));
    net.until("it has replayed its log", |net| {
        let status = net.member(1).status();
        status.applied == status.commit
    });
    // Acknowledged writes must be there. The write in progress when the disk became full may be
    // there or not.
    let number =
        |text: &str| text.split(' ').next().and_then(|n| n.parse::<u64>().ok()).unwrap_or(0);
    assert!(number(&reasons(&net, 1)) >= number(&last));
    net.write("again");
    net.assert_equal();
}

#[test]
fn full_disks_everywhere_acknowledge_nothing_and_lose_nothing() {
    let mut net = Net::on_media(&[1, 2, 3]);
    net.write("acknowledged");
    for id in 1..=3 {
        let limit = net.disks[&id].len();
        net.disks[&id].limit(limit);
    }
    let mut acknowledged = String::new();
    for i in 0..5_000 {
        let reason = format!("{i} {}", "x".repeat(20_000));
        match net.change(Op::SetHalt(SetHalt { reason: reason.clone() })) {
            Ok(_) => acknowledged = reason,
            Err(_) if net.members.values().filter(|m| m.status().disk_full).count() >= 2 => break,
            Err(_) => net.ticks(5),
        }
    }
    assert!(net.members.values().filter(|m| m.status().disk_full).count() >= 2);
    net.disks.values().for_each(|d| d.limit(0));
    net.until("a leader", |net| {
        net.leader().is_some() && net.members.values().all(|m| !m.status().disk_full)
    });
    net.assert_equal();
    let leader = net.leader().expect("a leader");
    let number =
        |text: &str| text.split(' ').next().and_then(|n| n.parse::<u64>().ok()).unwrap_or(0);
    assert!(number(&reasons(&net, leader)) >= number(&acknowledged));
    net.write("again");
}

#[test]
fn failed_sync_ends_the_member_with_the_reason() {
    let mut net = Net::on_media(&[1, 2, 3]);
    let leader = net.leader().expect("a leader");
    net.disks[&leader].fail_syncs(true);
    let _ = net.change(Op::SetHalt(SetHalt { reason: "x".to_owned() }));
    let fatal = net.ended.get(&leader).expect("it ended");
    assert!(matches!(fatal, Fatal::Store(_)), "{fatal:?}");
    assert!(format!("{fatal:?}").contains("the medium is broken"), "{fatal:?}");
    net.until("another one leads", |net| net.leader().is_some());
    net.write("without it");
}

#[test]
fn file_that_cannot_be_compacted_on_a_full_disk_is_still_used() {
    let mut net = Net::empty(Config {
        compact_bytes_min: 1 << 20,
        log_entries_max: 20,
        flush_entries: 10,
        ..Config::default()
    });
    net.media = true;
    net.form(&[1]);
    for i in 0..60 {
        net.write(&format!("{i} {}", "x".repeat(100_000)));
    }
    net.ticks(200);
    net.crash(1);
    let before = net.disks[&1].copy();
    let mut opened = 0;
    for after in 0..60 {
        let disk = before.copy();
        disk.fail_writes(after);
        net.disks.insert(1, disk);
        // The failing write may be one of the start itself. Then the member does not start.
        if net.start(1).is_ok() {
            opened += 1;
            net.disks[&1].room_again();
            net.until("it leads", |net| net.leader().is_some());
            net.write("goes on");
            net.crash(1);
        }
    }
    assert!(opened > 0);
}

#[test]
fn restarted_member_knows_its_commit_index() {
    let mut net = Net::on_media(&[1, 2, 3]);
    let follower = (1..=3).find(|id| net.leader() != Some(*id)).expect("a follower");
    // These writes take too few ticks for any of the state to be written.
    for i in 0..10 {
        net.write(&format!("{i}"));
    }
    let (committed, last) =
        (net.member(follower).status().commit, net.member(follower).status().last);
    net.crash(follower);
    net.start(follower).expect("it opens");
    let status = net.member(follower).status();
    assert_eq!(status.last, last);
    // The newest entry was written together with the commit index of that time, which may be older
    // by one.
    assert!(status.commit >= committed - 1, "{} of {committed}", status.commit);
}

/// Writes 40 large resources, then removes them and their audit records. Afterwards, most of the
/// space in each member's store is unused.
fn fill_and_empty(net: &mut Net) {
    for i in 0..40 {
        let leader = net.leader().expect("a leader");
        let base_revision = net.member(leader).state().meta().resource_revision;
        // The store cannot compress this text.
        let document_json =
            (0..12_500_u32).map(|n| format!("{:08x}", n.wrapping_mul(2_654_435_761))).collect();
        let resource = Resource {
            kind: "Scenario".to_owned(),
            namespace: "default".to_owned(),
            name: format!("s{i}"),
            document_json,
            ..Resource::default()
        };
        net.change(Op::ApplyResources(ApplyResources {
            base_revision,
            put: vec![resource],
            ..ApplyResources::default()
        }))
        .expect("applied");
        // Write each change separately, as in a group in which time passes between changes.
        net.tick();
    }
    // Remove most data: first the resources, then their audit records.
    let leader = net.leader().expect("a leader");
    let base_revision = net.member(leader).state().meta().resource_revision;
    let delete = (0..37)
        .map(|i| ResourceKey {
            kind: "Scenario".to_owned(),
            namespace: "default".to_owned(),
            name: format!("s{i}"),
        })
        .collect();
    net.change(Op::ApplyResources(ApplyResources {
        base_revision,
        delete,
        ..ApplyResources::default()
    }))
    .expect("applied");
    for _ in 0..2_100 {
        net.write("to the end of the audit");
        net.tick();
    }
}

#[test]
fn followers_compact_one_at_a_time_and_the_leader_at_its_next_start() {
    let mut net = Net::empty(Config {
        compact_bytes_min: 2 << 20,
        log_entries_max: 20,
        flush_entries: 5,
        ..Config::default()
    });
    net.media = true;
    net.form(&[1, 2, 3]);
    fill_and_empty(&mut net);
    let leader = net.leader().expect("a leader");
    let sizes = |net: &Net| net.disks.values().map(Disk::bytes).collect::<Vec<_>>();
    let before = sizes(&net);
    assert!(before.iter().all(|len| *len > 2 << 20), "{before:?}");
    let done = |net: &Net| net.members.values().map(|m| m.compactions()).collect::<Vec<_>>();
    let mut turns = Vec::new();
    for minute in 1..=6 {
        let was = done(&net);
        net.time_us = minute * 60_000_000;
        net.write("a minute later");
        net.ticks(200);
        turns.push(done(&net).iter().zip(&was).filter(|(now, was)| now > was).count());
    }
    assert!(turns.iter().all(|n| *n <= 1), "one at a time: {turns:?}");
    let smaller = |net: &Net, id: u64| net.disks[&id].bytes() * 2 < before[id as usize - 1];
    for id in (1..=3).filter(|id| *id != leader) {
        assert!(smaller(&net, id), "{before:?} then {:?}", sizes(&net));
    }
    assert!(!smaller(&net, leader), "the leader does not compact while it leads");
    net.crash(leader);
    net.start(leader).expect("it opens");
    assert!(smaller(&net, leader));
    net.until("a leader", |net| net.leader().is_some());
    net.assert_equal();
}

#[test]
fn log_of_large_entries_is_truncated_by_bytes() {
    const BYTES_MAX: u64 = 256 * 1024;
    let mut net = Net::with(
        Config { flush_entries: 4, log_bytes_max: BYTES_MAX, ..Config::default() },
        &[1, 2, 3],
    );
    for i in 0..60 {
        net.write(&format!("{i}{}", "x".repeat(30_000)));
    }
    net.ticks(200);
    for member in net.members.values() {
        let kept = member.log_bytes();
        assert!(
            kept > 0 && kept <= BYTES_MAX + 4 * 31_000,
            "{kept} bytes in the log of {member:?}"
        );
    }
    // The remaining log is enough to start from.
    net.crash(2);
    net.write("without it");
    net.start(2).expect("it opens");
    net.until("a leader", |net| net.leader().is_some());
    net.ticks(20);
    net.assert_equal();
}

#[test]
fn state_hash_matches_its_index_after_a_full_disk() {
    let pair = |net: &Net| (net.member(1).status().hashed, net.member(1).status().state_hash);
    let mut ahead = 0;
    for after in 0..40 {
        let mut net = Net::empty(Config { flush_entries: 1, ..Config::default() });
        net.media = true;
        net.form(&[1]);
        net.fill(3);
        net.disks[&1].fail_writes(after);
        let mut known = pair(&net);
        for _ in 0..200 {
            if net.member(1).disk_full() {
                break;
            }
            known = pair(&net);
            net.step(1, Input::Propose { tag: 0, command: Command::default().encode_to_vec() });
            net.tick();
        }
        assert!(net.member(1).disk_full(), "write {after} never came");
        let reported = pair(&net);
        ahead += usize::from(reported.1 != net.member(1).state().hash());
        assert_eq!(reported, known, "write {after} failed");
        // Compare the values from the file. The failing write may have come after the commit.
        net.until("it is back", |net| !net.member(1).disk_full());
        assert!(pair(&net) == reported || pair(&net).0 > reported.0, "write {after} failed");
    }
    assert!(ahead > 0, "no write failed at the end of a round of writing the state");
}
