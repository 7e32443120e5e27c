//! Commands and journeys: where they run, that slow and missed runs page, and their drills.

use probity_core::admission::Change;
use probity_core::desired::desired_set;
use probity_core::placement::explain_unplaceable;
use probity_core::{drills, runner_notes};
use probity_proto::slots::Schedule;
use probity_proto::v1::command::Op;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{drill_mode, runner};

use crate::common::*;

const BUY: &str = "default/buy";
/// What a site does if a host fails in a mode: the reason of the run.
type Site<'a> = &'a mut dyn FnMut(&str, DrillMode) -> Reason;

fn journey(name: &str, interval_s: i64, allow_drills: bool) -> Resource {
    let Some(Spec::Probe(mut spec)) = probe(name, interval_s * S).spec else { unreachable!() };
    let journey = "shop/buy.spec.ts".to_owned();
    let check =
        BrowserCheck { journey, wait_us: spec.interval_us, allow_drills, ..Default::default() };
    spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Browser(check)) });
    spec.timeout_us = 27 * S as u64;
    let condition = Some(probe_alert::Condition::DownForUs(60 * S as u64));
    spec.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
    resource("Probe", name, Spec::Probe(spec))
}

/// Lets a prober offer the project `shop` to a namespace. Without one, its runner is dead.
fn offer(world: &mut World, prober: &str, namespace: Option<&str>, digest: &str) {
    let able = |name: &str| Capability { name: name.into(), available: true, ..Default::default() };
    let mut capabilities = vec![able(drill_mode::CAPABILITY)];
    capabilities.push(Capability { available: namespace.is_some(), ..able(runner::CAPABILITY) });
    capabilities.extend(namespace.map(|namespace| {
        let offer =
            RunnerOffer { namespaces: vec![namespace.into()], digest: digest.into(), runs_max: 1 };
        Capability { offer: Some(offer), ..able("journey/shop") }
    }));
    let labels = [("zone".to_owned(), prober.to_owned())].into();
    let hello =
        Some(ProberHello { name: prober.into(), labels, capabilities, ..Default::default() });
    let joined = vec![ProberJoined { hello }];
    world.apply(Op::FleetChange(FleetChange { joined, ..FleetChange::default() }));
    world.pass(S);
}

/// Three probers, of which `a` and `b` have the project.
fn fleet(probe: Resource) -> World {
    let mut world = World::new();
    ["a", "b", "c"].into_iter().for_each(|name| world.join(name, name));
    offer(&mut world, "a", Some("default"), "1");
    offer(&mut world, "b", Some("*"), "1");
    let receiver = Some(receiver_spec::Receiver::Webhook(WebhookReceiver::default()));
    let receiver = Spec::Receiver(ReceiverSpec { receiver, ..ReceiverSpec::default() });
    let route = Spec::Route(RouteSpec { receivers: vec!["pager".into()], ..RouteSpec::default() });
    world.put(vec![
        probe,
        resource("Receiver", "pager", receiver),
        resource("Route", "all", route),
    ]);
    world
}

/// Lets time pass. Each run is reported `late_s` after its slot.
fn play(world: &mut World, seconds: i64, late_s: i64, site: Site<'_>) {
    for _ in 0..seconds {
        world.pass(S);
        for prober in ["a", "b", "c"] {
            for a in desired_set(&world.state, prober, 0).0 {
                let schedule = Schedule { interval_us: a.interval_us, phase_us: a.phase_us };
                let due_us = schedule.due(a.next_n);
                if due_us + late_s * S > world.time_us || (1..=due_us).contains(&a.until_us) {
                    continue;
                }
                let spec = a.spec.expect("a check");
                let host = runner::browser(spec.kind.as_ref()).map_or("", |c| &c.failing_host);
                let reason = site(host, spec.drill_mode());
                let mut row = world.next_row(prober, a.id, a.next_n, &[(1, reason)]);
                let hosts = vec!["shop".into(), "ads".into()];
                let journey =
                    Some(Box::new(JourneyDetail { step: "pay".into(), hosts, hosts_left_out: 0 }));
                let reason = reason as i32;
                row.details =
                    vec![RunDetail { n: a.next_n, reason, journey, ..Default::default() }];
                world.rows(vec![row]);
            }
        }
    }
}

fn pages(world: &World) -> Vec<&str> {
    let all = world.state.episodes.iter().filter(|episode| episode.severity_text() == "page");
    all.map(|episode| episode.rule.as_str()).collect()
}

fn why_unplaced(world: &World) -> String {
    let placement = world.state.checks.get(BUY).and_then(|check| check.placement.as_ref());
    explain_unplaceable(&world.state, placement.expect("a check")).unwrap_or_default()
}

#[test]
fn journey_runs_where_its_namespace_may_use_its_project() {
    let mut world = fleet(journey("buy", 60, false));
    assert_eq!(world.runners(BUY), ["a", "b"]);

    offer(&mut world, "a", Some("bank"), "1");
    assert_eq!(world.runners(BUY), ["b"]);

    offer(&mut world, "b", Some("bank"), "1");
    assert!(why_unplaced(&world).starts_with("namespace default may not use journey shop"));

    offer(&mut world, "c", Some("default"), "1");
    assert_eq!(world.runners(BUY), ["c"]);
}

#[test]
fn failure_pages_although_each_run_ends_minutes_after_its_slot() {
    let mut long = journey("buy", 300, false);
    if let (Some(Spec::Probe(spec)), Some(Spec::Probe(plain))) =
        (&mut long.spec, probe("a", S).spec)
    {
        spec.kind = plain.kind;
        spec.timeout_us = 280 * S as u64;
    }
    for probe in [journey("buy", 300, false), long] {
        let mut world = fleet(probe);
        play(&mut world, 700, 5, &mut |_, _| Reason::Good);

        play(&mut world, 1_000, 280, &mut |_, _| Reason::JourneyTimeout);

        assert_eq!(pages(&world), ["down"]);
    }
}

#[test]
fn dead_or_broken_runners_page_as_blind() {
    for is_dead in [true, false] {
        let mut world = fleet(journey("buy", 60, false));
        play(&mut world, 150, 5, &mut |_, _| Reason::Good);

        if is_dead {
            offer(&mut world, "a", None, "");
            offer(&mut world, "b", None, "");
            assert!(why_unplaced(&world).starts_with("the runner of a cannot run journey shop"));
        }
        play(&mut world, 300, 0, &mut |_, _| Reason::RunnerError);

        assert!(probity_core::blindness::is_blind(&world.state, BUY));
        assert_eq!(pages(&world).len(), 1, "{:?}", pages(&world));
    }
}

#[test]
fn apply_says_when_runs_cannot_fit_or_files_differ() {
    let mut world = fleet(journey("buy", 60, false));
    let notes = |world: &World, probe| {
        format!("{:?}", runner_notes::of_change(&world.state, &Change::new(vec![probe], vec![])))
    };

    assert_eq!(notes(&world, journey("login", 60, false)), "[]");
    assert_eq!(notes(&world, journey("buy", 30, false)), "[]");
    assert!(notes(&world, journey("login", 59, false)).contains("2 journeys must run at a time"));
    offer(&mut world, "b", Some("*"), "2");
    assert!(notes(&world, journey("buy", 60, false)).contains("the files differ"));
}

fn start_drill(world: &mut World) -> command_result::Result {
    let probes = vec!["buy".to_owned()];
    world.apply(Op::StartDrill(StartDrill {
        namespace: "default".into(),
        probes,
        ..Default::default()
    }))
}

/// Drills the journey. `copies` has the reason of each run of a copy, in order.
fn drill(copies: &[Reason]) -> (GameDayResult, Vec<String>) {
    let mut world = fleet(journey("buy", 60, true));
    play(&mut world, 150, 5, &mut |_, _| Reason::Good);
    start_drill(&mut world);
    let mut left = copies.iter();
    play(&mut world, 150, 5, &mut |host, mode| {
        assert_eq!(host.is_empty(), matches!(mode, DrillMode::None | DrillMode::Baseline));
        if mode == DrillMode::None { Reason::Good } else { *left.next().expect("no further run") }
    });
    assert_eq!((left.len(), pages(&world).len()), (0, 0));
    let record = world.state.drills.get(BUY).expect("a drill");
    let line = |finding: &DrillFinding| {
        let outcome = match &finding.outcome {
            Some(Outcome::Paged(_)) => {
                format!("{} pages {}", finding.step, finding.told[0].receiver)
            }
            Some(Outcome::Unknown(doubt)) => format!("{:?}", doubt.cause()),
            Some(Outcome::Survived(_)) => "survived".to_owned(),
            other => format!("{other:?}"),
        };
        format!("{}: {outcome}", drills::finding_name(finding))
    };
    (drills::result(record), record.findings.iter().map(line).collect())
}

#[test]
fn drill_names_the_step_that_each_host_breaks() {
    use Reason::{Good, JourneyFailed as Bad, Overloaded};

    let (result, lines) = drill(&[Good, Bad, Bad, Overloaded, Bad, Bad, Good, Bad, Bad]);

    let expected = [
        "refused@shop: pay pages pager",
        "hangs@shop: pay pages pager",
        "refused@ads: survived",
        "hangs@ads: pay pages pager",
    ];
    assert_eq!(lines, expected);
    assert_eq!(result, GameDayResult::Passed);
}

#[test]
fn drill_passes_only_with_evidence() {
    use GameDayResult::{Failed, Inconclusive};
    use Reason::{Good, JourneyFailed as Bad, RunnerError as Missed};
    for (copies, result) in [
        (&[Good, Good, Bad, Bad, Good, Good][..], Failed),
        (&[Bad], Inconclusive),
        (&[Good, Bad, Good, Bad, Bad, Good, Good], Inconclusive),
        (&[Good, Bad, Bad, Bad, Bad, Missed, Missed, Missed, Good], Inconclusive),
    ] {
        let found = drill(copies);
        assert_eq!(found.0, result, "{found:?}");
    }
}

#[test]
fn drill_needs_the_consent_of_the_author() {
    let refusal = start_drill(&mut fleet(journey("buy", 60, false)));
    assert!(format!("{refusal:?}").contains("browser.allowDrills"), "{refusal:?}");
}

#[test]
fn journey_that_leaves_tests_out_is_not_given_to_an_older_runner() {
    let Some(Spec::Probe(mut spec)) = journey("buy", 60, false).spec else { unreachable!() };
    let all = runner::browser(spec.kind.as_ref()).expect("a journey").clone();
    let some = BrowserCheck { grep_invert: "@destructive".into(), ..all };
    spec.kind = Some(CheckKind { kind: Some(check_kind::Kind::Browser(some)) });

    let world = fleet(resource("Probe", "buy", Spec::Probe(spec)));

    let placement = world.state.checks.get(BUY).and_then(|check| check.placement.as_ref());
    let why = explain_unplaceable(&world.state, placement.expect("a placement"));
    assert!(world.open(BUY, "a").is_none());
    assert!(why.as_ref().is_some_and(|why| why.contains("upgrade it and its runner")), "{why:?}");
}
