//! A zone that stands inside the fault of a game day.

use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use super::places::*;
use crate::common::game_day::{plan, step};

/// Two zones watch the shop, and a game day cuts the network of `vps` for 100 s.
fn cut_vps() -> Places {
    let mut places = Places::healthy(&["office", "vps"], shop());
    let mut cut = step("cut", "db", 100);
    cut.faults[0].prober = "vps".to_owned();
    cut.faults[0].spec.get_or_insert_default().kind = "network.partition".to_owned();
    let plan = Some(plan(vec![cut], Vec::new()));
    places.world.apply(Op::StartGameDay(StartGameDay { plan, ..StartGameDay::default() }));
    report(&mut places, FaultState::Active);
    report(&mut places, FaultState::Seen);
    places
}

fn report(places: &mut Places, state: FaultState) {
    let report = Some(FaultReport {
        fault_id: places.world.state.faults.iter().next().expect("a fault").id.clone(),
        state: state.into(),
        at_us: places.world.time_us,
        ..FaultReport::default()
    });
    let reports = vec![ProberFaultReport { prober: "vps".to_owned(), report }];
    places.world.apply(Op::FaultReports(FaultReports { reports }));
}

#[test]
fn zone_inside_a_fault_pages_only_if_its_failure_outlasts_the_game_day() {
    let mut places = cut_vps();
    places.fail(&["vps"]);
    assert_eq!(places.run(101), NOTHING);
    report(&mut places, FaultState::Undone);
    assert_notified(pages(places.run(90)), &["FIRING: shop is down from vps"]);
}

#[test]
fn zone_outside_the_fault_still_pages() {
    for failing in ["office", ""] {
        let mut places = cut_vps();
        places.fail(&[failing]);
        let notified = places.run(60);
        assert!(notified.iter().any(|heading| heading.contains("shop is down")), "{notified:?}");
    }
}
