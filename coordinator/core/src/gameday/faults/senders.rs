//! Tells whether the traffic that a fault has met can all be that of probers.

use probity_proto::lower;
use probity_proto::v1::*;

use crate::addresses::{host_and_port, ip, is_loopback};
use crate::checks::verdict;
use crate::gameday::faults;
use crate::state::State;

/// Says why these faults prove nothing about the services behind the `judged` probes.
pub(in crate::gameday) fn doubt<'a>(
    state: &State,
    plan: &GameDayPlan,
    judged: &[&str],
    faults: impl Iterator<Item = &'a FaultRecord>,
) -> Option<String> {
    let doubts = faults.map(|fault| of_fault(state, plan, judged, fault));
    doubts.collect::<Option<Vec<_>>>()?.into_iter().next()
}

fn of_fault(
    state: &State,
    plan: &GameDayPlan,
    judged: &[&str],
    fault: &FaultRecord,
) -> Option<String> {
    let (kind, prober) = (faults::kind_of(fault), &fault.prober);
    if fault.met_only_prober {
        return Some(format!(
            "{kind} on {prober} met no traffic that is surely not the prober's own, so it may \
             not have tested the service"
        ));
    }
    // A proxy cannot tell its clients apart. A probe that the plan judges stands for the users.
    let name = fault.spec.as_ref()?.params.get("proxy")?;
    let proxy = state.probers.get(prober)?.proxies.iter().find(|proxy| proxy.name == *name)?;
    let clients = state.checks.iter().filter(|check| uses_proxy(state, check, proxy));
    let clients: Vec<&CheckRecord> = clients.collect();
    if clients.iter().any(|c| c.namespace == plan.namespace && judged.contains(&&*c.probe)) {
        return None;
    }
    let client = match clients.first()? {
        client if client.namespace == plan.namespace => format!("the probe {}", client.probe),
        _ => "a probe of another namespace".to_owned(),
    };
    Some(format!(
        "{kind} on {prober} may have met only {client}, and not the service: let that probe \
         bypass the proxy {name}, or name it in expect"
    ))
}

/// Whether the target of a check can be this fault proxy.
fn uses_proxy(state: &State, check: &CheckRecord, proxy: &ProxyInfo) -> bool {
    let Some(kind) = check.spec.as_ref().and_then(|spec| spec.kind.as_ref()) else { return false };
    let target = lower::describe(kind).1;
    let (host, port) = host_and_port(&target);
    let (own_host, own_port) = host_and_port(&proxy.listen);
    if port.is_none() || port != own_port || (host, port) == host_and_port(&proxy.upstream) {
        return false;
    }
    let is_running = verdict::deciding(state, &check.check).next().is_some();
    let listens_everywhere = ip(own_host).is_some_and(|ip| ip.is_unspecified());
    // The core cannot look up names, so any name can be one of the proxy's host.
    let may_be_name = ip(host).is_none() && is_loopback(host) == is_loopback(own_host);
    is_running && (host == own_host || listens_everywhere || may_be_name)
}
