//! `movesWithin`, with three zones. The standby takes the role when the outage ends.

use super::*;

const HOSTS: [&str; 2] = ["injector.test:1", "standby.test:1"];

/// The role's probe fails for the standby until the injection.
pub(super) fn fail_as_standby(start: &SlotStart, injected_us: Option<i64>, run: &mut RunDone) {
    if injected_us.is_none_or(|at_us| start.due_us < at_us)
        && start.spec().expect("a spec").check.ends_with(HOSTS[1])
    {
        run.reason = Reason::ConnectRefused;
    }
}

fn fail_over(truth: &Truth) -> GameDayRecord {
    let mut lab = Lab::new(truth);
    let targets = HOSTS.map(|address| (address, address));
    let mut probe = probe_with("primary", truth.interval_us, Placement::default(), &targets);
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
    spec.timeout_us = TIMEOUT_US as u64;
    lab.stage.world.put(vec![probe]);
    (0..100).for_each(|_| lab.pass(S));
    let mut cut = step("cut", "db", (FAULT_US / S) as u64);
    cut.role = Some(RoleChoice {
        probe: "primary".into(),
        group: "lead".into(),
        max: 1,
        ..Default::default()
    });
    let moves = MoveExpectation { target: "lead".into(), within_us: LIMIT_US as u64 };
    lab.run_plan(plan(vec![cut], vec![Expect::Move(moves)]))
}

#[test]
fn only_a_role_that_moves_in_time_passes() {
    let count = std::env::var("PROBITY_OUTAGES").map_or(4, |n| n.parse().expect("a number"));
    for seed in 0..count {
        for (times_us, passes) in [
            (S..LIMIT_US / 2, true),
            (LIMIT_US + 1..LIMIT_US + S, false),
            (LIMIT_US + S..2 * FAULT_US, false),
        ] {
            let truth = Truth {
                outage: 0..draw((seed, "move"), times_us),
                hangs: seed % 2 == 0,
                interval_us: draw((seed, "interval"), 2..31) * S,
                failing_zones: Some(3),
                ..Truth::new(seed, 0..1)
            };

            let day = fail_over(&truth);

            assert_eq!(day.result() == Passed, passes, "{} {truth:?}", day.result_reason);
        }
    }
}
