//! What a burn alert says around the end of its outage, and what the history keeps.

use super::*;

fn history(world: &World) -> Vec<(String, bool)> {
    let of = |i: &incidents::Incident<'_>| {
        (i.outage(&world.state).expect("an outage").length_text(), i.resolved_at_us().is_some())
    };
    incidents::all(&world.state).values().map(of).collect()
}

#[test]
fn page_for_a_failure_that_is_just_over_says_so() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    run(&mut world, INTERVAL, Reason::Good);

    let words = said(&world, "page-1h");
    assert!(words.summary.starts_with("shop seems to have recovered"), "{}", words.summary);
    assert_eq!(fact(&words, FactKind::HowBad), "");
}

#[test]
fn closed_incident_stays_as_it_was_while_its_alert_lingers() {
    let mut world = world();
    run(&mut world, 5 * MINUTE, BAD);
    run(&mut world, 6 * MINUTE, Reason::Good);
    let closed = ("5 min".to_owned(), true);
    let summary = said(&world, "page-6h").summary;
    assert!(summary.starts_with("shop, budget recovering: the problem of 5 min"), "{summary}");

    run(&mut world, 6 * MINUTE, Reason::Good);
    let second = next_run(&world);
    run(&mut world, 3 * MINUTE, BAD);
    run(&mut world, MINUTE, Reason::Good);

    assert_eq!(history(&world), [closed, ("3 min".to_owned(), false)]);
    assert_eq!(outage(&world, "page-6h").start_us, second);
}

#[test]
fn missing_runs_close_no_incident() {
    let mut world = world();
    run(&mut world, 3 * MINUTE, BAD);
    run(&mut world, 40 * MINUTE, Reason::Overloaded);

    let incident = incidents::of_episode(&world.state, episode(&world, "down"));
    assert_eq!(incident.resolved_at_us(), None);
}

#[test]
fn deleted_alert_claims_no_recovery() {
    let mut world = world();
    run(&mut world, MINUTE, BAD);
    world.delete("SLO", "web-slo");
    world.delete("Probe", "web");

    for rule in ["down", "page-1h"] {
        let heading = said(&world, rule).heading;
        assert!(heading.starts_with("DELETED: ") && heading.ends_with("may continue"), "{heading}");
        assert!(outage(&world, rule).has_unseen_end(), "{rule}");
    }
}

#[test]
fn few_bad_runs_after_an_incident_open_no_new_one() {
    let mut world = world();
    run(&mut world, 5 * MINUTE, BAD);
    run(&mut world, 6 * MINUTE, Reason::Good);

    run(&mut world, 2 * INTERVAL, BAD);
    run(&mut world, MINUTE, Reason::Good);

    assert_eq!(history(&world), [("5 min".to_owned(), true)]);
}
