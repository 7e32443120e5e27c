//! A name such as `web.shop.svc` is another Service in each Kubernetes cluster.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

/// The own prober `prod`, and the invited probers `staging` and `test`. Nothing has run yet.
fn clusters(world: World, change: impl FnOnce(&mut ProbeSpec)) -> Places {
    let mut places = Places::of(world, &["prod"], Vec::new());
    invite_others(&mut places);
    put_service(&mut places, change);
    places
}

fn invite_others(places: &mut Places) {
    for (id, name) in [("t-1", "staging"), ("t-2", "test")] {
        let labels = [("zone".to_owned(), name.to_owned())].into();
        let terms = Some(Invitation { labels, ..Invitation::default() });
        let invitation = Some(CertifiedInvitation { id: id.to_owned(), terms });
        let prober = name.to_owned();
        places.world.apply(Op::RecoverInvitation(RecoverInvitation { prober, invitation }));
        places.join(name);
    }
}

fn put_service(places: &mut Places, change: impl FnOnce(&mut ProbeSpec)) {
    places.world.put(vec![site("shop", |spec| {
        spec.targets[0].address = "web.shop.svc:80".to_owned();
        change(spec);
    })]);
}

/// The defaults, a written count, and a written quorum.
const SETTINGS: [fn(&mut ProbeSpec); 3] = [
    |_| {},
    |spec| {
        spec.placement = Some(once());
        spec.verdict.get_or_insert_default().quorum = 1;
    },
    |spec| spec.verdict.get_or_insert_default().quorum = 1,
];

#[test]
fn other_clusters_neither_page_nor_outvote_an_outage() {
    let mut places = clusters(World::new(), |_| {});
    places.fail(&["staging", "test"]);
    assert_eq!(places.run(300), NOTHING);
    assert_eq!(places.world.runners(SHOP), ["prod"]);
    places.fail(&["prod"]);
    assert_notified(places.run(90), &["FIRING: shop is down"]);
}

#[test]
fn service_of_another_cluster_stays_where_it_first_succeeds() {
    let mut places = clusters(World::new(), |_| {});
    places.set("prod", "", Reason::DnsNxdomain);
    places.set("staging", "", Reason::DnsNxdomain);
    assert_notified(places.run(300), &["NOTICE: zone prod does not count"]);
    places.set("staging", "", Reason::Good);
    places.set("test", "", Reason::ConnectRefused);
    assert_notified(places.run(90), &["FIRING: shop is down"]);
    assert_eq!(places.world.runners(SHOP), ["prod", "test"]);
}

#[test]
fn failure_of_the_own_resolver_does_not_take_the_check_from_its_cluster() {
    let mut places = clusters(World::new(), |_| {});
    places.set("prod", "", Reason::DnsNxdomain);
    places.set("staging", "", Reason::DnsNxdomain);
    places.run(300);
    for reason in [Reason::DnsTimeout, Reason::DnsServfail, Reason::DnsNxdomain] {
        places.set("prod", "", reason);
        assert_eq!(pages(places.run(120)), NOTHING);
    }
    places.set("test", "", Reason::ConnectRefused);
    assert_notified(pages(places.run(90)), &["FIRING: shop is down"]);
}

#[test]
fn own_service_that_starts_late_gets_its_check_back() {
    for setting in SETTINGS {
        for (reason, expected) in
            [(Reason::Good, &[][..]), (Reason::ConnectRefused, &["FIRING: shop is down"][..])]
        {
            let mut places = clusters(World::new(), setting);
            places.set("prod", "", Reason::DnsNxdomain);
            assert_notified(places.run(300), &["NOTICE: zone prod does not count"]);
            places.set("prod", "", reason);
            assert_notified(pages(places.run(90)), expected);
            assert_eq!(places.world.runners(SHOP), ["prod"]);
        }
    }
}

#[test]
fn own_service_that_fails_from_its_first_run_pages() {
    for setting in SETTINGS {
        for reason in [Reason::ConnectRefused, Reason::DnsTimeout, Reason::DnsNoAddress] {
            let mut places = clusters(World::new(), setting);
            places.set("prod", "", reason);
            assert_notified(places.run(90), &["FIRING: shop is down"]);
            assert_eq!(places.world.runners(SHOP), ["prod"]);
        }
    }
}

#[test]
fn joining_cluster_does_not_resolve_the_page() {
    let mut places = Places::of(World::new(), &["prod"], Vec::new());
    put_service(&mut places, |_| {});
    places.fail(&["prod"]);
    assert_notified(places.run(90), &["FIRING: shop is down"]);
    invite_others(&mut places);
    assert_eq!(places.run(300), NOTHING);
    assert_eq!(places.world.verdict(SHOP), Verdict::Down);
}

#[test]
fn headless_service_that_loses_its_pods_pages() {
    let mut places = clusters(World::new(), |_| {});
    places.run(60);
    places.set("prod", "", Reason::DnsNxdomain);
    assert_notified(places.run(90), &["FIRING: shop is down"]);
}

#[test]
fn new_check_waits_for_a_disconnected_own_prober() {
    let mut places = clusters(World::new(), |_| {});
    places.world.leave(&["prod"]);
    places.run(180);
    assert!(places.world.state.blind_checks.get(SHOP).is_some());
}

#[test]
fn first_own_prober_takes_the_check_from_other_clusters() {
    let mut places = Places::of(World::new(), &[], Vec::new());
    invite_others(&mut places);
    put_service(&mut places, |_| {});
    places.run(60);
    assert_eq!(places.world.verdict(SHOP), Verdict::Up);
    places.fail(&["prod"]);
    places.join("prod");
    assert_notified(places.run(120), &["FIRING: shop is down"]);
}

#[test]
fn discovered_service_pages_even_if_it_has_never_worked() {
    let mut places = clusters(World::new(), |spec| {
        let source = Some(discovery::Source::Kubernetes(Default::default()));
        spec.discovery = Some(Box::new(Discovery { source, max: 10, ..Discovery::default() }));
        spec.targets.clear();
    });
    let address = "web.shop.svc:80".to_owned();
    places.world.apply(Op::DiscoverTargets(DiscoverTargets {
        namespace: "default".to_owned(),
        probe: "shop".to_owned(),
        generation: 1,
        targets: vec![Target { key: "web".to_owned(), address, ..Target::default() }],
        ..DiscoverTargets::default()
    }));
    places.fail(&["prod"]);
    assert_notified(places.run(90), &["FIRING"]);
    assert_eq!(places.world.runners("default/shop/web"), ["prod"]);
}

#[test]
fn check_is_blind_when_the_own_probers_are_deleted() {
    let mut places = clusters(World::new(), |_| {});
    places.run(60);
    places.world.leave(&["prod"]);
    places.run(30);
    places.world.apply(Op::RemoveProber(RemoveProber { name: "prod".to_owned() }));
    places.run(120);
    assert_eq!(places.world.runners(SHOP), NOTHING);
    assert!(places.world.state.blind_checks.get(SHOP).is_some());
}

#[test]
fn probe_can_choose_another_cluster() {
    let listed = Placement { zones: vec!["staging".to_owned()], ..Placement::default() };
    let mut places = clusters(World::new(), |spec| spec.placement = Some(listed));
    places.run(60);
    assert_eq!(places.world.runners(SHOP), ["staging"]);
}

#[test]
fn upgrade_withdraws_the_check_from_other_clusters() {
    let mut places = clusters(World::at_version(5), |_| {});
    places.run(60);
    assert_eq!(places.world.runners(SHOP), ["prod", "staging", "test"]);
    places.world.apply(Op::SetClusterVersion(SetClusterVersion { version: 6 }));
    assert_eq!(places.run(60), NOTHING);
    assert_eq!(places.world.runners(SHOP), ["prod"]);
}
