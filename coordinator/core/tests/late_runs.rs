//! Runs that are reported late are judged by the probers that could see the target at their time.

use probity_core::{Record, assign};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use prost::Message;

use crate::common::*;

const CHECK: &str = "default/web";
const OUTAGE: &[(u32, Reason)] = &[(10, Reason::Good), (12, Reason::ConnectRefused)];

/// Three probers see that `web` is up.
fn world() -> World {
    let mut world = world_without_runs();
    run(&mut world, 40, &["p0", "p1", "p2"]);
    world
}

fn world_without_runs() -> World {
    let mut world = World::new();
    ["p0", "p1", "p2"].iter().for_each(|name| world.join(name, name));
    let mut probe = probe("web", 5 * S);
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let condition = Some(probe_alert::Condition::DownForUs(20 * S as u64));
        spec.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
    }
    world.put(vec![probe]);
    world
}

/// Lets time pass, while these probers report good runs if they have the check.
fn run(world: &mut World, seconds: i64, probers: &[&str]) {
    for _ in 0..seconds / 5 {
        world.pass(5 * S);
        for prober in world.runners(CHECK).iter().filter(|name| probers.contains(&name.as_str())) {
            world.report(CHECK, prober, Reason::Good);
        }
    }
}

/// Reports the oldest assignment of a prober: `first`, and then `rest` for all further slots.
fn report_late(world: &mut World, prober: &str, first: &[(u32, Reason)], rest: Reason) {
    let mut all = assign::of_check(&world.state, CHECK);
    let a = all.find(|a| a.prober == prober).expect("an assignment").clone();
    drop(all);
    let slots = (assign::end_n(&a, world.time_us) - a.next_n) as u32;
    let outcomes = [first, &[(slots - first.iter().map(|(n, _)| n).sum::<u32>(), rest)]].concat();
    let row = world.next_row(prober, a.id, a.next_n, &outcomes);
    world.rows(vec![row]);
}

fn count_tickets(world: &World) -> usize {
    world.state.episodes.iter().filter(|e| e.labels["alertname"] == "ProbityPastOutage").count()
}

/// `p2` runs the check alone, and then loses the coordinators for three minutes.
fn with_lone_prober(mut world: World) -> World {
    world.leave(&["p0", "p1"]);
    run(&mut world, 70, &["p2"]);
    world.leave(&["p2"]);
    world.pass(180 * S);
    world
}

#[test]
fn outage_that_a_lone_prober_saw_is_reported_after_the_others_have_returned() {
    for (returned, away_s) in [(&["p0", "p1"][..], 10), (&["p0", "p1", "p3"], 120)] {
        let mut world = with_lone_prober(world());
        returned.iter().for_each(|name| world.join(name, name));
        run(&mut world, away_s, returned);
        world.join("p2", "p2");

        report_late(&mut world, "p2", OUTAGE, Reason::Good);

        assert_eq!(count_tickets(&world), 1, "{returned:?}");
        assert_eq!(world.state.episodes.iter().filter(|e| e.reported_late).count(), 1);
        for incident in probity_core::alerting::incidents::all(&world.state).values() {
            let outage = incident.outage(&world.state);
            let is_ticket = incident.own().any(|e| e.labels["alertname"] == "ProbityPastOutage");
            assert!(!is_ticket || outage.is_some_and(|o| o.good_us.is_some()), "{outage:?}");
        }
    }
}

#[test]
fn outage_that_ends_as_the_lone_prober_loses_the_check_is_reported() {
    let mut world = world_without_runs();
    ["p0", "p1", "p2"].iter().for_each(|name| world.join(name, "pool"));
    run(&mut world, 40, &["p0", "p1", "p2"]);
    let mut world = with_lone_prober(world);
    ["p0", "p1", "p3"].iter().for_each(|name| world.join(name, "pool"));
    run(&mut world, 120, &["p0", "p1", "p3"]);
    world.join("p2", "pool");

    report_late(&mut world, "p2", &[(10, Reason::Good)], Reason::ConnectRefused);

    assert_eq!(count_tickets(&world), 1);
}

#[test]
fn probers_that_were_off_with_the_coordinators_do_not_outvote_the_one_that_ran() {
    for (others, tickets) in [(Reason::ProberOff, 1), (Reason::Good, 0)] {
        for order in [["p0", "p1", "p2"], ["p2", "p1", "p0"]] {
            let mut world = world();
            world.time_us += 300 * S;

            for prober in order {
                match prober {
                    "p2" => report_late(&mut world, prober, OUTAGE, Reason::Good),
                    _ => report_late(&mut world, prober, &[], others),
                }
            }

            assert_eq!(count_tickets(&world), tickets, "{others:?} {order:?}");
        }
    }
}

#[test]
fn probers_that_never_return_do_not_outvote_the_one_that_ran() {
    let mut world = world();
    world.time_us += 300 * S;
    report_late(&mut world, "p2", OUTAGE, Reason::Good);
    assert_eq!(count_tickets(&world), 0);

    world.leave(&["p0", "p1"]);
    run(&mut world, 65, &["p2"]);

    assert_eq!(count_tickets(&world), 1);
}

#[test]
fn late_failure_of_one_prober_is_not_an_outage_if_the_others_saw_none() {
    let mut world = world();
    world.time_us += 300 * S;
    ["p0", "p1"].iter().for_each(|prober| report_late(&mut world, prober, &[], Reason::Good));
    world.join("p3", "p3");
    world.leave(&["p2"]);
    run(&mut world, 60, &["p0", "p1", "p3"]);
    world.join("p2", "p2");

    report_late(&mut world, "p2", OUTAGE, Reason::Good);

    assert_eq!(count_tickets(&world), 0);
}

#[test]
fn backlog_in_parts_gives_a_ticket_and_fires_only_if_its_rest_is_slow() {
    for (pause_us, fired) in [(S / 10, 0), (6 * S, 1)] {
        let mut world = world();
        world.leave(&["p0", "p1"]);
        run(&mut world, 90, &["p2"]);
        world.pass(50 * S);

        for (part, pause_us) in [((6, Reason::ConnectRefused), pause_us), ((1, Reason::Good), 0)] {
            let a = world.open(CHECK, "p2").expect("an assignment");
            let row = world.next_row("p2", a.id, a.next_n, &[part]);
            world.rows(vec![row]);
            world.pass(pause_us);
        }
        world.report(CHECK, "p2", Reason::Good);
        world.pass(S);

        let alerts = world.state.episodes.iter().filter(|e| e.rule == "down" && !e.reported_late);
        assert_eq!((alerts.count(), count_tickets(&world)), (fired, 1), "{pause_us} us");
    }
}

#[test]
fn runs_that_alternate_from_the_start_are_not_called_late() {
    let mut world = world_without_runs();

    for reason in [Reason::Good, Reason::ConnectRefused].repeat(10) {
        world.pass(5 * S);
        world.runners(CHECK).iter().for_each(|prober| world.report(CHECK, prober, reason));
    }

    let page = world.state.episodes.iter().find(|e| e.rule == "down").expect("a page");
    let summary = &world.texts(page)["summary"];
    assert!(summary.starts_with("web is failing"), "{summary}");
}

#[test]
fn game_day_does_not_pass_if_late_runs_would_have_fired_its_alert() {
    for (bad, result) in [(1, GameDayResult::Passed), (5, GameDayResult::Inconclusive)] {
        let mut stage = game_day::Stage::new();
        let steps = vec![game_day::step("cut", "db", 40)];
        stage.start(game_day::plan(steps, vec![game_day::never("shop/down")]));
        stage.play(2);
        stage.probers_report = false;
        stage.play(8);
        for prober in game_day::PROBERS {
            let world = &mut stage.world;
            let a = world.open("default/shop", prober).expect("an assignment").clone();
            let good = (assign::end_n(&a, world.time_us) - a.next_n) as u32 - bad;
            let outcomes = [(bad, Reason::ConnectRefused), (good, Reason::Good)];
            let row = world.next_row(prober, a.id, a.next_n, &outcomes);
            world.rows(vec![row]);
        }
        stage.probers_report = true;

        let day = stage.finish();

        assert_eq!(day.result(), result, "{:#?}", day.measured);
        assert_eq!(day.result_reason.contains("too late"), bad > 1, "{}", day.result_reason);
    }
}

#[test]
fn alert_is_archived_only_when_its_probers_owe_no_runs() {
    let mut world = world();
    for _ in 0..12 {
        world.pass(5 * S);
        world.report(CHECK, "p0", Reason::ConnectRefused);
        world.report(CHECK, "p1", Reason::ConnectRefused);
    }
    run(&mut world, 2_400, &["p0", "p1"]);
    let own = world.state.episodes.iter().find(|e| e.rule == "down").expect("an alert").clone();
    let stays_in_a_flood = |world: &mut World, numbers: std::ops::Range<u64>| {
        for number in numbers {
            let other = EpisodeRecord {
                id: format!("default/probe:other/down#{number}"),
                namespace: "default".to_owned(),
                slo: "probe:other".to_owned(),
                number,
                incident: number,
                resolved_at_us: world.time_us,
                ..EpisodeRecord::default()
            };
            let stored = other.encode_to_vec();
            world.state.load(EpisodeRecord::TABLE, &other.id, &stored).expect("an episode");
        }
        world.state.meta_mut().next_episode = 10_000;
        world.state.meta_mut().is_trim_due = true;
        run(world, 10, &["p0", "p1"]);
        world.state.episodes.get(&own.id).is_some()
    };

    assert!(stays_in_a_flood(&mut world, 1_000..1_510));
    report_late(&mut world, "p2", &[], Reason::Good);
    assert!(!stays_in_a_flood(&mut world, 2_000..2_010));
}

#[test]
fn late_runs_extend_the_outage_of_a_resolved_alert_at_both_ends() {
    let mut world = world_without_runs();
    let mut probe = world.state.resources.iter().find(|r| r.name == "web").expect("web").clone();
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        spec.verdict.get_or_insert_default().quorum = 1;
    }
    world.put(vec![probe]);
    run(&mut world, 40, &["p0", "p1", "p2"]);
    let silent_since_us = world.time_us;
    run(&mut world, 40, &["p0", "p1"]);
    for _ in 0..8 {
        world.pass(5 * S);
        world.report(CHECK, "p0", Reason::ConnectRefused);
        world.report(CHECK, "p1", Reason::Good);
    }
    run(&mut world, 100, &["p0", "p1"]);

    report_late(&mut world, "p2", &[(30, Reason::ConnectRefused)], Reason::Good);

    let episode = world.state.episodes.iter().find(|e| e.rule == "down").expect("an alert");
    let runs = episode.outage.expect("its runs");
    assert_eq!(runs.bad, 38, "{runs:?}");
    assert!(runs.first_us <= silent_since_us + 5 * S, "{runs:?}");
    assert!(runs.last_us >= silent_since_us + 140 * S, "{runs:?}");
}
