//! The probes that a probe depends on (`dependsOn`), directly or through other probes.

use probity_proto::ResourceKind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{MaintenanceWindowRecord, Resource};

pub(crate) use crate::checks::dependencies::of_probe;
use crate::checks::dependencies::{Probe, REACHED_MAX, walk};
use crate::maintenance::selected_by;
use crate::notes::Note;
use crate::state::State;
pub(crate) use crate::state::index::dependencies_of as listed;
use crate::state::resource_change::{After, Change};
use crate::{maintenance, slo};

/// Returns a message and a hint if a probe would depend on itself, or on too many others.
pub(crate) fn problem<'a>(after: &After<'a>, probe: &'a Resource) -> Option<(String, String)> {
    let itself = (probe.namespace.as_str(), probe.name.as_str());
    let walk =
        walk(probe, |(namespace, name)| after.get(ResourceKind::Probe.name(), namespace, name));
    if let Some(last) = walk.listed_by.get(&itself) {
        let back = std::iter::successors(Some(*last), |at| walk.listed_by.get(at).copied());
        let mut cycle: Vec<Probe<'_>> = back.take_while(|at| *at != itself).collect();
        cycle.reverse();
        let shown = |(namespace, name): Probe<'_>| match namespace == probe.namespace {
            true => name.to_owned(),
            false => format!("{namespace}/{name}"),
        };
        let cycle: Vec<String> =
            [itself].into_iter().chain(cycle).chain([itself]).map(shown).collect();
        let message = format!("the dependencies form a cycle: {}", cycle.join(" -> "));
        return Some((message, "remove one of them".to_owned()));
    }
    (walk.order.len() > REACHED_MAX).then(|| {
        let message = format!("the probe depends on more than {REACHED_MAX} probes");
        (message, "this includes the dependencies of its dependencies".to_owned())
    })
}

/// Returns a warning for each dependency that can have no incident for `probe` to join. The probes
/// of other namespaces are examined only if `may_read` allows it.
pub fn warnings(
    state: &State,
    change: &Change<'_>,
    probe: &Resource,
    may_read: impl Fn(&str) -> bool,
) -> Vec<Note> {
    let after = After { state, change };
    let warning = |(namespace, name): Probe<'_>| {
        let gets_slo = |new: &Resource| {
            matches!(&new.spec, Some(Spec::Slo(slo)) if slo.probe == name && !slo.no_alerts)
                && new.namespace == namespace
        };
        let needed = after.get(ResourceKind::Probe.name(), namespace, name);
        let problem = match needed.and_then(|needed| needed.spec.as_ref()) {
            Some(Spec::Probe(spec))
                if !spec.alerts.is_empty()
                    || !spec.depends_on.is_empty()
                    || slo::of_probe(state, namespace, name).any(|(_, slo)| !slo.no_alerts)
                    || change.puts.iter().any(gets_slo) =>
            {
                return None;
            }
            Some(_) => "has no alerts, and so no incident to join",
            None => "does not exist",
        };
        let problem = format!(" depends on {namespace}/{name}, which {problem}");
        Some(Note::new("", "probe", &probe.name, problem))
    };
    listed(probe).filter(|(namespace, _)| may_read(namespace)).filter_map(warning).collect()
}

/// Returns a running window of a probe that `probe` depends on, for the text of its alerts.
pub(crate) fn window_of_dependency<'a>(
    state: &'a State,
    namespace: &str,
    probe: &str,
) -> Option<&'a MaintenanceWindowRecord> {
    let found = maintenance::running(state, namespace)
        .find(|(_, spec)| !selected_by(state, spec, namespace, (namespace, probe)).is_empty());
    found.map(|(window, _)| window)
}
