//! Decides which assignments need an extra run, and when.

use probity_proto::bugs::{self, Bug};
use probity_proto::slots::EXTRA_RUNS;
use probity_proto::times::{MINUTE_US, SECOND_US};
use probity_proto::v1::*;

use super::{backoff, same_host};
use crate::alerting::conditions::probe_alerts;
use crate::alerting::outages::{results, subjects};
use crate::checks::{assign, endpoint, looks, pace, prober_state, verdict};
use crate::pair_key;
use crate::state::{State, desired_changes};

/// The probers of a check take turns within half of its pace, each for at most this time. Runs in
/// step could trip a rate limit, and then keep each other failing.
const TURN_MAX_US: u64 = 5 * SECOND_US as u64;
/// An open outage is examined at least this often, unless its pace is slower.
const OUTAGE_GAP_MAX_US: u64 = 5 * MINUTE_US as u64;

/// Updates the orders of the checks that this command has touched.
pub(crate) fn plan(state: &mut State) {
    for name in std::mem::take(&mut state.current.replanned) {
        let Some(check) = state.checks.get(&name) else { continue };
        let mut changed = Vec::new();
        let situation = Situation::of(state, check);
        for a in assign::of_check(state, &name).filter(|a| a.until_us == 0) {
            let plan = situation.as_ref().and_then(|situation| situation.plan(a));
            if plan.as_ref() != a.extra_plan.as_deref() {
                let is_news = plan.as_ref().and_then(|p| p.order.as_ref()) != pace::order_of(a);
                changed.push((a.id, plan, is_news.then(|| a.prober.clone())));
            }
        }
        for (id, plan, notified) in changed {
            assign::update(state, id, |a| a.extra_plan = plan.map(Box::new));
            if let Some(prober) = notified {
                desired_changes::changed(state, &prober, id);
            }
        }
    }
}

/// What all probers of a check have in common.
struct Situation<'a> {
    state: &'a State,
    check: &'a CheckRecord,
    pace_us: u64,
    /// The need that follows from the check's alerts and outages.
    need: Option<ExtraNeed>,
    /// The time and the assignment of the newest result that differs from its prober's vote.
    doubted: Option<(i64, u64)>,
    /// The open assignments, in the order of their turns.
    turns: Vec<u64>,
}

impl<'a> Situation<'a> {
    fn of(state: &'a State, check: &'a CheckRecord) -> Option<Situation<'a>> {
        if bugs::is_active(Bug::NoExtraRuns) {
            return None;
        }
        let pace_us = pace::of_check(check)?;
        let mut alerts = probe_alerts::down_alerts(state, &check.check);
        let keys = results::keys_of(state, check);
        let mut outages = keys.iter().filter_map(|key| state.outages.get(key));
        let need = if alerts.any(|alert| alert.state() == AlertState::Pending) {
            Some(ExtraNeed::Pending)
        } else if check.verdict() == Verdict::Down || outages.any(|o| subjects::of(o).limit_us == 0)
        {
            Some(ExtraNeed::Outage)
        } else {
            None
        };
        let doubts = verdict::deciding(state, &check.check).filter_map(|a| {
            let voter = state.voters.get(&pair_key(&a.check, &a.prober))?;
            is_in_doubt(a, voter).then_some((voter.last_at_us, a.id))
        });
        let open = assign::of_check(state, &check.check).filter(|a| a.until_us == 0);
        let turns = open.map(|a| a.id).collect();
        let requested = same_host::requested_at_us(state, check).map(|at_us| (at_us, 0));
        Some(Situation {
            state,
            check,
            pace_us,
            need,
            doubted: doubts.chain(requested).max(),
            turns,
        })
    }

    fn turn_us(&self) -> u64 {
        TURN_MAX_US.min(self.pace_us / 2 / self.turns.len().max(1) as u64)
    }

    /// When it is the turn of `a`: after its start, or after the doubt of another prober.
    fn turn_at_us(&self, a: &AssignmentRecord, voter: &VoterRecord) -> i64 {
        let place = |id: u64| self.turns.partition_point(|other| *other < id);
        let (from_us, first) = match self.doubted {
            Some((at_us, id)) if !is_in_doubt(a, voter) => (at_us, place(id)),
            Some(_) | None => (a.from_us, 0),
        };
        let before = (place(a.id) + self.turns.len() - first) % self.turns.len().max(1);
        from_us.saturating_add_unsigned(before as u64 * self.turn_us())
    }

    fn plan(&self, a: &AssignmentRecord) -> Option<ExtraPlan> {
        let prober = self.state.probers.get(&a.prober)?;
        let is_able = prober.capabilities.iter().any(|c| c.available && c.name == EXTRA_RUNS);
        if !is_able || prober.self_sick || a.standing() == Standing::Excluded {
            return None;
        }
        let unheard = VoterRecord::default();
        let voter = self.state.voters.get(&pair_key(&a.check, &a.prober)).unwrap_or(&unheard);
        let old = a.extra_plan.as_deref();
        let ran_at_us = old.map_or(0, |old| old.ran_at_us);
        let need = self.need_of(a, voter)?;
        let runs = old.filter(|old| old.need() == need).map_or(0, |old| old.runs);

        let mut due_us = ran_at_us
            .max(voter.last_at_us)
            .saturating_add_unsigned(self.gap_us(need, runs))
            .max(self.turn_at_us(a, voter));
        let mut pace_us = self.pace_us;
        if let Some(backoff) = backoff::find(self.state, a, voter) {
            // The result of the first prober postpones the orders of the others.
            let wait_us = backoff.pause_us + backoff.probers_ahead as u64 * self.turn_us();
            due_us = due_us.max(backoff.since_us.saturating_add_unsigned(wait_us));
            pace_us = pace_us.max(wait_us);
        }
        let until_us = pace::last_start_us(a, pace_us);
        let need = need as i32;
        let mut plan = ExtraPlan { need, pace_us, runs, ran_at_us, order: None };
        if due_us < until_us {
            let host = endpoint::rate_limit_key(self.check);
            plan.order = Some(ExtraOrder { need, due_us, until_us, host, ..Default::default() });
        }
        Some(plan)
    }

    fn need_of(&self, a: &AssignmentRecord, voter: &VoterRecord) -> Option<ExtraNeed> {
        if self.need == Some(ExtraNeed::Pending) {
            return self.need;
        }
        if is_in_doubt(a, voter) || self.doubted.is_some_and(|(at_us, _)| voter.last_at_us < at_us)
        {
            return Some(ExtraNeed::Doubt);
        }
        let seen = prober_state::of(voter);
        if seen.is_down() {
            Some(ExtraNeed::Outage)
        } else if seen.is_up() {
            self.need
        } else {
            self.need.or(Some(ExtraNeed::Vote))
        }
    }

    /// The time until the next run, after `runs` extra runs for this need.
    fn gap_us(&self, need: ExtraNeed, runs: u32) -> u64 {
        let pace_us = self.pace_us;
        match need {
            ExtraNeed::Pending | ExtraNeed::Doubt | ExtraNeed::GameDay => pace_us,
            ExtraNeed::Outage => {
                let slower_us = pace_us.saturating_mul(u64::from(1 + runs / 2));
                slower_us.min(OUTAGE_GAP_MAX_US).max(pace_us)
            }
            ExtraNeed::Vote
                if runs < verdict::rule(self.state, &self.check.check).recover_after =>
            {
                // A written pace is what the target can bear.
                self.check.extra_pace_us.unwrap_or(self.turn_us() * self.turns.len() as u64)
            }
            // The prober misses its runs.
            ExtraNeed::Vote => pace_us.saturating_mul(2u64.saturating_pow(runs)),
        }
    }
}

/// Whether a prober's newest result, or the look at it, differs from its vote.
fn is_in_doubt(a: &AssignmentRecord, voter: &VoterRecord) -> bool {
    let seen = prober_state::of(voter);
    if seen.is_down() {
        seen.is_passing()
    } else {
        seen.is_failing() || looks::sees_share(a, voter)
    }
}
