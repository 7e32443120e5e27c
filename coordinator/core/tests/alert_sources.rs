//! Checks how a game day judges the alerts of another system.

use probity_proto::v1::command::Op;
use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::common::*;
use crate::on_call::*;
use crate::rehearsals::{expectation, inject, plan, report_fault, shop};

#[derive(Debug, Clone, Copy, PartialEq)]
enum Source {
    Quiet,
    Routed,
    Silenced,
    Broken,
    NotAsked,
}

fn answer(shop: &mut OnCall, scenario: &str, source: Source) {
    let routed = source == Source::Routed;
    let alert = ExternalAlert { name: "Down".to_owned(), routed, ..ExternalAlert::default() };
    let (firing, error) = match source {
        Source::Quiet => (vec![], ""),
        Source::Routed | Source::Silenced => (vec![alert], ""),
        Source::Broken => (vec![], "connection refused"),
        Source::NotAsked => return,
    };
    shop.world.apply(Op::ExternalAlerts(ExternalAlertsRecord {
        namespace: "default".to_owned(),
        scenario: scenario.to_owned(),
        generation: 1,
        source: "am".to_owned(),
        read_at_us: 0,
        promql: None,
        firing,
        error: error.to_owned(),
        ..ExternalAlertsRecord::default()
    }));
}

/// Runs a game day whose source is quiet, except from second 25 to 45. Its fault ends at second 30.
fn run(plan: GameDayPlan, source: Source) -> GameDayRecord {
    run_in(&mut shop(to(&["pager"]), vec![]), plan, source, &[])
}

fn run_in(
    shop: &mut OnCall,
    plan: GameDayPlan,
    source: Source,
    match_labels: &[(&str, &str)],
) -> GameDayRecord {
    let (name, match_labels) = ("am".to_owned(), labels(match_labels));
    let alert_sources = vec![ExternalSource { name, match_labels, ..ExternalSource::default() }];
    answer(shop, "outage", Source::Quiet);
    inject(shop, GameDayPlan { alert_sources, ..plan });
    for second in 0..70 {
        shop.run(1);
        answer(shop, "outage", if (25..45).contains(&second) { source } else { Source::Quiet });
        // The source of another scenario has the same name.
        answer(shop, "other", Source::Routed);
        if shop.world.state.faults.iter().any(|fault| !fault.wanted && fault.ended_at_us == 0) {
            report_fault(shop, FaultState::Undone);
        }
    }
    shop.world.state.game_days.iter().last().expect("a game day").clone()
}

#[test]
fn result_follows_from_the_answers_of_the_own_source() {
    use GameDayResult::{Failed, Inconclusive, Passed};
    for (source, if_expected, if_forbidden) in [
        (Source::Quiet, Failed, Inconclusive),
        (Source::Routed, Passed, Failed),
        (Source::Silenced, Failed, Failed),
        (Source::Broken, Inconclusive, Inconclusive),
        (Source::NotAsked, Inconclusive, Inconclusive),
    ] {
        for (never, result) in [(false, if_expected), (true, if_forbidden)] {
            let (alert, fires_within_us) =
                ("am/Down".to_owned(), u64::from(!never) * 28 * S as u64);
            let alert = AlertExpectation {
                receiver: String::new(),
                alert,
                never,
                fires_within_us,
                resolves_within_us: 0,
            };
            let expect = vec![expectation(Expect::Alert(alert))];

            let day = run(GameDayPlan { expect, ..plan() }, source);

            assert_eq!(day.result(), result, "{source:?}, never: {never}: {}", day.result_reason);
        }
    }
}

#[test]
fn guard_stops_the_fault_if_it_fires_or_is_unknown() {
    for (source, reason) in [
        (Source::Silenced, "am/Down is firing"),
        (Source::Broken, "am/Down has no data (connection refused)"),
    ] {
        let guard = Condition { alert: "am/Down".to_owned(), ..Condition::default() };
        let steady_state = vec![Condition { not_firing: true, ..guard.clone() }];
        let plan = GameDayPlan { steady_state, abort_if: vec![guard], expect: vec![], ..plan() };

        let day = run(plan, source);

        assert!(day.result_reason.contains(reason), "{}", day.result_reason);
        assert_eq!(day.undone_at_us - day.injected_at_us, 26 * S);
    }
}

#[test]
fn quiet_alert_is_evidence_only_after_a_game_day_has_seen_it_fire() {
    use GameDayResult::{Inconclusive, Passed};
    for (alert, match_labels, result) in [
        ("am/Down", &[][..], Passed),
        ("am/Dwn", &[], Inconclusive),
        ("am/Down", &[("team", "shpo")], Inconclusive),
    ] {
        let quiet = Condition { alert: alert.to_owned(), not_firing: true, ..Default::default() };
        for quiet in [
            GameDayPlan { expect: vec![expectation(game_day::never(alert))], ..plan() },
            GameDayPlan { expect: vec![], steady_state: vec![quiet], ..plan() },
        ] {
            let mut shop = shop(to(&["pager"]), vec![]);
            let expect = vec![expectation(game_day::pages("am/Down"))];
            run_in(&mut shop, GameDayPlan { expect, ..plan() }, Source::Routed, &[]);

            let day = run_in(&mut shop, quiet, Source::Quiet, match_labels);

            assert_eq!(day.result(), result, "{alert} {match_labels:?}: {}", day.result_reason);
            assert_eq!(day.result_reason.contains("no game day has seen"), result != Passed);
        }
    }
}

#[test]
fn without_a_probe_the_expected_alert_must_end() {
    let (alert, fires_within_us) = ("am/Down".to_owned(), 28 * S as u64);
    let alert = AlertExpectation { alert, fires_within_us, ..AlertExpectation::default() };
    let expect = vec![expectation(Expect::Alert(alert))];

    let day = run(GameDayPlan { expect, ..plan() }, Source::Routed);

    let last = day.measured.last().expect("a line");
    assert_eq!((&*last.what, &*last.subject), ("steady at the end", "am/Down"));
    assert_eq!(day.ended_at_us - day.injected_at_us, 46 * S);
}
