//! Answers small questions about the records of a drill.

use probity_proto::v1::drill_doubt::Cause;
use probity_proto::v1::drill_finding::Outcome;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, drill_mode, key};

use crate::checks::zones::record;
use crate::state::{State, resource_key, slos};
use crate::table::path_key;

pub(super) fn doubt(cause: Cause, subject: &str) -> DrillDoubt {
    DrillDoubt { cause: cause as i32, subject: subject.to_owned(), reason: None }
}

/// Asks the engine to look at the drills at the end of this command.
pub(super) fn wake(state: &mut State) {
    state.meta_mut().drills_due_at_us = state.now();
}

/// The name of a way to fail, in labels and JSON.
pub fn mode_name(finding: &DrillFinding) -> String {
    if finding.zone.is_some() {
        drill_mode::ONE_ZONE.to_owned()
    } else if finding.of_resolver {
        drill_mode::RESOLVER_FAILURE.to_owned()
    } else {
        finding.mode().label()
    }
}

/// Tells the findings of one drill apart. A journey has each mode once for each host.
pub fn finding_name(finding: &DrillFinding) -> String {
    let mode = mode_name(finding);
    if finding.host.is_empty() { mode } else { format!("{mode}@{}", finding.host) }
}

/// How long an alert waits for its group, in Probity and in an Alertmanager.
pub fn wait_us(notified: &DrillTold) -> u64 {
    notified.wait_us.saturating_add(notified.onward.as_ref().map_or(0, |route| route.wait_us))
}

/// The time from the start of the fault until the last receiver would have the alert.
pub fn paged_us(finding: &DrillFinding) -> Option<u64> {
    Some(finding.fired_us?.saturating_add(finding.told.iter().map(wait_us).max()?))
}

/// The result of a drill. It passes only if each mode that can be shown pages (rule R15), or is an
/// accepted gap.
pub fn result(drill: &DrillRecord) -> GameDayResult {
    let outcomes = || drill.findings.iter().filter_map(|finding| finding.outcome.as_ref());
    let is_gap =
        |f: &DrillFinding| matches!(f.outcome, Some(Outcome::Gap(_))) && f.accepted.is_empty();
    if drill.ended_at_us == 0 {
        GameDayResult::None
    } else if let Some(stop) = &drill.stop {
        let is_abort = matches!(stop.cause(), Cause::Aborted | Cause::Halted | Cause::RealPage);
        if is_abort { GameDayResult::Aborted } else { GameDayResult::Inconclusive }
    } else if drill.findings.iter().any(is_gap) {
        GameDayResult::Failed
    } else if outcomes().any(|outcome| matches!(outcome, Outcome::Unknown(_)))
        || !outcomes().any(|outcome| matches!(outcome, Outcome::Paged(_)))
    {
        GameDayResult::Inconclusive
    } else {
        GameDayResult::Passed
    }
}

/// The resources that decide when an alert fires: the probe, its SLOs and their policies.
pub(super) fn rules<'a>(state: &'a State, drill: &DrillRecord) -> Vec<&'a Resource> {
    let get = |kind: ResourceKind, name: &str| {
        state.resources.get(&resource_key(kind.name(), &drill.namespace, name))
    };
    let composite = |slo: &Resource| {
        let whole = slos::find(state, &drill.namespace, slos::slo_name(&slo.name));
        whole.filter(|(_, spec)| !spec.parts.is_empty())
    };
    let of_slos = slos::of_probe(state, &drill.namespace, &drill.probe)
        .flat_map(|(slo, spec)| [Some((slo, spec)), composite(slo)].into_iter().flatten())
        .flat_map(|(slo, spec)| [Some(slo), get(ResourceKind::BurnRatePolicy, &spec.policy)]);
    of_slos.chain([get(ResourceKind::Probe, &drill.probe)]).flatten().collect()
}

/// A number that changes when a resource is added, changed or deleted.
fn stamp<'a>(resources: impl IntoIterator<Item = &'a Resource>) -> u64 {
    resources.into_iter().fold(0, |sum, r| sum.wrapping_add(r.updated_at_us as u64 + r.generation))
}

pub(super) fn rules_stamp(state: &State, drill: &DrillRecord) -> u64 {
    stamp(rules(state, drill))
}

pub(super) fn routes_stamp(state: &State, namespace: &str) -> u64 {
    let all = |kind: ResourceKind| state.resources.prefix(&key::prefix(&[kind.name(), namespace]));
    stamp(all(ResourceKind::Route).chain(all(ResourceKind::Receiver)))
}

/// Whether a resource that the result depends on has changed since the drill had its turn.
pub fn is_outdated(state: &State, drill: &DrillRecord) -> bool {
    drill.run != 0
        && (drill.rules_stamp != rules_stamp(state, drill)
            || drill.routes_stamp != routes_stamp(state, &drill.namespace))
}

/// When a schedule repeats the drill.
pub fn next_at_us(state: &State, drill: &DrillRecord) -> Option<i64> {
    let schedule = |probe| state.drill_schedules.get(&path_key([&drill.namespace, probe]));
    [drill.probe.as_str(), ""].into_iter().filter_map(schedule).map(|s| s.next_at_us).min()
}

/// The zone of a prober, if the check has a record of that zone.
pub(super) fn zone_of<'a>(state: &'a State, check: &str, prober: &str) -> Option<&'a String> {
    let known = record::find(state.checks.get(check)?, record::zone_of(state, prober))?;
    Some(&known.name)
}
