//! What people are told when the cluster loses data, or a zone for good.

use probity_core::restore::{INDEX_JUMP, into_new_cluster};
use probity_core::{COMMAND_VERSION, invitations};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::places::*;
use crate::common::*;

const DOUBT: &str = "FIRING: zone vps may have an outage of 1 check: shop";

fn repair(world: &mut World) {
    world.apply(Op::RepairCluster(RepairCluster {}));
}

fn restore(world: &mut World) {
    let member = MemberRecord { id: 9, max_command_version: COMMAND_VERSION, ..Default::default() };
    into_new_cluster(&mut world.state, world.index, "new", member, world.time_us)
        .expect("restored");
    world.index += INDEX_JUMP;
    world.apply(Op::LeaderStarted(LeaderStarted { member: 9, term: 2, command_version: 0 }));
}

#[test]
fn failure_in_a_zone_that_may_have_worked_in_the_lost_time_pages_once() {
    for lose in [repair, restore] {
        for is_zone_known in [false, true] {
            let mut places = Places::healthy(&UP, shop());
            places.fail(&["vps"]);
            if is_zone_known {
                places.join("vps");
                assert_eq!(pages(places.run(200)), NOTHING);
            }

            lose(&mut places.world);
            places.join("vps");

            assert_notified(pages(places.run(1_200)), &[DOUBT]);
            assert_eq!(places.world.account().bad, 0, "the target may be private");
        }
    }
}

#[test]
fn after_a_day_only_a_prober_of_the_lost_time_raises_the_doubt() {
    for (cluster_id, notified) in [("", "NOTICE: zone vps does not count"), ("c1", DOUBT)] {
        let mut places = Places::healthy(&UP, Vec::new());
        restore(&mut places.world);
        places.world.pass(25 * HOUR);
        places.world.put(shop());
        places.run(60);
        places.fail(&["vps"]);

        let hello = ProberHello { cluster_id: cluster_id.to_owned(), ..Default::default() };
        places.greet("vps", hello);

        assert_notified(places.run(200), &[notified]);
    }
}

#[test]
fn alert_that_fires_in_a_backup_is_sent_once_more() {
    let mut places = Places::healthy(&UP, shop());
    places.fail(&["local"]);
    assert_notified(places.run(90), &["FIRING: shop is down"]);

    restore(&mut places.world);

    assert_notified(places.run(90), &["FIRING: shop is down"]);
}

#[test]
fn check_whose_only_zone_is_deleted_is_blind_and_not_down() {
    let mut places = Places::healthy(&["office"], shop());
    places.fail(&["vps"]);
    places.join("vps");
    places.run(200);

    places.world.leave(&["office"]);
    places.run(10);
    places.world.apply(Op::RemoveProber(RemoveProber { name: "office".to_owned() }));

    assert_eq!(places.world.state.probers.len(), 1);
    assert_notified(pages(places.run(300)), &["FIRING: Probity is missing data"]);
    let blind = places.world.state.blind_checks.get(SHOP).expect("blind");
    assert_eq!(blind.error, "it has only ever worked from office");
}

#[test]
fn revoked_zone_leaves_no_failing_vote() {
    let mut places = Places::healthy(&["fra", "nyc", "sin"], shop());
    places.world.apply(crate::invitations::recovery("t-1", "sin"));
    places.fail(&[""]);
    assert_notified(places.run(90), &["FIRING: shop is down"]);

    places.world.apply(crate::invitations::revocation("t-1", invitations::WITH_PROBERS));
    places.world.leave(&["sin"]);
    places.fail(&[]);

    assert_notified(places.run(900), &["ENDED"]);
}

#[test]
fn flapping_link_is_one_ticket_until_it_is_stable() {
    let mut places = Places::healthy(&["home", "office"], shop());
    let mut headings = Vec::new();
    for cut in 1..=8 {
        places.world.leave(&["home"]);
        headings.extend(places.run(45));
        places.join("home");
        headings.extend(places.run(75));
        assert_eq!(headings.len(), usize::from(cut >= 5), "after {cut} cuts: {headings:?}");
    }
    assert_notified(headings, &["NOTICE: prober home has lost its connection at least 5 times"]);
    assert_notified(places.run(600), &["RESOLVED"]);
}

#[test]
fn cut_costs_no_budget_if_one_zone_alone_got_no_response() {
    for (cut, failing, reason, is_spared) in [
        (&["home"][..], "home", Reason::ConnectTimeout, true),
        (&["home"], "home", Reason::StatusMismatch, false),
        (&["home"], "", Reason::ConnectTimeout, false),
        (&["home", "vps"], "home", Reason::ConnectTimeout, false),
    ] {
        let mut places = Places::healthy(&["home", "office", "vps"], shop());
        places.world.leave(cut);
        places.set(failing, "", reason);
        places.run(45);

        places.join("home");
        places.run(1);

        let home = places.world.open(SHOP, "home").expect("an assignment");
        assert_eq!(home.bad == 0, is_spared, "{cut:?} cut, {failing:?} fails: {home:?}");
    }
}
