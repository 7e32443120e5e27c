//! Probers that stay silent, or that an operator removes.

use probity_core::alerting::words;
use probity_core::assign;
use probity_proto::v1::*;

use super::{WEB, three, three_in};
use crate::common::*;

const DAY: i64 = 24 * HOUR;

fn remove(world: &mut World, name: &str) -> Result<(), (RefusalCode, String)> {
    match world.apply(command::Op::RemoveProber(RemoveProber { name: name.to_owned() })) {
        command_result::Result::Applied(_) => Ok(()),
        command_result::Result::Refused(refused) => Err((refused.code(), refused.message)),
    }
}

fn silent_alerts(world: &World) -> Vec<(String, bool)> {
    let silent = world.state.episodes.iter().filter(|e| e.rule == "silent");
    silent.map(|e| (e.labels["prober"].clone(), e.resolved_at_us == 0)).collect()
}

#[test]
fn prober_silent_for_10_minutes_raises_one_alert() {
    let mut world = three();
    world.leave(&["p2"]);
    world.pass(599 * S);
    assert_eq!(silent_alerts(&world), [], "a reboot raises no alert");
    world.pass(2 * S);
    assert_eq!(silent_alerts(&world), [("p2".to_owned(), true)]);
    let episode = world.state.episodes.prefix("default/prober:").next().expect("one");
    assert_eq!(episode.labels["alertname"], "ProbityProberSilent");
    let summary = words::summary_at_firing(episode);
    assert!(summary.contains("prober p2 has been silent for 10 min"), "{summary}");
    world.pass(HOUR);
    assert_eq!(silent_alerts(&world).len(), 1, "one episode per silence");
    world.join("p2", "c");
    assert_eq!(silent_alerts(&world), [("p2".to_owned(), false)]);
}

#[test]
fn removed_prober_loses_its_open_slots() {
    let mut world = three();
    for _ in 0..3 {
        world.report(WEB, "p2", Reason::Good);
        world.pass(2 * S);
    }
    assert_eq!(remove(&mut world, "p9").expect_err("an unknown prober").0, RefusalCode::NotFound);
    let (code, message) = remove(&mut world, "p2").expect_err("the prober is alive");
    assert!(
        code == RefusalCode::Invalid && message.contains("is alive: stop it first"),
        "{message}"
    );
    world.leave(&["p2"]);
    world.pass(700 * S);
    let before = world.account();
    let owed = assign::of_prober(&world.state, "p2")
        .map(|a| assign::end_n(a, world.time_us) - a.next_n)
        .sum::<u64>();
    assert!(owed > 0);
    assert_eq!(remove(&mut world, "p2"), Ok(()));
    assert!(
        world.state.probers.get("p2").is_none()
            && assign::of_prober(&world.state, "p2").next().is_none()
    );
    assert_eq!(silent_alerts(&world), [("p2".to_owned(), false)]);
    let after = world.account();
    assert_eq!(
        (after.unexplained, after.planned, after.pending),
        (0, before.planned, before.pending - owed)
    );
    assert_eq!(after.missed[&(Reason::ProberLost as u32)], owed);
    assert!(
        world
            .state
            .audit
            .iter()
            .any(|a| a.action == "remove" && a.subject == "Prober/p2" && a.actor == "ops")
    );
    assert!(remove(&mut world, "p2").is_err(), "it was removed before");

    // The prober returns with its old spool. It never got the last acknowledgement, so it resends a
    // row. Its rows continue after the last accepted one, and each counts once.
    let (spool_id, sequence) = world.spools["p2"].clone();
    let hello = ProberHello {
        name: "p2".to_owned(),
        labels: [("zone".to_owned(), "c".to_owned())].into(),
        spool_id,
        cluster_id: "c1".to_owned(),
        acknowledged: sequence - 1,
        ..ProberHello::default()
    };
    world.apply(command::Op::FleetChange(FleetChange {
        joined: vec![ProberJoined { hello: Some(hello) }],
        ..FleetChange::default()
    }));
    assert_eq!(world.state.probers.get("p2").map(|p| p.last_sequence), Some(sequence));
    world.pass(60 * S);
    let good = world.account().good;
    let a = world.open(WEB, "p2").expect("it runs again");
    let row = world.next_row("p2", a.id, a.next_n, &[(5, Reason::Good)]);
    world.rows(vec![row.clone(), row]);
    assert_eq!(world.account().good, good + 5);
}

/// After the only suitable prober is removed, no prober runs the check and its verdict is unknown.
#[test]
fn removed_prober_has_no_vote() {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", S)]);
    world.pass(10 * S);
    world.report(WEB, "p0", Reason::Good);
    world.leave(&["p0"]);
    world.pass(60 * S);
    assert_eq!(remove(&mut world, "p0"), Ok(()));
    assert_eq!((world.runners(WEB).len(), world.verdict(WEB)), (0, Verdict::Unknown));
    world.join("p1", "a");
    world.pass(S);
    assert_eq!(world.runners(WEB), ["p1"]);
}

#[test]
fn record_of_a_silent_prober_is_dropped_after_a_week() {
    let mut world = three();
    world.leave(&["p2"]);
    world.delete("Probe", "web");
    for _ in 0..6 {
        world.pass(DAY);
        assert!(world.state.probers.get("p2").is_some());
    }
    world.pass(DAY + S);
    assert!(world.state.probers.get("p2").is_none() && world.state.probers.get("p1").is_some());
    assert_eq!(silent_alerts(&world), [("p2".to_owned(), false)]);

    // The record stays while slots are open. This prober is the only one for its check, so its
    // assignment stays open.
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", HOUR)]);
    world.pass(2 * HOUR);
    world.leave(&["p0"]);
    world.pass(9 * DAY);
    assert!(world.state.probers.get("p0").is_some());
    world.delete("Probe", "web");
    world.join("p1", "a");
    world.pass(3 * DAY);
    assert!(world.state.probers.get("p0").is_none(), "tried again each day");
}

#[test]
fn ticket_of_a_silent_zone_stays_open_until_the_zone_has_a_prober() {
    let mut world = three_in(["a", "a", "b"]);
    world.leave(&["p2"]);
    world.delete("Probe", "web");
    (0..10).for_each(|_| world.pass(DAY));
    assert_eq!(silent_alerts(&world), [("p2".to_owned(), true)]);

    world.join("p3", "b");
    world.pass(DAY + S);

    let episode = world.state.episodes.prefix("default/prober:").next().expect("a ticket");
    let heading = words::of(&world.state, episode).heading;
    assert_eq!(heading, "ENDED: prober p2 was removed while it was still silent");
}
