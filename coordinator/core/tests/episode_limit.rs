//! The limit of stored episodes costs history, but no message.

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;

const SITES: [&str; 3] = ["blog", "cart", "web"];
const ALERTS_PER_PROBE: usize = 4;
/// So many failing probes fill the list of episodes.
const FULL: usize = 500 / ALERTS_PER_PROBE;

/// A probe that rarely runs, and matches no route. A full namespace only trims itself, so the
/// probe shares that of the sites.
fn other_probe(number: usize) -> Resource {
    let mut probe = watched(&format!("other{number}"), "b", 1, &[]);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.interval_us = 600 * S as u64;
        let alert = |place| ProbeAlert { name: format!("down{place}"), ..spec.alerts[0].clone() };
        spec.alerts = (0..ALERTS_PER_PROBE).map(alert).collect();
    }
    probe
}

fn with_other_outages(route: RouteSpec, probes: usize) -> OnCall {
    let route = RouteSpec { r#match: labels(&[("team", "a")]), ..route };
    let mut on_call = OnCall::new(route, Vec::new());
    on_call.world.put((0..probes).map(other_probe).collect());
    on_call.broken = (0..probes).map(|number| format!("default/other{number}")).collect();
    for _ in 0..100 {
        on_call.world.pass(20 * S);
        on_call.run(1);
    }
    assert!(on_call.world.state.episodes.len() >= probes * ALERTS_PER_PROBE);
    on_call.world.put(SITES.map(|site| watched(site, "a", 10, &[])).into());
    on_call.run(10);
    on_call
}

fn fail(on_call: &mut OnCall, sites: &[&str], seconds: i64) -> Vec<String> {
    on_call.broken.retain(|check| check.starts_with("default/other"));
    on_call.broken.extend(sites.iter().map(|site| format!("default/{site}")));
    on_call.run(seconds)
}

fn assert_same_messages(story: &[(&[&str], i64)], expected: &str) {
    let [with_room, without] = [0, FULL].map(|probes| {
        let mut on_call = with_other_outages(to(&["pager", "chat", "hook"]), probes);
        let parts = story.iter().flat_map(|(sites, seconds)| fail(&mut on_call, sites, *seconds));
        parts.collect::<Vec<_>>()
    });
    assert!(with_room.iter().any(|message| message == expected), "{with_room:?}");
    assert_eq!(without, with_room);
}

#[test]
fn episode_that_ends_as_another_opens_is_resolved() {
    assert_same_messages(
        &[(&["web"], 80), (&[], 15), (&["web"], 40), (&[], 90)],
        "hook resolved web",
    );
}

#[test]
fn resolve_that_waits_for_another_outage_is_sent() {
    assert_same_messages(
        &[(&["blog", "web"], 80), (&["web"], 20), (&[], 5), (&["cart"], 60)],
        "chat resolved blog,web",
    );
}

#[test]
fn key_that_stays_open_does_not_keep_all_its_episodes() {
    let route = RouteSpec { group_by: names(&["team"]), ..to(&["pager"]) };
    let mut on_call = with_other_outages(route, FULL);
    fail(&mut on_call, &SITES, 20);
    fail(&mut on_call, &["web"], 90);

    fail(&mut on_call, &["web", "cart"], 20);

    let episodes = on_call.world.state.episodes.iter();
    let ended = episodes.filter(|e| e.resolved_at_us != 0);
    assert_eq!(ended.count(), 1);
}
