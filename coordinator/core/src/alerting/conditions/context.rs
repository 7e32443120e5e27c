//! Finds events around the beginning of a failure that may explain it: an announced deploy, the
//! faults of a game day, a maintenance, an earlier alert.
//!
//! Only the namespace of the alert is searched, because the alert's readers may lack access to
//! other namespaces.

use std::cmp::Reverse;

use probity_proto::ResourceKind;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::alert_context::{Change, GameDay, Maintenance};
use probity_proto::v1::*;

use crate::alerting::conditions::annotations::is_note;
use crate::alerting::conditions::{dependencies, watched};
use crate::alerting::{AlertSource, HasSource};
use crate::state::{State, resource_key, slos};
use crate::table::path_key;
use crate::{maintenance, slo};

/// An alert mentions an earlier change, such as a deploy, if it happened at most this long before
/// the failure.
const CHANGED_BEFORE_US: i64 = 30 * MINUTE_US;
/// If an alert fires again within this time after it resolved, it mentions the previous firing.
const AGAIN_WITHIN_US: i64 = 24 * 60 * MINUTE_US;
/// Maximum number of changes, such as deploys, that an alert mentions. The most relevant ones come
/// first.
const CHANGES_MAX: usize = 2;
/// Maximum number of game days that an alert mentions.
const GAME_DAYS_MAX: usize = 2;

/// Finds what happened around `start_us`, the beginning of the failure behind `alert`. To make
/// alerts mention a new kind of event, extend this function and `words/context.rs`.
pub(crate) fn around(state: &State, alert: &AlertRecord, start_us: i64) -> AlertContext {
    let namespace = &alert.namespace;
    let (slo, probe) = match alert.source() {
        AlertSource::Slo(name) => match slo::find(state, namespace, name) {
            Some((slo, spec)) => (Some(slo), spec.probe.as_str()),
            None => return AlertContext::default(),
        },
        AlertSource::Probe { probe, .. } => (None, probe),
        AlertSource::Prober(_)
        | AlertSource::Fleet
        | AlertSource::Member(_)
        | AlertSource::Drills(_)
        | AlertSource::Receiver(_)
        | AlertSource::Scenario(_)
        | AlertSource::Targets(_) => {
            return AlertContext::default();
        }
    };
    let probe_resource =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe));
    let window = slo.or(probe_resource).and_then(|r| maintenance::running_for(state, r).next());
    let window = window.or_else(|| dependencies::window_of_dependency(state, namespace, probe));
    let subjects = match probe_resource {
        Some(probe) => subjects_of(state, probe),
        None => slo.into_iter().flat_map(subjects_of_slo).collect(),
    };
    let prefix = format!("{}#", path_key([namespace, &alert.slo, &alert.rule]));
    let earlier = state.episodes.prefix(&prefix).map(|e| e.resolved_at_us).max();
    AlertContext {
        game_days: game_days(state, namespace, probe, start_us),
        maintenance: window.map(|window| Maintenance {
            name: window.maintenance.clone(),
            reason: window.spec.as_ref().map(|spec| spec.reason.clone()).unwrap_or_default(),
        }),
        changes: changes(state, namespace, &subjects, start_us),
        resolved_before_us: earlier.filter(|at| state.now() - at < AGAIN_WITHIN_US).unwrap_or(0),
    }
}

/// Returns the subjects of the announced changes that concern a probe: the probe itself, its SLOs,
/// their services, and the service in its label `service` or `app`.
pub fn subjects_of(state: &State, probe: &Resource) -> Vec<String> {
    let services = ["service", "app"].into_iter().filter_map(|label| probe.labels.get(label));
    let mut subjects: Vec<String> = services.map(|name| format!("Service/{name}")).collect();
    subjects.push(format!("{}/{}", ResourceKind::Probe, probe.name));
    let slos = slo::of_probe(state, &probe.namespace, &probe.name);
    subjects.extend(slos.flat_map(|(slo, _)| subjects_of_slo(slo)));
    subjects
}

/// Returns the subjects of the announced changes that concern an SLO: itself, and its service.
pub fn subjects_of_slo(slo: &Resource) -> [String; 2] {
    let service = slos::spec_of(slo).map_or("", |spec| &spec.service);
    [format!("{}/{}", slo.kind, slo::slo_name(&slo.name)), format!("Service/{service}")]
}

/// How closely an announced change, such as a deploy, is related to an alert. The variants are
/// listed from the closest relation to the most distant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    Same,
    Namespace,
    Neighbour,
}

/// Returns the changes that are closest to an alert. Only a change of one of its own `subjects`
/// keeps its rollback: undoing another service is not advice for this one.
fn changes(state: &State, namespace: &str, subjects: &[String], start_us: i64) -> Vec<Change> {
    let relation = |a: &AnnotationRecord| match a.subject.is_empty() {
        true => Relation::Namespace,
        false if subjects.contains(&a.subject) => Relation::Same,
        false => Relation::Neighbour,
    };
    let newest_first = state.annotations.iter().rev();
    let mut found: Vec<&AnnotationRecord> = newest_first
        .take_while(|a| a.at_us >= start_us - CHANGED_BEFORE_US)
        .filter(|a| a.namespace == namespace && !is_note(&a.subject))
        .collect();
    found.sort_by_key(|a| (relation(a), start_us.abs_diff(a.at_us), a.sequence));
    let change = |a: &AnnotationRecord| Change {
        at_us: a.at_us,
        text: a.text.clone(),
        author: a.author.clone(),
        actor: a.actor.clone(),
        rollback: if relation(a) == Relation::Same { a.rollback.clone() } else { String::new() },
    };
    found.into_iter().take(CHANGES_MAX).map(change).collect()
}

/// Returns the game days whose faults were active at any time since `start_us`. Those that concern
/// `probe` come first.
fn game_days(state: &State, namespace: &str, probe: &str, start_us: i64) -> Vec<GameDay> {
    let mut found: Vec<(bool, i64, GameDay)> = Vec::new();
    for day in state.game_days.iter().filter(|day| day.injected_at_us != 0) {
        let Some(plan) = day.plan.as_ref().filter(|plan| plan.namespace == namespace) else {
            continue;
        };
        let was_active = match day.undone_at_us {
            0 => day.phase() != GameDayPhase::Ended,
            undone_at_us => undone_at_us >= start_us,
        };
        if was_active {
            let named = GameDay { name: plan.name.clone(), undone_at_us: day.undone_at_us };
            found.push((watched::concerns(state, plan, probe), day.started_at_us, named));
        }
    }
    found.sort_by_key(|(is_related, started, _)| Reverse((*is_related, *started)));
    found.into_iter().take(GAME_DAYS_MAX).map(|(_, _, day)| day).collect()
}
