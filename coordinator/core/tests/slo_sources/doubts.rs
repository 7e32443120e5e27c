//! Counts that cannot be right: impossible data, and those that an earlier release has scaled.

use super::*;

fn marks(world: &World) -> (i64, i64) {
    let feed = feed::wanted(&world.state).next().expect("an objective").feed;
    (feed.recount_until_us, feed.miscounted_until_us)
}

fn upgraded_world() -> World {
    let mut world = World::at_version(3);
    world.put(vec![data_source(), named("web", SloSpec { window_us: DAY as u64, ..spec() })]);
    read_past(&mut world, "web", &|_| (90, 10));
    live(&mut world, 2 * HOUR, &healthy);
    world
        .apply(Op::SetClusterVersion(SetClusterVersion { version: probity_core::COMMAND_VERSION }));
    world
}

#[test]
fn right_counts_lose_their_mark_at_the_first_read() {
    let mut world = upgraded_world();
    assert_ne!(marks(&world).0, 0);

    live(&mut world, MINUTE, &healthy);

    assert_eq!(marks(&world), (0, 0));
}

#[test]
fn wrong_counts_are_replaced_or_stay_marked() {
    for lost_hours in [0, 60] {
        let mut world = upgraded_world();
        let since_us = feed::wanted(&world.state).next().expect("an objective").since_us;
        let hour_us = floor(world.time_us - HOUR, HOUR);
        let present = counts(&world, "web", hour_us, world.time_us, 30 * S, &healthy);
        let mut past = counts(&world, "web", since_us, hour_us, 15 * MINUTE, &healthy);
        past.points[..4 * lost_hours].fill(CountPoint::default());

        for counts in [present, past] {
            commit(&mut world, ObjectiveCounts { was_miscounted: true, ..counts });
        }

        let lost_until_us = if lost_hours == 0 { 0 } else { since_us + 60 * HOUR };
        assert_eq!(marks(&world), (0, lost_until_us));
        assert_eq!(explain(&world, "web").window.bad == 0, lost_hours == 0);
    }
}

#[test]
fn impossible_data_open_a_ticket_without_a_rule_and_errors_still_page() {
    let rules = BurnRatePolicySpec { no_data: None, ..slo::policy::workbook() };
    let mut world = healthy_world(SloSpec { rules: Some(rules.into()), ..spec() });
    let counts = next_step(&mut world, &healthy);

    commit(&mut world, ObjectiveCounts { impossible: "too much".to_owned(), ..counts });
    live(&mut world, 6 * MINUTE, &broken);

    assert_eq!(open(&world, "no-data")[0].labels["severity"], "ticket");
    assert_eq!(open(&world, "page-1h").len(), 1);
    let page = probity_core::alerting::words::of(&world.state, open(&world, "page-1h")[0]);
    assert!(page.summary.contains("the counts cannot be right"), "{}", page.summary);
    assert!(page.facts.iter().any(|fact| fact.text.contains("too much")));
    live(&mut world, HOUR, &healthy);
    assert!(open(&world, "no-data").is_empty());
}

#[test]
fn naming_an_error_label_keeps_the_counts() {
    let mut world = healthy_world(spec());
    let before = explain(&world, "web").window.good;
    let mut indicator = requests();
    if let Some(Kind::Ratio(RatioIndicator { bad: Some(bad), .. })) = &mut indicator.kind {
        bad.error_labels.push("reason".to_owned());
    }

    world.put(vec![named("web", SloSpec { indicator: Some(Box::new(indicator)), ..spec() })]);

    assert_eq!(explain(&world, "web").window.good, before);
}

#[test]
fn impossible_data_do_not_page_although_missing_data_would() {
    let mut rules = slo::policy::workbook();
    rules.no_data.as_mut().expect("a rule").severity_text = "critical".to_owned();
    let mut world = healthy_world(SloSpec { rules: Some(rules.into()), ..spec() });
    let counts = next_step(&mut world, &healthy);

    commit(&mut world, ObjectiveCounts { impossible: "too much".to_owned(), ..counts });
    live(&mut world, 6 * MINUTE, &healthy);

    assert_eq!(open(&world, "no-data")[0].labels["severity"], "ticket");
}

#[test]
fn few_good_requests_are_not_a_recovery_while_the_rule_fires() {
    let mut world = healthy_world(spec());
    live(&mut world, 3 * MINUTE, &|_| (50, 50));

    live(&mut world, 2 * MINUTE, &|at_us| (u64::from(at_us / S % 10 == 0), 0));

    let words = probity_core::alerting::words::of(&world.state, open(&world, "page-1h")[0]);
    assert!(!words.summary.contains("recovered"), "{}", words.summary);
}

#[test]
fn differences_of_version_4_are_read_again_without_a_lasting_mark() {
    let mut world = World::at_version(4);
    world.put(vec![data_source(), named("web", spec())]);
    read_past(&mut world, "web", &healthy);
    live(&mut world, S, &healthy);
    let apart = |counts| ObjectiveCounts { counting: Counting::GoodApart.into(), ..counts };
    let wrong = next_step(&mut world, &broken);
    commit(&mut world, apart(wrong));
    world
        .apply(Op::SetClusterVersion(SetClusterVersion { version: probity_core::COMMAND_VERSION }));
    let from_us = floor(world.time_us - 2 * HOUR, HOUR);
    let mut again = counts(&world, "web", from_us, world.time_us, 30 * S, &healthy);
    again.points[..120].fill(CountPoint::default());

    commit(&mut world, apart(again));

    assert_eq!(marks(&world), (from_us, 0));
    assert_eq!(explain(&world, "web").window.bad, 0);
}

#[test]
fn stored_quotient_becomes_events_in_an_slo_and_in_an_sli() {
    let raw = IndicatorSpec { kind: Some(Kind::Raw(RawIndicator::default())), ..requests() };
    let Some(Kind::Ratio(events)) = requests().kind else { panic!("not a ratio") };
    for slo in [
        SloSpec { indicator: Some(raw.clone().into()), ..spec() },
        SloSpec { indicator: None, indicator_ref: "shared".to_owned(), ..spec() },
    ] {
        let mut world = World::new();
        let shared = resource("SLI", "shared", Spec::Sli(raw.clone()));
        world.put(vec![data_source(), shared, named("web", slo)]);
        live(&mut world, S, &healthy);
        let counts = next_step(&mut world, &healthy);

        commit(&mut world, ObjectiveCounts { as_events: Some(events.clone().into()), ..counts });

        let wanted = feed::wanted(&world.state).next().expect("an objective");
        assert_eq!(wanted.spec.indicator, spec().indicator);
        assert_eq!((wanted.feed.unit(), wanted.feed.read_until_us), (CountUnit::MilliEvents, 0));
    }
}
