//! Tests maintenance windows, which begin and end by themselves. A window can hold back
//! notifications, exclude runs from the budget report, or pause probing. Runs that are already
//! counted never change afterwards.

use probity_core::admission::Change;
use probity_core::alerting::outbox;
use probity_core::bounds::{self, PLANNED_MAX};
use probity_core::maintenance::{self, Selected};
use probity_core::unplanned;
use probity_core::{account, slo};
use probity_proto::v1::command::Op;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const WEB: &str = "default/web";

fn spec() -> MaintenanceSpec {
    MaintenanceSpec { names: vec!["web".to_owned()], ..MaintenanceSpec::default() }
}

fn maintenance(name: &str, spec: MaintenanceSpec) -> Resource {
    resource("Maintenance", name, Spec::Maintenance(spec))
}

/// A maintenance that begins at once.
fn lasting(name: &str, duration_us: i64, spec: MaintenanceSpec) -> Resource {
    maintenance(name, MaintenanceSpec { duration_us: duration_us as u64, ..spec })
}

fn excluding() -> MaintenanceSpec {
    MaintenanceSpec { exclude_budget: true, ..spec() }
}

fn pausing() -> MaintenanceSpec {
    MaintenanceSpec { pause_probing: true, ..spec() }
}

/// A cluster with one prober, a probe that runs each second, and its SLO.
fn world() -> World {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", S), slo("web", "web", 0)]);
    world
}

/// Advances the clock one second at a time. The prober reports `reason` as the outcome of every
/// run.
fn run(world: &mut World, seconds: i64, reason: Reason) {
    for _ in 0..seconds {
        world.pass(S);
        if world.open(WEB, "p0").is_some() {
            world.report(WEB, "p0", reason);
        }
    }
}

/// Counts bad runs in three ways. Returns how many the budget report includes, how many it excludes
/// because of maintenance, and how many the alert rules see.
fn bad(world: &World) -> (u64, u64, u64) {
    let explain = slo::explain(&world.state, "default", "web").expect("an SLO");
    let all = slo::window_counts(&world.state, "default", "web").expect("an SLO");
    (explain.window.bad, explain.excluded, all.bad)
}

fn phases(world: &World, name: &str) -> Vec<MaintenancePhase> {
    let prefix = format!("default/{name}/");
    world.state.maintenance_windows.prefix(&prefix).map(|w| w.phase()).collect()
}

fn plan(world: &mut World, name: &str, new_schedule: bool, windows: &[(i64, i64)]) {
    let generation = world
        .state
        .resources
        .get(&format!("Maintenance/default/{name}"))
        .map_or(0, |r| r.generation);
    let windows = windows.iter().map(|&(start_us, end_us)| TimeWindow { start_us, end_us });
    let plan = MaintenancePlan {
        namespace: "default".to_owned(),
        name: name.to_owned(),
        generation,
        windows: windows.collect(),
        new_schedule,
    };
    world.apply(Op::PlanMaintenance(PlanMaintenance { plans: vec![plan] }));
}

fn end(world: &mut World, name: &str) -> command_result::Result {
    world.apply(Op::EndMaintenance(EndMaintenance {
        namespace: "default".to_owned(),
        name: name.to_owned(),
    }))
}

#[test]
fn excluded_runs_do_not_spend_the_budget_but_still_burn() {
    let mut world = world();
    run(&mut world, 10, Reason::Good);
    world.put(vec![lasting("patch", 10 * S, excluding())]);
    run(&mut world, 10, Reason::ConnectRefused);
    let during = bad(&world);

    run(&mut world, 3, Reason::ConnectRefused);

    assert!(during.0 <= 1 && during.1 >= 9, "{during:?}");
    let after = bad(&world);
    assert_eq!(after.0 + after.1, after.2, "each bad run is counted once: {after:?}");
    assert!((2..=4).contains(&after.0), "the runs after the window spend the budget: {after:?}");
    assert!(slo::budget_spent_ppm(&world.state, "default", "web") > Some(0));
}

#[test]
fn late_reports_are_excluded_by_the_time_of_their_slots() {
    let mut world = world();
    run(&mut world, 10, Reason::Good);
    world.put(vec![lasting("patch", 10 * S, excluding())]);
    // The prober is cut off, and reports an hour later what happened in the window and after it.
    let a = world.open(WEB, "p0").expect("assigned");
    world.pass(HOUR);
    world.delete("Maintenance", "patch");

    let row = world.next_row("p0", a.id, a.next_n, &[(20, Reason::ConnectRefused)]);
    world.rows(vec![row]);

    let (counted, excluded, all) = bad(&world);
    assert_eq!((counted + excluded, all), (20, 20));
    assert!((9..=11).contains(&excluded), "the window had ten slots: {excluded}");
}

#[test]
fn overlapping_maintenances_exclude_each_run_once() {
    let mut world = world();
    let everything =
        MaintenanceSpec { names: vec!["*".to_owned()], exclude_budget: true, ..spec() };
    world.put(vec![lasting("one", 10 * S, excluding()), lasting("two", 15 * S, everything)]);

    run(&mut world, 12, Reason::ConnectRefused);

    let (counted, excluded, all) = bad(&world);
    assert_eq!((counted, excluded), (0, all));
}

#[test]
fn paused_probe_has_no_planned_runs_and_continues_by_itself() {
    let mut world = world();
    run(&mut world, 10, Reason::ConnectRefused);
    assert_eq!(world.verdict(WEB), Verdict::Down);
    world.put(vec![lasting("patch", 60 * S, pausing())]);
    let before = world.account();

    world.pass(59 * S);

    assert_eq!(world.runners(WEB), [""; 0]);
    assert_eq!(world.verdict(WEB), Verdict::Unknown, "a paused probe is not down");
    let during = world.account();
    assert_eq!((during.planned, during.unexplained), (before.planned, 0));
    // A prober that joins does not get the paused check.
    world.join("p1", "b");
    world.pass(S / 2);
    assert_eq!(world.runners(WEB), [""; 0]);

    world.pass(2 * S);
    assert_eq!(world.runners(WEB), ["p0", "p1"]);
    run(&mut world, 5, Reason::Good);
    let after = account::total(&world.state, world.state.now());
    assert!(after.planned > during.planned && after.unexplained == 0, "{after:?}");
}

#[test]
fn firing_alert_survives_a_pause() {
    let mut world = world();
    run(&mut world, 900, Reason::ConnectRefused);
    let firing = |world: &World| {
        let alerts = world.state.alerts.iter().filter(|a| a.state() == AlertState::Firing);
        alerts.map(|a| a.rule.clone()).collect::<Vec<_>>()
    };
    assert!(firing(&world).contains(&"page-1h".to_owned()), "{:?}", firing(&world));

    // The pause is longer than the short window, so there is no data in it afterwards.
    world.put(vec![lasting("patch", HOUR, pausing())]);
    world.pass(HOUR + S);

    let paused = firing(&world);
    assert!(paused.contains(&"page-1h".to_owned()), "missing data resolved it: {paused:?}");
    assert!(!paused.contains(&"no-data".to_owned()), "a pause is planned: {paused:?}");
    run(&mut world, 60, Reason::Good);
    assert!(!firing(&world).contains(&"page-1h".to_owned()), "good runs resolve it");
}

/// Whether the notification of the alert `page-1h` is held back, and whether that notification is
/// due.
fn notification(world: &World) -> (bool, bool) {
    let mut rows = world.state.outbox.iter().filter(|row| row.episode.contains("/page-1h#"));
    let row = rows.next().expect("a notification");
    (row.suppressed, outbox::due(row, world.state.now()))
}

#[test]
fn notification_is_held_back_until_the_last_maintenance_ends() {
    let mut world = world();
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    world.put(vec![
        resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())),
        resource("Route", "all", Spec::Route(route)),
    ]);
    let suppressing = || MaintenanceSpec { suppress_notifications: true, ..spec() };
    let everything = MaintenanceSpec { names: vec!["*".to_owned()], ..suppressing() };
    world.put(vec![lasting("one", HOUR, suppressing()), lasting("two", 2 * HOUR, everything)]);

    run(&mut world, 1_000, Reason::ConnectRefused);
    assert_eq!(notification(&world), (true, false));

    end(&mut world, "one");
    assert_eq!(notification(&world), (true, false), "the other maintenance still runs");
    run(&mut world, 2 * HOUR / S - 1_002, Reason::ConnectRefused);
    assert_eq!(notification(&world), (true, false));
    run(&mut world, 4, Reason::ConnectRefused);
    assert_eq!(notification(&world), (false, true));
}

#[test]
fn alert_names_the_maintenance_during_which_it_fired() {
    let mut world = world();
    let other = MaintenanceSpec { names: vec!["other".to_owned()], ..spec() };
    let own = MaintenanceSpec { reason: "CHG-1".to_owned(), ..spec() };
    world.put(vec![lasting("elsewhere", HOUR, other), lasting("patch", HOUR, own)]);

    run(&mut world, 1_000, Reason::ConnectRefused);

    let text = &world.texts(world.state.episodes.iter().next().expect("an alert"))["description"];
    assert!(text.contains("maintenance patch ran when this alert fired (CHG-1)"), "{text}");
}

#[test]
fn maintenance_selects_by_name_and_labels() {
    let labelled = |mut resource: Resource, team: &str| {
        resource.labels = [("team".to_owned(), team.to_owned())].into();
        resource
    };
    let mut world = world();
    world.put(vec![
        labelled(probe("pay", S), "payments"),
        labelled(probe("card", S), "payments"),
        slo("pay", "pay", 0),
        labelled(slo("shop", "web", 0), "payments"),
    ]);
    let team = |names: &[&str]| MaintenanceSpec {
        names: names.iter().map(|name| (*name).to_owned()).collect(),
        selector: Some(Selector {
            match_labels: [("team".to_owned(), "payments".to_owned())].into(),
        }),
        ..MaintenanceSpec::default()
    };
    for (spec, probes, slos) in [
        (spec(), 1, 2),
        (team(&[]), 2, 2),
        (team(&["pay", "web"]), 1, 1),
        (MaintenanceSpec { names: vec!["*".to_owned()], ..spec() }, 3, 3),
        (MaintenanceSpec { names: vec!["other".to_owned()], ..spec() }, 0, 0),
    ] {
        let new = maintenance("m", spec.clone());
        let found = maintenance::selected(&world.state, &Change::default(), &new);
        assert_eq!(found, Selected { probes, slos }, "{spec:?}");
    }
}

#[test]
fn planned_windows_begin_and_end_without_a_leader_in_between() {
    let mut world = world();
    run(&mut world, 5, Reason::Good);
    let recurring = MaintenanceSpec { cron: "0 2 * * *".to_owned(), ..excluding() };
    world.put(vec![maintenance("nightly", recurring)]);
    let needed = unplanned(&world.state, 10);
    assert!(needed.len() == 1 && needed[0].new_schedule, "{needed:?}");
    let at = |hours: i64| world.time_us + hours * HOUR;
    let windows = [(at(2), at(3)), (at(26), at(27)), (at(50), at(51))];
    plan(&mut world, "nightly", true, &windows);
    assert!(unplanned(&world.state, 10).is_empty());
    let a = world.open(WEB, "p0").expect("assigned");

    // The cluster has no leader for six hours, while the prober continues.
    world.time_us += 6 * HOUR;
    let slots = (6 * 3_600) as u32;
    let row = world.next_row("p0", a.id, a.next_n, &[(slots, Reason::ConnectRefused)]);
    world.rows(vec![row]);

    let (_, excluded, all) = bad(&world);
    assert_eq!(all, u64::from(slots));
    assert_eq!(excluded, 3_600, "the window of that time is known");
    use MaintenancePhase::{Over, Planned};
    assert_eq!(phases(&world, "nightly"), [Over, Planned, Planned]);
    world.pass(21 * HOUR);
    let more = unplanned(&world.state, 10);
    assert!(more.len() == 1 && !more[0].new_schedule, "{more:?}");
}

#[test]
fn new_plan_decides_about_the_present_window_and_a_later_one_does_not() {
    let mut world = world();
    let recurring = |cron: &str| MaintenanceSpec { cron: cron.to_owned(), ..pausing() };
    let now = world.time_us;
    let later = |hours: i64| (now + hours * HOUR, now + hours * HOUR + 10 * S);
    world.put(vec![maintenance("m", recurring("a"))]);

    plan(&mut world, "m", true, &[(now - HOUR, now + HOUR), later(24), later(48)]);
    assert_eq!(world.runners(WEB), [""; 0], "the present window begins");
    end(&mut world, "m");
    assert_eq!(world.runners(WEB), ["p0"]);
    plan(&mut world, "m", false, &[(now - HOUR, now + HOUR), later(24), later(48)]);
    assert_eq!(world.runners(WEB), ["p0"], "a person has ended this window");

    // A changed schedule is planned anew. Its present window begins, and ends with the next change.
    world.put(vec![maintenance("m", recurring("b"))]);
    plan(&mut world, "m", true, &[(now - HOUR, now + HOUR), later(24), later(48)]);
    assert_eq!(world.runners(WEB), [""; 0]);
    world.put(vec![maintenance("m", recurring("c"))]);
    assert_eq!(world.runners(WEB), [""; 0], "it continues until the leader has planned");
    plan(&mut world, "m", true, &[later(24), later(48)]);
    assert_eq!(world.runners(WEB), ["p0"]);
}

#[test]
fn change_of_a_running_maintenance_does_not_change_the_past() {
    let mut world = world();
    run(&mut world, 1, Reason::Good);
    world.put(vec![lasting("patch", 60 * S, excluding())]);
    run(&mut world, 10, Reason::ConnectRefused);
    let before = bad(&world);

    world.put(vec![lasting("patch", 60 * S, pausing())]);
    assert_eq!(world.runners(WEB), [""; 0], "the new switches hold at once");
    world.pass(S);
    let after = bad(&world);

    assert!(before.1 >= 9, "{before:?}");
    assert_eq!(after.1, before.1);
    use MaintenancePhase::{Over, Running};
    assert_eq!(phases(&world, "patch"), [Over, Running]);
}

#[test]
fn ended_maintenance_stays_visible_for_a_week() {
    let mut world = world();
    world.put(vec![lasting("patch", HOUR, pausing())]);
    assert_eq!(
        world.state.resources.get("Maintenance/default/patch").expect("there").created_by,
        "ops"
    );
    world.pass(S);

    let ended = end(&mut world, "patch");
    assert!(matches!(ended, command_result::Result::Applied(_)), "{ended:?}");
    assert_eq!(world.runners(WEB), ["p0"], "probing begins again at once");
    let last = world.state.audit.iter().last().expect("a record");
    assert_eq!((last.action.as_str(), last.subject.as_str()), ("end", "Maintenance/patch"));
    let again = end(&mut world, "patch");
    assert!(matches!(again, command_result::Result::Refused(_)), "{again:?}");

    // Changing the `reason` does not restart the maintenance.
    let reason = MaintenanceSpec { reason: "CHG-1".to_owned(), ..pausing() };
    world.put(vec![lasting("patch", HOUR, reason)]);
    assert_eq!(world.runners(WEB), ["p0"]);
    world.time_us += 6 * 24 * HOUR;
    world.apply(Op::Tick(Tick {}));
    assert!(world.state.resources.get("Maintenance/default/patch").is_some());
    world.time_us += 2 * 24 * HOUR;
    world.apply(Op::Tick(Tick {}));
    assert!(world.state.resources.get("Maintenance/default/patch").is_none());
    assert!(world.state.maintenance_windows.is_empty());
}

#[test]
fn window_in_the_past_changes_nothing_and_is_removed_later() {
    let mut world = world();
    run(&mut world, 10, Reason::ConnectRefused);
    let (start_us, end_us) = (world.time_us - HOUR, world.time_us - S);

    world.put(vec![maintenance("old", MaintenanceSpec { start_us, end_us, ..excluding() })]);
    run(&mut world, 1, Reason::ConnectRefused);

    assert_eq!(bad(&world).1, 0, "a maintenance does not rewrite the past");
    assert_eq!(phases(&world, "old"), [MaintenancePhase::Over]);
}

#[test]
fn number_of_maintenances_and_of_planned_windows_is_limited() {
    let mut world = world();
    let many = |from: usize, to: usize| -> Vec<Resource> {
        (from..to)
            .map(|i| {
                maintenance(&format!("m{i}"), MaintenanceSpec { cron: "x".to_owned(), ..spec() })
            })
            .collect()
    };
    let limit = bounds::NAMESPACE_MAINTENANCES_MAX;
    world.put(many(0, limit));
    let problems = probity_core::admission::problems(&world.state, &many(limit, limit + 1), &[]);
    assert!(
        problems.len() == 1 && problems[0].message.contains("already has 500 maintenances"),
        "{problems:?}"
    );
    assert_eq!(probity_core::admission::problems(&world.state, &many(0, 1), &[]), []);

    let windows = vec![TimeWindow::default(); PLANNED_MAX + 2];
    let plan = MaintenancePlan { windows, ..MaintenancePlan::default() };
    let refused = world.apply(Op::PlanMaintenance(PlanMaintenance { plans: vec![plan] }));
    assert!(matches!(refused, command_result::Result::Refused(_)), "{refused:?}");
}

#[test]
fn one_target_has_its_own_pause_hold_and_labels() {
    let mut list = crate::on_call::watched("web", "$(target.labels.team)", 0, &[]);
    let Some(Spec::Probe(probe)) = &mut list.spec else { unreachable!() };
    let target = |key: &str| Target {
        key: key.to_owned(),
        address: format!("{key}.test:1"),
        labels: [("team".to_owned(), key.to_uppercase())].into(),
    };
    probe.targets = ["a", "b", "c"].map(target).into();
    probe.interval_us = S as u64;
    let only = |key: &str, spec| {
        lasting(key, 600 * S, MaintenanceSpec { targets: vec![key.into()], ..spec })
    };
    let holding = MaintenanceSpec { suppress_notifications: true, ..spec() };
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![list]);

    world.put(vec![only("a", pausing()), only("b", holding)]);
    for _ in 0..10 {
        world.pass(S);
        for check in ["default/web/b", "default/web/c"] {
            world.report(check, "p0", Reason::ConnectRefused);
        }
    }

    assert!(world.open("default/web/a", "p0").is_none());
    let alerts = world.state.episodes.iter().map(|e| (e.labels["team"].as_str(), e.held));
    assert_eq!(Vec::from_iter(alerts), [("B", true), ("C", false)]);
}
