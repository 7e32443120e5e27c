//! Outages that come back, checks that move to other probers, and runs that are reported late.

use super::*;

/// The outages of all incidents, without the tickets that repeat a past outage.
fn outages(world: &World) -> Vec<outage::Outage> {
    let mut all = incidents::all(&world.state);
    all.retain(|_, incident| incident.current().any(|episode| episode.rule != "past-outage"));
    all.values().filter_map(|incident| incident.outage(&world.state)).collect()
}

fn lengths(world: &World) -> Vec<String> {
    outages(world).iter().map(|outage| outage.length_text()).collect()
}

#[test]
fn blips_make_an_outage_on_and_off() {
    let mut world = world();
    run(&mut world, 5 * MINUTE, BAD);
    for length in ["7 min 5 s, on and off", "9 min 20 s, on and off"] {
        run(&mut world, 2 * MINUTE, Reason::Good);
        run(&mut world, INTERVAL, BAD);
        assert_eq!(said(&world, "page-6h").headline, "shop is failing");
        let since_us = next_run(&world);
        run(&mut world, 2 * INTERVAL, Reason::Good);

        assert_eq!(outage(&world, "page-6h").status, Status::Recovered { since_us });
        assert!(said(&world, "page-6h").summary.ends_with(length));
        assert_eq!(lengths(&world), [length]);
    }
}

#[test]
fn stored_alert_that_was_taken_over_tells_only_of_the_new_outage() {
    // After a deploy came an outage of 5 min, a blip, and then 40 s of this outage.
    let mut world = World::stored("version-2-taken-over");
    world.pass(0);

    assert_eq!(outage(&world, "page-1h").start_us, next_run(&world) - 40 * S);
    assert_eq!(said(&world, "page-1h").rollback, None);
    run(&mut world, 12 * MINUTE, Reason::Good);
    assert_eq!(said(&world, "page-1h").summary, "resolved after 40 s: shop was failing");
    assert_eq!(lengths(&world), ["6 min 5 s, on and off", "40 s"]);
    let first = incidents::find(&world.state, "default", 1).expect("an incident");
    assert!(first.resolved_at_us() >= first.outage(&world.state).map(|outage| outage.end_us));
}

/// Runs the check on the probers that have it now.
fn run_assigned(world: &mut World, rounds: usize, reason: Reason) {
    for _ in 0..rounds {
        world.pass(INTERVAL);
        world.runners(CHECK).iter().for_each(|prober| world.report(CHECK, prober, reason));
    }
}

#[test]
fn verdict_and_its_start_stay_when_probers_get_their_check_back() {
    for reason in [Reason::Good, BAD] {
        let mut world = world();
        world.leave(&["p1", "p2"]);
        run_assigned(&mut world, 6, reason);
        let shown = |world: &World| {
            let check = world.state.checks.get(CHECK).expect("the check");
            let start_us = outage::of_check(&world.state, CHECK).map(|outage| outage.start_us);
            (check.verdict(), check.verdict_since_us, start_us)
        };
        let before = shown(&world);
        ["p1", "p2"].iter().for_each(|prober| world.join(prober, "eu"));
        run_assigned(&mut world, 12, reason);

        assert_eq!(world.runners(CHECK), PROBERS);
        assert_eq!(shown(&world), before, "{reason:?}");
    }
}

#[test]
fn new_prober_upholds_a_verdict_only_until_it_should_have_voted() {
    for reasons in [&[Reason::Overloaded][..], &[Reason::Good, BAD, Reason::Good]] {
        let mut world = world();
        world.join("p3", "eu");
        world.leave(&PROBERS);
        let a = world.open(CHECK, "p3").expect("an assignment");
        world.pass(4 * INTERVAL);
        for (n, reason) in (a.next_n..).zip(reasons) {
            assert_eq!(world.verdict(CHECK), Verdict::Up);
            let row = world.next_row("p3", a.id, n, &[(1, *reason)]);
            world.rows(vec![row]);
        }
        assert_eq!(world.verdict(CHECK), Verdict::Unknown, "{reasons:?}");
    }
}

#[test]
fn changed_target_does_not_inherit_the_verdict() {
    let mut world = world();
    world.put(vec![probe_with("web", INTERVAL, Placement::default(), &[("", "127.0.0.1:2")])]);
    assert_eq!(world.verdict(CHECK), Verdict::Unknown);
}

/// No coordinator runs for `rounds` intervals. Then the probers report one after the other, each
/// with the first bad round and the number of bad rounds that `failures` gives.
fn report_late(world: &mut World, rounds: u32, failures: [(u32, u32); 3]) {
    world.time_us += i64::from(rounds) * INTERVAL;
    for (prober, (first, bad)) in PROBERS.into_iter().zip(failures) {
        let a = world.open(CHECK, prober).expect("an assignment");
        let outcomes = [(first, Reason::Good), (bad, BAD), (rounds - first - bad, Reason::Good)];
        let row = world.next_row(prober, a.id, a.next_n, &outcomes);
        world.rows(vec![row]);
    }
    run(world, 30 * S, Reason::Good);
}

#[test]
fn outage_without_coordinators_becomes_one_incident_afterwards() {
    // The outage of a minute also fires a burn alert, after the third prober's report.
    for (rounds, bad, length) in [(14, 8, "40 s"), (50, 8, "40 s"), (20, 12, "1 min")] {
        let mut world = world();
        let first_bad = next_run(&world) + 2 * INTERVAL;
        report_late(&mut world, rounds, [(2, bad); 3]);

        assert_eq!(lengths(&world), [length], "{rounds} rounds");
        let (outage, id) = (outage(&world, "down"), &episode(&world, "down").id);
        assert_eq!((outage.start_us, outage.bad_runs), (first_bad, 3 * u64::from(bad)));
        let summary = format!("resolved after {length}: web was down (connect_refused)");
        assert_eq!(said(&world, "down").summary, summary);
        let up_since_us = world.state.checks.get(CHECK).expect("the check").verdict_since_us;
        assert!(up_since_us.abs_diff(outage.end_us) < INTERVAL as u64, "{up_since_us} {outage:?}");
        assert!(world.state.outbox.iter().all(|row| row.episode != *id));
    }
}

#[test]
fn late_runs_make_no_incident_without_a_quorum_for_long_enough() {
    for failures in [[(2, 3); 3], [(1, 6), (9, 6), (17, 6)], [(1, 20), (2, 2), (18, 2)]] {
        let mut world = world();
        report_late(&mut world, 26, failures);
        assert!(world.state.episodes.is_empty(), "{failures:?}");
    }
}

#[test]
fn end_of_an_outage_and_a_second_one_count_fully_when_reported_late() {
    let outcomes = [(2, BAD), (6, Reason::Good), (1, BAD), (6, BAD), (4, Reason::Good)];
    for rows_per_command in 1..=5 {
        let mut world = world();
        world.delete("SLO", "web-slo");
        world.leave(&["p2"]);
        run_assigned(&mut world, 8, BAD);
        world.time_us += 19 * INTERVAL;
        for prober in ["p0", "p1"] {
            let mut a = world.open(CHECK, prober).expect("an assignment");
            let rows = outcomes.map(|outcome| {
                let first_n = a.next_n;
                a.next_n += u64::from(outcome.0);
                world.next_row(prober, a.id, first_n, &[outcome])
            });
            rows.chunks(rows_per_command).for_each(|rows| world.rows(rows.to_vec()));
        }

        let sum: u64 = outages(&world).iter().map(|outage| outage.length_us()).sum();
        let off_us = sum.abs_diff(85 * S as u64);
        assert!(off_us <= INTERVAL as u64, "{rows_per_command}: {:?}", lengths(&world));
    }
}

#[test]
fn votes_that_turn_one_by_one_show_no_broken_path_and_date_the_recovery() {
    use probity_core::verdict::{Finding, findings};
    let mut world = world();
    for reason in [BAD, BAD, BAD, Reason::Good, Reason::Good] {
        world.pass(INTERVAL);
        for prober in PROBERS {
            world.report(CHECK, prober, reason);
            let found = findings(&world.state, CHECK);
            assert!(!matches!(found[..], [Finding::PathBroken { .. }]), "{prober}, {reason:?}");
        }
    }
    let since_us = world.state.checks.get(CHECK).expect("the check").verdict_since_us;
    assert!((INTERVAL..=2 * INTERVAL).contains(&(world.time_us - since_us)), "{since_us}");
}

#[test]
fn burn_alert_that_fires_after_a_good_maintenance_waits_for_a_failure() {
    let mut world = world();
    let spec = MaintenanceSpec {
        names: vec!["web".to_owned()],
        duration_us: 90 * S as u64,
        suppress_notifications: true,
        ..MaintenanceSpec::default()
    };
    world.put(vec![resource("Maintenance", "work", Spec::Maintenance(spec))]);
    report_late(&mut world, 24, [(2, 12); 3]);

    assert!(episode(&world, "page-1h").held);
    run(&mut world, INTERVAL, BAD);
    assert!(!episode(&world, "page-1h").held);
}

/// The alert `down` is pending, 10 s after the first bad runs. Then no coordinator runs during
/// `outcomes`, which the probers report one after the other.
fn restart_while_pending(outcomes: &[(u32, Reason)]) -> World {
    let mut world = world();
    world.delete("SLO", "web-slo");
    run(&mut world, 2 * INTERVAL, BAD);
    assert!(world.state.alerts.iter().any(|alert| alert.state() == AlertState::Pending));
    world.time_us += outcomes.iter().map(|(runs, _)| i64::from(*runs) * INTERVAL).sum::<i64>();
    world.apply(Op::LeaderStarted(LeaderStarted { member: 1, term: 2, command_version: 0 }));
    for prober in PROBERS {
        let a = world.open(CHECK, prober).expect("an assignment");
        let row = world.next_row(prober, a.id, a.next_n, outcomes);
        world.rows(vec![row]);
    }
    world
}

#[test]
fn pending_alert_pages_after_a_restart_only_for_a_failure_that_is_long_enough() {
    for (outcomes, pages) in [
        (&[(6, Reason::Good)][..], false),
        (&[(1, BAD), (60, Reason::Good)], false),
        (&[(6, Reason::ProberOff)], false),
        (&[(6, Reason::Good), (2, BAD)], false),
        (&[(6, Reason::Good), (5, BAD)], true),
        (&[(1, BAD), (1, Reason::Good), (2, BAD)], true),
        (&[(6, BAD)], true),
    ] {
        let world = restart_while_pending(outcomes);
        assert_eq!(!world.state.outbox.is_empty(), pages, "{outcomes:?}");
    }
}

#[test]
fn failure_that_returns_during_a_restart_pages_with_its_own_start() {
    let mut world = restart_while_pending(&[(6, Reason::Good), (2, BAD)]);
    let start_us = next_run(&world) - 2 * INTERVAL;

    run(&mut world, 4 * INTERVAL, BAD);

    assert_eq!(outage(&world, "down").start_us, start_us);
}

#[test]
fn failure_that_ends_just_before_its_time_does_not_page() {
    let mut world = world();
    world.delete("SLO", "web-slo");
    run(&mut world, 3 * INTERVAL, BAD);
    run(&mut world, MINUTE, Reason::Good);
    assert!(world.state.episodes.is_empty(), "{:?}", lengths(&world));
}

#[test]
fn recovery_dates_from_a_good_run_even_if_runs_are_missing_before_it() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    run(&mut world, MINUTE, Reason::Overloaded);
    let good_us = |world: &World| {
        let incident = incidents::find(&world.state, "default", 1).expect("an incident");
        incident.outage(&world.state).and_then(|outage| outage.good_us)
    };
    assert_eq!(good_us(&world), None);
    let first_good = next_run(&world);

    run(&mut world, MINUTE, Reason::Good);

    assert_eq!(good_us(&world), Some(first_good));
}

#[test]
fn probe_and_alert_do_not_claim_a_failure_while_the_reports_are_far_behind() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    for (seconds, wanted) in [(10, Status::Failing), (40, Status::Unknown)] {
        world.pass(seconds * S);
        let of_probe = outage::of_check(&world.state, CHECK).expect("an outage");
        assert_eq!((of_probe.status, outage(&world, "down").status), (wanted, wanted));
    }
}

#[test]
fn probe_keeps_the_count_of_its_bad_runs_until_it_is_up() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    run(&mut world, INTERVAL, Reason::Good);
    assert_eq!(outage::of_check(&world.state, CHECK).map(|outage| outage.bad_runs), Some(36));
}

#[test]
fn probe_keeps_the_start_of_its_outage_after_an_edit() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    let start_us = outage(&world, "down").start_us;
    let stored = world.state.resources.iter().find(|one| one.kind == "Probe");
    let mut edited = stored.expect("a probe").clone();
    let Some(Spec::Probe(spec)) = &mut edited.spec else { unreachable!() };
    spec.interval_us -= S as u64;
    let edited = resource("Probe", &edited.name, Spec::Probe(spec.clone()));

    world.put(vec![edited]);
    run_assigned(&mut world, 8, BAD);

    assert_eq!(outage::of_check(&world.state, CHECK).map(|outage| outage.start_us), Some(start_us));
}
