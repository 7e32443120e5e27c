//! What a failure in some zones tells people, and what the loss of a zone does.

use probity_core::verdict::{self, Explanation, Unit};
use probity_proto::v1::command::Op;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

const THREE: [&str; 3] = ["fra", "nyc", "sin"];
const SIX: [&str; 6] = ["fra", "lon", "nyc", "sfo", "sin", "syd"];

#[test]
fn two_zones_or_half_of_them_page_and_fewer_are_a_ticket() {
    let with_up = |others: &[&'static str]| [&UP[..], others].concat();
    for (fleet, failing, notified) in [
        (
            with_up(&["vps"]),
            &["vps"][..],
            "FIRING: shop is down from vps (connect_refused). It works from office",
        ),
        (with_up(&["fra", "sin"]), &["fra", "sin"], "FIRING: shop is down from fra, sin ("),
        (with_up(&["fra", "sin"]), &["local"], "NOTICE: shop is down from office ("),
        (SIX.into(), &["sin"], "NOTICE: shop is down from sin ("),
        (SIX.into(), &["sin", "syd"], "FIRING: shop is down from sin, syd ("),
        (SIX.into(), &[""], "FIRING: shop is down ("),
    ] {
        let mut places = Places::healthy(&fleet, shop());
        places.fail(failing);
        assert_notified(places.run(35), &[notified]);
        assert_eq!(places.run(300), NOTHING, "{notified}");
        places.fail(&[]);
        assert_notified(places.run(220), &["RESOLVED after 5 min"]);
    }
}

#[test]
fn one_of_two_probers_does_not_fail_its_zone() {
    let mut places = Places::healthy(&["fra-1", "fra-2", "sin"], shop());
    places.fail(&["fra-1"]);
    assert_eq!(places.run(120), NOTHING);
}

#[test]
fn ticket_pages_when_it_widens_and_does_not_keep_that_page_open() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&["sin"]);
    places.run(120);
    places.fail(&["sin", "fra"]);
    assert_notified(pages(places.run(60)), &["FIRING: shop is down from fra, sin"]);
    places.fail(&["sin"]);
    let notified = places.run(300);
    assert!(
        notified.iter().any(|text| text.starts_with("NOTICE: shop is down from sin")),
        "{notified:?}"
    );
    places.fail(&[""]);
    assert_notified(pages(places.run(60)), &["FIRING: shop is down ("]);
}

#[test]
fn outage_everywhere_pages_although_one_zone_has_paged() {
    for is_silent in [false, true] {
        let mut places = Places::healthy(&["fra", "sin"], shop());
        places.fail(&["sin"]);
        places.run(120);
        if is_silent {
            places.world.leave(&["sin"]);
        }
        assert_eq!(places.run(300), NOTHING);
        places.fail(&[""]);
        assert_notified(pages(places.run(300)), &["FIRING: shop is down ("]);
    }
}

#[test]
fn prober_that_is_replaced_as_an_outage_begins_causes_no_second_page() {
    let mut places = Places::healthy(&["fra", "sin-1"], shop());
    places.world.leave(&["sin-1"]);
    places.fail(&[""]);
    assert_notified(places.run(40), &["FIRING: shop is down ("]);
    places.join("sin-2");
    assert_eq!(places.run(120), NOTHING);
}

#[test]
fn silent_zone_keeps_its_failing_vote_until_its_prober_is_deleted() {
    let mut places = Places::healthy(&["fra", "sin"], shop());
    places.fail(&["sin"]);
    places.run(60);
    places.world.leave(&["sin"]);
    assert_eq!(places.run(400), NOTHING);
    assert_eq!(places.world.verdict(SHOP), Verdict::Down);
    places.world.apply(Op::RemoveProber(RemoveProber { name: "sin".to_owned() }));
    assert_eq!(places.world.verdict(SHOP), Verdict::Up);
    assert_notified(places.run(300), &["ENDED: shop is no longer checked from a zone"]);
}

#[test]
fn zone_that_is_absent_for_a_minute_is_left_out() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&["sin"]);
    places.run(60);
    places.world.leave(&["fra"]);
    assert_eq!(places.run(55), NOTHING);
    assert_notified(pages(places.run(15)), &["FIRING: shop is down from sin"]);
    places.join("fra");
    assert_eq!(places.world.verdict(SHOP), Verdict::Down, "fra has had no run yet");
    assert_notified(
        places.run(400),
        &["NOTICE: shop is down from sin", "ENDED: shop was down from sin"],
    );
}

#[test]
fn one_of_two_zones_pages_while_a_third_cannot_report() {
    let losses: [fn(&mut Places); 3] = [
        |places| places.world.leave(&["nyc"]),
        |places| places.world.sick("nyc", true),
        |places| places.set("nyc", "", Reason::SecretMissing),
    ];
    for lose in losses {
        let mut places = Places::healthy(&THREE, shop());
        lose(&mut places);
        places.run(100);
        places.set("sin", "", Reason::StatusMismatch);
        assert_notified(pages(places.run(40)), &["FIRING: shop is down from sin"]);
        let expected = Explanation { unit: Unit::Zones, counted: 2, failing: 1, needed: 1 };
        assert_eq!(verdict::explain(&places.world.state, SHOP), expected);
    }
}

#[test]
fn lost_pool_is_one_message() {
    let mut places = Places::healthy(&["fra", "nyc", "sin-1", "sin-2"], shop());
    places.world.leave(&["sin-1"]);
    places.run(3);
    places.world.leave(&["sin-2"]);
    let messages = places.messages(700);
    assert_eq!(messages.len(), 1, "{messages:?}");
    assert!(messages[0][0].contains("Nothing is checked from zone sin"), "{messages:?}");
}

#[test]
fn short_cuts_do_not_hide_an_outage() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&["nyc", "sin"]);
    let mut notified = Vec::new();
    for _ in 0..4 {
        places.world.leave(&["nyc", "sin"]);
        notified.extend(places.run(6));
        places.join("nyc");
        places.join("sin");
        notified.extend(places.run(12));
    }
    assert_notified(notified, &["FIRING: shop is down from nyc, sin"]);
}

#[test]
fn written_quorum_and_accepted_gap_replace_the_threshold() {
    let quorum = site("shop", |spec| spec.verdict.get_or_insert_default().quorum = 1);
    let accepted = site("shop", |spec| {
        spec.drill.get_or_insert_default().accepted.insert("one_zone".into(), "fine".into());
    });
    for (probe, notified) in [(quorum, &["FIRING: shop is down from sin"][..]), (accepted, &[])] {
        let mut places = Places::healthy(&THREE, vec![probe]);
        places.fail(&["sin"]);
        assert_notified(places.run(60), notified);
    }
}

#[test]
fn failure_of_all_sites_in_one_zone_is_one_page_whatever_its_reason() {
    for (reason, mail, notified) in [
        (Reason::StatusMismatch, Reason::StatusMismatch, &["FIRING"; 4][..]),
        (Reason::ConnectTimeout, Reason::Good, &["FIRING"; 3]),
        (Reason::ConnectTimeout, Reason::ConnectTimeout, &["FIRING"; 4]),
    ] {
        let sites = ["shop", "blog", "docs", "mail"].map(|name| site(name, |_| {}));
        let mut places = Places::healthy(&["fra", "sin"], sites.into());
        places.set("sin", "", reason);
        places.set("sin", "mail", mail);
        let messages = places.messages(120);
        assert_eq!(messages.len(), 1, "{messages:?}");
        assert_notified(messages.concat(), notified);
        let episode = places.world.state.episodes.iter().next().expect("an alert");
        let text = &places.world.texts(episode)["description"];
        let has_hint = text.contains("from sin; its network may be the cause");
        assert_eq!(has_hint, reason == Reason::ConnectTimeout, "{text}");
        places.fail(&[]);
        let episodes = places.world.state.episodes.len();
        places.run(60);
        assert_eq!(places.world.state.episodes.len(), episodes, "the recovery fires nothing");
        assert!(places.world.state.probers.iter().all(|prober| !prober.sick));
    }
}

#[test]
fn budget_that_burns_in_one_zone_is_a_ticket_until_the_failure_widens() {
    let mut objective = slo("uptime", "shop", 0);
    if let Some(Spec::Slo(spec)) = &mut objective.spec {
        spec.target_ppm = 999_900;
    }
    let mut places = Places::healthy(&THREE, vec![site("shop", |s| s.alerts.clear()), objective]);
    places.fail(&["sin"]);
    let mut notified = places.run(200);
    places.fail(&["sin", "fra"]);
    notified.extend(places.run(10));
    places.fail(&["sin"]);
    notified.extend(places.run(60));
    assert!(notified[0].starts_with("NOTICE: shop is failing from sin"), "{notified:?}");
    assert_eq!(pages(notified), NOTHING, "a stray failure elsewhere");
    places.fail(&[""]);
    assert_ne!(pages(places.run(45)), NOTHING);
}

#[test]
fn slowness_counts_in_the_zones_that_were_fast() {
    let rule =
        SlowerThan { limit_us: 500_000, percentile_milli: 50_000, window_us: 120 * S as u64 };
    let probe = site("shop", |spec| spec.alerts = vec![page("slow", Condition::SlowerThan(rule))]);
    let mut places = Places::of(World::new(), &["fra", "nyc", "sin", "syd"], vec![probe]);
    places.slow = vec!["syd"];
    assert_notified(
        places.run(300),
        &["NOTICE: zone syd does not count for 1 check: shop (always slow"],
    );
    places.slow.push("sin");
    assert_notified(places.run(150), &["NOTICE: shop is slow from sin:"]);
    places.slow.push("fra");
    assert_notified(pages(places.run(150)), &["FIRING: shop is slow from fra, sin:"]);
}

#[test]
fn silence_of_the_ticket_does_not_mute_the_page() {
    let mut places = Places::healthy(&THREE, shop());
    places.world.apply(Op::AddSilence(AddSilence {
        namespace: "default".to_owned(),
        alert: "shop/down:zone".to_owned(),
        duration_us: HOUR as u64,
        ..AddSilence::default()
    }));
    places.fail(&["sin"]);
    assert_eq!(places.run(60), NOTHING);
    places.fail(&[""]);
    assert_notified(places.run(60), &["FIRING: shop is down ("]);
}

#[test]
fn further_zones_do_not_lower_the_evidence_of_a_burn_alert() {
    for fleet in [&SIX[..1], &SIX] {
        let evidence = Some(Evidence { bad_runs: 5, probers: 2 });
        let policy = BurnRatePolicySpec {
            rules: vec![paging_rule("page", 30 * S)],
            evidence,
            ..Default::default()
        };
        let mut objective = slo("uptime", "shop", 0);
        if let Some(Spec::Slo(spec)) = &mut objective.spec {
            spec.policy = "own".to_owned();
        }
        let probe = site("shop", |spec| {
            spec.alerts.clear();
            spec.placement.get_or_insert_default().all_zones = true;
        });
        let policy = resource("BurnRatePolicy", "own", Spec::BurnRatePolicy(policy));
        let mut places = Places::healthy(fleet, vec![probe, policy, objective]);
        places.fail(&[""]);
        assert_eq!(places.run(39), NOTHING, "{fleet:?}");
        assert_notified(places.run(20), &["FIRING"]);
    }
}

#[test]
fn zone_that_falls_silent_in_a_wider_outage_leaves_a_ticket() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&["sin", "fra"]);
    places.run(60);
    places.world.leave(&["sin"]);
    places.fail(&[]);
    let notice = "NOTICE: the state of shop is unknown: it was failing from sin";
    assert_notified(places.run(100), &[notice]);
    places.join("sin");
    places.run(300);
    assert_eq!(places.world.state.outages.len(), 0);
}

#[test]
fn zone_keeps_its_failing_vote_when_it_cannot_run_the_check_any_more() {
    let mut places = Places::healthy(&["fra", "sin"], shop());
    places.fail(&["sin"]);
    places.run(60);
    places.set("sin", "", Reason::SecretMissing);
    assert_eq!(places.run(400), NOTHING);
}

#[test]
fn upgrade_pages_for_the_failures_that_an_older_release_blamed_on_a_prober() {
    let sites = ["shop", "blog", "docs"].map(|name| site(name, |_| {}));
    let mut places = Places::of(World::at_version(5), &["fra", "sin"], sites.into());
    places.run(60);
    places.set("sin", "", Reason::ConnectTimeout);
    assert_notified(places.run(120), &["NOTICE: prober sin is unhealthy"]);
    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: 6 }));
    assert_notified(pages(places.run(60)), &["FIRING"; 3]);
}

#[test]
fn recurrence_everywhere_pages_although_the_page_about_some_zones_is_open() {
    for (recurrence, notified) in
        [(&[""][..], &["FIRING: shop is down ("][..]), (&["sin", "fra"], &[])]
    {
        let mut places = Places::healthy(&THREE, shop());
        places.fail(&["sin", "fra"]);
        places.run(60);
        places.fail(&[]);
        assert_eq!(places.run(100), NOTHING);
        places.fail(recurrence);
        // After a minute, any recurrence pages.
        assert_notified(places.run(55), notified);
    }
}

/// Reports one more run of each prober, which `describe` completes. Returns the text of the alert.
fn description_after(places: &mut Places, reason: Reason, describe: fn(&mut ReportRow)) -> String {
    let world = &mut places.world;
    world.pass(10 * S);
    for prober in THREE {
        let a = world.open(SHOP, prober).expect("an assignment");
        let mut row = world.next_row(prober, a.id, a.next_n, &[(1, reason)]);
        row.details = vec![RunDetail { n: a.next_n, reason: reason as i32, ..Default::default() }];
        describe(&mut row);
        world.rows(vec![row]);
    }
    world.texts(world.state.episodes.iter().next().expect("an alert"))["description"].clone()
}

#[test]
fn finding_names_its_zone_if_other_failing_zones_lack_it() {
    let mut places = Places::healthy(&THREE, shop());
    places.fail(&[""]);
    places.run(60);
    let text = description_after(&mut places, Reason::ConnectRefused, |row| {
        if row.prober == "sin" {
            let look = row.look.get_or_insert_default();
            look.n = row.first_n;
            look.set_reason(Reason::ConnectRefused);
            look.finding.get_or_insert_default().set_cause(Cause::PortClosed);
        }
    });
    assert!(text.contains("Finding: From sin: "), "{text}");
}

#[test]
fn certificate_alert_names_the_zone_and_address_with_the_old_certificate() {
    let rule = page("tls", Condition::CertificateExpiresWithinUs(2 * HOUR as u64));
    let mut places = Places::healthy(&THREE, vec![site("shop", |spec| spec.alerts = vec![rule])]);
    let text = description_after(&mut places, Reason::Good, |row| {
        let hours = if row.prober == "sin" { 1 } else { 100 };
        row.details[0].certificate_expires_s = (START + hours * HOUR) / S;
        row.details[0].peer = format!("192.0.2.{hours}:443");
    });
    assert!(text.contains("sin at 192.0.2.1:443; other probers"), "{text}");
}
