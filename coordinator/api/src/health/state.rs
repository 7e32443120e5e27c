//! Finds the word for the status of a check. A healthy check needs no vote and no episode for that.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::HealthState;
use probity_coordinator_node::{Live, ProposeError};
use probity_core::alerting::dependents;
use probity_core::alerting::open::{self, OpenAlert};
use probity_core::alerting::outage::{self, Outage, Status};
use probity_core::alerting::probe_alerts::packets;
use probity_core::checks::zones::view::Condition;
use probity_core::checks::{links, prober_state};
use probity_core::{State, assign, history, maintenance, pair_key, pair_prefix, resource_key};
use probity_proto::ResourceKind;
use probity_proto::reason::Class;
use probity_proto::v1::*;

use super::triggers;
use crate::read::incremental::{StateReader, fold};

/// The checks for which some prober is failing or down. One pass over the votes is much faster than
/// a search for the votes of each check.
pub(crate) async fn doubted_checks(
    node: &impl StateReader,
) -> Result<BTreeSet<String>, ProposeError> {
    let see = |all: &mut BTreeSet<String>, _: &State, _: &Live<'_>, voter: &VoterRecord| {
        let prober = prober_state::of(voter);
        if prober.is_failing() || prober.is_down() {
            all.insert(voter.check.clone());
        }
    };
    fold(node, |state| &state.voters, BTreeSet::new(), see).await
}

/// Finds the status of checks during one read.
#[derive(Debug, Default)]
pub(crate) struct Assessor {
    /// The result of [`doubted_checks`]. Without it, the votes of each check are read.
    doubted: Option<BTreeSet<String>>,
    /// The outage of each episode that was read. A burn alert can cover thousands of checks.
    outages: BTreeMap<String, Option<Outage>>,
}

/// An open alert of a check, and what it says about that check.
pub(super) struct Alerted<'a> {
    pub(super) episode: &'a EpisodeRecord,
    pub(super) outage: Outage,
    /// Degraded, No data or Recovering.
    pub(super) state: HealthState,
    /// The check's last bad run that the alert has counted.
    pub(super) last_bad_us: i64,
}

impl Alerted<'_> {
    pub(super) fn is_slow(&self) -> bool {
        triggers::of(self.episode).is_some_and(|trigger| trigger.is_slow())
    }
}

impl Assessor {
    /// An assessor for all checks.
    pub(crate) fn with(doubted: BTreeSet<String>) -> Assessor {
        Assessor { doubted: Some(doubted), ..Assessor::default() }
    }

    /// Whether a prober of the check can be failing or down.
    pub(crate) fn is_doubted(&self, check: &CheckRecord) -> bool {
        self.doubted.as_ref().is_none_or(|doubted| doubted.contains(&check.check))
    }

    /// The status of a check as its runs show it. That is never Maintenance.
    pub(crate) fn observe(&mut self, state: &State, check: &CheckRecord) -> HealthState {
        if maintenance::pause_of_check(state, check).is_some() {
            return HealthState::Paused;
        }
        let verdict = kept_verdict(state, check);
        if verdict != Verdict::Unknown && has_failing_vote(check) && !has_failing_zone(state, check)
        {
            return self.with_old_votes(state, check);
        }
        match verdict {
            // The votes count anew after an edit, but the alerts know all runs.
            Verdict::Down
                if check.verdict() != Verdict::Down && history::works_again(state, check) =>
            {
                self.worst_alert(state, check).map_or(HealthState::Down, |alert| alert.state)
            }
            Verdict::Down => HealthState::Down,
            Verdict::Unknown => self.without_verdict(state, check),
            Verdict::Up
                if self.is_doubted(check) && failing_votes(state, check).next().is_some() =>
            {
                HealthState::Degraded
            }
            Verdict::Up if has_failing_vote(check) => HealthState::Degraded,
            Verdict::Up if has_packet_alert(state, check) => HealthState::Degraded,
            Verdict::Up => self.worst_alert(state, check).map_or(HealthState::Up, |a| a.state),
        }
    }

    /// The status of a check whose failing zones have no recent bad run.
    fn with_old_votes(&mut self, state: &State, check: &CheckRecord) -> HealthState {
        let is_slow = |alert: &Alerted<'_>| alert.state == HealthState::Degraded && alert.is_slow();
        if failing_votes(state, check).next().is_some()
            || self.alerts(state, check).iter().any(is_slow)
        {
            return HealthState::Degraded;
        }
        if history::zones_lost_while_failing(state, check).is_empty() {
            HealthState::Recovering
        } else {
            HealthState::NoData
        }
    }

    fn without_verdict(&mut self, state: &State, check: &CheckRecord) -> HealthState {
        if state.blind_checks.get(&check.check).is_some()
            || !has_prober(state, check)
            || links::has_never_worked(check)
            || state.push_checks.get(&check.check).is_some_and(|job| !job.problem.is_empty())
        {
            return HealthState::NoData;
        }
        // Good and bad runs that alternate give no verdict, but they can fire an alert.
        if self.alerts(state, check).iter().any(|alert| alert.outage.status == Status::Failing) {
            return HealthState::Degraded;
        }
        if check.verdict_since_us != 0 {
            return HealthState::NoData;
        }
        let first_runs = state.voters.prefix(&pair_prefix(&check.check));
        let states = first_runs.map(|voter| match voter.last_reason().class() {
            Class::Good => HealthState::Pending,
            Class::Bad => HealthState::Degraded,
            Class::Missed => HealthState::NoData,
        });
        states.min().unwrap_or(HealthState::Pending)
    }

    /// The open alert with the worst state, and among these the one with the latest failure.
    pub(super) fn worst_alert<'a>(
        &mut self,
        state: &'a State,
        check: &CheckRecord,
    ) -> Option<Alerted<'a>> {
        let alerts = self.alerts(state, check).into_iter();
        alerts.min_by_key(|alert| (alert.state.clone(), -alert.last_bad_us, alert.outage.start_us))
    }

    pub(super) fn alerts<'a>(&mut self, state: &'a State, check: &CheckRecord) -> Vec<Alerted<'a>> {
        let mut alerts = Vec::new();
        for OpenAlert { episode, recovered_after_us } in open::of_check(state, check) {
            let known = self.outages.entry(episode.id.clone());
            let Some(outage) = *known.or_insert_with(|| outage::of(state, episode)) else {
                continue;
            };
            // The alert can go on because of another target.
            let own_end_us = recovered_after_us.filter(|at_us| *at_us < outage.last_bad_us);
            let own = match outage.status {
                Status::Failing | Status::Unknown if own_end_us.is_some() => {
                    HealthState::Recovering
                }
                Status::Failing => HealthState::Degraded,
                Status::Unknown if has_failing_zone(state, check) => HealthState::Degraded,
                Status::Unknown => HealthState::NoData,
                Status::Recovered { .. } | Status::Ended => HealthState::Recovering,
            };
            let last_bad_us = own_end_us.unwrap_or(outage.last_bad_us);
            alerts.push(Alerted { episode, outage, state: own, last_bad_us });
        }
        alerts
    }
}

/// An edit of a probe changes nothing for its users, so the verdict is kept until the next one.
pub(super) fn kept_verdict(state: &State, check: &CheckRecord) -> Verdict {
    if check.verdict() != Verdict::Unknown || state.blind_checks.get(&check.check).is_some() {
        return check.verdict();
    }
    // Scattered errors in one zone can delay that verdict long after the failing zones recovered.
    let mut zones = check.zones.iter().flat_map(|zones| &zones.all);
    let has_recovered =
        zones.any(|zone| zone.vote() == ZoneVote::Works) && !has_failing_vote(check);
    match check.verdict_before_edit() {
        Verdict::Down if has_recovered => Verdict::Up,
        before @ (Verdict::Down | Verdict::Up | Verdict::Unknown) => before,
    }
}

/// Whether an alert on the loss or the jitter of a check fires.
pub(super) fn has_packet_alert(state: &State, check: &CheckRecord) -> bool {
    !packets::firing(state, check).is_empty()
}

pub(super) fn has_prober(state: &State, check: &CheckRecord) -> bool {
    assign::of_check(state, &check.check).any(|a| a.until_us == 0)
}

/// A zone keeps its failing vote through an edit, and if it falls silent.
fn has_failing_vote(check: &CheckRecord) -> bool {
    check.zones.iter().flat_map(|zones| &zones.all).any(|zone| zone.failing_since_us != 0)
}

/// Whether the recent runs of a zone fail.
pub(super) fn has_failing_zone(state: &State, check: &CheckRecord) -> bool {
    has_failing_vote(check)
        && history::current_zones(state, check).iter().any(|z| z.condition == Condition::Down)
}

/// The votes of the healthy probers whose runs count. A job has a vote, but no prober's record.
pub(super) fn counted_votes<'a>(
    state: &'a State,
    check: &'a CheckRecord,
) -> impl Iterator<Item = &'a VoterRecord> {
    assign::of_check(state, &check.check)
        .filter(|a| a.until_us == 0 && !a.stale && a.standing() == Standing::Counts)
        .filter(|a| state.probers.get(&a.prober).is_none_or(|prober| prober.alive && !prober.sick))
        .filter_map(|a| state.voters.get(&pair_key(&a.check, &a.prober)))
}

/// The counted votes whose latest run is bad and recent.
pub(super) fn failing_votes<'a>(
    state: &'a State,
    check: &'a CheckRecord,
) -> impl Iterator<Item = &'a VoterRecord> {
    counted_votes(state, check).filter(move |voter| {
        voter.last_reason().class() == Class::Bad
            && history::is_recent(state, check, voter.last_at_us)
    })
}

/// A maintenance window that takes the place of a check's observed status.
pub(super) struct Cover {
    /// Its end. `None` for the window of a dependency, which covers only while that is down.
    pub(super) until_us: Option<i64>,
}

pub(super) fn find_cover(
    state: &State,
    check: &CheckRecord,
    observed: &HealthState,
) -> Option<Cover> {
    if matches!(observed, HealthState::Up | HealthState::Recovering | HealthState::Paused) {
        return None;
    }
    maintenance::all_running(state).next()?;
    let CheckRecord { namespace, probe, target_key, .. } = check;
    let muting = windows(state, namespace, probe, target_key)
        .filter(|window| window.spec.as_ref().is_some_and(|spec| spec.suppress_notifications));
    let until_us = muting.map(|window| window.end_us).max();
    if until_us.is_none() && !dependents::is_covered(state, namespace, probe) {
        return None;
    }
    Some(Cover { until_us })
}

/// The running windows that select a target, or with an empty `target` the whole probe.
pub(super) fn windows<'a>(
    state: &'a State,
    namespace: &'a str,
    probe: &str,
    target: &'a str,
) -> impl Iterator<Item = &'a MaintenanceWindowRecord> + use<'a> {
    let probe = state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe));
    let own = maintenance::all_running(state).filter(move |window| window.namespace == namespace);
    own.filter(move |window| {
        let found = window.spec.as_ref().zip(probe);
        found.is_some_and(|(spec, probe)| maintenance::selects_target(spec, probe, target))
    })
}
