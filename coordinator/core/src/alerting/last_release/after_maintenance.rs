//! Decides from the votes whether a notification that was held back is still needed.

use std::collections::BTreeSet;

use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, key};

use crate::alerting::after_maintenance::ended_in_maintenance;
use crate::alerting::{AlertSource, HasSource, dependents, outbox, silences};
use crate::checks::{self, assign, verdict};
use crate::slo::bad_runs;
use crate::state::State;
use crate::{maintenance, pair_key, slo};

/// Updates the mark `held_by_maintenance` of a firing episode.
pub(crate) fn update_mark(state: &mut State, id: &str) {
    let Some(episode) = state.episodes.get(id) else {
        return;
    };
    let is_silenced = silences::matching(state, episode).next().is_some();
    let is_marked = match dependents::hold(state, episode) {
        Some(_) => outbox::is_held(state, id),
        None if is_silenced => outbox::is_held(state, id),
        None => {
            let is_new = episode.fired_at_us == state.now() && episode.routed_at_us == 0;
            (episode.held_by_maintenance || is_new && ended_in_maintenance(state, episode))
                && !still_matters(state, episode)
        }
    };
    if is_marked != episode.held_by_maintenance
        && let Some(episode) = state.episodes.get_mut(id)
    {
        episode.held_by_maintenance = is_marked;
    }
}

/// Asks for a new decision about the marked episodes whose probe failed during this command.
pub(crate) fn recheck_failed(state: &mut State) {
    let failed = std::mem::take(&mut state.current.failed);
    let mut prefixes = BTreeSet::new();
    for CheckName { namespace, probe, target } in failed.iter().filter_map(|c| CheckName::parse(c))
    {
        let source = AlertSource::Probe { probe, target }.to_string();
        prefixes.insert(key::prefix(&[namespace, &source]));
        let slos = slo::of_probe(state, namespace, probe);
        prefixes.extend(slos.map(|(slo, _)| key::prefix(&[namespace, &slo.name])));
    }
    let waits = |e: &EpisodeRecord| e.held_by_maintenance && e.resolved_at_us == 0;
    prefixes.retain(|prefix| state.episodes.prefix(prefix).any(waits));
    state.current.held_alerts.extend(prefixes);
}

/// Whether the problem of an alert exists now. An alert that does not count runs, such as one about
/// a certificate, fires only while its problem exists.
fn still_matters(state: &State, episode: &EpisodeRecord) -> bool {
    let namespace = episode.namespace.as_str();
    match episode.source() {
        AlertSource::Slo(_) if episode.rule == slo::policy::NO_DATA => true,
        AlertSource::Slo(name) => slo::find(state, namespace, name).is_none_or(|(_, slo)| {
            if !slo::counts_runs(slo) {
                let is_over = episode.outage.is_some_and(|runs| bad_runs::is_over(&runs));
                return !is_over && !ended_in_maintenance(state, episode);
            }
            let mut checks = checks::records_of_probe(state, namespace, &slo.probe);
            checks.any(|check| fails_now(state, &check.check, slo.max_duration_us))
        }),
        AlertSource::Probe { probe, target } => {
            let check = CheckName { namespace, probe, target }.to_string();
            match condition(state, namespace, probe, &episode.rule) {
                Some(Condition::DownForUs(_)) => fails_now(state, &check, 0),
                Some(Condition::SlowerThan(slow)) => fails_now(state, &check, slow.limit_us),
                Some(Condition::CertificateExpiresWithinUs(_) | Condition::WarningForUs(_))
                | None => true,
            }
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => true,
    }
}

fn condition<'s>(
    state: &'s State,
    namespace: &str,
    probe: &str,
    rule: &str,
) -> Option<&'s Condition> {
    let resource = maintenance::find(state, ResourceKind::Probe.name(), namespace, probe)?;
    let Some(Spec::Probe(spec)) = &resource.spec else { return None };
    spec.alerts.iter().find(|alert| alert.name == rule)?.condition.as_ref()
}

/// Whether a check fails now. A run fails if it is bad, or takes longer than `limit_us`; the limit
/// 0 means none.
///
/// The newest run of some working prober must have failed. That failure is outdated if the good
/// runs of the other probers all began after it: with a long interval, the probers notice a repair
/// minutes apart.
fn fails_now(state: &State, check: &str, limit_us: u64) -> bool {
    let (mut failed_us, mut good_since_us) = (None, None::<i64>);
    let open = assign::of_check(state, check).filter(|a| a.until_us == 0);
    for a in open.filter(|a| verdict::is_trusted(state, &a.prober)) {
        let Some(voter) = state.voters.get(&pair_key(check, &a.prober)) else { continue };
        let limit = a.thresholds_us.iter().position(|threshold| *threshold == limit_us);
        let is_good = |run: &&OutcomeRun| {
            run.reason().class() == Class::Good
                && limit.is_none_or(|place| run.slower_than as usize <= place)
        };
        let good: u32 = voter.recent.iter().rev().take_while(is_good).map(|run| run.count).sum();
        if good > 0 {
            let since_us = voter.last_at_us - i64::from(good - 1) * a.interval_us as i64;
            good_since_us = Some(good_since_us.map_or(since_us, |at| at.min(since_us)));
        } else if voter.last_reason().class() != Class::Missed {
            failed_us = failed_us.max(Some(voter.last_at_us));
        }
    }
    failed_us.is_some_and(|at| good_since_us.is_none_or(|since_us| since_us <= at))
}
