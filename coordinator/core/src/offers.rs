//! Matches checks with the commands and journeys that the runners of probers offer.
//!
//! An offer is a capability that only some namespaces may use. So the need of a check names both,
//! as in `command/postgres@shop`.

use probity_proto::runner;
use probity_proto::v1::*;

/// What a check in `namespace` needs of a runner.
pub(crate) fn need(kind: Option<&CheckKind>, namespace: &str) -> Option<String> {
    Some(format!("{}@{namespace}", runner::capability(kind)?))
}

/// The capabilities that are offers, and can be used now.
pub(crate) fn usable(capabilities: &[Capability]) -> impl Iterator<Item = &Capability> {
    capabilities.iter().filter(|capability| capability.available && capability.offer.is_some())
}

/// The offer that meets a need.
pub(crate) fn find<'a>(capabilities: &'a [Capability], need: &str) -> Option<&'a RunnerOffer> {
    let (name, namespace) = need.split_once('@')?;
    let offer = usable(capabilities).find(|capability| capability.name == name)?.offer.as_ref()?;
    offer.namespaces.iter().any(|allowed| allowed == "*" || allowed == namespace).then_some(offer)
}

/// Says why none of `probers` meets a need. `None` if the need is not about a runner.
pub(crate) fn explain_unmet(probers: &[&ProberRecord], need: &str) -> Option<String> {
    let (name, namespace) = need.split_once('@')?;
    let what = name.replace('/', " ");
    if let Some(prober) = probers.iter().find(|p| find(&p.capabilities, need).is_some()) {
        let prober = &prober.name;
        return Some(format!(
            "{prober} offers {what}, but lacks an option of the probe: upgrade it and its runner"
        ));
    }
    let all = || probers.iter().flat_map(|p| p.capabilities.iter().map(|c| (&p.name, c)));
    let broken = |name: &str| {
        let (prober, broken) = all().find(|(_, c)| !c.available && c.name == name)?;
        Some(format!("the runner of {prober} cannot run {what}: {}", broken.detail))
    };
    let of_working = if all().any(|(_, c)| c.name == name) {
        format!("namespace {namespace} may not use {what}: add it to its namespaces in runner.yaml")
    } else if all().any(|(_, c)| c.available && c.name == runner::CAPABILITY) {
        format!("no runner of the selected probers offers {what}: add it to runner.yaml")
    } else {
        let none = "no selected prober has a runner: set runner in prober.yaml, or use \
                    `up --runner FILE`";
        return broken(runner::CAPABILITY).or(Some(none.to_owned()));
    };
    // A silent runner may never have had the offer, so it is not the whole answer.
    let reasons = [broken(name).or(Some(of_working)), broken(runner::CAPABILITY)];
    Some(Vec::from_iter(reasons.into_iter().flatten()).join("; "))
}
