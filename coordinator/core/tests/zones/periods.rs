//! Each text about an outage reads the periods of its check (rule R21).

use probity_core::alerting::incidents;
use probity_core::alerting::outage::{self, Kind, Outage};
use probity_core::alerting::words::{self, FactKind};
use probity_core::history;
use probity_proto::v1::SlowerThan;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;

use super::places::*;
use crate::common::*;

const THREE: [&str; 3] = ["fra", "lon", "sin"];

fn latest_words(world: &World) -> words::Words {
    let episode = world.state.episodes.iter().max_by_key(|episode| episode.number);
    words::of(&world.state, episode.expect("an episode"))
}

fn first_incident(world: &World) -> Outage {
    let all = incidents::all(&world.state);
    all.values().next().and_then(|incident| incident.outage(&world.state)).expect("an outage")
}

fn moving_outage() -> (Places, Vec<String>) {
    let mut places = Places::healthy(&THREE, shop());
    for (failing, seconds) in [(&["fra", "sin"][..], 120), (&THREE, 60), (&["lon", "sin"], 60)] {
        places.fail(failing);
        places.run(seconds);
    }
    places.fail(&[]);
    let headings = places.run(600);
    (places, headings)
}

#[test]
fn outage_that_moves_has_one_length_in_its_resolve_and_its_incident() {
    let (places, headings) = moving_outage();

    let outage = first_incident(&places.world);
    assert!(outage.length_us().abs_diff(240 * S as u64) <= 10 * S as u64, "{outage:?}");
    assert_eq!(outage.bad_runs, 18 + 12 + 24);
    assert_notified(
        headings,
        &[&format!("RESOLVED after {}: shop was down", outage.length_text())],
    );
}

#[test]
fn outage_stays_the_same_after_its_runs_are_settled_and_its_probe_is_deleted() {
    let (mut places, _) = moving_outage();
    let before = first_incident(&places.world);

    for _ in 0..18 {
        places.step(600 * S);
        history::take_sealed(&mut places.world.state);
    }
    assert_eq!(first_incident(&places.world), before);
    places.world.delete("Probe", "shop");
    for _ in 0..10 {
        places.world.pass(6 * HOUR);
    }

    assert!(places.world.state.open_history.is_empty());
    assert_eq!(first_incident(&places.world), before);
}

#[test]
fn closed_incident_stays_the_same_while_its_check_flaps_for_long() {
    let (mut places, _) = moving_outage();
    places.run(3_600);
    let before = first_incident(&places.world);

    for _ in 0..100 {
        for (failing, seconds) in [(&THREE[..], 40), (&[], 10)] {
            places.fail(failing);
            places.run(seconds);
        }
    }
    places.run(3_600);

    let record = places.world.state.past_runs.get(SHOP).expect("streaks");
    assert_eq!(record.lost.len(), 1, "the flapping exceeds the limit");
    assert_eq!(first_incident(&places.world), before);
    let all = incidents::all(&places.world.state);
    let flapping = all.values().nth(1).and_then(|incident| incident.outage(&places.world.state));
    let length_s = flapping.map(|outage| (outage.end_us - outage.start_us) / S);
    assert!(length_s.is_some_and(|length_s| length_s.abs_diff(4_990) <= 10), "{flapping:?}");
}

#[test]
fn failure_without_an_alert_is_dropped_with_the_latest_runs() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&THREE);
    places.run(10);
    places.fail(&[]);

    for _ in 0..24 {
        places.step(600 * S);
    }

    assert!(places.world.state.past_runs.is_empty());
}

#[test]
fn alert_that_ends_while_a_zone_still_fails_names_that_zone() {
    let mut places = Places::of(World::new(), &["fra", "lon"], shop());
    places.fail(&["fra", "lon"]);
    assert_notified(pages(places.run(90)), &["FIRING: shop is down"]);

    places.fail(&["fra"]);
    let mut headings = places.run(600);

    headings.retain(|heading| !heading.starts_with("NOTICE"));
    assert_eq!(
        headings,
        ["ENDED: shop was down (connect_refused); no recovery was seen from fra yet"]
    );
}

#[test]
fn impact_counts_the_runs_since_the_time_beside_it() {
    let mut places = Places::healthy(&["fra"], shop());
    for (failing, seconds) in [(&["fra"][..], 40), (&[], 30), (&["fra"], 30)] {
        places.fail(failing);
        places.run(seconds);
    }

    let words = latest_words(&places.world);

    let fact = |kind| words.facts.iter().find(|f| f.kind == kind).map_or("", |f| &f.text);
    let (since, _) = fact(FactKind::Since).split_once("; again from").expect("a recurrence");
    assert_eq!(fact(FactKind::HowBad), format!("7 of 10 runs have failed since {since}"));
}

#[test]
fn only_a_confirmed_failure_in_the_recovery_period_lengthens_the_outage() {
    for (again_s, length) in [(10, "1 min"), (20, "2 min 20 s, on and off")] {
        let mut places = Places::healthy(&["fra"], shop());
        for (failing, seconds) in [(&["fra"][..], 60), (&[], 60), (&["fra"], again_s), (&[], 900)] {
            places.fail(failing);
            places.run(seconds);
        }

        assert_eq!(first_incident(&places.world).length_text(), length);
    }
}

#[test]
fn check_is_down_only_since_enough_zones_fail() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&["fra"]);
    places.run(600);
    let began_us = places.world.time_us;

    places.fail(&THREE);
    places.run(60);

    let outage = outage::of_check(&places.world.state, SHOP).expect("an outage");
    assert!((0..=10 * S).contains(&(outage.start_us - began_us)), "{outage:?}");
}

#[test]
fn outage_that_spans_the_upgrade_keeps_its_start() {
    let mut places = Places::of(World::at_version(6), &["fra"], shop());
    places.run(60);
    places.fail(&["fra"]);
    places.run(60);
    let before = first_incident(&places.world);

    places.world.state.meta_mut().version = 7;
    places.run(60);

    let after = first_incident(&places.world);
    assert_eq!((after.start_us, after.bad_runs), (before.start_us, 12));
}

#[test]
fn burn_alert_does_not_name_a_zone_whose_failure_has_ended() {
    for limit_us in [0, S as u64 / 2] {
        let mut objective = slo("uptime", "shop", limit_us);
        if let Some(Spec::Slo(spec)) = &mut objective.spec {
            spec.target_ppm = 999_900;
        }
        let resources = vec![site("shop", |spec| spec.alerts.clear()), objective];
        let mut places = Places::healthy(&THREE, resources);
        for (failing, seconds) in [(&["lon", "sin"][..], 200), (&["sin"], 70)] {
            match limit_us {
                0 => places.fail(failing),
                _ => places.slow = failing.to_vec(),
            }
            places.run(seconds);

            let state = &places.world.state;
            let firing = state.episodes.iter().find(|episode| episode.resolved_at_us == 0);
            let heading = words::of(state, firing.expect("a burn alert")).heading;
            let named = format!(" from {}: ", failing.join(", "));
            assert!(heading.contains(&named), "{heading}");
            assert!(heading.ends_with("It works from fra"), "{heading}");
        }
    }
}

#[test]
fn incident_counts_its_slow_and_its_failed_runs() {
    let rule = SlowerThan { limit_us: 500_000, percentile_milli: 50_000, window_us: 60_000_000 };
    let probe = site("shop", |spec| spec.alerts.push(page("slow", Condition::SlowerThan(rule))));
    let mut places = Places::healthy(&THREE, vec![probe]);
    places.run(240);

    places.slow = THREE.to_vec();
    places.run(140);
    let slow = first_incident(&places.world);
    places.slow.clear();
    places.fail(&THREE);
    places.run(180);
    places.fail(&[]);
    places.run(1_200);

    assert_eq!((slow.kind, slow.bad_runs, slow.slow_runs), (Kind::Slow, 42, 42));
    let whole = first_incident(&places.world);
    assert_eq!(whole.kind_text().as_deref(), Some("54 runs failed and 42 were slow"));
    assert_eq!(whole.good_runs, 0);
    let all = incidents::all(&places.world.state);
    let story = all.values().next().expect("an incident").story(&places.world.state);
    let onsets = story.onsets(&story.periods()[0]);
    assert_eq!(Vec::from_iter(onsets.iter().map(|onset| onset.1)), [Kind::Slow, Kind::Failed]);
}

#[test]
fn resolve_of_scattered_errors_has_their_rate() {
    let mut places = Places::healthy(&THREE, shop());
    for _ in 0..20 {
        places.fail(&THREE);
        places.run(20);
        places.fail(&[]);
        places.run(20);
    }
    places.run(1_800);

    let summary = latest_words(&places.world).summary;
    assert_eq!(first_incident(&places.world).kind, Kind::Errors);
    assert!(summary.contains("shop was failing: errors in 5"), "{summary}");
}

#[test]
fn resolve_names_a_zone_that_failed_after_the_alert_fired() {
    let (places, _) = moving_outage();

    let first = places.world.state.episodes.iter().min_by_key(|episode| episode.number);
    let facts = words::of(&places.world.state, first.expect("an episode")).facts;
    let seen = facts.iter().find(|fact| fact.kind == FactKind::SeenFrom).expect("the zones");
    assert!(seen.text.ends_with("fra, lon, sin"), "{}", seen.text);
}
