//! Tells the reader of a plan which names and addresses of coordinators its faults leave alone.
//! A database often shares a host, and so a name, with a coordinator. Multicast and the members of
//! a target group can be left alone by mistake too.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use probity_core::{State, resource_key};
use probity_proto::ResourceKind;
use probity_proto::footprint::written_name;
use probity_proto::names::HOST_LABEL;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{FaultSpec, GameDayPlan, ProberRecord, TargetGroup};
use probity_proto::{shortfall, zone};
use probity_scenario::host::{Effect, Fault, Peer, kind};
use probity_scenario::with_filled_targets;

/// One line for each step that names something that it does not disturb.
pub(crate) fn warnings(state: &State, plan: &GameDayPlan) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for step in &plan.steps {
        let Some(spec) = step.faults.iter().find_map(|fault| fault.spec.as_ref()) else { continue };
        let spared: BTreeSet<&str> =
            state.members.iter().filter_map(|member| spared_part(spec, &member.address)).collect();
        if !spared.is_empty() {
            let list = Vec::from_iter(spared).join(", ");
            found.insert(format!(
                "step {} spares {list}, because probers reach a coordinator there",
                step.name
            ));
        }
    }
    found
}

/// The part of a coordinator's `HOST:PORT` that the fault would otherwise disturb.
fn spared_part<'a>(spec: &FaultSpec, address: &'a str) -> Option<&'a str> {
    let Fault::Network { effect, traffic } = kind(&spec.kind)?.parse(&spec.params, None).fault
    else {
        return None;
    };
    let (host, _) = address.rsplit_once(':')?;
    let numeric = address.parse::<SocketAddr>().ok();
    if let Effect::Dns { names, .. } = effect {
        return (numeric.is_none() && names.contain(&host.to_ascii_lowercase())).then_some(host);
    }
    let is_chosen = |peer: &Peer| match numeric {
        Some(own) => peer.covers(&Peer::host(own.ip(), Some(own.port()))),
        None => peer.prefix == 0 && peer.port.is_none(),
    };
    let is_named =
        spec.params.get("to").iter().flat_map(|to| to.split(',')).any(|peer| peer.trim() == host);
    (traffic.ports.is_empty() && (is_named || traffic.peers.iter().any(is_chosen)))
        .then_some(address)
}

/// The name of each step, with its first fault.
fn first_faults(plan: &GameDayPlan) -> impl Iterator<Item = (&str, &FaultSpec)> {
    plan.steps
        .iter()
        .filter_map(|step| Some((written_name(&step.name), step.faults.first()?.spec.as_ref()?)))
}

/// Says for each partition what passes it.
pub(crate) fn multicast(plan: &GameDayPlan) -> BTreeSet<String> {
    let note = |(step, spec): (&str, &FaultSpec)| {
        let what = kind(&spec.kind)?.parse(&spec.params, None).fault.describe_multicast()?;
        Some(format!("step {step}: {what}; ARP, neighbour discovery and DHCP always pass"))
    };
    first_faults(plan).filter_map(note).collect()
}

/// Warns of each name in `to` that is also the name of a target group.
pub(crate) fn bare_groups(state: &State, plan: &GameDayPlan) -> BTreeSet<String> {
    let key = resource_key(ResourceKind::Scenario.name(), &plan.namespace, &plan.scenario);
    let Some(Spec::Scenario(scenario)) = state.resources.get(&key).and_then(|r| r.spec.as_ref())
    else {
        return BTreeSet::new();
    };
    let warning = |(step, spec): (&str, &FaultSpec)| {
        let mut hosts =
            spec.params.get("to")?.split(',').filter_map(|p| p.trim().split(':').next());
        let name = hosts.find(|host| scenario.targets.iter().any(|group| group.name == *host))?;
        Some(format!(
            "step {step} looks {name} up in the DNS: for the group, write $(targets.{name})"
        ))
    };
    first_faults(plan).filter_map(warning).collect()
}

/// Warns of each group that a step reaches only in part.
pub(crate) fn shortfalls(plan: &GameDayPlan) -> BTreeSet<String> {
    let all = plan.steps.iter().chain(&plan.load).flat_map(|step| {
        let name = written_name(&step.name);
        let texts = shortfall::describe(step, "reaches");
        texts.map(move |text| format!("step {name} cannot pass, because {text}"))
    });
    all.collect()
}

/// Warns of each group whose zone has both probers of `probity up` and those of other hosts.
pub(crate) fn own_probers(state: &State, plan: &GameDayPlan) -> BTreeSet<String> {
    let key = resource_key(ResourceKind::Scenario.name(), &plan.namespace, &plan.scenario);
    let filled = state.resources.get(&key).map(|r| with_filled_targets(r, &plan.parameters));
    let Some(Spec::Scenario(scenario)) = filled.and_then(|resource| resource.spec) else {
        return BTreeSet::new();
    };
    let is_own = |prober: &&ProberRecord| {
        state.members.iter().any(|member| prober.labels.get(HOST_LABEL) == Some(&member.name))
    };
    let warning = |group: &TargetGroup| {
        let labels = &group.selector.as_ref()?.match_labels;
        let zone =
            labels.get(zone::LABEL).filter(|_| group.pods.is_none() && group.hosts.is_empty())?;
        let matches = |prober: &&ProberRecord| {
            labels.iter().all(|(name, value)| prober.labels.get(name) == Some(value))
        };
        let (own, others): (Vec<_>, Vec<_>) =
            state.probers.iter().filter(matches).partition(is_own);
        let own = own.first().filter(|_| !others.is_empty())?;
        Some(format!(
            "target group {} also selects {}, which runs on the coordinator's host and is in zone \
             {zone} too: add another label to the selector",
            group.name, own.name
        ))
    };
    scenario.targets.iter().filter_map(warning).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn coordinator_is_named_only_if_the_fault_covers_it() {
        for (kind, key, value, address, expected) in [
            ("dns.servfail", "name", "*.lab.test", "db1.lab.test:7601", Some("db1.lab.test")),
            ("dns.servfail", "name", "shop.test", "db1.lab.test:7601", None),
            ("dns.servfail", "name", "*", "10.0.0.1:7601", None),
            ("network.reject", "to", "10.0.0.0/8", "10.0.0.1:7601", Some("10.0.0.1:7601")),
            ("network.reject", "to", "10.0.0.1:5432", "10.0.0.1:7601", None),
            ("network.reject", "to", "db1", "db1:7601", Some("db1:7601")),
        ] {
            let params = [(key.to_owned(), value.to_owned())].into();
            let spec = FaultSpec { kind: kind.to_owned(), params, ..FaultSpec::default() };
            assert_eq!(spared_part(&spec, address), expected, "{kind} {value}");
        }
    }
}
