//! Game days that run often and unattended: kept results, new pods, reboots, and foreign pages.

use probity_core::gameday::{preview, turns};
use probity_proto::commands::PERMANENT_KIND;
use probity_proto::v1::GameDayResult::{Aborted, Passed};
use probity_proto::v1::command::Op;
use probity_proto::v1::*;

use crate::common::game_day::*;

fn answer(source: &str) -> ExternalAlertsRecord {
    ExternalAlertsRecord {
        namespace: "default".into(),
        scenario: "outage".into(),
        source: source.into(),
        ..Default::default()
    }
}

#[test]
fn frequent_scenario_does_not_push_out_the_result_of_another() {
    let mut stage = Stage::new();
    // These end at once.
    let steady_state = vec![has_verdict("shop", Verdict::Down)];
    let frequent = GameDayPlan { steady_state, ..plan(vec![step("cut", "db", 1)], vec![]) };
    stage.start(GameDayPlan { scenario: "rare".to_owned(), ..frequent.clone() });

    for _ in 0..105 {
        stage.world.time_us += 1;
        stage.start(frequent.clone());
    }

    let days = &stage.world.state.game_days;
    assert_eq!(days.len(), 100);
    assert!(days.get("default/rare-1").is_some());
    assert!(days.get("default/outage-105").is_some());
}

#[test]
fn later_turn_takes_new_pods_but_no_more_than_planned() {
    let with_pod = |name: &str, pod: &str| {
        let mut step = step(name, "db", 3);
        step.faults[0].spec.get_or_insert_default().params.insert("pod".into(), pod.into());
        step
    };
    let later = PlannedStep { awaits_pods: true, ..with_pod("kill #2", "old") };
    let mut stage = Stage::new();
    stage.start(plan(vec![with_pod("kill #1", "old"), later], vec![stays_up("shop")]));
    stage.play(10);
    assert_eq!(turns::number(&stage.day()), 1);
    let mut new = with_pod("kill", "new");
    new.faults.extend(with_pod("kill", "surplus").faults);

    let turn = Some(Box::new(plan(vec![new], vec![])));
    let source = turns::source(&stage.day()).expect("the turn waits");
    stage.world.apply(Op::ExternalAlerts(ExternalAlertsRecord { turn, ..answer(&source) }));

    assert_result(&stage.finish(), Passed, "");
    let specs = stage.world.state.faults.iter().flat_map(|fault| &fault.spec);
    assert_eq!(Vec::from_iter(specs.map(|spec| &spec.params["pod"])), ["old", "new"]);
}

#[test]
fn reboot_is_judged_although_it_stops_its_prober() {
    let mut reboot = step("reboot", "db", 20);
    let spec = reboot.faults[0].spec.get_or_insert_default();
    spec.kind = PERMANENT_KIND.to_owned();
    spec.set_undo(UndoClass::Permanent);
    let mut stage = Stage::new();
    stage.start(plan(vec![reboot], vec![stays_up("shop")]));
    stage.play(2);

    let report = Some(FaultReport {
        fault_id: "default/outage-1/reboot/db".to_owned(),
        state: FaultState::Undone.into(),
        at_us: stage.world.time_us,
        ..FaultReport::default()
    });
    let reports = vec![ProberFaultReport { prober: "injector".to_owned(), report }];
    stage.world.apply(Op::FaultReports(FaultReports { reports }));

    assert_result(&stage.finish(), Passed, "");
    assert!(stage.world.state.faults.iter().all(|fault| fault.is_left));
}

#[test]
fn unnamed_alert_is_listed_and_aborts_only_within_the_labels() {
    for (has_labels, result) in [(true, Aborted), (false, Passed)] {
        let mut stage = Stage::new();
        stage.world.apply(Op::ExternalAlerts(answer("am")));
        stage.start(GameDayPlan {
            alert_sources: vec![ExternalSource { name: "am".into(), ..Default::default() }],
            abort_if: vec![Condition { unexpected_page: true, ..Condition::default() }],
            ..plan(vec![step("cut", "db", 5)], vec![stays_up("shop")])
        });

        for _ in 0..12 {
            stage.play(1);
            let unnamed =
                vec![UnnamedAlert { name: "Other".into(), has_labels, ..Default::default() }];
            stage.world.apply(Op::ExternalAlerts(ExternalAlertsRecord { unnamed, ..answer("am") }));
        }

        let day = stage.day();
        assert_eq!((day.result(), day.pages.len()), (result, 1), "{}", day.result_reason);
        assert_eq!(day.pages[0].alert == "am/Other without a severity", !has_labels);
        let notes = preview::notes(&stage.world.state, &day.plan.expect("a plan"));
        assert!(notes.iter().any(|note| note.contains("are only listed")), "{notes:?}");
    }
}
