//! One SLO with a budget and alerts for each route.

use probity_core::alerting::{incidents, words};
use probity_core::slo::groups::GROUPS_MAX;

use super::*;

fn grouped() -> SloSpec {
    SloSpec { group_by: vec!["route".to_owned()], ..spec() }
}

/// Reads a step in which these routes fail.
fn fail(world: &mut World, routes: &[&str]) {
    let whole = next_step(world, &healthy);
    let own = counts(world, "web", whole.from_us, world.time_us, 30 * S, &broken);
    for route in routes {
        let label = ("route".to_owned(), (*route).to_owned());
        let group = Some(SloGroup { labels: [label].into() });
        commit(world, ObjectiveCounts { group, ..own.clone() });
    }
    commit(world, whole);
}

fn names(world: &World) -> Vec<&str> {
    slo::objectives_of(&world.state, "default", "web").map(|(slo, _)| &*slo.name).collect()
}

#[test]
fn each_group_pages_under_the_labels_of_its_slo_in_one_incident() {
    let mut world = healthy_world(grouped());

    fail(&mut world, &["/cart", "/Cart/"]);

    assert_eq!(names(&world), ["web", "web.route_cart", "web.route_cart-2"]);
    let pages = open(&world, "page-1h");
    assert_eq!((pages.len(), incidents::all(&world.state).len()), (2, 1));
    let page = pages.iter().find(|page| page.slo == "web.route_cart").expect("a page");
    let labels = ["slo", "slo_group", "route"].map(|name| &*page.labels[name]);
    assert_eq!(labels, ["web", "route_cart", "/cart"]);
    let summary = words::of(&world.state, page).summary;
    assert!(summary.starts_with("shop (route=/cart) is failing"), "{summary}");
}

#[test]
fn groups_follow_the_changes_of_their_slo() {
    let mut world = healthy_world(grouped());
    fail(&mut world, &["/cart"]);
    let page = open(&world, "page-1h")[0].id.clone();

    world.put(vec![named("web", SloSpec { target_ppm: 990_000, ..grouped() })]);
    assert_eq!(explain(&world, "web.route_cart").target_ppm, 990_000);
    assert_eq!(open(&world, "page-1h")[0].id, page);

    world.delete("SLO", "web");
    assert!(names(&world).is_empty() && open(&world, "page-1h").is_empty());
    world.put(vec![named("web", grouped())]);
    assert_eq!(explain(&world, "web.route_cart").window.bad, 3_000_000);

    world.put(vec![named("web", spec())]);
    assert_eq!((names(&world), open(&world, "page-1h").len()), (vec!["web"], 0));
}

#[test]
fn group_without_events_lacks_no_data_and_goes_after_a_window() {
    let mut world = healthy_world(SloSpec { window_us: HOUR as u64, ..grouped() });
    fail(&mut world, &["/old"]);

    live(&mut world, 50 * MINUTE, &healthy);
    assert_eq!(explain(&world, "web.route_old").source_error, None);
    live(&mut world, 3 * HOUR, &healthy);

    assert_eq!((names(&world), world.state.ledgers.len()), (vec!["web"], 1));
    assert!(world.state.episodes.iter().all(|e| e.resolved_at_us != 0 && e.rule != "no-data"));
}

#[test]
fn only_the_shared_group_is_added_above_the_limit() {
    let mut world = healthy_world(grouped());
    let counts = next_step(&mut world, &healthy);
    let numbered = (0..=GROUPS_MAX).map(|i| [("route".to_owned(), i.to_string())].into());
    let groups = numbered.map(|labels| SloGroup { labels }).chain([SloGroup::default()]);
    let all: Vec<_> =
        groups.map(|group| ObjectiveCounts { group: Some(group), ..counts.clone() }).collect();

    for part in all.chunks(100) {
        world.apply(Op::PutCounts(PutCounts { objectives: part.to_vec() }));
    }

    assert_eq!((names(&world).len(), names(&world)[1]), (GROUPS_MAX + 2, "web.other_groups"));
}

#[test]
fn group_keeps_a_value_whose_label_is_taken_or_that_is_not_ascii() {
    let mut world = healthy_world(SloSpec { group_by: vec!["service".to_owned()], ..spec() });
    let whole = next_step(&mut world, &broken);
    let group = Some(SloGroup { labels: [("service".to_owned(), "支付".to_owned())].into() });

    commit(&mut world, ObjectiveCounts { group, ..whole.clone() });
    commit(&mut world, whole);

    let pages = open(&world, "page-1h");
    let page = pages.iter().find(|page| page.slo == "web.service_u652fu4ed8").expect("a page");
    assert_eq!(["service", "exported_service"].map(|name| &*page.labels[name]), ["shop", "支付"]);
}
