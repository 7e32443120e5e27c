//! Rehearsals: episodes that a game day causes on purpose, and whose notifications its scenario
//! marks, diverts or suppresses.
//!
//! An episode is a rehearsal only if the scenario expects its probe to fail, and its first and its
//! newest bad run fall into the time of the faults. In doubt, an alert is real. `outlasting.rs`
//! ends a rehearsal whose failures go on.

use std::ops::Range;

use probity_proto::v1::expectation::Expect;
use probity_proto::v1::*;

use crate::alerting::alerts::{decisions, definitions};
use crate::alerting::outages::alert_counts;
use crate::alerting::{AlertSource, HasSource};
use crate::slo::fault_periods;
use crate::state::{State, slos};
use crate::{checks, pair_prefix};

/// Makes a new episode a rehearsal, if a game day with `notifications` explains it.
pub(super) fn claim(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id) else { return };
    let rehearsal = |day: &GameDayRecord| {
        let plan = day.plan.as_ref()?;
        let notifications = plan.notifications.as_ref()?;
        let explained_until_us = episode.outage?.last_us;
        explains(state, day, episode).then(|| Rehearsal {
            game_day: plan.name.clone(),
            mode: notifications.mode,
            receiver: notifications.receiver.clone(),
            explained_until_us,
            outlasted: false,
        })
    };
    let Some(rehearsal) = state.game_days.iter().find_map(rehearsal) else { return };
    decisions::begin_rehearsal(state, id, rehearsal);
}

/// Whether the faults of a game day explain all that is known of an episode.
pub(crate) fn explains(state: &State, day: &GameDayRecord, episode: &EpisodeRecord) -> bool {
    let (Some(plan), Some(runs)) = (&day.plan, episode.outage) else { return false };
    if plan.namespace != episode.namespace || is_forbidden(plan, episode) {
        return false;
    }
    let is_of_slo = matches!(episode.source(), AlertSource::Slo(_));
    let slo = slos::find(state, &plan.namespace, &episode.slo).filter(|_| is_of_slo);
    let Some(probe) = probe_of(state, episode) else { return false };
    let mut periods = fault_periods::of(state, day, probe);
    periods.extend(own_periods(state, plan, episode));
    slo.into_iter().for_each(|(slo, _)| fault_periods::widen(state, slo, &mut periods));
    let covers = |at_us: i64| periods.iter().any(|period| period.contains(&at_us));
    // A burn alert, or one about recurring failures, can count the bad runs of an earlier attempt.
    let began_in = |earlier: &GameDayRecord| {
        earlier.plan.iter().any(|p| p.namespace == plan.namespace && p.scenario == plan.scenario)
            && fault_periods::of(state, earlier, probe).iter().any(|p| p.contains(&runs.first_us))
    };
    covers(runs.last_us)
        && (covers(runs.first_us) || state.game_days.iter().any(began_in))
        && !lacks_recovery(state, day, episode)
}

/// What the faults of a game day must disturb to cause an episode.
fn probe_of<'a>(state: &'a State, episode: &'a EpisodeRecord) -> Option<&'a str> {
    let is_of_slo = matches!(episode.source(), AlertSource::Slo(_));
    let slo = slos::find(state, &episode.namespace, &episode.slo).filter(|_| is_of_slo);
    slo.map(|(slo, _)| fault_periods::subject(slo)).or(definitions::probe_of(state, episode))
}

/// Whether a plan expects the probe of an alert to fail, and does not forbid that alert.
pub(crate) fn is_in_footprint(state: &State, plan: &GameDayPlan, episode: &EpisodeRecord) -> bool {
    plan.namespace == episode.namespace
        && !is_forbidden(plan, episode)
        && (probe_of(state, episode)
            .is_some_and(|probe| fault_periods::may_fail(state, plan, probe))
            || own_periods(state, plan, episode)
                .iter()
                .any(|period| episode.outage.is_some_and(|runs| period.contains(&runs.last_us))))
}

/// The periods in which `mayFail` covers each check behind an episode that has failed.
fn own_periods(state: &State, plan: &GameDayPlan, episode: &EpisodeRecord) -> Vec<Range<i64>> {
    let mut periods = Vec::new();
    let (Some(probe), Some(runs)) = (probe_of(state, episode), episode.outage) else {
        return periods;
    };
    if !plan.steps.iter().any(|step| step.may_fail) {
        return periods;
    }
    let is_behind = |check: &&CheckRecord| {
        if let AlertSource::Probe { target, .. } = episode.source() {
            return check.target_key == target;
        }
        state.voters.prefix(&pair_prefix(&check.check)).any(|v| v.last_bad_at_us >= runs.first_us)
    };
    for check in checks::records_of_probe(state, &plan.namespace, probe).filter(is_behind) {
        let own = fault_periods::of_own_check(state, plan, &check.check);
        if own.is_empty() {
            return own;
        }
        periods.extend(own);
    }
    periods
}

/// Whether no run shows a recovery, although the game day or the limit of its outage is over.
pub(crate) fn lacks_recovery(state: &State, day: &GameDayRecord, episode: &EpisodeRecord) -> bool {
    let Some(runs) = episode.outage.filter(|runs| runs.good_after == 0) else { return false };
    let mut overruns = day.evidence.iter().flat_map(|evidence| &evidence.overruns);
    overruns.any(|one| one.at_us >= runs.first_us && probe_of(state, episode) == Some(&one.probe))
        || day.phase() == GameDayPhase::Ended && alert_counts::is_unknown(state, episode)
}

/// Whether the plan says that this alert must not fire. One step can forbid an alert that another
/// step expects, which makes it an expected one.
fn is_forbidden(plan: &GameDayPlan, episode: &EpisodeRecord) -> bool {
    let name = episode.source().alert_name(&episode.rule);
    let is_named = |never: bool| {
        let mut expected = plan.expect.iter().filter_map(|e| e.expect.as_ref());
        expected.any(|e| matches!(e, Expect::Alert(e) if e.never == never && *e.alert == *name))
    };
    plan.abort_if.iter().any(|guard| !guard.not_firing && *guard.alert == *name)
        || is_named(true) && !is_named(false)
}

/// The only receiver that may hear of a diverted episode.
pub(crate) fn diverted_to(episode: &EpisodeRecord) -> Option<&String> {
    let rehearsal = episode.rehearsal.as_ref()?;
    (rehearsal.mode() == NotificationMode::Divert).then_some(&rehearsal.receiver)
}

/// The game day that suppresses the notifications of an episode.
pub(crate) fn suppressed_by(episode: &EpisodeRecord) -> Option<&String> {
    let rehearsal = episode.rehearsal.as_ref()?;
    (rehearsal.mode() == NotificationMode::Suppress).then_some(&rehearsal.game_day)
}
