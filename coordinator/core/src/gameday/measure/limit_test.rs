//! The stages of the test for a rate limit, and the runs on which it decides. `rate_limits` says
//! when a stage changes.

use std::ops::Range;

use probity_proto::check::CheckName;
use probity_proto::v1::*;

use crate::alerting::forecast::unnotified::lacks_alerts;
use crate::gameday::clocks::Clock;
use crate::state::State;
use crate::{checks, pair_prefix};

/// Good runs after the pause show a rate limit only if chance explains them less often than this.
const CHANCE_PPM: u64 = 10_000;

pub(super) fn allowances(day: &GameDayRecord) -> impl Iterator<Item = (&String, &ExtraAllowance)> {
    day.evidence.iter().flat_map(|evidence| &evidence.extra_runs).flat_map(|extra| &extra.probes)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Change {
    Pause,
    PauseInOutage,
    Resume,
    Clear,
    Confirm,
}

impl Change {
    /// The new stage of the test, and the text for the timeline.
    pub(super) fn describe(self) -> (LimitTest, &'static str) {
        match self {
            Change::Pause | Change::PauseInOutage => {
                (LimitTest::Paused, "paused, to test whether they cause its failures")
            }
            Change::Resume => (LimitTest::Resumed, "resumed"),
            Change::Clear => (LimitTest::Cleared, "they are not the cause of its failures"),
            Change::Confirm => {
                (LimitTest::Confirmed, "stopped, because the failures returned with them")
            }
        }
    }
}

/// Whether the probe has alerts, and a run that counts for them has failed in this step.
pub(super) fn may_alert(state: &State, plan: &GameDayPlan, probe: &str, clock: &Clock<'_>) -> bool {
    let checks = checks::records_of_probe(state, &plan.namespace, probe);
    let mut voters = checks.flat_map(|check| state.voters.prefix(&pair_prefix(&check.check)));
    voters.any(|voter| voter.last_bad_at_us >= clock.ordered_us)
        && !lacks_alerts(state, &plan.namespace, probe)
}

/// The runs of a probe in some time, on the targets that have failed.
#[derive(Default)]
pub(super) struct Counts {
    pub(super) good: u64,
    pub(super) bad: u64,
}

impl Counts {
    pub(super) fn sum<'a>(all: impl Iterator<Item = &'a RunStreak>, time: Range<i64>) -> Counts {
        let mut counts = Counts::default();
        for streak in all.filter(|streak| !streak.is_wait) {
            let length_us = streak.until_us.min(time.end) - streak.from_us.max(time.start);
            let count = if streak.is_bad { &mut counts.bad } else { &mut counts.good };
            *count += (length_us.max(0) as u64).div_ceil(streak.step_us.max(1));
        }
        counts
    }

    pub(super) fn bad_percent(&self) -> u64 {
        100 * self.bad / (self.good + self.bad).max(1)
    }

    /// Whether random failures at this rate can leave so many consecutive good runs.
    pub(super) fn may_explain(&self, good_runs: u64) -> bool {
        let all = (self.good + self.bad).max(1);
        (0..good_runs).fold(1_000_000, |ppm, _| ppm * self.good / all) >= CHANCE_PPM
    }
}

pub(super) fn failures<'a>(
    day: &'a GameDayRecord,
    probe: &'a str,
    since_us: i64,
) -> impl Iterator<Item = &'a RunStreak> {
    day.evidence.iter().flat_map(|evidence| &evidence.streaks).filter(move |streak| {
        streak.is_bad
            && streak.until_us > since_us
            && CheckName::parse(&streak.check).is_some_and(|name| name.probe == probe)
    })
}
