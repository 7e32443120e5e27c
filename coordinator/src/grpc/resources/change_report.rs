//! Describes what a change of resources does, for the reply to `apply` and `delete`.

use std::collections::BTreeMap;

use jiff::Timestamp;
use probity_coordinator_api as api;
use probity_core::admission::{AdmissionProblem, Change};
use probity_core::alerting::dependents;
use probity_core::alerting::incidents::dependencies;
use probity_core::alerting::reach::{self, Answers};
use probity_core::maintenance::{self, Selected};
use probity_core::notes::Note;
use probity_core::slo::{detection_time, objectives, policy};
use probity_core::{Key, Record, State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{key, zone};
use probity_resources::proposal::Audience;
use probity_resources::{ParsedResource, Problem};
use probity_rpc::v1::{AppliedChange, ProblemMessage};

use crate::drafts::parse::problem_message;

pub(crate) fn key_of(r: &Resource) -> ResourceKey {
    ResourceKey { kind: r.kind.clone(), namespace: r.namespace.clone(), name: r.name.clone() }
}

pub(crate) fn to_applied_change(change: ResourceChange) -> AppliedChange {
    AppliedChange {
        key: change.key,
        action: change.action,
        generation: change.generation,
        diff: String::new(),
    }
}

/// Adds the file, line and column of the resource to a problem. If the resource is not in one of
/// the applied files, `KIND/NAME` takes the place of the file name.
pub(crate) fn placed(
    found: AdmissionProblem,
    places: &BTreeMap<Key, &ParsedResource>,
) -> ProblemMessage {
    let key = &found.key;
    let problem = match places.get(&resource_key(&key.kind, &key.namespace, &key.name)) {
        Some(resource) => resource.problem(&found.path, found.message, found.hint),
        None => Problem {
            file: format!("{}/{}", key.kind, key.name),
            line: 1,
            column: 1,
            path: found.path,
            message: found.message,
            hint: found.hint,
        },
    };
    ProblemMessage { referrer: found.referrer, ..problem_message(&problem) }
}

/// The stored version of a resource that a change would replace.
#[derive(Debug, Default)]
pub(crate) struct Replaced {
    /// The document. It is empty if the resource does not exist yet.
    pub(crate) document: String,
    /// Whether the resource changes even with the same document. It can move to another namespace,
    /// and a window without a start begins when its maintenance is applied.
    moves: bool,
}

impl Replaced {
    /// Adds the diff to `change`. An earlier release may have stored the same document in another
    /// form, and with another encoding of its spec. That counts as unchanged, although the next
    /// apply stores it again. This parses whole documents, so do not call it on a thread that
    /// others wait for.
    pub(crate) fn add_diff(self, change: &mut AppliedChange, new: &Resource) {
        let old = probity_resources::current_form(self.document, &new.document_json);
        if !self.moves && old == new.document_json {
            change.action = "unchanged".to_owned();
        } else {
            change.diff = api::diff(&key_of(new), &old, &new.document_json);
        }
    }
}

/// Previews the effect of applying the resource `new`. Returns the change, and the stored resource
/// unless nothing would change.
pub(crate) fn would_change(state: &State, new: &Resource) -> (AppliedChange, Option<Replaced>) {
    let old = state.resources.get(&new.key());
    let (action, generation) = match old {
        None => ("created", 1),
        Some(old)
            if old.document_json == new.document_json
                && old.spec == new.spec
                && old.labels == new.labels
                && !old.from_browser =>
        {
            ("unchanged", old.generation)
        }
        Some(old) => ("configured", old.generation + u64::from(old.spec != new.spec)),
    };
    let change = AppliedChange {
        key: Some(key_of(new)),
        action: action.to_owned(),
        generation,
        diff: String::new(),
    };
    let replaced = |old: &Resource| Replaced {
        document: old.document_json.clone(),
        moves: matches!(new.spec, Some(Spec::Maintenance(_))) && old.spec != new.spec,
    };
    (change, (action != "unchanged").then(|| old.map(replaced).unwrap_or_default()))
}

/// Like [`would_change`], for a resource that takes over `former`.
pub(crate) fn would_rename(
    state: &State,
    new: &Resource,
    former: &ResourceKey,
) -> (AppliedChange, Option<Replaced>) {
    let old = state.resources.get(&resource_key(&former.kind, &former.namespace, &former.name));
    let change = AppliedChange {
        key: Some(key_of(new)),
        action: "renamed".to_owned(),
        generation: old.map_or(1, |old| old.generation + 1),
        diff: String::new(),
    };
    let document = old.map(|old| old.document_json.clone()).unwrap_or_default();
    (change, Some(Replaced { document, moves: true }))
}

/// The note that `apply` prints for an SLO: how long a full outage takes to fire an alert of each
/// objective.
pub(crate) fn slo_note(state: &State, change: &Change<'_>, resource: &Resource) -> Option<Note> {
    let get = |kind: ResourceKind, name: &str| {
        let stored = || state.resources.get(&resource_key(kind.name(), &resource.namespace, name));
        change.put(kind.name(), &resource.namespace, name).or_else(stored)
    };
    let objectives = objectives::resolve(resource, &get);
    let specs: Vec<_> = objectives
        .iter()
        .filter_map(|objective| match &objective.spec {
            Some(Spec::Slo(spec)) => Some((&objective.name, spec)),
            _ => None,
        })
        .collect();
    let (_, whole) = specs.first()?;
    let policy = policy::in_force(whole, get(ResourceKind::BurnRatePolicy, &whole.policy));
    let mut facts = Vec::new();
    match policy.as_ref().map(|policy| (policy, policy.rules.first())) {
        None => facts.push("no alerts, as asked".to_owned()),
        Some((_, None)) => facts.push("only missing data fires an alert".to_owned()),
        Some((policy, Some(rule))) => {
            for (name, spec) in specs.iter().filter(|(_, spec)| spec.parts.is_empty()) {
                let weight = whole.parts.iter().find(|part| part.slo == **name);
                let of = if specs.len() > 1 { format!(" of {name}") } else { String::new() };
                let probe = get(ResourceKind::Probe, &spec.probe);
                let fires =
                    detection(spec, rule, weight.map_or(1_000, |p| p.weight_milli), |rule| {
                        detection_time::with_evidence_us(
                            spec,
                            rule,
                            policy,
                            probe,
                            state.probers.len(),
                        )
                    });
                facts.push(format!("a full outage{of} {fires}"));
            }
        }
    }
    if specs.iter().any(|(_, spec)| spec.indicator.is_some()) {
        facts.push("the budget is known once the past is read from the source".to_owned());
    }
    Some(Note::new("", "SLO", &resource.name, format!(": {}", facts.join("; "))))
}

/// Says when a full outage of an objective with this weight fires a rule.
fn detection(
    spec: &SloSpec,
    rule: &BurnRateRule,
    weight_milli: u64,
    fires_us: impl Fn(&BurnRateRule) -> u64,
) -> String {
    let burn_rate_milli = rule.burn_rate_milli.saturating_mul(1_000) / weight_milli.max(1);
    let rule = BurnRateRule { burn_rate_milli, ..rule.clone() };
    if detection_time::never_fires(spec.target_ppm, &rule).is_some() {
        return format!("does not fire {}", rule.name);
    }
    let outage_us = fires_us(&rule);
    let after = probity_proto::units::format_duration(outage_us / 100_000 * 100_000);
    let delay = if spec.indicator.is_some() { " plus the source's delay" } else { "" };
    format!("fires {} after {after}{delay}", rule.name)
}

/// The note that `apply` prints for a maintenance: its next window, and what it selects.
pub(crate) fn maintenance_note(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
    window: &str,
    audience: Audience,
) -> String {
    let Selected { probes, slos } = maintenance::selected(state, change, resource);
    let count = |count: usize, what: &str| match count {
        0 => None,
        1 => Some(format!("1 {what}")),
        n => Some(format!("{n} {what}s")),
    };
    let counts: Vec<String> =
        [count(probes, "probe"), count(slos, "SLO")].into_iter().flatten().collect();
    let selects = match counts.is_empty() {
        true => format!("NOTHING: no probe or SLO of namespace {} matches", resource.namespace),
        false => counts.join(" and "),
    };
    let dependents = dependents_note(state, resource);
    match audience {
        Audience::Terminal => {
            format!("maintenance {}: {window}; selects {selects}{dependents}", resource.name)
        }
        // The window has its times in UTC, and the page shows them in the viewer's zone.
        Audience::Browser => format!("It selects {selects}{dependents}"),
    }
}

/// Says what becomes of the probes that depend on those of a maintenance. It only counts the probes
/// of other namespaces, which the author may not be allowed to see.
fn dependents_note(state: &State, resource: &Resource) -> String {
    const NAMED_MAX: usize = 10;
    let spec = match &resource.spec {
        Some(Spec::Maintenance(spec)) if spec.suppress_notifications => spec,
        _ => return String::new(),
    };
    let all = dependents::of_maintenance(state, resource).into_iter();
    let (own, foreign): (Vec<_>, Vec<_>) = all.partition(|p| p.namespace == resource.namespace);
    let names: Vec<&str> = own.iter().take(NAMED_MAX).map(|probe| probe.name.as_str()).collect();
    let mut names = names.join(", ");
    if own.len() > NAMED_MAX {
        names += &format!(" and {} more", own.len() - NAMED_MAX);
    }
    let mut note = match (own.is_empty(), spec.suppress_dependents) {
        (true, _) => String::new(),
        (false, true) => format!("; also mutes {names} while a selected probe is down"),
        (false, false) => format!(
            "; these dependents will still page: {names} (to mute them: --dependents, or \
             `dependents: suppress`)"
        ),
    };
    if !foreign.is_empty() {
        note += &format!("; dependents in other namespaces will still page ({})", foreign.len());
    }
    note
}

/// Describes the window of a one-off maintenance that is stored already. Without a `start`, that
/// window began when the maintenance was created, and applying it again does not move it.
pub(crate) fn stored_window(state: &State, new: &Resource, now: Timestamp) -> Option<String> {
    let stored = state.resources.get(&resource_key(&new.kind, &new.namespace, &new.name))?;
    let (Some(Spec::Maintenance(old)), Some(Spec::Maintenance(spec))) = (&stored.spec, &new.spec)
    else {
        return None;
    };
    if !spec.cron.is_empty() {
        return None;
    }
    let times = |spec: &MaintenanceSpec| (spec.start_us, spec.end_us, spec.duration_us);
    let mut spec = spec.clone();
    let windows = state.maintenance_windows.prefix(&key::prefix(&[&new.namespace, &new.name]));
    let time = state.calendar();
    match windows.last().filter(|_| old.cron.is_empty() && times(old) == times(&spec)) {
        // `maintenance end` may have ended the window early.
        Some(window) => {
            (spec.start_us, spec.end_us) =
                (time.date_us(window.start_us), time.date_us(window.end_us))
        }
        None if spec.start_us == 0 => spec.start_us = time.date_us(stored.created_at_us),
        None => {}
    }
    Some(crate::calendar::maintenance::describe(&spec, now))
}

/// Returns the reasons why `resource` may fail to notify anyone. For example, a route may match no
/// alert. `probity apply` prints the reasons as warnings. Only SLOs, probes, routes, receivers
/// and scenarios are checked.
pub(crate) fn silent_notes(
    state: &State,
    change: &Change<'_>,
    resource: &Resource,
    answers: &Answers,
    audience: Audience,
) -> Vec<Note> {
    let mut rules = reach::of_resource(state, change, resource, answers);
    if audience == Audience::Browser {
        // The form for a receiver also adds a route for all alerts.
        let unrouted = rules.iter_mut().filter(|rule| rule.receivers.is_empty());
        for obstacle in unrouted.filter_map(|rule| rule.obstacle.as_mut()) {
            "add a receiver under “Alerting”".clone_into(&mut obstacle.fix);
        }
    }
    let mut notes = reach::silent_rules(resource, &rules);
    notes.extend(reach::dead_route(state, change, resource).map(Note::from));
    notes.extend(dependencies::warnings(state, change, resource, |of| of == resource.namespace));
    notes.extend(reach::unused_receiver(state, change, resource).map(Note::from));
    notes.extend(reach::untested_receiver(resource, answers).map(Note::from));
    notes.extend(unknown_zones_note(state, resource).map(Note::from));
    notes
}

/// Names the listed zones of a probe that have no prober, such as a misspelt one.
fn unknown_zones_note(state: &State, resource: &Resource) -> Option<String> {
    let Some(Spec::Probe(probe)) = &resource.spec else { return None };
    let mut zones = probe.placement.as_ref()?.zones.clone();
    // Each target fills in its own zone.
    zones.retain(|name| !name.contains("$("));
    zones.retain(|name| !state.probers.iter().any(|prober| zone::of(prober) == name.as_str()));
    if zones.is_empty() {
        return None;
    }
    Some(format!(
        "probe {} lists zones without a prober: {}; `probity zones` shows the known ones",
        resource.name,
        zones.join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE_US: i64 = 60_000_000;

    fn lasting(minutes: i64) -> Resource {
        let duration_us = (minutes * MINUTE_US).unsigned_abs();
        Resource {
            kind: ResourceKind::Maintenance.into(),
            namespace: "shop".to_owned(),
            name: "move".to_owned(),
            created_at_us: MINUTE_US,
            spec: Some(Spec::Maintenance(MaintenanceSpec { duration_us, ..Default::default() })),
            ..Resource::default()
        }
    }

    #[test]
    fn applying_a_maintenance_again_does_not_move_its_window() {
        let now = Timestamp::from_microsecond(31 * MINUTE_US).expect("a time");
        for (ends_at, applied, text) in [
            (61, 60, "now, for 30 min: Thu 1970-01-01 00:01 to 01:01 UTC"),
            (21, 60, "its window ended 10 min ago: Thu 1970-01-01 00:01 to 00:21 UTC"),
            (61, 5, "its window ended 25 min ago: Thu 1970-01-01 00:01 to 00:06 UTC"),
        ] {
            let mut state = State::new();
            state.resources.put(lasting(60));
            state.maintenance_windows.put(MaintenanceWindowRecord {
                namespace: "shop".to_owned(),
                maintenance: "move".to_owned(),
                start_us: MINUTE_US,
                end_us: ends_at * MINUTE_US,
                ..MaintenanceWindowRecord::default()
            });
            assert_eq!(stored_window(&state, &lasting(applied), now).as_deref(), Some(text));
        }
    }

    #[test]
    fn listed_zone_without_a_prober_is_named() {
        let mut state = State::new();
        let labels = [("zone".to_owned(), "fra".to_owned())].into();
        state.probers.put(ProberRecord { name: "p".to_owned(), labels, ..Default::default() });
        let text = "apiVersion: probity/v1\nkind: Probe\nmetadata: {name: a}\n\
                    spec: {target: 'https://a.test', placement: {zones: [fra, sni]}}";
        let probe = crate::drafts::parse::one(ResourceKind::Probe, "shop", text).expect("a probe");

        let note = unknown_zones_note(&state, &probe).expect("a note");

        assert!(note.contains("without a prober: sni;"), "{note}");
    }
}
