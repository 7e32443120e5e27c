//! A failure that reaches a zone which its alert called healthy.

use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::{Acknowledge, Verdict};

use super::places::*;

const FIVE: [&str; 5] = ["fra", "lon", "nyc", "sin", "syd"];

#[test]
fn failure_that_spreads_to_two_more_zones_pages_once_more() {
    let mut places = Places::healthy(&FIVE, shop());
    places.fail(&FIVE[..2]);
    places.run(150);
    places.fail(&FIVE[..4]);
    assert_notified(places.run(300), &["FIRING: shop is down from fra, lon, nyc, sin"]);
    places.fail(&[]);
    assert_notified(places.run(400), &["RESOLVED"]);
}

#[test]
fn failure_that_moves_is_reported_with_or_without_a_gap() {
    for (fleet, word) in [(&FIVE[..2], "FIRING"), (&FIVE, "NOTICE")] {
        for gap_s in [0, 5, 10, 30] {
            let mut places = Places::healthy(fleet, shop());
            places.fail(&["fra"]);
            places.run(150);
            places.fail(&[]);
            places.run(gap_s);
            places.fail(&["lon"]);
            assert_notified(places.run(45), &[&format!("{word}: shop is down from lon")]);
            assert_eq!(places.run(120), NOTHING, "{word} after {gap_s} s");
            places.fail(&[]);
            assert_notified(places.run(900), &["RESOLVED"]);
        }
    }
}

#[test]
fn zone_that_flaps_during_an_outage_pages_once() {
    let mut places = Places::healthy(&FIVE, shop());
    let mut headings = Vec::new();
    for failing in [2, 3, 2, 3, 2, 3] {
        places.fail(&FIVE[..failing]);
        headings.extend(places.run(100));
    }
    assert_notified(headings, &["FIRING: shop is down from fra, lon (", "FIRING"]);
}

#[test]
fn failure_that_moves_with_an_overlap_names_its_zone_each_time() {
    for overlap_s in [5, 15, 30] {
        let rule = page("down", Condition::DownForUs(60_000_000));
        let shop = vec![site("shop", |spec| spec.alerts = vec![rule])];
        let mut places = Places::healthy(&["fra", "local-a", "local-b", "local-c"], shop);
        places.fail(&["local"]);
        places.run(150);
        for (probers, zone) in [("fra", "fra"), ("local", "office")] {
            places.fail(&[""]);
            places.run(overlap_s);
            places.fail(&[probers]);
            let headings = places.run(300);
            assert_eq!(headings.len(), 1, "after {overlap_s} s: {headings:?}");
            assert_notified(headings, &[&format!("FIRING: shop is down from {zone}")]);
        }
    }
}

#[test]
fn failure_that_widens_again_after_a_ticket_pages_despite_an_acknowledgement() {
    for (was_absent, acknowledges) in [(true, true), (false, true), (true, false), (false, false)] {
        let mut places = Places::healthy(&FIVE[..3], shop());
        if was_absent {
            places.world.leave(&["lon"]);
        }
        places.run(100);
        places.fail(&["fra", "lon"]);
        assert_notified(pages(places.run(120)), &["FIRING"]);
        if acknowledges {
            let incident = places.world.state.episodes.iter().next().expect("an alert").incident;
            let namespace = "default".to_owned();
            places.world.apply(Op::Acknowledge(Acknowledge {
                namespace,
                incident,
                ..Default::default()
            }));
        }
        places.fail(&["fra"]);
        places.join("lon");
        let headings = places.run(70);
        assert!(headings.iter().any(|heading| heading.starts_with("NOTICE")), "{headings:?}");

        places.fail(&["fra", "lon"]);

        assert_notified(pages(places.run(45)), &["FIRING: shop is down from fra, lon"]);
        let page = places.world.state.episodes.iter().max_by_key(|e| e.number).expect("an alert");
        assert_eq!(page.acknowledgement, None, "absent: {was_absent}");
        assert_eq!(pages(places.run(300)), NOTHING);
    }
}

fn latest_description(places: &Places) -> String {
    let state = &places.world.state;
    let own = state.episodes.iter().filter(|episode| episode.rule.starts_with("down"));
    let latest = own.max_by_key(|episode| episode.number).expect("an alert");
    probity_core::alerting::words::of(state, latest).annotations["description"].clone()
}

#[test]
fn page_about_a_spread_keeps_the_start_of_the_outage() {
    let mut places = Places::healthy(&FIVE, shop());
    places.fail(&FIVE[..2]);
    places.run(150);
    let first = latest_description(&places);
    let since = first.lines().find(|line| line.starts_with("Since")).expect("a start");

    places.fail(&FIVE[..4]);
    places.run(300);

    let second = latest_description(&places);
    assert!(second.contains(&format!("{since}; worse from")), "{second}");
}

#[test]
fn alert_about_a_disconnected_zone_says_that_it_has_no_results() {
    let mut places = Places::healthy(&FIVE[..3], shop());
    places.fail(&["fra", "lon"]);
    places.run(150);

    places.world.leave(&["fra"]);
    places.run(10);

    let text = latest_description(&places);
    assert!(text.contains("Now: no prober is connected in fra"), "{text}");
}

#[test]
fn good_runs_of_other_zones_are_not_a_recovery_of_a_disconnected_zone() {
    let mut places = Places::healthy(&FIVE[..2], shop());
    places.fail(&["fra", "lon"]);
    places.run(150);

    places.world.leave(&["fra"]);
    places.fail(&[]);

    assert_eq!(places.run(400), NOTHING);
    assert_eq!(places.world.verdict(SHOP), Verdict::Down);
    let text = latest_description(&places);
    assert!(text.contains("the alert keeps firing"), "{text}");
}
