//! When the alerts of SLOs on metrics fire and resolve, and what they say.

use probity_core::alerting::outage::{self, Status};
use probity_core::alerting::{incidents, words};

use super::*;

const STEP: i64 = 30 * S;

/// How long it takes until `is_done` holds.
fn time_until(world: &mut World, traffic: Traffic, is_done: impl Fn(&World) -> bool) -> i64 {
    let start_us = world.time_us;
    while !is_done(world) {
        assert!(world.time_us - start_us < 3 * HOUR, "it never happens");
        live(world, STEP, traffic);
    }
    world.time_us - start_us
}

fn state_of(world: &World, rule: &str) -> AlertState {
    let alert = world.state.alerts.get(&format!("default/web/{rule}"));
    alert.map_or(AlertState::Inactive, |alert| alert.state())
}

fn summary(world: &World, rule: &str) -> String {
    words::of(&world.state, episode(world, rule).expect("an episode")).summary
}

/// The SRE workbook, chapter 5: a rule fires after (1 - SLO) / error ratio x window x burn rate,
/// and stops when the errors have left its short window.
#[test]
fn detection_and_reset_times_are_those_of_the_workbook() {
    let cases = [
        (999_000, 100, "page-1h", 52, 300),
        (995_000, 100, "page-1h", 260, 300),
        (990_000, 100, "page-1h", 519, 300),
        (999_000, 15, "page-1h", 346, 300),
        (999_000, 2, "page-1h", 2_592, 300),
        (999_000, 15, "page-6h", 864, 1_800),
    ];
    for (target_ppm, percent, rule, fires_s, short_s) in cases {
        let mut world = healthy_world(SloSpec { target_ppm, ..spec() });
        let is_firing = |world: &World| state_of(world, rule) == AlertState::Firing;
        let errors = |_| (100 - percent, percent);

        let fired_us = time_until(&mut world, &errors, is_firing);
        live(&mut world, 30 * MINUTE, &errors);
        let reset_us = time_until(&mut world, &healthy, |world| !is_firing(world));

        let case = format!("{rule} at {target_ppm} with {percent} %");
        assert!((0..=STEP).contains(&(fired_us - fires_s * S)), "{case}: fired after {fired_us}");
        let rate = if rule == "page-1h" { 14.4 } else { 6.0 };
        let firing_ratio = rate * f64::from(1_000_000 - target_ppm) / 1e4 / percent as f64;
        let reset_s = (f64::from(short_s) * (1.0 - firing_ratio)) as i64;
        assert!((reset_us - reset_s * S).abs() <= STEP + S, "{case}: reset after {reset_us}");
    }
}

#[test]
fn outage_is_dated_by_its_points_despite_background_errors() {
    // A single error each 100 s is a tenth of the budget.
    let noise = |at_us: i64| if at_us % (100 * S) == 0 { (99, 1) } else { (100, 0) };
    let mut world = world_with(spec());
    read_past(&mut world, "web", &noise);
    live(&mut world, 10 * MINUTE, &noise);
    let start_us = world.time_us;

    live(&mut world, 2 * MINUTE, &broken);
    assert_eq!(summary(&world, "page-1h"), "shop is failing: 100 % of events in the last 2 min");
    live(&mut world, 8 * MINUTE, &broken);
    live(&mut world, 3 * HOUR, &noise);

    for rule in ["page-1h", "page-6h", "ticket-3d"] {
        let outage = outage::of(&world.state, episode(&world, rule).expect(rule)).expect(rule);
        assert_eq!((outage.start_us, outage.length_us()), (start_us, 10 * MINUTE as u64), "{rule}");
    }
    assert!(summary(&world, "ticket-3d").starts_with("shop, budget recovering"));
    assert_eq!(incidents::all(&world.state).len(), 1);

    let second_us = floor(world.time_us, STEP);
    live(&mut world, 10 * MINUTE, &broken);
    let renewed = world.state.episodes.iter().filter(|e| e.rule == "ticket-3d");
    let mut starts: Vec<_> = renewed.filter_map(|e| Some(e.outage?.first_us)).collect();
    starts.sort_unstable();
    assert_eq!(starts, [start_us, second_us]);
}

#[test]
fn hours_of_rare_errors_are_not_part_of_the_outage_after_them() {
    let mut world = world_with(spec());
    let start_us = floor(world.time_us, STEP) - 10 * MINUTE;
    let traffic = |at_us: i64| match start_us - at_us {
        before_us if before_us <= 0 => (0, 1),
        before_us if before_us < 5 * HOUR && before_us % (15 * MINUTE) == 0 => (0, 1),
        _ => (1, 0),
    };

    read_past(&mut world, "web", &traffic);
    live(&mut world, 2 * MINUTE, &traffic);

    for rule in ["page-1h", "page-6h", "ticket-3d"] {
        let outage = outage::of(&world.state, episode(&world, rule).expect(rule)).expect(rule);
        assert_eq!(outage.start_us, start_us, "{rule}");
    }
}

#[test]
fn second_outage_under_a_firing_alert_is_kept_apart() {
    let mut world = healthy_world(spec());
    for traffic in [&broken as Traffic, &healthy, &healthy, &broken, &healthy] {
        live(&mut world, 10 * MINUTE, traffic);
    }
    let outage = outage::of(&world.state, episode(&world, "ticket-3d").expect("a ticket"));
    let outage = outage.expect("an outage");
    assert_eq!(outage.start_us, world.time_us - 20 * MINUTE);
    assert_eq!((outage.length_text().as_str(), incidents::all(&world.state).len()), ("10 min", 2));
}

#[test]
fn scattered_errors_of_a_small_service_are_one_outage() {
    // One request each 10 s, and each 20th fails.
    let small = |at_us: i64| (u64::from(at_us % (10 * S) == 0), 0);
    let flaky = |at_us: i64| if at_us % (200 * S) == 0 { (0, 1) } else { small(at_us) };
    let mut world = world_with(spec());
    read_past(&mut world, "web", &small);

    live(&mut world, 2 * HOUR, &flaky);

    let outage = outage::of(&world.state, episode(&world, "page-6h").expect("a page"));
    let outage = outage.expect("an outage");
    assert_eq!((outage.status, outage.recurrences), (Status::Failing, 0));
    assert!(outage.length_us() > 110 * MINUTE as u64, "{outage:?}");
}

#[test]
fn silent_source_is_no_data_and_resolves_nothing() {
    let mut world = healthy_world(spec());
    live(&mut world, 3 * MINUTE, &broken);
    let failed = counts(&world, "web", 0, 0, STEP, &healthy);
    commit(&mut world, ObjectiveCounts { error: "connection refused".to_owned(), ..failed });

    world.pass(2 * HOUR);

    assert_eq!(state_of(&world, "page-1h"), AlertState::Firing);
    assert!(summary(&world, "page-1h").starts_with("the state of shop is unknown"));
    assert_eq!(summary(&world, "no-data"), "SLO web has no data: connection refused");

    read_new(&mut world, "web", &healthy);
    assert_eq!(state_of(&world, "page-1h"), AlertState::Inactive);
    assert_eq!(state_of(&world, "no-data"), AlertState::Inactive);
}

#[test]
fn leader_that_reads_nothing_is_no_data_too() {
    let mut world = healthy_world(spec());
    world.pass(8 * MINUTE);
    assert_eq!(state_of(&world, "no-data"), AlertState::Firing);
}

#[test]
fn service_without_traffic_neither_pages_nor_lacks_data() {
    let mut world = world_with(spec());
    read_past(&mut world, "web", &|_| (0, 0));
    live(&mut world, 20 * MINUTE, &|_| (0, 0));
    assert!(world.state.episodes.is_empty());
    assert_eq!(slo::budget_spent_ppm(&world.state, "default", "web"), Some(0));
}

#[test]
fn window_that_is_partly_read_does_not_page() {
    let mut world = world_with(spec());
    let until_us = floor(world.time_us, STEP);
    let newest = counts(&world, "web", until_us - STEP, until_us, STEP, &|_| (90, 10));
    commit(&mut world, newest);
    assert!(world.state.episodes.is_empty());
}

#[test]
fn forecast_is_the_moment_at_which_the_budget_is_gone() {
    let mut world = healthy_world(spec());
    live(&mut world, 3 * MINUTE, &broken);
    let gone_us = slo::budget_gone_at_us(&world.state, "default", "web").expect("a forecast");

    time_until(&mut world, &broken, |world| explain(world, "web").spent_ppm >= 1_000_000);

    assert!((0..=STEP).contains(&(world.time_us - gone_us)), "{}", world.time_us - gone_us);
}

#[test]
fn maintenance_that_went_well_does_not_page_afterwards() {
    for (broken_for_us, pages) in [(4 * MINUTE, false), (8 * MINUTE, true)] {
        let mut world = healthy_world(spec());
        let (names, end_us) = (vec!["web".to_owned()], world.time_us + 5 * MINUTE);
        let work =
            MaintenanceSpec { names, end_us, suppress_notifications: true, ..Default::default() };
        let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
        world.put(vec![
            resource("Maintenance", "work", Spec::Maintenance(work)),
            resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())),
            resource("Route", "all", Spec::Route(route)),
        ]);

        live(&mut world, broken_for_us, &broken);
        live(&mut world, 20 * MINUTE, &healthy);

        assert_eq!(world.state.outbox.iter().any(|row| row.offered), pages, "{broken_for_us}");
    }
}
