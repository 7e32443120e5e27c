//! Copies of machines: a second process of a prober, and coordinators on old data.

use probity_core::fleet::{copies, lineage};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::game_day::{Stage, plan, step};
use crate::common::*;

fn firing(world: &World, rule: &str) -> Vec<EpisodeRecord> {
    let all = world.state.episodes.iter();
    all.filter(|episode| episode.rule == rule && episode.resolved_at_us == 0).cloned().collect()
}

fn with_a_report() -> World {
    let mut world = World::new();
    world.join("p", "a");
    world.put(vec![probe("web", S)]);
    world.pass(5 * S);
    world.report("default/web", "p", Reason::Good);
    world
}

/// The hello of a prober that has seen exactly what the state has.
fn level_hello(world: &World) -> ProberHello {
    let (spool_id, acknowledged) = world.spools.get("p").cloned().unwrap_or_default();
    ProberHello {
        name: "p".to_owned(),
        cluster_id: lineage::id(&world.state),
        fence: world.state.meta().fence,
        desired_revision: world.state.meta().desired_revision,
        spool_id,
        acknowledged,
        ..ProberHello::default()
    }
}

fn say(world: &mut World, hello: ProberHello) {
    let joined = vec![ProberJoined { hello: Some(hello) }];
    world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
}

fn show_later_fence(world: &mut World) {
    let hello = ProberHello { fence: u64::MAX, ..level_hello(world) };
    say(world, hello);
}

#[test]
fn only_a_prober_that_has_seen_more_of_this_cluster_causes_the_page() {
    let level = || level_hello(&with_a_report());
    for (hello, pages) in [
        (level(), 0),
        (ProberHello { fence: level().fence + 1, ..level() }, 1),
        (ProberHello { desired_revision: level().desired_revision + 1, ..level() }, 1),
        (ProberHello { acknowledged: level().acknowledged + 1, ..level() }, 1),
        (ProberHello { cluster_id: "c1+1".to_owned(), ..level() }, 1),
        (ProberHello { cluster_id: "c2".to_owned(), fence: 99, ..level() }, 0),
        (ProberHello { spool_id: "other".to_owned(), acknowledged: 99, ..level() }, 0),
    ] {
        let mut world = with_a_report();
        say(&mut world, hello.clone());
        assert_eq!(firing(&world, "went-back").len(), pages, "{hello:?}");
    }
}

#[test]
fn page_and_halt_last_until_the_repair_and_a_late_prober_renews_neither() {
    let mut world = with_a_report();
    let late = ProberHello { fence: 99, ..level_hello(&world) };
    show_later_fence(&mut world);
    let id = lineage::id(&world.state);
    world.pass(HOUR);
    show_later_fence(&mut world);

    assert_eq!(lineage::id(&world.state), id, "the probers start afresh only once");
    let texts = world.texts(&firing(&world, "went-back")[0]);
    assert!(texts["summary"].contains("`probity cluster repair`"), "{texts:?}");
    assert!(world.state.meta().halt.is_some());

    world.apply(Op::RepairCluster(RepairCluster {}));
    say(&mut world, late);

    assert_eq!(firing(&world, "went-back"), []);
    assert_eq!(world.state.meta().halt, None);
}

#[test]
fn repair_keeps_the_halt_of_a_person() {
    let mut world = World::new();
    world.apply(Op::SetHalt(SetHalt { reason: "sale".to_owned() }));
    world.apply(Op::RepairCluster(RepairCluster {}));
    assert!(world.state.meta().halt.is_some());
}

#[test]
fn each_return_to_one_copy_gets_other_ids() {
    let [first, second] = [S, 61 * S].map(|later_us| {
        let mut world = with_a_report();
        world.pass(later_us);
        show_later_fence(&mut world);
        firing(&world, "went-back")[0].number
    });
    assert!(first > 1_000_000 && second > first + 50_000, "{first}, {second}");
}

#[test]
fn fault_of_the_copy_is_not_ordered_again() {
    let mut stage = Stage::new();
    stage.start(plan(vec![step("one", "shop", 20)], Vec::new()));
    stage.play(3);
    let open = |world: &World| world.state.faults.iter().filter(|f| f.ended_at_us == 0).count();
    assert_eq!(open(&stage.world), 1);

    show_later_fence(&mut stage.world);

    assert_eq!(open(&stage.world), 0);
}

#[test]
fn ticket_names_both_hosts_and_the_working_one_keeps_the_name_while_it_lives() {
    let mut world = with_a_report();
    let copy =
        ProberCopy { prober: "p".into(), working: "10.0.0.1".into(), refused: "10.0.0.2".into() };

    world.apply(Op::ProberCopy(copy.clone()));

    let summary = &world.texts(&firing(&world, "copied")[0])["summary"];
    assert!(summary.contains(&copy.working) && summary.contains(&copy.refused), "{summary}");
    assert_eq!(copies::keeper(&world.state, "p", world.time_us + HOUR), Some(copy.working.clone()));
    world.leave(&["p"]);
    let after = |seconds| copies::keeper(&world.state, "p", world.time_us + seconds * S);
    assert_eq!(after(19), Some(copy.working.clone()), "a cut of both must not swap them");
    assert_eq!(after(21), None);
    world.apply(Op::ProberCopy(ProberCopy { refused: String::new(), ..copy }));
    assert_eq!(firing(&world, "copied"), []);
}

#[test]
fn alert_that_fires_in_the_copy_is_sent_once_more_under_a_new_id() {
    for is_noticed in [true, false] {
        let mut stage = Stage::new();
        stage.broken = Some("shop");
        stage.play(30);

        if is_noticed {
            show_later_fence(&mut stage.world);
            stage.play(15);
        }
        stage.world.apply(Op::RepairCluster(RepairCluster {}));
        stage.play(15);

        let id = &firing(&stage.world, "down")[0].id;
        let row = stage.world.state.outbox.iter().find(|row| row.episode == *id).expect("a row");
        assert_eq!((row.reminders, row.delivered_revision), (1, row.revision), "{row:?}");
        assert!(row.noticed_at_us > row.first_delivered_at_us, "{row:?}");
    }
}
