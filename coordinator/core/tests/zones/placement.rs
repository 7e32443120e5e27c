//! Where checks run, and which zones count for them.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;
use probity_proto::zone::FAULTS_ONLY;

use super::places::*;
use crate::common::*;

#[test]
fn check_runs_in_each_zone_and_is_filled_up() {
    let all_zones = Placement { all_zones: true, ..Placement::default() };
    let listed = Placement { zones: vec!["z1".into(), "office".into()], ..Placement::default() };
    let post = HttpCheck {
        url: "http://shop.example/".into(),
        method: "POST".into(),
        ..Default::default()
    };
    let unsafe_probe =
        site("shop", |spec| spec.kind = Some(CheckKind { kind: Some(Kind::Http(post)) }));
    for (resources, further_zones, probers) in [
        (shop(), 0, 3),
        (shop(), 1, 3),
        (shop(), 5, 6),
        (shop(), 20, 16),
        (placed(all_zones.clone()), 0, 1),
        (placed(all_zones), 1, 2),
        (placed(listed), 5, 2),
        (placed(once()), 5, 1),
        (vec![unsafe_probe], 5, 3),
    ] {
        let mut places = Places::healthy(&UP, resources);
        (0..further_zones).for_each(|n| places.join(&format!("z{n}")));
        places.run(30);
        let runners = places.world.runners(SHOP);
        assert_eq!(runners.len(), probers, "{runners:?}");
        assert!(runners[0].starts_with("local"), "it has left its first zone: {runners:?}");
    }
}

#[test]
fn zone_counts_once_the_check_has_worked_there() {
    let mut places = Places::healthy(&UP, shop());
    places.fail(&["vps"]);
    places.join("vps");
    assert_notified(
        places.run(1_200),
        &["NOTICE: zone vps does not count for 1 check: shop (never"],
    );
    assert_eq!(places.world.account().bad, 0);
    assert_eq!(places.world.runners(SHOP).len(), 4, "three probers that count");
    places.fail(&[]);
    assert_notified(places.run(60), &["ENDED"]);
    places.fail(&["vps"]);
    assert_notified(places.run(60), &["FIRING: shop is down from vps"]);
}

#[test]
fn zones_still_count_for_a_new_address() {
    let mut places = Places::healthy(&["fra", "sin"], shop());
    places.fail(&["sin"]);
    places.world.put(vec![site("shop", |spec| spec.targets[0].address = "www.example:1".into())]);
    assert_notified(places.run(60), &["FIRING: shop is down from sin"]);
    places.world.put(vec![site("shop", |spec| spec.targets[0].address += "/health")]);
    assert_eq!(places.run(300), NOTHING);
    assert_eq!(places.world.verdict(SHOP), Verdict::Down);
}

fn in_zone(zone: &str) -> ProberHello {
    ProberHello { labels: [("zone".to_owned(), zone.to_owned())].into(), ..Default::default() }
}

#[test]
fn renamed_zone_keeps_its_outage() {
    let mut places = Places::healthy(&["fra", "sin"], shop());
    places.fail(&["sin"]);
    places.run(60);
    places.greet("sin", in_zone("asia"));
    assert_eq!(places.run(300), NOTHING);
    places.fail(&[]);
    assert_notified(places.run(300), &["RESOLVED"]);
}

#[test]
fn deleted_prober_renames_its_zone_only_if_no_other_stays_there() {
    for (fleet, expected) in [
        (&["fra", "sin-1"][..], "FIRING: shop is down from asia"),
        (&["fra", "sin-1", "sin-2"], "NOTICE: zone asia does not count"),
    ] {
        let mut places = Places::healthy(fleet, shop());
        places.world.leave(&["sin-1"]);
        places.run(10);
        places.world.apply(command::Op::RemoveProber(RemoveProber { name: "sin-1".to_owned() }));
        places.fail(&["sin-1"]);
        places.greet("sin-1", in_zone("asia"));
        assert_notified(places.run(200), &[expected]);
    }
}

#[test]
fn new_check_finds_the_only_prober_that_can_run_it() {
    for (fleet, reason) in [
        (["fra", "nyc", "sin"], Reason::ConnectTimeout),
        (["fra", "nyc", "sin"], Reason::SecretMissing),
        (["fra-1", "fra-2", "fra-3"], Reason::AddressForbidden),
    ] {
        for home in fleet {
            let mut places = Places::of(World::new(), &fleet, placed(once()));
            places.set("", "", reason);
            places.set(home, "", Reason::Good);
            assert_eq!(places.run(200), NOTHING, "{reason:?}");
            assert_eq!(places.world.runners(SHOP), [home]);
        }
    }
}

#[test]
fn check_that_works_nowhere_pages() {
    for resources in [shop(), placed(once())] {
        let mut places = Places::of(World::new(), &["fra", "nyc", "sin"], resources);
        places.fail(&[""]);
        assert_notified(places.run(60), &["FIRING: shop is down ("]);
    }
}

#[test]
fn loss_of_its_zone_makes_a_private_check_blind_and_not_down() {
    let loopback = vec![site("shop", |spec| {
        spec.placement = Some(once());
        spec.targets[0].address = "localhost:80".to_owned();
    })];
    for (resources, failing) in
        [(shop(), &["vps"][..]), (placed(once()), &["vps"]), (loopback, &[])]
    {
        let mut places = Places::healthy(&["office"], resources);
        places.fail(failing);
        places.join("vps");
        places.run(200);
        places.world.leave(&["office"]);
        assert_notified(places.run(300), &["FIRING: Probity is missing data"]);
    }
}

#[test]
fn hourly_check_moves_without_a_page_when_its_zone_is_lost() {
    let hourly = site("shop", |spec| {
        spec.placement = Some(once());
        spec.interval_us = HOUR as u64;
    });
    let mut places = Places::of(World::new(), &["office"], vec![hourly]);
    places.run(3_601);
    places.join("vps");
    places.world.leave(&["office"]);
    let notified = places.run(700);
    assert!(notified[0].contains("have taken over 1 check, such as shop"), "{notified:?}");
    assert_eq!(notified.len(), 1, "{notified:?}");
}

#[test]
fn prober_for_faults_takes_only_the_checks_that_select_it() {
    let selector = Some(Selector { match_labels: [("zone".into(), "db".into())].into() });
    for (resources, runner) in [(shop(), "fra"), (placed(Placement { selector, ..once() }), "db")] {
        let mut places = Places::of(World::new(), &["fra"], resources);
        places.join_with(
            "db",
            vec![Capability { name: FAULTS_ONLY.to_owned(), ..Default::default() }],
        );
        assert_eq!(places.world.runners(SHOP), [runner]);
    }
}

#[test]
fn good_run_counts_for_its_zone_if_it_is_reported_after_an_edit() {
    let mut places = Places::healthy(&["fra"], shop());
    places.join("sin");
    let a = places.world.open(SHOP, "sin").expect("an assignment");
    places.world.pass(11 * S);
    places.world.put(vec![site("shop", |spec| spec.timeout_us += 1)]);
    let row = places.world.next_row("sin", a.id, a.next_n, &[(1, Reason::Good)]);
    places.world.rows(vec![row]);
    places.fail(&["sin"]);
    assert_notified(places.run(60), &["FIRING: shop is down from sin"]);
}

#[test]
fn one_bad_node_wakes_nobody_with_the_probers_of_the_chart() {
    let values = include_str!("../../../../deploy/helm/probity/values.yaml");
    let of_prober = values.split_once("\nprober:").expect("its values").1;
    let replicas = of_prober.lines().find_map(|line| line.strip_prefix("  replicas: "));
    let replicas = replicas.expect("a key").parse().expect("a number");
    for nodes in [&["a-1", "a-2", "a-3"][..], &["a-1", "b-1", "a-2", "b-2"], &["a-1", "b-1", "c-1"]]
    {
        let sites = (0..4).map(|n| site(&format!("site-{n}"), |_| {})).collect();
        let mut places = Places::of(World::new(), &[], sites);
        for (pod, node) in nodes.iter().cycle().take(replicas).enumerate() {
            let labels = [("node".to_owned(), node.to_string())].into();
            places.greet(&format!("{node}-{pod}"), ProberHello { labels, ..Default::default() });
        }
        for node in nodes {
            places.fail(&[]);
            places.run(60);
            // Other sites answer, so the prober is not found sick.
            places.set(node, "site-0", Reason::ConnectRefused);
            places.set(node, "site-1", Reason::ConnectRefused);
            assert_eq!(pages(places.run(90)), NOTHING, "{node} of {nodes:?}");
        }
        places.fail(&[""]);
        assert_eq!(pages(places.run(90)).len(), 4, "{nodes:?}");
    }
}

#[test]
fn zone_has_one_ticket_until_its_probes_list_other_zones() {
    let mut places = Places::healthy(&["office"], shop());
    places.fail(&["vps"]);
    places.join("vps");
    places.run(1_200);

    places.world.put(vec![site("nas", |_| {})]);
    assert_notified(places.run(1_200), &["NOTICE: zone vps does not count for 2 checks: nas"]);

    let listed =
        |spec: &mut ProbeSpec| spec.placement.get_or_insert_default().zones = vec!["office".into()];
    places.world.put(vec![site("shop", listed)]);
    assert_eq!(places.run(30), NOTHING);
    places.world.put(vec![site("nas", listed)]);
    assert_notified(places.run(30), &["ENDED"]);
}

#[test]
fn later_check_replaces_a_recent_ticket_with_the_current_list() {
    let mut places = Places::healthy(&["office"], shop());
    places.fail(&["vps"]);
    places.join("vps");
    assert_notified(places.run(200), &["NOTICE: zone vps does not count for 1 check: shop"]);

    places.set("vps", "shop", Reason::Good);
    places.world.put(vec![site("nas", |_| {})]);

    assert_notified(places.run(420), &["NOTICE: zone vps does not count for 1 check: nas"]);
    assert_eq!(places.run(1_200), NOTHING);
}

#[test]
fn ticket_about_a_zone_is_an_alert_until_it_ends() {
    let mut places = Places::healthy(&["office"], shop());
    let listed = |places: &Places| {
        places.world.state.alerts.iter().filter(|alert| alert.rule == "zone-not-counted").count()
    };
    places.fail(&["vps"]);
    places.join("vps");
    places.run(1_200);
    assert_eq!(listed(&places), 1);
    places.fail(&[]);
    places.run(60);
    assert_eq!(listed(&places), 0);
}

#[test]
fn target_that_became_private_moves_to_its_working_zone_and_stays_there() {
    for placement in [once(), Placement { zones: vec!["office".into()], ..Placement::default() }] {
        let mut places = Places::healthy(&["fra", "office", "sin"], shop());
        places.fail(&["fra", "sin"]);
        places.run(60);

        places.world.put(placed(placement));

        assert_notified(places.run(300), &["ENDED: shop is no longer checked from a zone"]);
        places.fail(&["office"]);
        assert_notified(places.run(60), &["FIRING"]);
        assert_eq!(places.world.runners(SHOP), ["office"]);
        places.fail(&[]);
        assert_notified(places.run(300), &["RESOLVED"]);
    }
}

#[test]
fn private_address_on_one_prober_begins_in_the_oldest_zone() {
    for (old, new) in [("office", "home"), ("home", "office")] {
        let mut places = Places::healthy(&[old], Vec::new());
        places.join(new);
        for (n, address) in
            ["192.168.1.1:80", "[fd00::1]:80", "nas:445", "tv.lan:80"].iter().enumerate()
        {
            places.world.put(vec![site(&format!("device{n}"), |spec| {
                spec.placement = Some(once());
                spec.targets[0].address = address.to_string();
            })]);
            places.run(30);
            assert_eq!(places.world.runners(&format!("default/device{n}")), [old], "{address}");
        }
    }
}

#[test]
fn ticket_about_an_uncounted_zone_does_not_wait_for_three_long_intervals() {
    let shop = vec![site("shop", |spec| spec.interval_us = 900_000_000)];
    let mut places = Places::healthy(&["office"], shop);
    places.run(1_800);
    places.fail(&["vps"]);
    places.join("vps");
    assert_notified(places.run(1_000), &["NOTICE: zone vps does not count"]);
}
