//! Compares an impact with the resources: who would be paged, and whether `dependsOn` knows of it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use probity_proto::v1::probe_alert::Condition;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{ResourceKind, lower, severity};

use crate::addresses::host_and_port;
use crate::alerting::conditions::dependencies;
use crate::alerting::forecast::reach::{self, Answers};
use crate::state::{State, resource_key};
use crate::{checks, slo};

const RECEIVERS_MAX: usize = 10;

/// The working receivers of the urgent alerts that fire if an impact lasts.
pub(super) fn receivers(state: &State, namespace: &str, impact: &Impact) -> Vec<String> {
    let checks = checks::records_of_probe(state, namespace, &impact.probe).count();
    let bad_ppm = match impact.fate() {
        Fate::Unknown | Fate::Survives => return Vec::new(),
        Fate::Down if checks == 1 => 1_000_000,
        Fate::Down | Fate::Failing => impact.bad * 1_000_000 / (impact.good + impact.bad).max(1),
    };
    let mut firing: Vec<(&Resource, String)> = Vec::new();
    let key = resource_key(ResourceKind::Probe.name(), namespace, &impact.probe);
    if let Some(probe) = state.resources.get(&key).filter(|_| impact.fate() == Fate::Down)
        && let Some(Spec::Probe(spec)) = &probe.spec
    {
        let is_down = |a: &&ProbeAlert| matches!(a.condition, Some(Condition::DownForUs(_)));
        firing.extend(spec.alerts.iter().filter(is_down).map(|alert| (probe, alert.name.clone())));
    }
    for (resource, spec) in slo::of_probe(state, namespace, &impact.probe) {
        let burn_milli =
            bad_ppm * 1_000 / 1_000_000u64.saturating_sub(spec.target_ppm.into()).max(1);
        let rules = slo::policy::of(state, namespace, spec).into_iter().flat_map(|p| p.rules);
        let reached = rules.filter(|rule| rule.burn_rate_milli <= burn_milli);
        firing.extend(reached.map(|rule| (resource, rule.name)));
    }
    let answers = Answers::of(state);
    let reach_of = |(resource, name): (&Resource, String)| {
        let all = reach::of_resource(state, &Default::default(), resource, &answers);
        all.into_iter().find(|reach| reach.rule == name)
    };
    let names: BTreeSet<String> = (firing.into_iter().filter_map(reach_of))
        .filter(|reach| reach.labels.get("severity").is_some_and(|text| severity::is_urgent(text)))
        .flat_map(|reach| reach.receivers)
        .filter(|receiver| receiver.exists && receiver.failure().is_none())
        .map(|receiver| receiver.name)
        .collect();
    names.into_iter().take(RECEIVERS_MAX).collect()
}

/// Whether `probe` depends on a probe that has the name or an address of the step's dependency.
pub(super) fn is_declared(state: &State, namespace: &str, probe: &str, step: &PlannedStep) -> bool {
    let mut servers = vec![step.dependency.as_str()];
    for (fault, spec) in step.faults.iter().filter_map(|f| Some((f, f.spec.as_ref()?))).take(1) {
        servers.extend(spec.params.get("to").into_iter().flat_map(|to| to.split(',')));
        let proxies = state.probers.get(&fault.prober).into_iter().flat_map(|p| &p.proxies);
        let own = proxies.filter(|proxy| spec.params.get("proxy") == Some(&proxy.name));
        servers.extend(own.flat_map(|proxy| [proxy.listen.as_str(), &proxy.upstream]));
    }
    dependencies::of_probe(state, namespace, probe).into_iter().any(|(namespace, name)| {
        let checks = checks::records_of_probe(state, namespace, name);
        let kinds = checks.filter_map(|check| check.spec.as_ref()?.kind.as_ref());
        let mut targets = kinds.map(|kind| lower::describe(kind).1).chain([name.to_owned()]);
        targets.any(|target| servers.iter().any(|server| is_same_server(server, &target)))
    })
}

/// A name can lack its search domain, and a ping has no port.
fn is_same_server(one: &str, other: &str) -> bool {
    let ((a, a_port), (b, b_port)) = (host_and_port(one), host_and_port(other));
    let extends = |long: &str, short: &str| {
        long.parse::<IpAddr>().is_err()
            && long.strip_prefix(short).is_some_and(|s| s.starts_with('.'))
    };
    (a == b || extends(a, b) || extends(b, a)) && a_port.zip(b_port).is_none_or(|(a, b)| a == b)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_is_known_by_its_shorter_name_but_not_by_another_port() {
        for (server, target, is_same) in [
            ("redis.shop.svc.cluster.local:6379", "redis.shop:6379", true),
            ("redis.shop:6379", "redis", true),
            ("pay.test:443", "https://pay.test/health", true),
            ("pay.test:443", "http://pay.test/health", false),
            ("10.0.0.7:5432", "10.0.0.7", true),
            ("10.0.0.7:5432", "10.0.0.7:6379", false),
            ("redis2.shop:6379", "redis", false),
        ] {
            assert_eq!(is_same_server(server, target), is_same, "{server} {target}");
        }
    }
}
