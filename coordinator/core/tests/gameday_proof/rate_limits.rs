//! A game day whose own extra runs exhaust a rate limit.

use super::*;

/// A token bucket, as in nginx's `limit_req`.
pub(super) struct Limit {
    request_us: i64,
    burst: i64,
    full_at_us: i64,
}

impl Limit {
    pub(super) fn accepts(&mut self, now_us: i64) -> bool {
        let has_room = self.full_at_us - now_us <= self.burst * self.request_us;
        if has_room {
            self.full_at_us = self.full_at_us.max(now_us) + self.request_us;
        }
        has_room
    }
}

fn with_alert(truth: &Truth) -> Lab {
    let mut lab = Lab::new(truth);
    let mut probe = lab.stage.world.state.resources.iter().next().expect("the probe").clone();
    let Some(Spec::Probe(spec)) = &mut probe.spec else { unreachable!() };
    let condition = Some(probe_alert::Condition::DownForUs(60 * S as u64));
    spec.alerts = vec![ProbeAlert { name: "down".into(), severity: "page".into(), condition }];
    lab.stage.world.put(vec![probe]);
    lab
}

#[test]
fn rate_limit_is_inconclusive_and_fires_no_alert() {
    for seed in 0..18 {
        // The limit accepts a half to a tenth of the requests of one to three probers.
        let probers = 1 + seed as i64 % 3;
        let per_minute = probers * [30, 20, 6][seed as usize / 3 % 3];
        let expected = if seed < 9 { up() } else { short_outage() };
        let mut lab = with_alert(&Truth::new(seed, 0..1));
        lab.limit =
            Some(Limit { request_us: 61 * S / per_minute, burst: 10 * probers, full_at_us: 0 });

        let day = lab.run(expected);
        (0..120).for_each(|_| lab.pass(S));

        assert_eq!(day.result(), Inconclusive, "seed {seed}: {}", day.result_reason);
        assert!(day.result_reason.contains("rate limit"), "seed {seed}: {}", day.result_reason);
        assert!(lab.stage.world.state.episodes.is_empty(), "seed {seed}");
    }
}

#[test]
fn errors_of_the_target_still_fail_whenever_they_end() {
    for end_us in [FAULT_US, FAULT_US + 35 * S, 1_000 * S] {
        let truth = Truth { outage: 0..end_us, percent: 60, hangs: false, ..Truth::new(2, 0..1) };

        let day = with_alert(&truth).run(up());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
    }
}

#[test]
fn random_errors_are_not_blamed_on_a_rate_limit() {
    for seed in 0..18 {
        let percent = [15, 40][seed as usize % 2];
        let truth = Truth { outage: 0..1_000 * S, percent, hangs: false, ..Truth::new(seed, 0..1) };

        let day = with_alert(&truth).run(up());

        assert_eq!(day.result(), Failed, "{truth:?} {}", day.result_reason);
    }
}
