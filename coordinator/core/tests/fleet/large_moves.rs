//! Tests that moving thousands of checks to other probers is split over several commands.

use std::collections::BTreeMap;

use probity_core::{State, apply, next_deadline};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::*;

/// The probers of each check.
fn all_runners(world: &World) -> BTreeMap<String, Vec<String>> {
    world.state.checks.iter().map(|c| (c.check.clone(), world.runners(&c.check))).collect()
}

/// A fleet of probers, and one probe with many targets.
///
/// `restarted` is a second copy of the state. It simulates a coordinator that restarts, and so
/// loses its caches, while checks are being moved. Both copies must still place the checks alike.
struct LargeFleet {
    world: World,
    restarted: State,
    targets: Vec<String>,
}

impl LargeFleet {
    fn new(probers: std::ops::Range<usize>) -> LargeFleet {
        let mut world = World::new();
        probers.for_each(|n| world.join(&format!("p{n:02}"), zone_of(n)));
        let targets = (0..3_500).map(|n| format!("t{n:04}")).collect();
        let mut fleet = LargeFleet { world, restarted: State::default(), targets };
        fleet.put_probe(Placement::default());
        fleet.world.pass(S);
        fleet
    }

    fn put_probe(&mut self, placement: Placement) {
        let targets: Vec<(&str, &str)> =
            self.targets.iter().map(|n| (n.as_str(), "127.0.0.1:1")).collect();
        self.world.put(vec![probe_with("many", 60 * S, placement, &targets)]);
    }

    fn runners(&self) -> BTreeMap<String, Vec<String>> {
        all_runners(&self.world)
    }

    /// Adds these probers to the fleet in a single command.
    fn join(&mut self, probers: std::ops::Range<usize>) {
        let hellos = probers.map(|n| ProberHello {
            name: format!("p{n:02}"),
            labels: [("zone".to_owned(), zone_of(n).to_owned())].into(),
            ..ProberHello::default()
        });
        let joined = hellos.map(|hello| ProberJoined { hello: Some(hello) }).collect();
        self.world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
    }

    /// Simulates a coordinator's restart: rebuilds `restarted` from the encoded records of
    /// `world.state`.
    fn restart(&mut self) {
        self.restarted = State::default();
        for (table, key, value) in self.world.state.rows() {
            self.restarted.load(table, &key, &value).expect("a row");
        }
    }

    /// Applies ticks until the placement pass is finished. Asserts that no single tick moves many
    /// checks.
    fn finish_pass(&mut self, what: &str) {
        let due_at_once = |world: &World| next_deadline(&world.state) == Some(world.state.now());
        assert!(due_at_once(&self.world), "{what}: one command is not enough");
        for _ in 0..100 {
            if !due_at_once(&self.world) {
                break;
            }
            let before = self.runners();
            self.world.time_us += 1_000;
            self.world.apply(Op::Tick(Tick {}));
            self.repeat_last_command();
            assert!(
                self.world.state.rows().eq(self.restarted.rows()),
                "{what}: a restarted replica has another state"
            );
            let after = self.runners();
            let moved = after.iter().filter(|(check, runners)| before[*check] != **runners).count();
            assert!(moved <= 1_100, "{what}: one command moved {moved} checks");
        }
    }

    fn repeat_last_command(&mut self) {
        let last = self.world.log.last().expect("a command");
        apply(&mut self.restarted, self.world.index, last);
    }
}

fn zone_of(prober: usize) -> &'static str {
    ["a", "b", "c"][prober % 3]
}

#[test]
fn large_moves_are_split_over_several_commands() {
    let mut fleet = LargeFleet::new(0..9);
    let placed = fleet.runners().values().map(Vec::len).sum::<usize>();
    assert_eq!(placed, 3 * 3_500, "every check has three probers");

    fleet.world.leave(&["p00", "p01", "p02", "p03", "p04", "p05"]);
    // Other commands do not continue the pass, because one raft step can contain hundreds of them.
    let begun = fleet.runners();
    fleet.world.apply(Op::AcceptRows(AcceptRows::default()));
    assert_eq!(fleet.runners(), begun);
    fleet.restart();
    fleet.finish_pass("a loss");
    assert_eq!(fleet.runners(), LargeFleet::new(6..9).runners());

    // More probers join while the checks are still being placed.
    for some in [9..14, 14..60, 60..63] {
        fleet.join(some);
    }
    fleet.restart();
    fleet.finish_pass("newcomers");
    assert_eq!(fleet.runners(), LargeFleet::new(6..63).runners());
    assert!(fleet.world.state.rows().all(|(table, ..)| table != 72), "the pass must be finished");

    // No prober leaves or joins, but each check now wants more probers.
    fleet.put_probe(Placement { count: 5, ..Placement::default() });
    fleet.restart();
    fleet.finish_pass("a larger count");
    assert!(fleet.runners().values().all(|runners| runners.len() == 5));

    // Compares one newcomer, on a replica that has restarted and on one that has not.
    fleet.restart();
    fleet.join(63..64);
    fleet.repeat_last_command();
    fleet.finish_pass("one more");
    assert!(fleet.runners().values().any(|runners| runners.contains(&"p63".to_owned())));

    // Ten probers leave and return before their checks are examined. They must wait.
    fleet.world.leave(&["p20", "p21", "p22", "p23", "p24", "p25", "p26", "p27", "p28", "p29"]);
    for n in 20..30 {
        fleet.world.join(&format!("p{n}"), zone_of(n));
    }
    fleet.restart();
    fleet.finish_pass("a flap");
    let flapped = |name: &String| ("p20"..="p29").contains(&name.as_str());
    assert!(
        fleet.runners().values().all(|r| r.len() == 5 && !r.iter().any(flapped)),
        "returned probers must wait first"
    );
}
