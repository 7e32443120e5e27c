//! Chooses the hosts or pods that get the fault of a step.
//!
//! Probers announce which faults their hosts support and allow, and which pods run there. So the
//! planner knows which targets would refuse a fault, and skips them. A target group's `percent` and
//! `max` apply to the remaining targets.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::Arc;

use probity_proto::commands::{API_SERVER, Commands, HELPER_CAPABILITY};
use probity_proto::units::format_duration;
use probity_proto::v1::*;
use siphasher::sip::SipHasher13;

use crate::any_kind::{AnyKind, COMMAND_CAPABILITY};
use crate::host::PodSelector;

/// The most refusals that one error message lists. A refusal says why one host or pod cannot get a
/// fault.
const REFUSALS_NAMED_MAX: usize = 3;

/// A host of the fleet.
#[derive(Debug, Clone)]
pub struct FleetHost {
    /// Its prober.
    pub prober: ProberRecord,
    /// The pods that run on it.
    pub pods: Arc<[Pod]>,
}

/// A host or a pod that matches a target group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    /// The prober of the host.
    pub prober: String,
    /// The name of the pod, and the labels by which the group chose it.
    pub pod: Option<PodSelector>,
    /// `Ok` says how the fault would be injected, for example through a fault proxy. `Err` says why
    /// this host or pod cannot get the fault.
    pub mechanism: Result<String, String>,
    /// Whether this host or pod gets the fault.
    pub is_chosen: bool,
}

impl Candidate {
    /// Its name for people: `edge-1`, or `pod shop/web-1 on edge-1`.
    pub fn name(&self) -> String {
        match &self.pod {
            Some(pod) => {
                format!("pod {} on {}", pod.without_labels(), self.prober)
            }
            None => self.prober.clone(),
        }
    }
}

/// The fault that one step of a scenario asks for. A host qualifies for the step only if it
/// supports this kind of fault, these parameters and this duration.
pub(crate) struct Need<'s> {
    pub(crate) kind: AnyKind,
    pub(crate) params: &'s BTreeMap<String, String>,
    pub(crate) hold_us: u64,
    /// Whether the command is a check or a load.
    pub(crate) is_helper: bool,
}

/// Validates the fault parameters of a scenario step. If the step targets pods, also checks that
/// the fault can disturb pods. Returns each problem as a pair: the name of the invalid field, and a
/// message.
pub(crate) fn check_parameters(
    kind: AnyKind,
    group: Option<&TargetGroup>,
    given: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let mut given = given.clone();
    let mut problems = Vec::new();
    if let (AnyKind::Removal(_), Some(TargetGroup { pods, selector, hosts, .. })) = (kind, group)
        && (pods.is_none()
            || !hosts.is_empty()
            || selector.as_ref().is_some_and(|s| !s.match_labels.is_empty()))
    {
        let message =
            format!("{} needs a group with pods, and without a selector or hosts", kind.name());
        problems.push(("target".to_owned(), message));
    }
    if group.is_some_and(|group| group.pods.is_some()) {
        if !kind.can_disturb_pods() {
            let message = format!("{} cannot disturb pods: choose a group of hosts", kind.name());
            problems.push(("target".to_owned(), message));
        } else if given.insert("pod".to_owned(), "any".to_owned()).is_some() {
            let message = "the target group already chooses pods: remove this parameter";
            problems.push(("with.pod".to_owned(), message.to_owned()));
        }
    }
    problems
        .extend(kind.check(&given).into_iter().map(|(name, why)| (format!("with.{name}"), why)));
    problems
}

/// The mechanism by which the prober's host would inject the fault, or why the host would refuse
/// the fault.
fn find_mechanism(prober: &ProberRecord, need: &Need<'_>) -> Result<String, String> {
    if let AnyKind::Command { .. } = need.kind {
        let announced = prober.capabilities.iter().filter(|c| c.name == COMMAND_CAPABILITY);
        let allowed: Vec<_> = announced.filter_map(|c| c.detail.parse().ok()).collect();
        Commands::from_params(need.params).check_allowed(&allowed)?;
        if need.is_helper && !prober.capabilities.iter().any(|c| c.name == HELPER_CAPABILITY) {
            return Err("its release runs neither checks nor load: upgrade it".to_owned());
        }
        return Ok("an allowed command".to_owned());
    }
    if let AnyKind::Removal(_) = need.kind {
        return Ok("a request to Kubernetes".to_owned());
    }
    let name = need.kind.capability();
    let capability = prober.capabilities.iter().find(|capability| capability.name == name);
    let capability = capability.ok_or_else(|| need.kind.not_allowed())?;
    if !capability.available {
        return Err(capability.detail.clone());
    }
    match need.kind {
        AnyKind::Proxy(_) => {
            let wanted = need.params.get("proxy").map_or("", String::as_str);
            if prober.proxies.iter().any(|proxy| proxy.name == wanted) {
                return Ok("its fault proxy".to_owned());
            }
            Err(format!("it has no fault proxy {wanted:?}"))
        }
        AnyKind::Host(_) if need.hold_us > capability.duration_max_us => Err(format!(
            "faults last at most {} on this host (maxDuration in injector.yaml)",
            format_duration(capability.duration_max_us)
        )),
        AnyKind::Host(_) | AnyKind::Command { .. } | AnyKind::Removal(_) => {
            Ok(capability.detail.clone())
        }
    }
}

/// Lists the candidates on one host. If the group selects pods, these are the host's matching pods.
/// Otherwise the host itself is the only candidate.
fn candidates_on(host: &FleetHost, group: &TargetGroup, need: Option<&Need<'_>>) -> Vec<Candidate> {
    let itself = Candidate {
        prober: host.prober.name.clone(),
        pod: None,
        mechanism: need.map_or(Ok(String::new()), |need| find_mechanism(&host.prober, need)),
        is_chosen: false,
    };
    let Some(pods) = &group.pods else { return vec![itself] };
    let selector = PodSelector::of_group(pods);
    let candidate = |pod: &Pod| {
        let (namespace, name) = (Some(pod.namespace.clone()), Some(pod.name.clone()));
        let mut candidate = itself.clone();
        candidate.pod = Some(PodSelector { namespace, name, ..selector.clone() });
        if pod.host_network {
            candidate.mechanism = Err("it uses the network of its host".to_owned());
        }
        candidate
    };
    host.pods.iter().filter(|pod| selector.matches(pod)).map(candidate).collect()
}

/// Lists the targets that match a group, and marks the ones that get the fault. A target that would
/// refuse the fault is never chosen.
pub(crate) fn choose_targets(
    group: &TargetGroup,
    need: &Need<'_>,
    fleet: &[FleetHost],
    seed: u64,
) -> Result<Vec<Candidate>, String> {
    let is_live = |name: &str| fleet.iter().any(|h| h.prober.alive && h.prober.name == name);
    if let Some(name) = group.hosts.iter().find(|name| !is_live(name)) {
        return Err(format!(
            "host {name:?} of target group {:?} is not a live prober: see `probity get probers`",
            group.name
        ));
    }
    let mut candidates = list_candidates(group, Some(need), fleet);
    if candidates.iter().all(|c| c.mechanism.is_err()) {
        return Err(explain_no_target(group, need, &candidates));
    }
    let rejecting = candidates.iter().find_map(|c| Some((c.name(), c.mechanism.as_ref().err()?)));
    if !group.hosts.is_empty()
        && let Some((name, why)) = rejecting
    {
        return Err(format!(
            "{name} of target group {:?} would reject the fault: {why}",
            group.name
        ));
    }
    mark_chosen(group, &mut candidates, seed);
    Ok(candidates)
}

/// The members of a group that a fault on `target` names as its peers. They need allow no fault.
pub(crate) fn choose_peers(
    group: &TargetGroup,
    target: &Candidate,
    fleet: &[FleetHost],
    seed: u64,
) -> Vec<Candidate> {
    let mut peers = list_candidates(group, None, fleet);
    peers.retain(|peer| peer.name() != target.name());
    mark_chosen(group, &mut peers, seed);
    peers.retain(|peer| peer.is_chosen);
    peers
}

fn list_candidates(
    group: &TargetGroup,
    need: Option<&Need<'_>>,
    fleet: &[FleetHost],
) -> Vec<Candidate> {
    let labels = group.selector.as_ref().map(|s| s.match_labels.clone()).unwrap_or_default();
    let is_removal = need.is_some_and(|need| matches!(need.kind, AnyKind::Removal(_)));
    let hosts = fleet.iter().filter(|host| (host.prober.name == API_SERVER) == is_removal);
    let hosts = hosts.filter(|FleetHost { prober, .. }| {
        prober.alive
            && (group.hosts.is_empty() || group.hosts.contains(&prober.name))
            && labels.iter().all(|(key, value)| prober.labels.get(key) == Some(value))
    });
    let mut candidates: Vec<Candidate> =
        hosts.flat_map(|host| candidates_on(host, group, need)).collect();
    candidates.sort_by_cached_key(Candidate::name);
    candidates
}

fn mark_chosen(group: &TargetGroup, candidates: &mut [Candidate], seed: u64) {
    let mut able: Vec<&mut Candidate> =
        candidates.iter_mut().filter(|c| c.mechanism.is_ok()).collect();
    able.sort_by_cached_key(|candidate| shuffle_key(seed, &candidate.name()));
    let mut count = (able.len() * group.percent as usize).div_ceil(100).max(1);
    // With `whereUp`, the game day chooses among all of them when the step begins.
    if group.max > 0 && group.where_up.is_empty() {
        count = count.min(group.max as usize);
    }
    able.into_iter().take(count).for_each(|candidate| candidate.is_chosen = true);
}

/// What the game day needs to choose by `whereUp`, if the group has that.
pub(crate) fn role_choice(group: &TargetGroup, candidates: &[Candidate]) -> Option<RoleChoice> {
    if group.where_up.is_empty() {
        return None;
    }
    let refusal = |c: &Candidate| {
        let pod = c.pod.as_ref().and_then(|pod| pod.name.as_ref());
        Some((pod.unwrap_or(&c.prober).clone(), c.mechanism.clone().err()?))
    };
    Some(RoleChoice {
        probe: group.where_up.clone(),
        max: group.max,
        match_labels: group.selector.clone().unwrap_or_default().match_labels,
        refusals: candidates.iter().filter_map(refusal).collect(),
        group: group.name.clone(),
        ..RoleChoice::default()
    })
}

/// The texts of a group that can refer to parameters, each with its field.
pub(crate) fn templates(group: &mut TargetGroup) -> Vec<(String, &mut String)> {
    let hosts = group.selector.iter_mut().flat_map(|selector| &mut selector.match_labels);
    let mut all =
        Vec::from_iter(hosts.map(|(key, text)| (format!("selector.matchLabels.{key}"), text)));
    all.extend(group.hosts.iter_mut().enumerate().map(|(i, name)| (format!("hosts[{i}]"), name)));
    if let Some(PodTargets { match_labels, namespace, .. }) = &mut group.pods {
        all.extend(
            match_labels.iter_mut().map(|(key, text)| (format!("pods.matchLabels.{key}"), text)),
        );
        all.push(("pods.namespace".to_owned(), namespace));
    }
    all
}

fn explain_no_target(group: &TargetGroup, need: &Need<'_>, candidates: &[Candidate]) -> String {
    let (name, kind) = (&group.name, need.kind.name());
    let refusal = |c: &Candidate| Some(format!("{}: {}", c.name(), c.mechanism.as_ref().err()?));
    let refusals: Vec<String> =
        candidates.iter().filter_map(refusal).take(REFUSALS_NAMED_MAX).collect();
    let why = refusals.join("; ");
    match (candidates.len(), &group.pods) {
        (0, None) => format!("no live prober matches target group {name:?}"),
        (0, Some(_)) if matches!(need.kind, AnyKind::Removal(_)) => {
            format!("no running pod matches target group {name:?}")
        }
        (0, Some(_)) => format!(
            "no pod matches target group {name:?} (`probity describe prober NAME` shows whether a \
             host can list its pods)"
        ),
        (n, None) if need.is_helper => {
            format!("none of {n} probers in target group {name:?} can run it: {why}")
        }
        (n, None) => {
            format!("none of {n} probers in target group {name:?} can inject {kind}: {why}")
        }
        (n, Some(_)) => {
            format!("none of {n} pods in target group {name:?} supports {kind}: {why}")
        }
    }
}

fn shuffle_key(seed: u64, name: &str) -> u64 {
    let mut hasher = SipHasher13::new();
    hasher.write_u64(seed);
    hasher.write(name.as_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(name: &str) -> AnyKind {
        AnyKind::find(name).expect(name)
    }

    fn pairs(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    /// A host with three `web` pods and one `db` pod. The third `web` pod uses the host network.
    fn host(name: &str, duration_max_us: u64) -> FleetHost {
        let capabilities = vec![Capability {
            name: "fault/cpu.load".to_owned(),
            available: true,
            duration_max_us,
            ..Capability::default()
        }];
        let pod = |(number, app)| Pod {
            namespace: "shop".to_owned(),
            name: format!("{app}-{number}"),
            labels: pairs(&[("app", app)]),
            host_network: number == 2,
            ..Pod::default()
        };
        FleetHost {
            prober: ProberRecord {
                name: name.to_owned(),
                alive: true,
                capabilities,
                ..ProberRecord::default()
            },
            pods: ["web", "web", "web", "db"].into_iter().enumerate().map(pod).collect(),
        }
    }

    fn web_pods(percent: u32, max: u32) -> TargetGroup {
        let pods = PodTargets { match_labels: pairs(&[("app", "web")]), ..Default::default() };
        TargetGroup { pods: Some(pods), percent, max, ..TargetGroup::default() }
    }

    #[test]
    fn percentage_and_count_apply_to_the_pods_that_would_not_refuse() {
        let fleet = [host("a", 60), host("b", 60), host("short", 59)];
        let need = Need {
            kind: kind("cpu.load"),
            params: &BTreeMap::new(),
            hold_us: 60,
            is_helper: false,
        };
        for (percent, max, expected) in [(100, 0, 4), (50, 0, 2), (1, 0, 1), (100, 3, 3)] {
            let all = choose_targets(&web_pods(percent, max), &need, &fleet, 7).expect("targets");
            assert_eq!(all.iter().filter(|c| c.is_chosen).count(), expected, "{percent} %, {max}");
            let refusing = all.iter().filter(|c| c.mechanism.is_err() && !c.is_chosen);
            assert_eq!(refusing.count(), 5, "{all:?}");
        }
    }

    #[test]
    fn named_host_that_would_reject_the_fault_is_not_skipped() {
        let fleet = [host("a", 60), host("b", 1)];
        let params = BTreeMap::new();
        let need = Need { kind: kind("cpu.load"), params: &params, hold_us: 60, is_helper: false };
        let hosts = vec!["a".into(), "b".into()];
        let group = TargetGroup { hosts, percent: 100, ..Default::default() };

        let error = choose_targets(&group, &need, &fleet, 7).expect_err("b rejects it");

        assert!(error.starts_with("b of target group"), "{error}");
    }

    #[test]
    fn hosts_are_selected_by_name_and_must_exist() {
        let fleet = [host("a", 60), host("b", 60)];
        let params = BTreeMap::new();
        let need = Need { kind: kind("cpu.load"), params: &params, hold_us: 60, is_helper: false };
        let mut group = TargetGroup { hosts: vec!["b".into()], percent: 100, ..Default::default() };

        let found = choose_targets(&group, &need, &fleet, 7).expect("targets");
        group.hosts.push("c".into());
        let error = choose_targets(&group, &need, &fleet, 7).expect_err("an unknown host");

        assert_eq!(Vec::from_iter(found.iter().map(Candidate::name)), ["b"]);
        assert!(error.starts_with("host \"c\""), "{error}");
    }

    #[test]
    fn prober_of_an_older_release_gets_no_check() {
        let params = pairs(&[("run[0]", "true")]);
        let need =
            Need { kind: kind("command.permanent"), params: &params, hold_us: 0, is_helper: true };
        let mut old = host("a", 0).prober;
        old.capabilities[0].name = COMMAND_CAPABILITY.to_owned();
        old.capabilities[0].detail = "true".to_owned();
        let refusal = find_mechanism(&old, &need).expect_err("too old");
        assert!(refusal.ends_with("upgrade it"), "{refusal}");
    }

    #[test]
    fn parameters_are_checked_without_a_host() {
        let pods = web_pods(100, 0);
        let app = ("container", "app");
        for (name, group, given, expected) in [
            ("network.loss", None, pairs(&[("to", "db:1"), ("percent", "$(params.p)")]), ""),
            ("network.loss", None, pairs(&[("to", "db:0")]), "with.percent with.to"),
            ("dns.timeout", None, pairs(&[("name", "*"), ("x", "$(params.p)")]), "with.x"),
            ("dns.timeout", None, pairs(&[("name", "*"), ("follow", "true")]), "with.follow"),
            ("dns.timeout", Some(&pods), pairs(&[("name", "*"), ("follow", "true")]), ""),
            ("dns.timeout", Some(&pods), pairs(&[("name", "*"), ("pod", "a")]), "with.pod"),
            ("dns.timeout", Some(&pods), pairs(&[("name", "*"), app]), "with.container"),
            ("process.pause", Some(&pods), pairs(&[("process", "a"), app]), ""),
            ("pod.delete", Some(&pods), pairs(&[("ignoreBudget", "true"), ("grace", "5s")]), ""),
            ("pod.delete", Some(&pods), pairs(&[("grace", "0s")]), "with.grace"),
            ("pod.evict", Some(&pods), pairs(&[("ignoreBudget", "true")]), "with.ignoreBudget"),
            ("pod.evict", Some(&TargetGroup::default()), pairs(&[("pod", "a/b")]), "target"),
            ("process.stop-unit", Some(&pods), pairs(&[("unit", "a")]), "target"),
        ] {
            let problems = check_parameters(kind(name), group, &given);
            let fields: Vec<&str> = problems.iter().map(|(field, _)| field.as_str()).collect();
            assert_eq!(fields.join(" "), expected, "{name}: {problems:?}");
        }
    }
}
