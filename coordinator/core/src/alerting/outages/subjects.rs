//! What an outage is about, and which outages an episode is about.

use std::sync::LazyLock;

use probity_proto::check::CheckName;
use probity_proto::key;
use probity_proto::v1::alert_evidence::{Burn, Problem};
use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::regional;
use crate::alerting::{AlertSource, HasSource};
use crate::state::{CurrentCommand, State, outage_key};
use crate::{checks, slo};

/// The subject of a stored outage.
pub(crate) fn of(outage: &OutageRecord) -> &OutageSubject {
    static NONE: LazyLock<OutageSubject> = LazyLock::new(OutageSubject::default);
    outage.subject.as_ref().unwrap_or(&NONE)
}

/// Has the alerts about a subject routed again. Its name is that of a probe, or another source.
pub(super) fn recheck(current: &mut CurrentCommand, subject: &OutageSubject) {
    let OutageSubject { namespace, name, target, .. } = subject;
    current.recheck_source(namespace, &AlertSource::Probe { probe: name, target }.to_string());
    current.recheck_source(namespace, name);
}

/// The failures of a check or, with a limit, its slow runs.
pub(super) fn of_check(check: &CheckRecord, limit_us: u64) -> OutageSubject {
    OutageSubject {
        kind: SubjectKind::Check.into(),
        namespace: check.namespace.clone(),
        name: check.probe.clone(),
        target: check.target_key.clone(),
        limit_us,
        rule: String::new(),
    }
}

/// The check of a subject, unless it was deleted.
pub(crate) fn check<'a>(state: &'a State, subject: &OutageSubject) -> Option<&'a CheckRecord> {
    let OutageSubject { namespace, name, target, .. } = subject;
    state.checks.get(&CheckName { namespace, probe: name, target }.to_string())
}

fn problem(episode: &EpisodeRecord) -> Option<&Problem> {
    episode.evidence.as_ref()?.problem.as_ref()
}

/// The evidence of a burn alert.
pub(crate) fn burn(episode: &EpisodeRecord) -> Option<&Burn> {
    if let Problem::Burn(burn) = problem(episode)? { Some(burn) } else { None }
}

/// Whether both are equally urgent burn alerts of one SLO, and `new` has the faster rule.
fn burns_faster(new: &EpisodeRecord, old: &EpisodeRecord) -> bool {
    let rates = burn(new).zip(burn(old)).map(|(new, old)| (new.rule_milli, old.rule_milli));
    new.slo == old.slo
        && new.is_urgent() == old.is_urgent()
        && rates.is_some_and(|(new, old)| new > old && old != 0)
}

/// Whether the warning `new` lists a credential that `old` does not.
pub(crate) fn adds_credential(new: &MemberWarning, old: &MemberWarning) -> bool {
    new.credentials.iter().any(|one| old.credentials.iter().all(|known| known.id != one.id))
}

/// Whether the faster rule of `new` shows that the failure of `old` has grown. A full failure
/// cannot grow, and a renewed alert had to count anew. The slower rule has then fired first only
/// because its window held an earlier failure. A warning grows by an additional credential.
pub(crate) fn has_grown(state: &State, new: &EpisodeRecord, old: &EpisodeRecord) -> bool {
    if let (Some(Problem::Warning(new)), Some(Problem::Warning(old))) = (problem(new), problem(old))
    {
        return adds_credential(new, old);
    }
    let can_grow = |outage: &OutageRecord| {
        of(outage).kind() != SubjectKind::Check
            || new.onset_us == 0 && outage.runs.as_ref().is_some_and(slo::bad_runs::is_partial)
    };
    let mut own = outages_of(state, new).filter(|outage| outage.episodes.contains(&new.id));
    burns_faster(new, old) && own.any(can_grow)
}

/// The evidence of a burn alert that counts the runs of a probe.
pub(crate) fn burn_of_runs(episode: &EpisodeRecord) -> Option<&Burn> {
    burn(episode).filter(|burn| burn.unit() == CountUnit::Runs && !burn.probe.is_empty())
}

/// The subject of an episode. A burn alert on runs has none of its own: it is about its checks.
pub(super) fn of_episode(episode: &EpisodeRecord) -> OutageSubject {
    let mut subject = OutageSubject {
        namespace: episode.namespace.clone(),
        name: episode.slo.clone(),
        ..OutageSubject::default()
    };
    let kind = match problem(episode) {
        Some(Problem::Down(_)) => SubjectKind::Check,
        Some(Problem::Slow(slow)) => {
            subject.limit_us = slow.rule.map_or(0, |rule| rule.limit_us);
            SubjectKind::Check
        }
        Some(Problem::Burn(_)) => SubjectKind::Objective,
        Some(Problem::Certificate(_)) => SubjectKind::Certificate,
        Some(_) | None => SubjectKind::Other,
    };
    subject.set_kind(kind);
    if matches!(kind, SubjectKind::Certificate | SubjectKind::Other)
        || kind == SubjectKind::Check && regional::is_ticket(episode)
    {
        subject.rule.clone_from(&episode.rule);
    }
    if let AlertSource::Probe { probe, target } = episode.source() {
        subject.name = probe.to_owned();
        subject.target = target.to_owned();
    }
    if let Some(moved) = &episode.moved_subject {
        subject.namespace.clone_from(&moved.namespace);
        subject.name.clone_from(&moved.name);
    }
    subject
}

/// The present namespace and name of `probe`, whose runs an episode is about. They differ from the
/// episode's own if the probe has moved without it.
pub(crate) fn locate_probe<'a>(episode: &'a EpisodeRecord, probe: &'a str) -> (&'a str, &'a str) {
    match &episode.moved_subject {
        Some(moved) => (moved.namespace.as_str(), moved.name.as_str()),
        None => (episode.namespace.as_str(), probe),
    }
}

/// The outages of the checks whose runs a burn alert counts.
pub(crate) fn under_burn<'a>(
    state: &'a State,
    episode: &EpisodeRecord,
) -> impl Iterator<Item = &'a OutageRecord> + use<'a> {
    let found = burn_of_runs(episode).map(|burn| {
        let limits = [0, burn.max_duration_us];
        let (namespace, probe) = locate_probe(episode, &burn.probe);
        let prefix = key::prefix(&[namespace, probe]);
        let all = state.outages.prefix(&prefix);
        all.filter(move |o| {
            of(o).kind() == SubjectKind::Check
                && !is_regional(o)
                && limits.contains(&of(o).limit_us)
        })
    });
    found.into_iter().flatten()
}

/// The outages that keep an episode from being over. While a burn alert fires, any failing check of
/// its probe does so, because failures that are scattered over many targets burn a budget too.
pub(crate) fn outages_of<'a>(
    state: &'a State,
    episode: &'a EpisodeRecord,
) -> impl Iterator<Item = &'a OutageRecord> {
    let own = state.outages.get(&outage_key(&of_episode(episode)));
    let all = own.into_iter().chain(under_burn(state, episode));
    all.filter(|outage| episode.is_ongoing() || outage.episodes.contains(&episode.id))
}

/// The episodes of an outage that are about its present failure.
pub(crate) fn present_episodes<'a>(
    state: &'a State,
    outage: &'a OutageRecord,
) -> impl Iterator<Item = &'a EpisodeRecord> {
    let all = outage.episodes.iter().filter_map(|id| state.episodes.get(id));
    all.filter(|episode| episode.number >= outage.first_episode)
}

/// The open episodes of the SLOs of a subject's probe.
pub(super) fn burn_episodes<'a>(
    state: &'a State,
    subject: &'a OutageSubject,
) -> impl Iterator<Item = &'a EpisodeRecord> {
    let slos = slo::of_probe(state, &subject.namespace, &subject.name);
    let alerts =
        slos.flat_map(|(slo, _)| state.alerts.prefix(&key::prefix(&[&slo.namespace, &slo.name])));
    let episodes = alerts.filter_map(|alert| state.episodes.get(&alert.episode));
    episodes.filter(|episode| burn_of_runs(episode).is_some())
}

/// Returns the checks whose runs the alerts of `source` are about.
pub(crate) fn checks_of<'a>(
    state: &'a State,
    namespace: &str,
    source: AlertSource<'_>,
) -> Vec<&'a CheckRecord> {
    match source {
        AlertSource::Slo(name) => slo::find(state, namespace, name)
            .map(|(_, spec)| checks::records_of_probe(state, namespace, &spec.probe).collect())
            .unwrap_or_default(),
        AlertSource::Probe { probe, target } => {
            let check = CheckName { namespace, probe, target }.to_string();
            state.checks.get(&check).into_iter().collect()
        }
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => Vec::new(),
    }
}

/// Whether an outage is the failure of a check in too few zones.
pub(super) fn is_regional(outage: &OutageRecord) -> bool {
    of(outage).kind() == SubjectKind::Check && !of(outage).rule.is_empty()
}
