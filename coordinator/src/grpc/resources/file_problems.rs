//! Finds the problems of a parsed resource that do not depend on the cluster's state.

use probity_proto::v1::resource::Spec;
#[cfg(not(feature = "kubernetes"))]
use probity_proto::v1::{Discovery, discovery};
use probity_resources::{ParsedResource, Problem};

/// Validates a resource on its own, without reading the cluster's state. Adds a problem for each
/// feature that this build lacks, and for each error within a scenario.
pub(crate) fn problems_of_file(resource: &ParsedResource, problems: &mut Vec<Problem>) {
    #[cfg(not(feature = "kubernetes"))]
    if let Some(Spec::Probe(spec)) = &resource.resource.spec
        && let Some(Discovery { source: Some(discovery::Source::Kubernetes(_)), .. }) =
            spec.discovery.as_deref()
    {
        problems.push(resource.problem(
            "spec.targets.kubernetes",
            crate::leader::discovery::NO_KUBERNETES,
            "",
        ));
    }
    if let Some(Spec::Scenario(spec)) = &resource.resource.spec {
        problems.extend(
            probity_scenario::validate(spec)
                .into_iter()
                .map(|p| resource.problem(&p.path, p.message, p.hint)),
        );
    }
}
