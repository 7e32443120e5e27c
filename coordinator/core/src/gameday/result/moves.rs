//! Finds out whether a role has moved in a step that chose its holder by `whereUp`.
//!
//! It has moved once a target that was down at the choice is up, and stays up until the undo. The
//! old holder says nothing: a primary that is cut off often still claims its role.

use std::ops::Range;

use probity_proto::v1::*;

use crate::checks::zones::excuses;
use crate::gameday::clocks::{self, Clock};
use crate::gameday::faults::roles;
use crate::gameday::measure::streaks;
use crate::state::{Rule, State};

/// A role has stayed if each standby still had a bad run this shortly before the undo.
const END_US: i64 = 5_000_000;

pub(in crate::gameday) struct Movement<'a> {
    pub(in crate::gameday) role: &'a str,
    pub(in crate::gameday) from: String,
    /// The new holder, and how long after the injection it first answered as such.
    pub(in crate::gameday) successor: Option<(&'a str, u64)>,
    /// For how long after the injection the runs show no successor.
    pub(in crate::gameday) least_us: u64,
    pub(in crate::gameday) has_stayed: bool,
    /// Whether a standby has answered as the holder at any time.
    pub(in crate::gameday) was_taken: bool,
    pub(in crate::gameday) is_permanent: bool,
}

/// The roles whose holders the faults of a step have hit.
pub(in crate::gameday) fn of_step<'a>(
    state: &State,
    day: &GameDayRecord,
    plan: &'a GameDayPlan,
    clock: &Clock<'_>,
) -> Vec<Movement<'a>> {
    let members = plan.steps[clock.entries.clone()].chunk_by(|_, next| next.level > 1);
    members.filter_map(|levels| of_member(state, day, levels, clock)).collect()
}

fn of_member<'a>(
    state: &State,
    day: &GameDayRecord,
    levels: &'a [PlannedStep],
    clock: &Clock<'_>,
) -> Option<Movement<'a>> {
    let role = levels[0].role.as_ref().filter(|role| role.is_made)?;
    let faults = clocks::faults_of(state, levels);
    let injected_us = faults.clone().map(|f| f.active_at_us).filter(|at_us| *at_us != 0).min()?;
    let undo_us = clocks::relief_us(state, levels);
    let time = injected_us..undo_us.unwrap_or(clock.until_us);
    let is_inside =
        |s: &&RunStreak| faults.clone().any(|f| excuses::is_inside(state, f, &s.prober));
    let all = day.evidence.iter().flat_map(|evidence| &evidence.streaks);
    let is_complete = !streaks::is_dropped(day, &role.probe);
    let mut standbys = Vec::new();
    for (check, name) in &role.standbys {
        let mut own = Vec::from_iter(all.clone().filter(|s| s.check == *check && is_complete));
        if !own.iter().all(is_inside) {
            own.retain(|streak| !is_inside(streak));
        }
        standbys.push((name.as_str(), Standby::of(&own, &time)));
    }
    let risen =
        standbys.iter().filter_map(|(name, one)| Some((one.up_us?, one.down_us, *name))).min();
    let all_down_us = standbys.iter().map(|(_, one)| one.down_us).min().unwrap_or(time.end);
    let down_us = risen.map_or(all_down_us, |(_, down_us, _)| down_us);
    let end_us = undo_us.unwrap_or(clock.undone.at_us);
    Some(Movement {
        role: if role.group.is_empty() { &role.probe } else { &role.group },
        from: roles::listed(levels[0].faults.iter().map(roles::name_of)),
        successor: risen.map(|(up_us, _, name)| (name, up_us.abs_diff(injected_us))),
        least_us: down_us.abs_diff(injected_us),
        has_stayed: risen.is_none() && down_us > injected_us.max(end_us - END_US),
        was_taken: standbys.iter().any(|(_, one)| one.was_up),
        is_permanent: undo_us.is_none(),
    })
}

struct Standby {
    /// Its last bad run, or else the injection.
    down_us: i64,
    /// The first good answer after that.
    up_us: Option<i64>,
    was_up: bool,
}

impl Standby {
    fn of(streaks: &[&RunStreak], time: &Range<i64>) -> Standby {
        let runs = streaks.iter().filter(|s| !s.is_wait && s.step_us > 0 && s.from_us < time.end);
        let last_before =
            |s: &RunStreak, at_us: i64| at_us - 1 - (at_us - 1 - s.from_us) % s.step_us as i64;
        let bad =
            runs.clone().filter(|s| s.is_bad).map(|s| last_before(s, s.until_us.min(time.end)));
        let down_us = bad.fold(time.start, i64::max);
        let answer_us = |s: &&RunStreak| {
            let at_us = if s.from_us > down_us {
                s.from_us
            } else {
                last_before(s, down_us + 1) + s.step_us as i64
            };
            Some(at_us + s.late_us as i64)
                .filter(|answer_us| at_us < s.until_us && *answer_us < time.end)
        };
        let was_up = runs.clone().any(|s| !s.is_bad && s.from_us > time.start);
        Standby { down_us, was_up, up_us: runs.filter(|s| !s.is_bad).filter_map(answer_us).min() }
    }
}

/// Writes what became of each role into the report.
pub(in crate::gameday) fn close(state: &State, day: &mut GameDayRecord, plan: &GameDayPlan) {
    if !state.follows(Rule::Proof) {
        return;
    }
    for clock in clocks::of_step(state, plan, "") {
        for found in of_step(state, day, plan, &clock) {
            let (to, after_us) = found.successor.unwrap_or_default();
            day.evidence.get_or_insert_default().moves.push(RoleMove {
                step: clock.name.to_owned(),
                role: found.role.to_owned(),
                from: found.from,
                to: to.to_owned(),
                after_us,
                has_stayed: found.has_stayed && !found.was_taken,
            });
        }
    }
}
