//! The core keeps the paths that probers report, and alerts name their changes and their loss.

use probity_core::LAST_RELEASE_VERSION;
use probity_core::checks::paths;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

const WAY: &str = "default/way";

fn way(host: &str) -> Resource {
    let trace = Some(TraceOptions { alone: true, ..TraceOptions::default() });
    let icmp = IcmpCheck { host: host.to_owned(), trace, ..IcmpCheck::default() };
    site("way", |spec| spec.kind = Some(CheckKind { kind: Some(Kind::Icmp(icmp)) }))
}

fn hop(number: u32, last: u8) -> PathHop {
    PathHop::new(number, [192, 0, 2, last].into())
}

fn through(router: u8, at_us: i64) -> Option<TracedPath> {
    Some(TracedPath { hops: vec![hop(1, 1), hop(3, router), hop(4, 99)], at_us })
}

fn reroute(world: &World) -> PathReport {
    let after = through(17, world.time_us);
    let change = PathChange { before: through(5, 1), after: after.clone(), prober: String::new() };
    PathReport { path: after, change: Some(change), loss: None }
}

fn report(world: &mut World, check: &str, prober: &str, report: PathReport) {
    let a = world.open(check, prober).expect("it runs");
    let row = world.next_row(prober, a.id, a.next_n, &[]);
    world.rows(vec![ReportRow { path: Some(Box::new(report)), ..row }]);
}

fn events(world: &World) -> Vec<&str> {
    let own = world.state.events.iter().filter(|event| event.kind == "path");
    own.map(|event| event.message.as_str()).collect()
}

fn description(world: &World) -> String {
    let episode = world.state.episodes.iter().next().expect("an alert");
    world.texts(episode)["description"].clone()
}

#[test]
fn change_is_one_event_for_a_zone_and_notifies_no_one() {
    let mut places = Places::healthy(&["ams-1", "ams-2"], vec![way("192.0.2.99")]);

    for prober in places.world.runners(WAY) {
        let change = reroute(&places.world);
        report(&mut places.world, WAY, &prober, change);
    }

    assert_eq!(places.run(60), NOTHING);
    let expected = "default/way: the path from ams has changed to 192.0.2.1 → * → 192.0.2.17 → \
                    192.0.2.99; before: 192.0.2.1 → * → 192.0.2.5 → 192.0.2.99";
    assert_eq!(events(&places.world), [expected]);
}

#[test]
fn edit_keeps_the_changes_and_drops_the_path() {
    let mut places = Places::healthy(&["ams"], vec![way("192.0.2.99")]);
    for _ in 0..6 {
        let change = reroute(&places.world);
        report(&mut places.world, WAY, "ams", change);
    }

    places.world.put(vec![way("192.0.2.98")]);

    let check = places.world.state.checks.get(WAY).expect("a check");
    let (_, known) = paths::all(check).next().expect("a zone");
    assert_eq!(known.changes.len(), 4);
    assert_eq!(known.path, None);
}

#[test]
fn nothing_is_stored_for_other_probes_invalid_hops_or_before_the_upgrade() {
    for (name, world, probe, last_hop) in [
        ("other probe", World::new(), site("way", |_| {}), 4),
        ("invalid hop", World::new(), way("192.0.2.99"), 65),
        ("last release", World::at_version(LAST_RELEASE_VERSION), way("192.0.2.99"), 4),
    ] {
        let mut world = Places::of(world, &["ams"], vec![probe]).world;
        let mut change = reroute(&world);
        change.path.get_or_insert_default().hops[2].number = last_hop;

        report(&mut world, WAY, "ams", change);

        assert_eq!(world.state.checks.get(WAY).expect("a check").paths, None, "{name}");
        assert_eq!(events(&world), NOTHING, "{name}");
    }
}

#[test]
fn alert_names_the_change_and_a_recent_origin_of_the_loss() {
    let mut places = Places::healthy(&["ams"], vec![way("192.0.2.99")]);
    let change = reroute(&places.world);
    report(&mut places.world, WAY, "ams", change);
    places.set("", "way", Reason::IcmpLoss);
    places.run(60);
    let text = description(&places.world);
    assert!(text.contains("Changed: the path from ams has used 192.0.2.17 since "), "{text}");

    for (last_clean, expected) in [
        (Some(hop(2, 2)), "at hop 3 (192.0.2.17)."),
        (Some(hop(1, 1)), "between hop 1 (192.0.2.1) and hop 3 (192.0.2.17)."),
        (None, "at or before hop 3 (192.0.2.17)."),
    ] {
        let at_us = places.world.time_us;
        let loss = Some(LossOrigin { at_us, last_clean, first_lossy: Some(hop(3, 17)) });
        report(&mut places.world, WAY, "ams", PathReport { loss, ..PathReport::default() });

        let text = description(&places.world);
        assert!(text.contains(&format!("Finding: The loss begins {expected}")), "{text}");
    }

    places.run(16 * 60);
    let text = description(&places.world);
    assert!(!text.contains("The loss begins"), "{text}");
}
