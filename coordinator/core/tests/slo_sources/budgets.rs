//! Budgets and periods of SLOs on metrics, and of calendars.

use probity_core::slo::periods;

use super::*;

fn spent_ppm(world: &World) -> Option<u64> {
    slo::budget_spent_ppm(&world.state, "default", "web")
}

#[test]
fn budget_is_bad_events_over_all_events() {
    // The outage is at night, when there is a hundredth of the traffic.
    let outage = floor(START, DAY) - 10 * DAY..floor(START, DAY) - 10 * DAY + 2 * HOUR;
    let traffic = |at_us: i64| {
        let requests = if at_us % DAY < 6 * HOUR { 1 } else { 100 };
        if outage.contains(&at_us) { (0, requests) } else { (requests, 0) }
    };
    let mut world = world_with(spec());

    read_past(&mut world, "web", &traffic);

    let all = 30.0 * 3_600.0 * (6.0 + 18.0 * 100.0);
    let (spent, truth) = (spent_ppm(&world).expect("a budget") as f64, 7_200.0 / all * 1e9);
    assert!((spent / truth - 1.0).abs() < 0.001, "{spent} instead of {truth}");
}

#[test]
fn budget_is_unknown_until_the_past_is_read() {
    let mut world = world_with(spec());
    assert_eq!(spent_ppm(&world), None);

    read_new(&mut world, "web", &healthy);
    assert_eq!(spent_ppm(&world), None);
    assert_eq!(explain(&world, "web").progress_ppm / 10_000, 1, "7 h of 30 d");

    read_past(&mut world, "web", &healthy);
    assert_eq!(spent_ppm(&world), Some(0));
}

#[test]
fn repeat_counts_nothing_twice_and_a_late_sample_repairs_its_point() {
    let mut world = healthy_world(spec());
    let from_us = world.time_us;
    live(&mut world, 2 * MINUTE, &|_| (99, 1));
    let bad = |world: &World| explain(world, "web").window.bad / 1_000;
    let again =
        |world: &World, traffic| counts(world, "web", from_us, from_us + MINUTE, 30 * S, traffic);

    let repeat = again(&world, &|_| (99, 1));
    commit(&mut world, repeat);
    assert_eq!(bad(&world), 120);

    let repaired = again(&world, &|_| (98, 2));
    commit(&mut world, repaired);
    assert_eq!(bad(&world), 180);

    let mut forgotten = again(&world, &healthy);
    forgotten.points.fill(CountPoint::default());
    commit(&mut world, forgotten);
    assert_eq!(bad(&world), 180, "a source without data erases nothing");
}

#[test]
fn points_that_do_not_fit_are_dropped() {
    let mut world = healthy_world(spec());
    live(&mut world, 3 * HOUR, &healthy);
    world.pass(10 * MINUTE);
    let (now, old_us) = (world.time_us, floor(world.time_us, HOUR) - 5 * HOUR);
    let at = |from_us: i64| counts(&world, "web", from_us, from_us + MINUTE, 30 * S, &broken);
    let cases = [
        ("after a gap", at(now - MINUTE)),
        ("a part of an old hour", at(old_us)),
        ("between two steps", at(now - 12 * MINUTE + S)),
        ("in the future", counts(&world, "web", now - 10 * MINUTE, now + MINUTE, 30 * S, &broken)),
        ("of another query", ObjectiveCounts { revision: 1, ..at(now - 12 * MINUTE) }),
    ];
    for (what, counts) in cases {
        commit(&mut world, counts);
        assert_eq!(spent_ppm(&world), Some(0), "{what}");
    }
}

#[test]
fn new_target_keeps_the_counts_and_a_new_query_reads_them_again() {
    let mut world = healthy_world(spec());
    live(&mut world, MINUTE, &broken);
    let before = spent_ppm(&world).expect("a budget");

    world.put(vec![named("web", SloSpec { target_ppm: 998_000, ..spec() })]);
    assert_eq!(spent_ppm(&world), Some(before / 2));

    let mut source = data_source();
    source.spec =
        Some(Spec::DataSource(DataSourceSpec { tenant: "b".into(), ..Default::default() }));
    world.put(vec![source]);
    assert_eq!((spent_ppm(&world), explain(&world, "web").window.bad), (None, 0));
}

#[test]
fn longer_window_reads_the_dropped_past_again() {
    let mut world = healthy_world(spec());
    for _ in 0..4 {
        let from_us = floor(world.time_us, HOUR);
        world.time_us = from_us + 10 * DAY;
        let days = counts(&world, "web", from_us, world.time_us, 15 * MINUTE, &healthy);
        commit(&mut world, days);
    }

    world.put(vec![named("web", SloSpec { window_us: 60 * DAY as u64, ..spec() })]);
    assert_eq!(spent_ppm(&world), None);

    read_past(&mut world, "web", &healthy);
    assert_eq!(explain(&world, "web").covered_us, 60 * DAY as u64);
}

#[test]
fn maintenance_excludes_its_events_from_the_budget() {
    let mut world = healthy_world(spec());
    let (start_us, end_us) = (world.time_us + MINUTE, world.time_us + 6 * MINUTE);
    let names = vec!["web".to_owned()];
    let work =
        MaintenanceSpec { names, start_us, end_us, exclude_budget: true, ..Default::default() };
    world.put(vec![resource("Maintenance", "work", Spec::Maintenance(work))]);

    live(&mut world, 8 * MINUTE, &broken);
    live(&mut world, 3 * HOUR, &healthy);

    let explain = explain(&world, "web");
    assert_eq!((explain.window.bad, explain.excluded), (180 * 100_000, 300 * 100_000));
}

/// Days that begin at 18:30 UTC, as in India.
fn plan_days(world: &mut World, name: &str) -> i64 {
    let calendar =
        periods::unplanned(&world.state, world.time_us).next().map(|u| u.calendar.clone());
    let first_us = floor(world.time_us - 37 * HOUR / 2, DAY) + 37 * HOUR / 2;
    let edges_us = (-1..4).map(|day| first_us + day * DAY).collect();
    let plan = PeriodPlan { namespace: "default".into(), slo: name.into(), calendar, edges_us };
    world.apply(Op::PlanPeriods(PlanPeriods { plans: vec![plan] }));
    first_us + DAY
}

fn daily(spec: SloSpec) -> SloSpec {
    let calendar = Calendar { time_zone: "Asia/Kolkata".into(), days: 1, ..Calendar::default() };
    SloSpec { calendar: Some(calendar), window_us: DAY as u64, no_alerts: true, ..spec }
}

#[test]
fn calendar_period_ends_at_the_half_hour_and_keeps_its_objective() {
    let mut world = world_with(daily(spec()));
    assert_eq!(feed::wanted(&world.state).count(), 0, "the periods come first");
    let edge_us = plan_days(&mut world, "web");
    assert_eq!(periods::unplanned(&world.state, world.time_us).count(), 0);
    let traffic = |at_us| match at_us - edge_us {
        around if (-10 * S..30 * S).contains(&around) => broken(at_us),
        _ => healthy(at_us),
    };
    read_past(&mut world, "web", &traffic);
    world.time_us = edge_us + 3 * HOUR;
    read_new(&mut world, "web", &traffic);
    assert_eq!(explain(&world, "web").window.bad, 30 * 100_000);
    assert_eq!(spent_ppm(&world), Some(347_222), "30 s of the 86.4 s of a day");

    world.put(vec![named("web", daily(SloSpec { target_ppm: 990_000, ..spec() }))]);
    world.pass(27 * HOUR);
    read_new(&mut world, "web", &traffic);

    let all = periods::report(&world.state, "default", "web");
    let shown: Vec<_> =
        all.iter().map(|p| (p.target_ppm, p.totals.bad / 100_000, p.is_final)).collect();
    assert_eq!(shown, [(999_000, 10, true), (990_000, 30, false), (990_000, 0, false)]);
    assert_eq!(all[0].totals.spent_ppm, 115_740);
}

#[test]
fn gap_in_the_data_does_not_enlarge_a_calendar_budget() {
    let mut world = world_with(daily(spec()));
    let from_us = plan_days(&mut world, "web") + HOUR;
    world.time_us = from_us + 2 * HOUR;
    let since_us = feed::wanted(&world.state).next().expect("an objective").since_us;
    let mut read = counts(&world, "web", since_us, world.time_us, MINUTE, &healthy);
    // The service is 2 h old. After its first minute, only the last one has data.
    read.points.fill(CountPoint::default());
    let point = |good: u64, bad: u64| CountPoint {
        good,
        bad,
        covered_us: MINUTE as u64,
        ..CountPoint::default()
    };
    let last = read.points.len() - 1;
    read.points[last - 119] = point(60_000, 0);
    read.points[last] = point(119 * 60_000 - 41_400, 41_400);

    commit(&mut world, read);

    assert_eq!(spent_ppm(&world), Some(500_000), "41.4 of 82.8 allowed errors in 23 h");
}

#[test]
fn budget_of_a_young_service_is_as_short_as_its_data() {
    let mut world = world_with(spec());
    live(&mut world, S, &healthy);
    let wanted = feed::wanted(&world.state).next().expect("an objective");
    let (since_us, first_us) = (wanted.since_us, wanted.feed.read_from_us);
    let mut past = counts(&world, "web", since_us, first_us, 15 * MINUTE, &|_| (0, 0));
    past.points.fill(CountPoint::default());
    commit(&mut world, past);
    live(&mut world, MINUTE, &broken);

    let explain = explain(&world, "web");

    let spent_us = explain.budget_us * explain.spent_ppm / 1_000_000;
    assert!(spent_us.abs_diff(MINUTE as u64) < 1_000, "{spent_us} for an outage of a minute");
}

#[test]
fn calendar_of_a_probe_gives_each_run_to_its_period() {
    let mut world = World::new();
    world.join("p0", "a");
    let of_runs = SloSpec { probe: "web".into(), indicator: None, ..spec() };
    world.put(vec![probe("web", MINUTE), named("web", daily(of_runs))]);
    let edge_us = plan_days(&mut world, "web");
    for (until_us, reason) in
        [(-10, Reason::Good), (5, Reason::ConnectRefused), (300, Reason::Good)]
    {
        world.pass(edge_us + until_us * MINUTE - 1 - world.time_us);
        world.report("default/web", "p0", reason);
    }

    let all = periods::report(&world.state, "default", "web");
    assert_eq!(all.iter().map(|period| period.totals.bad).collect::<Vec<_>>(), [10, 5]);
    assert_eq!(explain(&world, "web").window.bad, 5);
}

#[test]
fn month_outlasts_the_window_of_a_plain_slo() {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", MINUTE), slo("web", "web", 0)]);
    world.pass(10 * MINUTE);
    world.report("default/web", "p0", Reason::ConnectRefused);
    let bad = explain(&world, "web").window.bad;

    for _ in 0..40 {
        world.time_us += DAY;
        world.pass(0);
    }

    // START is on 28 May 2026.
    let all = periods::report(&world.state, "default", "web");
    let days = |period: &periods::Report| (period.end_us - period.start_us) / DAY;
    let shown: Vec<_> = all.iter().map(|p| (days(p), p.totals.bad, p.is_final)).collect();
    assert_eq!(shown, [(31, bad, true), (30, 0, true), (31, 0, false)]);
    assert_eq!((all[0].start_us, bad > 0), (1_777_593_600 * S, true));
}

#[test]
fn quiet_ledger_drops_its_old_buckets() {
    let mut world = World::new();
    world.join("p0", "a");
    world.put(vec![probe("web", 20 * S), slo("web", "web", 0)]);
    for _ in 0..4 * 60 {
        world.pass(MINUTE);
        world.report("default/web", "p0", Reason::Good);
    }
    let finest = &world.state.ledgers.get("default/web").expect("a ledger").series[0];
    assert!(finest.buckets.len() <= 2 * finest.keep as usize, "{}", finest.buckets.len());
}

#[test]
fn events_that_are_read_again_after_a_step_back_count_once() {
    let mut world = world_with(spec());
    let hour_us = floor(START, HOUR) - DAY;
    let read = |world: &mut World, from_us| {
        let objectives =
            vec![counts(world, "web", from_us, floor(world.time_us, HOUR), 15 * MINUTE, &broken)];
        world.apply(Op::PutCounts(PutCounts { objectives }));
        explain(world, "web").window.bad
    };
    assert_eq!(read(&mut world, hour_us), 86_400 * 100_000);
    world.time_us += 6 * HOUR;
    world.apply(Op::SetClock(SetClock { ahead_us: 6 * HOUR, skipped_us: 0 }));
    assert_eq!(read(&mut world, hour_us + 6 * HOUR), 86_400 * 100_000);
}

#[test]
fn new_policy_keeps_the_counts_and_a_new_query_warns_that_it_drops_them() {
    let mut world = healthy_world(spec());
    live(&mut world, 3 * MINUTE, &broken);
    live(&mut world, MINUTE, &healthy);
    let warnings = |world: &World, spec: &SloSpec| {
        let new = named("web", spec.clone());
        let change = probity_core::admission::Change::new(vec![new.clone()], Vec::new());
        slo::losses::notes(&world.state, &change, &new).len()
    };
    let quick = BurnRatePolicySpec { rules: vec![paging_rule("a", MINUTE)], ..Default::default() };

    for new in
        [SloSpec { no_alerts: true, ..spec() }, SloSpec { rules: Some(quick.into()), ..spec() }]
    {
        assert_eq!(warnings(&world, &new), 0);
        world.put(vec![named("web", new)]);
        live(&mut world, MINUTE, &healthy);
        assert_eq!(explain(&world, "web").window.bad, 18_000_000);
    }

    let other = IndicatorSpec { kind: Some(Kind::Raw(RawIndicator::default())), ..requests() };
    assert_eq!(warnings(&world, &SloSpec { indicator: Some(other.into()), ..spec() }), 1);
}

#[test]
fn full_ledger_is_small() {
    let world = healthy_world(spec());
    let series = &world.state.ledgers.get("default/web").expect("a ledger").series;
    let bytes = |s: &BucketSeries| s.packed.capacity() + s.buckets.capacity() * size_of::<Bucket>();
    let bytes: usize = series.iter().map(bytes).sum();
    assert!(bytes < 28_000, "{bytes} bytes");
}

#[test]
fn worst_case_counts_an_outage_on_either_side_of_the_window_start() {
    // The window begins in the middle of a bucket. Each outage has 12,000 bad requests.
    for offset_us in [0, -2 * MINUTE, DAY] {
        let mut world = world_with(spec());
        world.pass(floor(world.time_us, HOUR) + HOUR + 7 * MINUTE - world.time_us);
        let from_us = world.time_us - 30 * DAY + offset_us;
        let traffic = |at_us: i64| {
            if (from_us..from_us + 2 * MINUTE).contains(&at_us) { (0, 100) } else { (100, 0) }
        };

        read_past(&mut world, "web", &traffic);

        let spent = slo::budget_spent_at_most(&world.state, "default", "web").expect("a budget");
        assert!((46_296..46_400).contains(&spent.ppm), "{offset_us}: {spent:?}");
        // The good events of the first bucket are uncertain too.
        assert!(spent.is_estimated, "{offset_us}");
    }
}

#[test]
fn good_events_before_the_window_do_not_enlarge_its_budget() {
    let mut world = world_with(spec());
    world.pass(floor(world.time_us, HOUR) + HOUR + 7 * MINUTE - world.time_us);
    let start_us = world.time_us - 30 * DAY;
    let traffic = |at_us: i64| match at_us - start_us {
        ..0 => (100_000_000, 0),
        since_us if (DAY..DAY + 2 * MINUTE).contains(&since_us) => (0, 100),
        _ => (100, 0),
    };

    read_past(&mut world, "web", &traffic);

    let spent = slo::budget_spent_at_most(&world.state, "default", "web").expect("a budget");
    assert!((46_296..46_400).contains(&spent.ppm), "{spent:?}");
}

#[test]
fn healthy_budget_is_not_estimated() {
    let world = healthy_world(spec());

    let spent = slo::budget_spent_at_most(&world.state, "default", "web");

    assert_eq!(spent, Some(slo::Spent { ppm: 0, is_estimated: false }));
}
