//! Tests the desired set of a prober. A prober that applies the changes since its last revision
//! must end up with the full set.

use std::collections::BTreeMap;

use probity_core::State;
use probity_core::desired::{
    CHANGES_KEPT, Touched, desired_set, desired_since, is_news, touched_since,
};
use probity_proto::v1::*;

use crate::common::*;

/// A prober that follows the desired set and does nothing else.
#[derive(Default)]
struct Follower {
    revision: u64,
    assignments: BTreeMap<u64, AssignmentSpec>,
    /// How many times the prober received the full desired set.
    full_sets: usize,
}

impl Follower {
    fn follow(&mut self, state: &State, prober: &str) {
        if !is_news(state, prober, self.revision) {
            return;
        }
        let set = desired_since(state, prober, self.revision, 0);
        if set.base_revision == 0 {
            self.full_sets += 1;
            self.assignments.clear();
        } else {
            assert_eq!(set.base_revision, self.revision);
        }
        self.assignments.extend(set.assignments.into_iter().map(|a| (a.id, a)));
        set.removed.iter().for_each(|id| drop(self.assignments.remove(id)));
        self.revision = set.revision;
    }

    fn assert_complete(&self, state: &State, prober: &str) {
        let (wanted, _) = desired_set(state, prober, 0);
        // The prober tracks the progress of an assignment itself, so `next_n` is not compared.
        let plain = |a: &AssignmentSpec| AssignmentSpec { next_n: 0, ..a.clone() };
        assert_eq!(
            self.assignments.values().map(plain).collect::<Vec<_>>(),
            wanted.iter().map(plain).collect::<Vec<_>>()
        );
    }
}

fn fleet(world: &mut World) {
    for (name, zone) in [("p0", "a"), ("p1", "b"), ("p2", "c"), ("p3", "a")] {
        world.join(name, zone);
    }
}

#[test]
fn changes_add_up_to_the_full_set() {
    let mut world = World::new();
    fleet(&mut world);
    let mut follower = Follower::default();
    // `follower` follows each step, `rarely` only every third.
    let mut rarely = Follower::default();
    let mut step = |world: &mut World, n: usize| {
        follower.follow(&world.state, "p1");
        follower.assert_complete(&world.state, "p1");
        if n.is_multiple_of(3) {
            rarely.follow(&world.state, "p1");
            rarely.assert_complete(&world.state, "p1");
        }
        (follower.full_sets, rarely.full_sets)
    };
    world.put((0..20).map(|i| probe(&format!("c{i}"), S)).collect());
    step(&mut world, 0);
    world.pass(5 * S);
    world.put(vec![probe("c3", 2 * S), probe("new", S)]);
    step(&mut world, 1);
    world.leave(&["p0"]);
    step(&mut world, 2);
    world.delete("Probe", "c4");
    step(&mut world, 3);
    world.join("p0", "a");
    world.pass(31 * S);
    step(&mut world, 4);
    // Ended assignments disappear once all their slots are accounted for.
    for check in ["default/c3", "default/c5"] {
        world.report(check, "p1", Reason::Good);
    }
    world.leave(&["p2", "p3"]);
    step(&mut world, 5);
    // Slots that are never reported are given up, all in one tick.
    world.time_us += 26 * HOUR;
    world.apply(command::Op::Tick(Tick {}));
    assert_eq!(step(&mut world, 6), (1, 1), "only the first set is a full one");
}

#[test]
fn only_probers_with_changes_are_woken() {
    let mut world = World::new();
    fleet(&mut world);
    let only = |zone: &str| Placement {
        selector: Some(Selector { match_labels: [("zone".to_owned(), zone.to_owned())].into() }),
        ..Placement::default()
    };
    world.put(vec![probe_with("b", S, only("b"), &[("", "127.0.0.1:1")])]);
    let before = world.state.meta().desired_revision;
    world.put(vec![probe_with("c", S, only("c"), &[("", "127.0.0.1:1")])]);
    assert_eq!(touched_since(&world.state, before), Touched::These(vec!["p2".to_owned()]));
    assert!(is_news(&world.state, "p2", before) && !is_news(&world.state, "p1", before));
    // A repeated hello changes nothing.
    let before = world.state.meta().desired_revision;
    world.join("p1", "b");
    assert_eq!(world.state.meta().desired_revision, before);
    world.apply(command::Op::LeaderStarted(LeaderStarted {
        member: 2,
        term: 2,
        command_version: 0,
    }));
    assert_eq!(touched_since(&world.state, before), Touched::Everybody);
    let set = desired_since(&world.state, "p1", before, 0);
    assert_eq!(
        (set.base_revision, set.assignments.len(), set.fence),
        (before, 0, world.index),
        "the new fence, and no assignment again"
    );
}

#[test]
fn unknown_or_old_revision_gets_the_full_set() {
    let mut world = World::new();
    fleet(&mut world);
    world.put(vec![probe("web", S)]);
    let first = world.state.meta().desired_revision;
    for future in [first + 1, u64::MAX] {
        assert_eq!(
            desired_since(&world.state, "p1", future, 0).base_revision,
            0,
            "a revision that this cluster never had"
        );
    }
    // A member that restarted knows the state, but not the changes that led to it.
    let mut restarted = State::new();
    for (table, key, value) in world.state.rows() {
        restarted.load(table, &key, &value).expect("a row");
    }
    let mut follower = Follower { revision: first - 1, ..Follower::default() };
    follower.follow(&restarted, "p1");
    follower.assert_complete(&restarted, "p1");
    assert_eq!(desired_since(&restarted, "p1", first - 1, 0).base_revision, 0);
    assert!(
        !is_news(&restarted, "p1", first),
        "the same revision has the same content on each member"
    );
    // Makes more changes than are kept: each target ends one assignment and starts another.
    let targets: Vec<(String, &str)> =
        (0..CHANGES_KEPT / 2 + 1).map(|i| (format!("t{i}"), "127.0.0.1:1")).collect();
    let targets: Vec<(&str, &str)> =
        targets.iter().map(|(key, address)| (key.as_str(), *address)).collect();
    for interval_us in [S, 2 * S] {
        let only = Selector { match_labels: [("zone".to_owned(), "b".to_owned())].into() };
        world.put(vec![probe_with(
            "many",
            interval_us,
            Placement { selector: Some(only), ..Placement::default() },
            &targets,
        )]);
    }
    assert_eq!(desired_since(&world.state, "p1", first, 0).base_revision, 0);
}

#[test]
fn deleted_prober_is_forgotten_and_gets_the_full_set_when_it_returns() {
    let mut world = World::new();
    fleet(&mut world);
    let before = world.state.meta().desired_revision;
    world.put(vec![probe("web", S)]);
    let mut follower = Follower::default();
    follower.follow(&world.state, "p1");
    world.leave(&["p1"]);
    world.pass(10 * S);

    world.apply(command::Op::RemoveProber(RemoveProber { name: "p1".to_owned() }));

    let Touched::These(known) = touched_since(&world.state, before) else { panic!("everybody") };
    assert!(!known.contains(&"p1".to_owned()), "{known:?}");
    world.join("p1", "b");
    world.pass(120 * S);
    follower.follow(&world.state, "p1");
    follower.assert_complete(&world.state, "p1");
    assert_eq!(follower.full_sets, 2);
}
