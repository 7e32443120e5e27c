//! References, several objectives, composites, time slices, and OpenSLO's alert policies.

use probity_core::admission;
use probity_core::alerting::words;

use super::*;

fn objective(name: &str, target_ppm: u32) -> ObjectiveSpec {
    ObjectiveSpec { display_name: name.to_owned(), target_ppm, ..ObjectiveSpec::default() }
}

fn of_runs() -> SloSpec {
    SloSpec { probe: "web".to_owned(), indicator: None, ..spec() }
}

fn probed(spec: SloSpec) -> World {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", 10 * S), named("web", spec)]);
    world.pass(floor(world.time_us, MINUTE) + MINUTE - 1 - world.time_us);
    world.report("default/web", "p0", Reason::Good);
    world
}

fn run(world: &mut World, for_us: i64, reason: Reason) {
    for _ in 0..for_us / (10 * S) {
        world.pass(10 * S);
        world.report("default/web", "p0", reason);
    }
}

fn names(world: &World) -> Vec<&str> {
    slo::objectives_of(&world.state, "default", "web").map(|(slo, _)| &*slo.name).collect()
}

#[test]
fn further_objective_shares_the_past_and_has_its_own_alerts() {
    let mut world = probed(of_runs());
    run(&mut world, 20 * S, Reason::ConnectRefused);
    let objectives = vec![objective("Usual", 999_000), objective("Very strict!", 999_900)];

    world.put(vec![named("web", SloSpec { objectives, ..of_runs() })]);
    assert_eq!(names(&world), ["web", "web.very-strict"]);
    let spent = |name| explain(&world, name).spent_ppm as f64;
    assert!((spent("web.very-strict") / spent("web") - 10.0).abs() < 0.01);
    let paged = episode(&world, "page-1h").expect("a page");
    assert_eq!(paged.labels["slo"], "web.very-strict");

    world.put(vec![named("web", of_runs())]);
    assert_eq!(names(&world), ["web"]);
    assert!(world.state.episodes.iter().all(|episode| episode.resolved_at_us != 0));
    assert_eq!(explain(&world, "web").window.bad, 2);
}

#[test]
fn slo_follows_its_sli() {
    let sli = |probe: &str| {
        let kind = Some(Kind::Probe(ProbeIndicator { probe: probe.into(), max_duration_us: 7 }));
        resource("SLI", "runs", Spec::Sli(IndicatorSpec { kind, ..IndicatorSpec::default() }))
    };
    let by_reference = SloSpec { indicator: None, indicator_ref: "runs".to_owned(), ..spec() };
    let mut world = World::new();
    world.put(vec![probe("a", S), probe("b", S), sli("a"), named("web", by_reference)]);
    let limits = |world: &World| -> Vec<_> {
        world.state.checks.iter().map(|check| check.thresholds_us.len()).collect()
    };
    assert_eq!(limits(&world), [1, 0]);

    world.put(vec![sli("b")]);

    assert_eq!(limits(&world), [0, 1]);
    assert_eq!(slo::of_probe(&world.state, "default", "a").count(), 0);
}

#[test]
fn time_slices_of_a_probe_count_minutes() {
    // The minutes have 1 and 3 bad runs of 6.
    for (method, bad_s) in
        [(BudgetingMethod::Timeslices, 60), (BudgetingMethod::RatioTimeslices, 40)]
    {
        let slices = ObjectiveSpec {
            slice_us: MINUTE as u64,
            slice_target_ppm: 800_000,
            ..objective("", 999_000)
        };
        let mut world =
            probed(SloSpec { method: method as i32, objectives: vec![slices], ..of_runs() });
        for bad_us in [10 * S, 30 * S, 0] {
            run(&mut world, bad_us, Reason::ConnectRefused);
            run(&mut world, MINUTE - bad_us, Reason::Good);
        }
        let explain = explain(&world, "web");
        assert_eq!(explain.window.bad, bad_s * S as u64, "{method:?}");
        assert_eq!(explain.spent_ppm, bad_s * 1_000_000 / 2_592, "{method:?}");
    }
}

#[test]
fn report_keeps_what_was_counted_before_a_new_budgeting_method() {
    let mut world = probed(of_runs());
    run(&mut world, MINUTE, Reason::ConnectRefused);
    let bad = explain(&world, "web").window.bad;
    let slices = ObjectiveSpec {
        slice_us: MINUTE as u64,
        slice_target_ppm: 900_000,
        ..objective("", 999_000)
    };
    let method = BudgetingMethod::Timeslices as i32;

    world.put(vec![named("web", SloSpec { method, objectives: vec![slices], ..of_runs() })]);

    let all = probity_core::slo::periods::report(&world.state, "default", "web");
    let shown = Vec::from_iter(all.iter().map(|period| (period.totals.bad, period.is_final)));
    assert!(bad > 0);
    assert_eq!(shown, [(bad, true), (0, false)]);
}

#[test]
fn late_runs_judge_their_slices_again() {
    let slices = ObjectiveSpec {
        slice_us: MINUTE as u64,
        slice_target_ppm: 900_000,
        ..objective("", 999_000)
    };
    let method = BudgetingMethod::Timeslices as i32;
    let mut world = probed(SloSpec { method, objectives: vec![slices], ..of_runs() });
    run(&mut world, MINUTE, Reason::Good);

    world.pass(2 * MINUTE + 30 * S);
    world.report("default/web", "p0", Reason::ConnectRefused);

    assert_eq!(explain(&world, "web").window.bad, 2 * MINUTE as u64);
}

#[test]
fn composite_sums_its_parts_by_weight() {
    let part = |name, weight_milli| ObjectiveSpec {
        indicator: Some(requests()),
        weight_milli,
        ..objective(name, 999_000)
    };
    let objectives = vec![part("cart", 0), part("pay", 3_000)];
    let mut world = world_with(SloSpec { indicator: None, objectives, ..spec() });
    assert_eq!(names(&world), ["web", "web.cart", "web.pay"]);
    read_past(&mut world, "web.cart", &healthy);
    assert!(!explain(&world, "web").is_known, "one part is not read");
    read_past(&mut world, "web.pay", &healthy);

    // Alone, 1 % is a burn rate of 10, which does not page within an hour.
    for _ in 0..60 {
        world.pass(30 * S);
        ["web.cart", "web.pay"].iter().for_each(|part| read_new(&mut world, part, &|_| (99, 1)));
    }

    assert_eq!(explain(&world, "web").spent_ppm, 4 * explain(&world, "web.pay").spent_ppm);
    assert!(world.state.episodes.iter().all(|episode| episode.slo == "web"));
    let paged = episode(&world, "page-1h").expect("a page");
    let summary = words::of(&world.state, paged).summary;
    assert_eq!(summary, "shop is failing: burn rate 40 in the last 5 min");
}

fn alert_policy(burn_rate_milli: u64) -> Vec<Resource> {
    let condition = AlertConditionSpec {
        severity: "page".to_owned(),
        burn_rate_milli,
        lookback_us: HOUR as u64,
        alert_after_us: 5 * MINUTE as u64,
        ..AlertConditionSpec::default()
    };
    let policy = AlertPolicySpec {
        when_breaching: true,
        condition_ref: "fast".to_owned(),
        targets: vec![NotificationTargetSpec { target: "on-call".into(), ..Default::default() }],
        ..AlertPolicySpec::default()
    };
    vec![
        resource("AlertCondition", "fast", Spec::AlertCondition(condition)),
        resource("AlertPolicy", "burning", Spec::AlertPolicy(policy)),
    ]
}

#[test]
fn alert_policy_fires_after_its_delay_with_the_label_of_its_target() {
    let mut world = World::new();
    let mut web = named("web", SloSpec { policy: "burning".to_owned(), ..spec() });
    web.labels.insert("team".to_owned(), "shop".to_owned());
    world.put([alert_policy(10_000), vec![data_source(), web]].concat());
    read_past(&mut world, "web", &healthy);
    live(&mut world, MINUTE, &healthy);

    live(&mut world, 5 * MINUTE, &broken);
    assert!(world.state.episodes.is_empty());
    live(&mut world, 2 * MINUTE, &broken);

    let labels = &episode(&world, "burning").expect("an alert").labels;
    assert_eq!([&labels["notify_on_call"], &labels["team"]], ["true", "shop"]);
}

#[test]
fn each_broken_reference_gets_one_message() {
    let mut world = World::new();
    let used = named("used", SloSpec { policy: "burning".to_owned(), ..spec() });
    world.put([alert_policy(10_000), vec![data_source(), used, probe("web", 5 * MINUTE)]].concat());
    let web = |spec| vec![named("web", spec)];
    let with = |objective, spec| web(SloSpec { objectives: vec![objective], ..spec });
    let threshold = Some(Threshold { op: 0, limit: "1".to_owned() });
    let reserved = AlertPolicyUse { name: "no-data".to_owned(), inline: Some(Default::default()) };
    let elsewhere = Resource { namespace: "other".to_owned(), ..named("web", spec()) };
    let sliced = SloSpec { method: BudgetingMethod::Timeslices as i32, ..of_runs() };
    let cases = [
        (web(SloSpec { alert_policies: vec![reserved], ..spec() }), "\"no-data\" is the name of"),
        (vec![elsewhere], "no DataSource \"prometheus\" is defined"),
        (web(SloSpec { indicator: None, indicator_ref: "x".into(), ..spec() }), "no SLI \"x\" is"),
        (with(ObjectiveSpec { threshold, ..objective("", 999_000) }, spec()), "op and value need"),
        (
            with(ObjectiveSpec { slice_us: 60_000_000, ..objective("", 999_000) }, sliced),
            "slices of",
        ),
        (alert_policy(2_000_000)[..1].to_vec(), "SLO \"used\": rule \"burning\": can never fire"),
    ];
    let objectives = vec![objective("", 999_000); 16];
    let many = (0..625)
        .map(|i| named(&format!("s{i}"), SloSpec { objectives: objectives.clone(), ..spec() }));
    for (puts, message) in
        cases.into_iter().chain([(many.collect(), "the cluster would have 10001")])
    {
        let found = admission::problems(&world.state, &puts, &[]);
        assert!(matches!(&found[..], [one] if one.message.starts_with(message)), "{found:?}");
    }
    for (kind, name) in
        [("DataSource", "prometheus"), ("AlertCondition", "fast"), ("AlertPolicy", "burning")]
    {
        let key = ResourceKey { kind: kind.into(), namespace: "default".into(), name: name.into() };
        let found = admission::problems(&world.state, &[], &[key]);
        assert!(
            matches!(&found[..], [one] if one.message.contains("still refers")),
            "{kind}: {found:?}"
        );
    }
}

#[test]
fn slice_in_which_two_parts_fail_counts_once_for_the_costlier() {
    let part = |name, weight_milli| ObjectiveSpec {
        indicator: Some(requests()),
        weight_milli,
        slice_us: MINUTE as u64,
        slice_target_ppm: 900_000,
        ..objective(name, 999_000)
    };
    let objectives = vec![part("cart", 0), part("pay", 2_000)];
    let method = BudgetingMethod::Timeslices.into();
    let mut world = world_with(SloSpec { indicator: None, objectives, method, ..spec() });
    let hour_us = floor(world.time_us, HOUR) - 5 * DAY;

    for (name, bad_minutes) in [("web.cart", 0b0111), ("web.pay", 0b1110)] {
        read_past(&mut world, name, &|_| (1_000, 0));
        let traffic = |at_us| if at_us < hour_us + 3 * MINUTE { (0, 1_000) } else { (1_000, 0) };
        let mut hour = counts(&world, name, hour_us, hour_us + HOUR, 15 * MINUTE, &traffic);
        hour.points[0].bad_minutes = bad_minutes;
        commit(&mut world, hour);
    }

    // One minute of cart, and three of pay with twice the weight, in a budget of 43.2 minutes.
    assert_eq!(explain(&world, "web").spent_ppm / 100, 7 * 100_000 / 432);
}
