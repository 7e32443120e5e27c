//! The expectations about detections, alerts and budgets, with three zones.

use super::*;

/// The probe has an SLO, and pages after `down_for_us`.
fn alerting_lab(truth: &Truth, down_for_us: i64) -> Lab {
    let mut lab = Lab::new(truth);
    let mut probe = lab.stage.world.state.resources.iter().next().expect("the probe").clone();
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
    let condition = Some(probe_alert::Condition::DownForUs(down_for_us as u64));
    spec.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
    let route = RouteSpec { receivers: vec!["pager".to_owned()], ..RouteSpec::default() };
    lab.stage.world.put(vec![
        probe,
        slo("budget", "web", 0),
        resource("Receiver", "pager", Spec::Receiver(ReceiverSpec::default())),
        resource("Route", "all", Spec::Route(route)),
    ]);
    lab
}

fn passes(truth: &Truth, expect: &Expect) -> bool {
    let mut lab = alerting_lab(truth, 5 * S);
    let mut plan = plan(vec![step("cut", "db", (FAULT_US / S) as u64)], vec![expect.clone()]);
    plan.notifications.get_or_insert_default().set_mode(NotificationMode::Suppress);
    lab.run_plan(plan).result() == Passed
}

#[test]
fn each_passes_only_for_the_outage_that_meets_it() {
    let alert = || AlertExpectation { alert: "web/down".to_owned(), ..Default::default() };
    let within_us = LIMIT_US as u64;
    let down = VerdictExpectation { verdict: Verdict::Down.into(), within_us, ..up() };
    let fires = AlertExpectation { fires_within_us: within_us, ..alert() };
    let resolves = AlertExpectation { resolves_within_us: within_us, ..fires.clone() };
    let budget = BudgetExpectation { slo: "budget".to_owned(), at_most_ppm: 100 };
    let count = std::env::var("PROBITY_OUTAGES").map_or(2, |n| n.parse().expect("a number"));
    for (expect, meeting, missing) in [
        (Expect::Verdict(down), 0..FAULT_US, LIMIT_US..FAULT_US),
        (Expect::Alert(fires), 0..FAULT_US, LIMIT_US..FAULT_US),
        (Expect::Alert(resolves), 0..FAULT_US, 0..FAULT_US + LIMIT_US + 2 * S),
        (Expect::Alert(AlertExpectation { never: true, ..alert() }), 0..0, 0..LIMIT_US),
        (Expect::Budget(budget), 0..0, 0..LIMIT_US),
    ] {
        for seed in 0..count {
            for (outage, expected) in [(meeting.clone(), true), (missing.clone(), false)] {
                let truth = Truth {
                    outage,
                    hangs: seed % 2 == 0,
                    interval_us: draw((seed, "interval"), 1..6) * S,
                    failing_zones: Some(draw((seed, "zones"), 2..4) as usize),
                    ..Truth::new(seed, 0..1)
                };

                assert_eq!(passes(&truth, &expect), expected, "{expect:?} {truth:?}");
            }
        }
    }
}

#[test]
fn alert_that_earlier_failures_hasten_does_not_pass() {
    for (within_s, expected) in [(40, Inconclusive), (90, Passed)] {
        let truth =
            Truth { outage: 0..0, hangs: false, interval_us: 10 * S, ..Truth::new(0, 0..1) };
        let mut lab = alerting_lab(&truth, 60 * S);
        // Before the injection, each run has the time -1.
        for outage in [-1..0, 0..0, -1..0, 0..0] {
            lab.truth.outage = outage;
            (0..30).for_each(|_| lab.pass(S));
        }
        lab.truth.outage = 0..FAULT_US;
        let fires = Expect::Alert(AlertExpectation {
            alert: "web/down".to_owned(),
            fires_within_us: within_s * S as u64,
            ..Default::default()
        });
        let mut plan = plan(vec![step("cut", "db", (FAULT_US / S) as u64)], vec![fires]);
        plan.notifications.get_or_insert_default().set_mode(NotificationMode::Suppress);

        let day = lab.run_plan(plan);

        assert_eq!(day.result(), expected, "{:?}", day.measured);
        assert_eq!(day.result_reason.contains("fired early"), expected == Inconclusive);
    }
}
