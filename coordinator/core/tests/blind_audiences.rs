//! Checks without recent results: who is told, how often, and who decides meanwhile (rule R17).

use probity_core::blindness;
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use crate::common::*;

const PROBERS: [&str; 3] = ["p0", "p1", "p2"];
const SHOP_IS_BLIND: &str = "shop ProbityBlind critical";
const NOTHING: [&str; 0] = [];

fn team_probe(name: &str, team: &str) -> Resource {
    let mut probe = probe(name, 5 * S);
    probe.labels.insert("team".to_owned(), team.to_owned());
    if let Some(Spec::Probe(spec)) = &mut probe.spec {
        let condition = Some(probe_alert::Condition::DownForUs(10 * S as u64));
        spec.alerts =
            vec![ProbeAlert { name: "down".into(), severity: "critical".into(), condition }];
    }
    probe
}

fn receiver(name: &str, kind: Receiver) -> Resource {
    resource(
        "Receiver",
        name,
        Spec::Receiver(ReceiverSpec { receiver: Some(kind), ..Default::default() }),
    )
}

fn team_route(team: &str) -> RouteSpec {
    let r#match = [("team".to_owned(), team.to_owned())].into();
    RouteSpec { r#match, receivers: vec![team.to_owned()], ..RouteSpec::default() }
}

/// The team `shop` has the probes `web` and `cart`, and the team `data` has `db`. All are up.
fn world() -> World {
    let mut world = World::new();
    PROBERS.iter().for_each(|name| world.join(name, name));
    for team in ["shop", "data"] {
        let route = resource("Route", team, Spec::Route(team_route(team)));
        world.put(vec![receiver(team, Receiver::Webhook(Default::default())), route]);
    }
    world.put(vec![
        team_probe("web", "shop"),
        team_probe("cart", "shop"),
        team_probe("db", "data"),
    ]);
    run(&mut world, 40, all_but(&[]));
    world
}

/// Lets time pass. `outcome` says what a prober reports about a probe, if anything.
fn run(world: &mut World, seconds: i64, outcome: impl Fn(&str, &str) -> Option<Reason>) {
    for _ in 0..seconds / 5 {
        world.pass(5 * S);
        for check in world.state.checks.iter().cloned().collect::<Vec<_>>() {
            for prober in world.runners(&check.check) {
                if let Some(reason) = outcome(&check.probe, &prober) {
                    world.report(&check.check, &prober, reason);
                }
            }
        }
    }
}

fn all_but(silent: &[&str]) -> impl Fn(&str, &str) -> Option<Reason> {
    move |probe, _| (!silent.contains(&probe)).then_some(Reason::Good)
}

fn only(probe: &str, reason: Reason) -> impl Fn(&str, &str) -> Option<Reason> {
    move |name, _| Some(if name == probe { reason } else { Reason::Good })
}

/// The receiver, the name and the severity of each open notification.
fn notified(world: &World) -> Vec<String> {
    let rows = world.state.outbox.iter().filter(|row| !row.resolved && !row.suppressed);
    let rows = rows.filter(|row| !row.resolve_follows);
    let line = |row: &OutboxRecord| {
        let labels = &world.state.episodes.get(&row.episode).expect("its episode").labels;
        format!("{} {} {}", row.receiver, labels["alertname"], labels["severity"])
    };
    rows.map(line).collect()
}

#[test]
fn team_hears_once_of_all_its_checks_without_results() {
    let mut world = world();

    run(&mut world, 50, all_but(&["web", "cart"]));
    assert_eq!(notified(&world), NOTHING);
    run(&mut world, 20, all_but(&["web", "cart"]));

    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
    assert_eq!(world.verdict("default/web"), Verdict::Unknown);
    run(&mut world, 600, all_but(&["web"]));
    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
    run(&mut world, 10, all_but(&[]));
    assert_eq!(notified(&world), NOTHING);
    assert_eq!(world.verdict("default/web"), Verdict::Up);
}

#[test]
fn lost_secret_pages_and_new_probe_without_its_secret_gives_a_ticket() {
    for (probe, expected) in [("web", SHOP_IS_BLIND), ("new", "shop ProbityBlind ticket")] {
        let mut world = world();
        world.put(vec![team_probe("new", "shop")]);

        run(&mut world, 75, only(probe, Reason::SecretMissing));

        assert_eq!(notified(&world), [expected]);
        let texts = world.texts(world.state.episodes.iter().next_back().expect("an episode"));
        assert!(texts["summary"].ends_with("(runs are missed: secret_missing)"), "{texts:?}");
        assert!(texts["description"].contains(&format!("an outage of {probe} ")), "{texts:?}");
    }
}

#[test]
fn first_suitable_prober_gets_time_for_a_result_before_a_page() {
    const TICKET: &str = "shop ProbityBlind ticket";
    for reports in [true, false] {
        let mut world = world();
        let mut waiting = team_probe("new", "shop");
        let Some(Spec::Probe(spec)) = &mut waiting.spec else { panic!("a probe") };
        spec.placement.get_or_insert_default().zones = vec!["moon".to_owned()];
        world.put(vec![waiting]);
        run(&mut world, 600, all_but(&[]));
        assert_eq!(notified(&world), [TICKET]);

        world.join("lunar", "moon");
        run(&mut world, 30, all_but(&["new"]));
        assert_eq!(notified(&world), [TICKET]);

        run(&mut world, 60, all_but(if reports { &[] } else { &["new"] }));
        assert_eq!(notified(&world).contains(&SHOP_IS_BLIND.to_owned()), !reports);
        assert_eq!(notified(&world).is_empty(), reports);
    }
}

#[test]
fn later_check_notifies_again_after_five_minutes_despite_an_acknowledgement() {
    let mut world = world();
    run(&mut world, 90, all_but(&["web"]));
    let alert = "fleet:to-shop/blind".to_owned();
    world.apply(Op::Acknowledge(Acknowledge {
        namespace: "default".into(),
        alert,
        ..Default::default()
    }));

    run(&mut world, 200, all_but(&["web", "cart"]));
    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
    run(&mut world, 100, all_but(&["web", "cart"]));

    assert_eq!(notified(&world), [SHOP_IS_BLIND; 2]);
    let own = world.state.episodes.prefix("default/fleet:to-shop");
    assert_eq!(own.map(|e| e.acknowledgement.is_some()).collect::<Vec<_>>(), [true, false]);
}

#[test]
fn silence_and_maintenance_hold_the_page_until_they_end() {
    let duration_us = 200 * S as u64;
    for is_silence in [true, false] {
        let mut world = world();
        if is_silence {
            let namespace = "default".to_owned();
            world.apply(Op::AddSilence(AddSilence {
                namespace,
                alert: "web".into(),
                duration_us,
                ..Default::default()
            }));
        } else {
            let names = vec!["web".to_owned()];
            let spec = MaintenanceSpec {
                names,
                duration_us,
                suppress_notifications: true,
                ..Default::default()
            };
            world.put(vec![resource("Maintenance", "m", Spec::Maintenance(spec))]);
        }

        run(&mut world, 190, all_but(&["web", "db"]));

        assert_eq!(notified(&world), ["data ProbityBlind critical"]);
        run(&mut world, 25, all_but(&["web"]));
        assert_eq!(notified(&world), [SHOP_IS_BLIND]);
    }
}

#[test]
fn receiver_of_several_routes_gets_one_page_and_the_teams_escalation_applies() {
    let mut world = world();
    let all = RouteSpec { receivers: vec!["shop".to_owned()], ..RouteSpec::default() };
    let escalate = vec![Escalation { after_us: 60 * S as u64, receivers: vec!["data".into()] }];
    let team = RouteSpec { escalate, ..team_route("shop") };
    world.put(vec![
        resource("Route", "all", Spec::Route(all)),
        resource("Route", "shop", Spec::Route(team)),
    ]);

    run(&mut world, 75, all_but(&["web"]));

    assert_eq!(notified(&world), ["shop ProbityBlind page"]);
    run(&mut world, 60, all_but(&["web"]));
    assert_eq!(notified(&world), ["data ProbityBlind page", "shop ProbityBlind page"]);
}

#[test]
fn alertmanager_gets_the_labels_by_which_it_finds_the_team() {
    let mut world = world();
    let all = RouteSpec { receivers: vec!["am".to_owned()], ..RouteSpec::default() };
    let am = receiver("am", Receiver::Alertmanager(Default::default()));
    world.put(vec![am, resource("Route", "all", Spec::Route(all))]);

    run(&mut world, 75, |_, _| None);

    let own = world.state.episodes.prefix("default/fleet:to-am");
    let mut teams: Vec<&String> = own.map(|episode| &episode.labels["team"]).collect();
    teams.sort();
    assert_eq!(teams, ["data", "shop"]);
}

#[test]
fn healthy_prober_decides_without_those_that_are_sick_or_have_no_results() {
    for (others, seconds) in
        [(Some(Reason::ProberSick), 20), (Some(Reason::SecretMissing), 75), (None, 75)]
    {
        let mut world = world();
        for prober in ["p1", "p2"] {
            world.sick(prober, others == Some(Reason::ProberSick));
        }

        let seen = only("web", Reason::ConnectRefused);
        run(
            &mut world,
            seconds,
            |probe, prober| if prober == "p0" { seen(probe, prober) } else { others },
        );

        assert_eq!(notified(&world), ["shop ProbityProbeDown critical"], "{others:?}");
    }
}

#[test]
fn restarts_and_flapping_probers_do_not_begin_the_wait_again() {
    let mut world = world();

    for term in 2..8 {
        world.time_us += 20 * S;
        world.apply(Op::LeaderStarted(LeaderStarted { member: 1, term, command_version: 0 }));
        world.leave(&PROBERS);
        PROBERS.iter().for_each(|name| world.join(name, name));
        run(&mut world, 15, all_but(&["web"]));
    }

    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
}

#[test]
fn heartbeat_stops_only_while_the_page_cannot_be_delivered() {
    let mut world = world();
    run(&mut world, 75, all_but(&["web"]));
    let episode = world.state.outbox.iter().next().expect("a page").episode.clone();

    for (delivered, stopped) in [(false, 1), (true, 0)] {
        let done = EffectDone {
            episode: episode.clone(),
            receiver: "shop".into(),
            revision: 1,
            delivered,
            at_us: world.time_us,
            ..Default::default()
        };
        world.apply(Op::EffectsDone(EffectsDone { done: vec![done] }));

        assert_eq!(blindness::paged(&world.state).count(), stopped);
    }
}

#[test]
fn outage_during_a_time_without_a_quorum_gets_one_ticket() {
    let mut world = world();
    world.time_us += 300 * S;
    let outcomes = [(10, Reason::Good), (8, Reason::ConnectRefused), (40, Reason::Good)];

    for prober in PROBERS {
        let a = world.open("default/web", prober).expect("assigned");
        let row = world.next_row(prober, a.id, a.next_n, &outcomes);
        world.rows(vec![row]);
    }

    assert_eq!(notified(&world), ["shop ProbityPastOutage ticket"]);
    run(&mut world, 920, all_but(&[]));
    assert_eq!(notified(&world), NOTHING);
}

#[test]
fn bad_runs_that_never_make_a_vote_leave_a_check_blind() {
    let mut world = world();

    for _ in 0..4 {
        world.leave(&PROBERS);
        world.pass(15 * S);
        world.join("p0", "p0");
        let a = world.open("default/web", "p0").expect("assigned");
        world.pass(10 * S);
        let row = world.next_row("p0", a.id, a.next_n, &[(1, Reason::ConnectRefused)]);
        world.rows(vec![row]);
    }

    assert!(blindness::is_blind(&world.state, "default/web"));
    assert!(notified(&world).contains(&SHOP_IS_BLIND.to_owned()));
}

#[test]
fn blindness_after_a_resolve_is_notified_as_soon_as_the_first() {
    let mut world = world();
    run(&mut world, 75, all_but(&["web"]));
    run(&mut world, 10, all_but(&["cart"]));
    assert_eq!(notified(&world), NOTHING);

    run(&mut world, 60, all_but(&["cart"]));

    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
}

#[test]
fn held_check_does_not_hide_in_the_page_of_another() {
    let mut world = world();
    world.apply(Op::AddSilence(AddSilence {
        namespace: "default".into(),
        alert: "web".into(),
        duration_us: 400 * S as u64,
        ..Default::default()
    }));

    run(&mut world, 415, all_but(&["web", "cart"]));

    assert_eq!(notified(&world), [SHOP_IS_BLIND; 2]);
}

#[test]
fn new_target_of_an_old_probe_pages_without_its_secret() {
    let mut world = world();
    let mut moved = probe_with("web", 5 * S, Placement::default(), &[("new", "127.0.0.1:2")]);
    let old = team_probe("web", "shop");
    moved.labels = old.labels;
    if let (Some(Spec::Probe(moved)), Some(Spec::Probe(old))) = (&mut moved.spec, old.spec) {
        moved.alerts = old.alerts;
    }
    world.put(vec![moved]);

    run(&mut world, 75, only("web", Reason::SecretMissing));

    assert_eq!(notified(&world), [SHOP_IS_BLIND]);
}

#[test]
fn outage_that_alertmanager_has_missed_gets_a_ticket_that_waits_for_it() {
    let mut world = world();
    world.put(vec![receiver("shop", Receiver::Alertmanager(Default::default()))]);
    let refuse_all = |world: &mut World| {
        let refusal = |row: &OutboxRecord| EffectDone {
            episode: row.episode.clone(),
            receiver: row.receiver.clone(),
            revision: row.revision,
            at_us: world.time_us,
            ..Default::default()
        };
        let done = world.state.outbox.iter().map(refusal).collect();
        world.apply(Op::EffectsDone(EffectsDone { done }));
    };
    run(&mut world, 30, only("web", Reason::ConnectRefused));
    refuse_all(&mut world);
    run(&mut world, 30, all_but(&[]));
    refuse_all(&mut world);

    run(&mut world, 1_000, all_but(&[]));

    let expected = ["shop ProbityPastOutage ticket", "data ProbityPageUndelivered ticket"];
    assert_eq!(notified(&world), expected);
}

#[test]
fn last_prober_to_see_a_recovery_is_not_sick() {
    let mut world = world();
    run(&mut world, 30, |_, _| Some(Reason::ConnectRefused));
    run(&mut world, 5, all_but(&[]));

    run(&mut world, 5, |_, prober| (prober != "p2").then_some(Reason::Good));

    assert_eq!(world.verdict("default/web"), Verdict::Up);
    assert!(world.state.probers.iter().all(|prober| !prober.sick));
}

#[test]
fn recurrence_after_missed_runs_begins_with_its_first_bad_run() {
    let mut world = world();
    // The first failure must be too short for the alert.
    let mut web = team_probe("web", "shop");
    if let Some(Spec::Probe(spec)) = &mut web.spec {
        spec.alerts[0].condition = Some(probe_alert::Condition::DownForUs(20 * S as u64));
    }
    world.put(vec![web]);
    let bad = Reason::ConnectRefused;
    run(&mut world, 10, only("web", bad));
    assert_eq!(notified(&world), NOTHING);
    world.time_us += 60 * S;

    for prober in PROBERS {
        let a = world.open("default/web", prober).expect("assigned");
        let outcomes = [(3, Reason::Good), (5, Reason::ProberOff), (4, bad)];
        let row = world.next_row(prober, a.id, a.next_n, &outcomes);
        world.rows(vec![row]);
    }
    run(&mut world, 5, only("web", bad));

    let mut episodes = world.state.episodes.prefix("default/probe:web/down");
    let page = episodes.find(|episode| episode.resolved_at_us == 0).expect("a page");
    assert!(world.time_us - page.began_at_us <= 26 * S, "{page:?}");
}

#[test]
fn new_probers_that_only_miss_runs_do_not_hold_up_a_page() {
    let mut world = world();
    world.leave(&PROBERS[1..]);
    PROBERS[1..].iter().for_each(|name| world.join(name, name));
    run(&mut world, 50, |probe, prober| match (probe, prober) {
        ("web", "p0") => Some(Reason::ConnectRefused),
        ("web", _) => Some(Reason::SecretMissing),
        _ => Some(Reason::Good),
    });

    assert_eq!(world.verdict("default/web"), Verdict::Down);
    assert_eq!(notified(&world).len(), 1);
}

#[test]
fn check_that_loses_its_secret_just_before_another_page_is_named_in_the_next() {
    for web in [Some(Reason::SecretMissing), None] {
        let mut world = world();
        run(&mut world, 25, |probe, _| if probe == "web" { web } else { Some(Reason::Good) });

        run(&mut world, 370, |probe, _| match probe {
            "web" => web,
            "cart" => Some(Reason::SecretMissing),
            _ => Some(Reason::Good),
        });

        assert_eq!(notified(&world), [SHOP_IS_BLIND; 2], "{web:?}");
        let last = world.state.episodes.prefix("default/fleet:to-shop").last();
        let texts = world.texts(last.expect("an episode"));
        assert!(texts["description"].contains("an outage of cart "), "{texts:?}");
    }
}

#[test]
fn check_that_is_blind_again_is_not_named_by_the_alert_that_it_left() {
    let mut world = world();
    run(&mut world, 70, all_but(&["web", "cart"]));
    run(&mut world, 10, all_but(&["web"]));
    run(&mut world, 80, all_but(&["web", "cart"]));

    let texts = world.texts(world.state.episodes.iter().next_back().expect("an episode"));

    assert!(texts["description"].contains("an outage of web would"), "{texts:?}");
}

#[test]
fn overload_with_a_result_now_and_then_pages_once() {
    for (afterwards, episodes, open) in [(Reason::Good, 1, 0), (Reason::SecretMissing, 2, 1)] {
        let mut world = world();
        for seconds in [80, 40, 40, 80, 80, 80] {
            run(&mut world, seconds, only("web", Reason::Overloaded));
            run(&mut world, 5, all_but(&[]));
            assert_eq!(notified(&world), [SHOP_IS_BLIND]);
        }

        run(&mut world, 80, only("web", afterwards));

        let to_shop = world.state.episodes.iter().filter(|e| e.slo.starts_with("fleet:to-shop"));
        assert_eq!((to_shop.count(), notified(&world).len()), (episodes, open));
    }
}

#[test]
fn registry_without_an_answer_is_only_a_ticket() {
    let mut world = world();

    run(&mut world, 90, only("web", Reason::RegistrationUnknown));

    assert_eq!(notified(&world), ["shop ProbityBlind ticket"]);
}
