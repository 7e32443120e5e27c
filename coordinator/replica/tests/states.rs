//! Members compare their states, and a member that differs repairs itself.

use probity_core::{COMMAND_VERSION, number_key, state_differences};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_replica::{Comparison, HandoverReason};

use crate::common::*;

fn upgrade(net: &mut Net) {
    raise_to(net, COMMAND_VERSION);
}

fn raise_to(net: &mut Net, version: u32) {
    for id in net.members.keys().copied().collect::<Vec<_>>() {
        let member = MemberRecord { max_command_version: version, ..record(id, &format!("c{id}")) };
        net.change(Op::PutMember(PutMember { member: Some(member) })).expect("stored");
    }
    net.change(Op::SetClusterVersion(SetClusterVersion { version })).expect("raised");
}

/// Lets a busy cluster work, and commits the leader's findings as its driver would.
fn work(net: &mut Net, seconds: usize) {
    for _ in 0..seconds {
        net.time_us += 1_000_000;
        // These fail during a change of leader.
        let _ = net.change(Op::SetHalt(SetHalt { reason: net.time_us.to_string() }));
        net.ticks(20);
        if let Some(news) = net.leader().and_then(|id| net.member(id).comparison_news()) {
            let _ = net.change(Op::StatesCompared(news));
        }
    }
}

fn aligned(ids: &[u64]) -> Net {
    let mut net = Net::formed(ids);
    net.fill(60);
    upgrade(&mut net);
    work(&mut net, 12);
    assert_eq!(net.member(1).state().meta().unaligned_members, [0; 0]);
    net
}

/// Changes one record of a member, removes another, and adds a third.
fn damage(net: &mut Net, id: u64) {
    net.members.get_mut(&id).expect("it runs").damage_state(|state| {
        state.meta_mut().cluster_name = format!("damaged on {id}");
        state.audit.remove(&number_key(3)).expect("an audit record");
        state.annotations.put(AnnotationRecord { sequence: id, ..AnnotationRecord::default() });
    });
}

fn names(net: &Net) -> Vec<String> {
    net.members.values().map(|m| m.state().meta().cluster_name.clone()).collect()
}

fn paged_about(net: &Net) -> Vec<String> {
    let leader = net.member(net.leader().expect("a leader"));
    leader.state().episodes.iter().map(|episode| episode.labels["member"].clone()).collect()
}

#[test]
fn routine_entries_are_saved_rarely_and_at_the_same_index_on_all_members() {
    let mut net = Net::with(probity_replica::Config::default(), &[1, 2, 3]);
    upgrade(&mut net);
    work(&mut net, 12);
    let mut saved = std::collections::BTreeSet::new();
    let hashed = |net: &Net| [1, 2, 3].map(|id| net.member(id).status().hashed);

    for second in 0..250 {
        net.time_us += 1_000_000;
        net.change(Op::Tick(Tick {})).expect("committed");
        net.ticks(20);
        saved.extend((second >= 10).then(|| hashed(&net)));
    }

    assert_eq!(saved.len(), 1 + 2, "two more saves in four minutes: {saved:?}");
    assert!(saved.iter().all(|[a, b, c]| a == b && b == c), "{saved:?}");
}

#[test]
fn member_in_the_minority_pages_and_repairs_itself_on_disk_too() {
    for is_leader in [false, true] {
        let mut net = aligned(&[1, 2, 3]);
        let leader = net.leader().expect("a leader");
        let damaged = if is_leader { leader } else { leader % 3 + 1 };
        damage(&mut net, damaged);
        work(&mut net, 20);

        assert_eq!(names(&net), ["", "", ""]);
        assert_eq!(paged_about(&net), [format!("c{damaged}")]);
        assert_eq!(state_differences::of_member(net.member(leader).state(), damaged), None);
        let handed_over =
            net.handovers.iter().any(|(_, h)| h.reason == HandoverReason::StateDiffers);
        assert_eq!(handed_over, is_leader);
        net.crash(damaged);
        net.start(damaged).expect("it opens");
        work(&mut net, 2);
        net.assert_equal();
    }
}

#[test]
fn members_without_a_majority_page_and_keep_their_states() {
    let mut net = aligned(&[1, 2, 3]);
    damage(&mut net, 1);
    damage(&mut net, 2);
    work(&mut net, 30);

    assert_eq!(names(&net), ["damaged on 1", "damaged on 2", ""]);
    assert_eq!(paged_about(&net), ["c1", "c2", "c3"]);
    let comparisons = net.member(3).status().comparisons;
    assert!(matches!(comparisons[&3], Comparison::NoMajority { .. }), "{comparisons:?}");
    net.write("the cluster still works");
}

#[test]
fn upgrade_gives_every_member_the_state_of_the_leader_without_a_page() {
    let mut net = Net::formed(&[1, 2, 3]);
    net.fill(60);
    (1..=3).for_each(|id| damage(&mut net, id));
    work(&mut net, 12);
    assert_eq!(net.member(1).status().comparisons.len(), 0, "version 1 compares nothing");
    let leader = net.leader().expect("a leader");
    let absent = leader % 3 + 1;
    net.members.get_mut(&absent).expect("it runs").flush().expect("written");
    net.isolate(absent, true);

    upgrade(&mut net);
    work(&mut net, 20);
    assert_eq!(net.member(leader).state().meta().unaligned_members, [absent]);
    net.isolate(absent, false);
    work(&mut net, 20);

    assert_eq!(names(&net), vec![format!("damaged on {leader}"); 3]);
    assert_eq!(net.member(leader).state().meta().unaligned_members, [0; 0]);
    assert_eq!(paged_about(&net), [""; 0]);
    net.assert_equal();
}

#[test]
fn states_are_not_compared_while_the_last_release_may_run() {
    let (mut net, version) = (Net::formed(&[1, 2, 3]), probity_core::LAST_RELEASE_VERSION);
    raise_to(&mut net, version);
    work(&mut net, 12);
    let comparisons = net.member(1).status().comparisons;
    assert!(comparisons.is_empty(), "{comparisons:?}");
}
