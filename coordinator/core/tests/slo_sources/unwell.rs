//! Sources that are late, flaky, partial or gone, and counters that move in different steps.

use probity_core::alerting::words;

use super::*;

#[test]
fn failed_reads_and_late_samples_do_not_restart_the_delay() {
    let mut policy = slo::policy::workbook();
    policy.rules[0].for_us = 2 * MINUTE as u64;
    let mut world = healthy_world(SloSpec { rules: Some(Box::new(policy)), ..spec() });
    let start_us = world.time_us;

    // The errors take a minute to pass the limit, and are 90 s late.
    for step in 1..=9 {
        assert!(open(&world, "page-1h").is_empty(), "before step {step}");
        let failed = ObjectiveCounts { points: Vec::new(), ..next_step(&mut world, &broken) };
        commit(&mut world, ObjectiveCounts { error: "503".to_owned(), ..failed });
        let mut late = counts(&world, "web", start_us, world.time_us, 30 * S, &broken);
        late.points.iter_mut().rev().take(3).for_each(|point| *point = CountPoint::default());
        commit(&mut world, ObjectiveCounts { late_us: 90 * S as u64, ..late });
    }

    assert_eq!(open(&world, "page-1h").len(), 1);
    assert_eq!(explain(&world, "web").rules[0].full_outage_us / S as u64, 51 + 120 + 90 + 20);
}

#[test]
fn partial_data_fires_and_does_not_resolve_until_it_is_read_again() {
    let mut world = healthy_world(spec());
    let start_us = world.time_us;
    let outage = |at_us| if at_us < start_us + 2 * MINUTE { (0, 100) } else { (100, 0) };
    let partial = |counts| ObjectiveCounts { partial: "a store is down".to_owned(), ..counts };
    for _ in 0..40 {
        let counts = next_step(&mut world, &outage);
        commit(&mut world, partial(counts));
    }
    let fewer = counts(&world, "web", start_us, world.time_us, 30 * S, &|_| (1, 0));
    commit(&mut world, partial(fewer));
    assert_eq!([open(&world, "page-1h").len(), open(&world, "no-data").len()], [1, 1]);
    assert_eq!(explain(&world, "web").window.bad, 12_000_000);

    let again = counts(&world, "web", start_us, world.time_us, 30 * S, &outage);
    commit(&mut world, again);
    live(&mut world, 6 * MINUTE, &outage);

    assert_eq!([open(&world, "page-1h").len(), open(&world, "no-data").len()], [0, 0]);
    assert_eq!(feed::wanted(&world.state).next().expect("an SLO").feed.partial_time, None);
}

#[test]
fn unreadable_source_sends_one_page_for_its_slos() {
    let mut world = healthy_world(spec());
    let quiet = SloSpec { no_alerts: true, ..spec() };
    world.put(vec![named("cart", spec()), named("quiet", quiet), named("new", spec())]);
    ["cart", "quiet"].iter().for_each(|name| read_past(&mut world, name, &healthy));
    let pass = |world: &mut World, minutes| (0..6 * minutes).for_each(|_| world.pass(10 * S));

    pass(&mut world, 4);
    assert!(open(&world, "blind").is_empty());
    pass(&mut world, 2);
    let [page] = open(&world, "blind")[..] else { panic!("not one page") };
    let summary = words::of(&world.state, page).summary;
    assert!(summary.starts_with("Probity is missing data: 2 SLOs without data"), "{summary}");
    assert_eq!(open(&world, "blind-ticket").len(), 1, "for the SLO that never had data");
    pass(&mut world, 5);
    assert!(explain(&world, "web").rules[0].is_unknown);

    read_new(&mut world, "web", &healthy);
    world.delete("SLO", "cart");
    pass(&mut world, 1);
    assert!(open(&world, "blind").is_empty());
}

#[test]
fn open_jobs_do_not_page_and_failed_ones_do() {
    let mut world = world_with(spec());
    read_past(&mut world, "web", &|_| (0, 0));
    live(&mut world, S, &|_| (0, 0));
    // Five jobs start together, and end a minute later.
    let batch = |world: &mut World, good: u64| {
        for step in 0..20 {
            let mut counts = next_step(world, &|_| (0, 0));
            counts.set_counting(Counting::GoodApart);
            let point = &mut counts.points[0];
            point.bad = if step == 0 { 5_000 } else { 0 };
            point.good = if step == 2 { good } else { 0 };
            point.surplus = point.good;
            commit(world, counts);
        }
    };

    (0..8).for_each(|_| batch(&mut world, 5_000));
    assert!(world.state.episodes.is_empty());
    let window = explain(&world, "web").window;
    assert_eq!((window.good, window.bad), (40_000, 0));

    batch(&mut world, 2_000);
    assert!(episode(&world, "page-1h").is_some());
}

#[test]
fn failed_jobs_page_once_even_if_good_ones_outlast_the_short_window() {
    let mut world = world_with(spec());
    read_past(&mut world, "web", &|_| (0, 0));
    live(&mut world, S, &|_| (0, 0));
    let batch = |world: &mut World, good: u64| {
        for step in 0..20 {
            let mut counts = next_step(world, &|_| (0, 0));
            counts.set_counting(Counting::GoodApart);
            let point = &mut counts.points[0];
            point.bad = if step == 0 { 5_000 } else { 0 };
            point.good = if step == 14 { good } else { 0 };
            point.surplus = point.good;
            commit(world, counts);
        }
    };
    let pages = |world: &World| world.state.episodes.iter().filter(|e| e.rule == "page-1h").count();
    // Nothing tells the very first jobs from failures.
    batch(&mut world, 5_000);
    let before = pages(&world);
    (0..14).for_each(|_| batch(&mut world, 5_000));
    assert_eq!(pages(&world), before);

    batch(&mut world, 3_000);
    batch(&mut world, 5_000);
    assert_eq!(open(&world, "page-1h").len(), 1);

    (0..8).for_each(|_| batch(&mut world, 5_000));
    assert_eq!((pages(&world), open(&world, "page-1h").len()), (before + 1, 0));
}

#[test]
fn target_that_is_later_than_the_short_window_pages_until_it_recovers() {
    for late_us in [3 * MINUTE, 6 * MINUTE, 20 * MINUTE] {
        let mut world = healthy_world(spec());
        let start_us = world.time_us;
        let pass = |world: &mut World, for_us: i64| {
            for _ in 0..for_us / (30 * S) {
                world.pass(30 * S);
                let arrived_us = world.time_us - late_us;
                let traffic = |at_us| match (at_us < arrived_us, at_us < start_us + 15 * MINUTE) {
                    (false, _) => (50, 0),
                    (true, true) => (50, 50),
                    (true, false) => (100, 0),
                };
                let read = counts(world, "web", start_us, world.time_us, 30 * S, &traffic);
                commit(world, read);
            }
        };

        pass(&mut world, late_us + MINUTE);
        for _ in 0..14 {
            pass(&mut world, MINUTE);
            let [page] = open(&world, "page-1h")[..] else { panic!("no page: {late_us}") };
            assert_eq!(words::of(&world.state, page).headline, "shop is failing", "{late_us}");
        }
        pass(&mut world, 12 * MINUTE);

        assert!(open(&world, "page-1h").is_empty(), "{late_us}");
        assert_eq!(explain(&world, "web").window.bad, 45_000_000);
    }
}
