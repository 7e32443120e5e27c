//! Checks: the pairs of a probe and one of its targets.
//!
//! This module finds the checks that exist, and computes those that a probe should have.
//! `check_sync.rs` then creates, changes and removes checks to match.

pub mod account;
pub mod assign;
mod conversions;
pub(crate) mod dependencies;
pub mod details;
mod electorate;
pub(crate) mod endpoint;
pub(crate) mod failures;
pub(crate) mod job_schedule;
pub mod links;
pub mod looks;
pub(crate) mod older_documents;
pub mod pace;
pub mod paths;
pub mod prober_state;
pub(crate) mod recency;
pub mod recent_runs;
pub(crate) mod results;
pub(crate) mod secret_rights;
mod series;
pub mod verdict;
pub mod votes;
pub(crate) mod witnesses;
pub mod zones;

use probity_proto::ResourceKind;
use probity_proto::check::CheckName;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{key, lower, mesh};

use crate::ranking;
use crate::state::grants::Grants;
use crate::state::{State, resource_key, slos};
use crate::table::path_key;

/// Returns the names of a probe's checks.
pub fn of_probe(state: &State, namespace: &str, probe: &str) -> Vec<String> {
    records_of_probe(state, namespace, probe).map(|c| c.check.clone()).collect()
}

/// Returns a probe's checks.
pub fn records_of_probe<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = &'a CheckRecord> + use<'a> {
    let single = state.checks.get(&path_key([namespace, probe]));
    // Only a probe without a list of targets has a check named like the probe. It has no other
    // checks, so the slow prefix search is skipped.
    let listed = match single {
        Some(_) => None,
        None => Some(state.checks.prefix(&key::prefix(&[namespace, probe]))),
    };
    single.into_iter().chain(listed.into_iter().flatten())
}

/// Returns how many probers run a check while none of them is silent. Unlike the number of
/// assignments, this number stays the same when probers die. The job of a push check counts as one.
pub(crate) fn usual_probers(state: &State, check: &CheckRecord) -> usize {
    if push_spec(check).is_some() {
        return 1;
    }
    let placement = check.placement.clone().unwrap_or_default();
    let evaluation = zones::evaluation::Evaluation::of(state, &check.check);
    if ranking::names_zones(&placement) || zones::record::all(check).len() > 1 {
        let present = evaluation.voters.len().max(evaluation.counted_zones.len());
        return if placement.count == 0 { present } else { present.min(placement.count as usize) };
    }
    let has_lived = |prober: &&ProberRecord| prober.alive || prober.since_us > check.created_at_us;
    let probers = state.probers.iter().filter(has_lived);
    let selected = probers.filter(|prober| ranking::selects(&placement, &prober.labels));
    selected.take(ranking::prober_count(&placement)).count()
}

/// Returns the namespace and the probe of a check. This also works if the check's target was
/// removed, because probers may still report earlier slots of that check.
pub(crate) fn probe_of<'s>(state: &'s State, check: &str) -> Option<(&'s str, &'s str)> {
    let present = state.checks.get(check).map(|c| (&*c.namespace, &*c.probe));
    present.or_else(|| state.retired_checks.get(check).map(|r| (&*r.namespace, &*r.probe)))
}

/// Returns the checks that a probe should have.
pub(crate) fn wanted(state: &State, namespace: &str, probe: &str) -> Vec<CheckRecord> {
    let Some(resource) =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe))
    else {
        return Vec::new();
    };
    let Some(Spec::Probe(spec)) = &resource.spec else { return Vec::new() };
    of_targets(state, namespace, probe, targets(state, resource, spec))
}

/// Returns the present targets of a probe, each of which has a check. They come from the probe's
/// spec or from its discovery.
pub(crate) fn targets<'a>(state: &'a State, probe: &Resource, spec: &'a ProbeSpec) -> &'a [Target] {
    match state.discoveries.get(&path_key([&probe.namespace, &probe.name])) {
        Some(discovered) if spec.discovery.is_some() => &discovered.targets,
        _ => &spec.targets,
    }
}

/// Returns the checks that these targets of a probe should have.
pub(crate) fn of_targets(
    state: &State,
    namespace: &str,
    probe: &str,
    targets: &[Target],
) -> Vec<CheckRecord> {
    let Some(resource) =
        state.resources.get(&resource_key(ResourceKind::Probe.name(), namespace, probe))
    else {
        return Vec::new();
    };
    let Some(Spec::Probe(spec)) = &resource.spec else { return Vec::new() };
    let thresholds_us = thresholds(state, namespace, probe, spec);
    let zones = zones::record::new(state, resource, spec);
    targets
        .iter()
        .filter_map(|target| {
            // These conversions succeeded before, when the command was proposed.
            let mut check_spec = lower::check_spec(spec, target).ok()?;
            check_spec.secret_rights =
                secret_rights::of_check(state, Grants::of(state), (resource, spec), &check_spec);
            let placement = placement_of(namespace, spec, &check_spec, target).ok()?;
            let check = CheckName { namespace, probe, target: &target.key }.to_string();
            let mut zones = zones.clone();
            if let Some(zones) = zones.as_mut().filter(|_| mesh::is_mesh(spec)) {
                zones.link = Some(Box::new(MeshLink::of(target)?));
            }
            Some(CheckRecord {
                check,
                namespace: namespace.to_owned(),
                probe: probe.to_owned(),
                target_key: target.key.clone(),
                generation: 1,
                spec: Some(check_spec),
                interval_us: spec.interval_us.max(1),
                thresholds_us: thresholds_us.clone(),
                placement: Some(placement),
                rule: spec.verdict,
                extra_pace_us: spec.extra_pace_us,
                zones,
                labels: target.labels.clone(),
                ..CheckRecord::default()
            })
        })
        .collect()
}

/// Returns the rules that choose the probers for a target's check.
pub fn placement_of(
    namespace: &str,
    probe: &ProbeSpec,
    check: &CheckSpec,
    target: &Target,
) -> Result<Placement, String> {
    let placement = lower::placement(&probe.placement.clone().unwrap_or_default(), target)?;
    let mut needs = ranking::needs(check);
    // Each prober that knows domains reports their warnings, also without a runner.
    if probe.alerts.iter().any(|rule| matches!(rule.condition, Some(Condition::WarningForUs(_))))
        && !needs.iter().any(|need| Some(need.as_str()) == ProbeKind::Domain.needed_capability())
    {
        needs.push(probity_proto::runner::WARNINGS.to_owned());
    }
    if probe.alerts.iter().any(|rule| matches!(rule.condition, Some(Condition::Packets(_)))) {
        needs.push(probity_proto::packets::CAPABILITY.to_owned());
    }
    needs.extend(crate::offers::need(check.kind.as_ref(), namespace));
    needs.shrink_to_fit();
    Ok(Placement { needs, ..placement })
}

/// Returns the latency thresholds that a probe's alerts and SLOs use, in microseconds. A run is too
/// slow if it takes longer than a threshold. The list is sorted in ascending order, without
/// duplicates.
fn thresholds(state: &State, namespace: &str, probe: &str, spec: &ProbeSpec) -> Vec<u64> {
    let of_slos = slos::of_probe(state, namespace, probe).map(|(_, slo)| slo.max_duration_us);
    let of_alerts = spec.alerts.iter().map(|alert| match &alert.condition {
        Some(Condition::SlowerThan(slow)) => slow.limit_us,
        Some(
            Condition::DownForUs(_)
            | Condition::CertificateExpiresWithinUs(_)
            | Condition::OverdueRenewal(_)
            | Condition::WarningForUs(_)
            | Condition::Packets(_),
        )
        | None => 0,
    });
    let mut thresholds: Vec<u64> = of_slos.chain(of_alerts).filter(|limit| *limit > 0).collect();
    thresholds.sort_unstable();
    thresholds.dedup();
    thresholds
}

/// Returns the checks of a probe's removed targets.
pub(crate) fn retired_of<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> impl Iterator<Item = &'a RetiredCheckRecord> + use<'a> {
    let single = state.retired_checks.get(&path_key([namespace, probe]));
    single.into_iter().chain(state.retired_checks.prefix(&key::prefix(&[namespace, probe])))
}

/// Returns the schedule of a push check, or `None` if probers run the check.
pub fn push_spec(check: &CheckRecord) -> Option<&PushCheck> {
    lower::push(check.spec.as_ref()?.kind.as_ref())
}
