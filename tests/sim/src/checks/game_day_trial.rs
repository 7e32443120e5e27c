//! A trial that runs one game day with two steps, while a prober, the leader or the receivers die
//! at a random second. `game_days.rs` judges a pass; the trial judges the other results.

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::client::Ask;
use crate::rng::Rng;
use crate::setup;
use crate::world::World;

const SECOND_US: u64 = 1_000_000;
const SCENARIO: &str = "trial";
/// Long enough for the verdict and for the page.
const OUTAGE_US: u64 = 5 * SECOND_US;
/// The game day has ended after this time, even if each of its waits runs out.
const LIMIT_S: u64 = 300;

/// What the scenario claims about an outage on all probers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// True: each of two outages is detected, pages and ends.
    BothPage,
    /// False: so does a second outage that is too short for a verdict.
    ShortOnePages,
    /// False: the probe recovers within a fraction of its interval.
    RecoversAtOnce,
    /// Without evidence: the probe stays up in outages that are much shorter than its interval.
    StaysUp,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Victim {
    Prober,
    Leader,
    Receivers,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct GameDayTrial {
    claim: Claim,
    victim: Option<Victim>,
    dies_at_s: u64,
}

impl World {
    pub(super) fn begin_game_day(&mut self) -> GameDayTrial {
        use Claim::{BothPage, RecoversAtOnce, ShortOnePages, StaysUp};
        let mut rng = Rng::new(self.seed, "game day");
        let claim = *rng.pick(&[BothPage, BothPage, ShortOnePages, RecoversAtOnce, StaysUp]);
        let victim = *rng.pick(&[Victim::Prober, Victim::Leader, Victim::Receivers]);
        let start = Ask::StartDay(plan(claim, self.probers.len()).into());
        self.clients[0].script.extend([Ask::Lift, start]);
        let victim = rng.percent(60).then_some(victim);
        GameDayTrial { claim, victim, dies_at_s: rng.between(1, 20) }
    }

    /// Returns what the trial has shown or what is wrong, once the game day has ended.
    pub(super) fn follow_game_day(
        &mut self,
        trial: GameDayTrial,
        seconds: u64,
    ) -> Option<Result<&'static str, String>> {
        match (trial.victim.filter(|_| seconds == trial.dies_at_s), self.leader()) {
            (Some(Victim::Prober), _) => self.crash_prober(0, false),
            (Some(Victim::Leader), Some(leader)) => self.crash_member(leader, false),
            (Some(Victim::Receivers), _) => self.receivers_up = false,
            (Some(Victim::Leader), None) | (None, _) => {}
        }
        if seconds > LIMIT_S {
            return Some(Err("the game day does not end".to_owned()));
        }
        let state = self.members[self.leader()?].node.as_ref()?.replica().state();
        let day = state.game_days.get(&format!("default/{SCENARIO}-1"))?;
        if let Some(detail) = self.checks.false_pass(state) {
            return Some(Err(detail));
        }
        let has_died = trial.victim.is_some() && seconds >= trial.dies_at_s;
        let is_true = trial.claim == Claim::BothPage;
        Some(match day.result() {
            GameDayResult::None => return None,
            GameDayResult::Passed if is_true => Ok("trial: a game day passed"),
            GameDayResult::Failed if !is_true || has_died => Ok("trial: a game day failed"),
            GameDayResult::Inconclusive | GameDayResult::Aborted => {
                Ok("trial: a game day had doubts")
            }
            GameDayResult::Passed | GameDayResult::Failed => Err(format!("wrong result: {day:?}")),
        })
    }
}

fn plan(claim: Claim, probers: usize) -> GameDayPlan {
    let holds_us = match claim {
        Claim::BothPage | Claim::RecoversAtOnce => [OUTAGE_US; 2],
        Claim::ShortOnePages => [OUTAGE_US, SECOND_US / 4],
        Claim::StaysUp => [SECOND_US / 100; 2],
    };
    let step = |(number, hold_us): (usize, u64)| PlannedStep {
        name: format!("step{number}"),
        hold_us,
        faults: (0..probers).map(|p| setup::reset(format!("{number}/p{p}"), p as u64)).collect(),
        ..PlannedStep::default()
    };
    let outage = Expect::Verdict(VerdictExpectation {
        probe: "steady".to_owned(),
        verdict: Verdict::Down as i32,
        within_us: OUTAGE_US,
        recovers_within_us: if claim == Claim::RecoversAtOnce { 200_000 } else { 2 * OUTAGE_US },
        ..VerdictExpectation::default()
    });
    let page = Expect::Alert(AlertExpectation {
        alert: "steady/down".to_owned(),
        fires_within_us: 2 * OUTAGE_US,
        ..AlertExpectation::default()
    });
    let of_each_step = [outage, page].map(|e| Expectation { expect: Some(e), step: String::new() });
    GameDayPlan {
        namespace: "default".to_owned(),
        scenario: SCENARIO.to_owned(),
        max_duration_us: 60 * SECOND_US,
        steps: holds_us.into_iter().enumerate().map(step).collect(),
        expect: if claim == Claim::StaysUp { setup::no_harm() } else { of_each_step.into() },
        ..GameDayPlan::default()
    }
}
