//! Chooses the hosts or pods that get the fault of a step.
//!
//! Probers announce which faults their hosts support and allow, and which pods run there. So the
//! planner knows which targets would reject a fault, and chooses others. A group's `percent` counts
//! the unavailable targets too, and `shortfall` says if too few are left.

use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::Arc;

use probity_proto::commands::{API_SERVER, Commands, HELPER_CAPABILITY};
use probity_proto::credentials::{self, hide_owned};
use probity_proto::units::format_duration;
use probity_proto::v1::*;
use siphasher::sip::SipHasher13;

use crate::any_kind::{AnyKind, COMMAND_CAPABILITY, PODS_CAPABILITY};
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

impl FleetHost {
    fn capability(&self, name: &str) -> Option<&Capability> {
        self.prober.capabilities.iter().find(|capability| capability.name == name)
    }

    /// A prober announces only the host faults that it allows.
    fn allows_host_faults(&self) -> bool {
        let mut kinds = AnyKind::all().filter(|kind| matches!(kind, AnyKind::Host(_)));
        kinds.any(|kind| self.capability(&kind.capability()).is_some())
    }

    /// Why this host can inject no host fault at all. Only an injector sets a maximum duration.
    fn absence(&self) -> Option<Absence> {
        if !self.prober.alive {
            return Some(Absence::Disconnected);
        }
        let has_injector = self.prober.capabilities.iter().any(|c| c.duration_max_us > 0);
        (self.allows_host_faults() && !has_injector).then_some(Absence::NoInjector)
    }

    /// Whether pods may run here that the host cannot list now.
    pub fn may_hide_pods(&self) -> bool {
        self.absence().is_some()
            && self.allows_host_faults()
            && self.capability(PODS_CAPABILITY).is_none_or(|pods| pods.available)
    }

    /// Says that none of the wanted pods runs here, as the API server of Kubernetes can show.
    pub fn declare_no_pods(&mut self) {
        let none = Capability { name: PODS_CAPABILITY.to_owned(), ..Capability::default() };
        self.prober.capabilities.insert(0, none);
    }
}

/// Why a host or a pod gets no fault, although its group means it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Absence {
    /// Its prober is silent.
    Disconnected,
    /// Its prober cannot reach the injector.
    NoInjector,
    /// It allows faults, but not this one.
    Rejects,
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
    /// `None` if it can get the fault, or if it takes no part in such faults.
    pub absence: Option<Absence>,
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
    if let (AnyKind::Removal(_), Some(TargetGroup { pods, selector, hosts, one_of, .. })) =
        (kind, group)
        && (pods.is_none()
            || !one_of.is_empty()
            || !hosts.is_empty()
            || selector.as_ref().is_some_and(|s| !s.match_labels.is_empty()))
    {
        let message = format!(
            "{} needs a group with pods, and without selector, hosts or oneOf",
            kind.name()
        );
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

/// Whether the configuration of a prober allows a kind of fault, even if it cannot inject it now.
pub(crate) fn allows_fault(prober: &ProberRecord, kind: AnyKind) -> bool {
    let find = |name: &str| prober.capabilities.iter().find(|c| c.name == name);
    match kind {
        AnyKind::Host(_) => find(&kind.capability()).is_some(),
        AnyKind::Proxy(_) => find(&kind.capability()).is_some_and(|c| c.available),
        AnyKind::Command { .. } => find(COMMAND_CAPABILITY).is_some(),
        AnyKind::Removal(_) => prober.name == API_SERVER,
    }
}

/// The mechanism by which the prober's host would inject the fault, or why the host would refuse
/// the fault.
fn find_mechanism(prober: &ProberRecord, need: &Need<'_>) -> Result<String, String> {
    if let AnyKind::Command { .. } = need.kind {
        let announced = prober.capabilities.iter().filter(|c| c.name == COMMAND_CAPABILITY);
        let allowed: Vec<_> = announced.filter_map(|c| c.detail.parse().ok()).collect();
        Commands::from_params(need.params)
            .check_allowed(&allowed)
            .map_err(|why| hide_owned(why, credentials::Scope::Text))?;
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

/// A host as the target of a fault, or as a peer if there is no `need`.
fn candidate_of(host: &FleetHost, need: Option<&Need<'_>>) -> Candidate {
    let mut mechanism = need.map_or(Ok(String::new()), |need| find_mechanism(&host.prober, need));
    let is_host_fault = need.is_some_and(|need| matches!(need.kind, AnyKind::Host(_)));
    let is_meant = mechanism.is_ok() || is_host_fault && host.allows_host_faults();
    if !host.prober.alive {
        mechanism = Err("its prober is disconnected".to_owned());
    }
    let absence =
        (is_meant && mechanism.is_err()).then(|| host.absence().unwrap_or(Absence::Rejects));
    Candidate { prober: host.prober.name.clone(), pod: None, mechanism, is_chosen: false, absence }
}

/// Lists the candidates on one host. If the group selects pods, these are the host's matching pods.
/// Otherwise the host itself is the only candidate.
fn candidates_on(host: &FleetHost, group: &TargetGroup, need: Option<&Need<'_>>) -> Vec<Candidate> {
    let itself = candidate_of(host, need);
    let Some(pods) = &group.pods else {
        return Vec::from_iter((host.prober.alive || itself.absence.is_some()).then_some(itself));
    };
    if host.may_hide_pods() {
        let mechanism = Err("it cannot list its pods".to_owned());
        return vec![Candidate { mechanism, absence: host.absence(), ..itself }];
    }
    if !host.prober.alive {
        return Vec::new();
    }
    let selector = PodSelector::of_group(pods);
    let candidate = |pod: &Pod| {
        let (namespace, name) = (Some(pod.namespace.clone()), Some(pod.name.clone()));
        let mut candidate = itself.clone();
        candidate.pod = Some(PodSelector { namespace, name, ..selector.clone() });
        if pod.host_network {
            candidate.mechanism = Err("it uses the network of its host".to_owned());
            candidate.absence = Some(Absence::Rejects);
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

/// The members of a group that a fault on `target` can name as its peers. They need allow no fault.
pub(crate) fn choose_peers(
    group: &TargetGroup,
    target: &Candidate,
    fleet: &[FleetHost],
    seed: u64,
) -> Vec<Candidate> {
    let mut peers = list_candidates(group, None, fleet);
    peers.retain(|peer| peer.name() != target.name());
    mark_chosen(group, &mut peers, seed);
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
        (group.hosts.is_empty() || group.hosts.contains(&prober.name))
            && labels.iter().all(|(key, value)| prober.labels.get(key) == Some(value))
    });
    let mut candidates: Vec<Candidate> =
        hosts.flat_map(|host| candidates_on(host, group, need)).collect();
    candidates.sort_by_cached_key(Candidate::name);
    candidates
}

/// How many members of a group should get the fault.
pub(crate) fn count_intended(group: &TargetGroup, candidates: &[Candidate]) -> usize {
    // A host that cannot list its pods may have none.
    let is_known = |c: &Candidate| c.absence.is_some() && c.pod.is_some() == group.pods.is_some();
    let meant = candidates.iter().filter(|c| c.mechanism.is_ok() || is_known(c)).count();
    let count = (meant * group.percent as usize).div_ceil(100).max(1);
    // With `whereUp`, the game day chooses among all of them when the step begins.
    if group.max > 0 && group.where_up.is_empty() {
        return count.min(group.max as usize);
    }
    count
}

fn mark_chosen(group: &TargetGroup, candidates: &mut [Candidate], seed: u64) {
    let count = count_intended(group, candidates);
    let mut able: Vec<&mut Candidate> =
        candidates.iter_mut().filter(|c| c.mechanism.is_ok()).collect();
    able.sort_by_cached_key(|candidate| shuffle_key(seed, &candidate.name()));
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
        (_, Some(_)) if candidates.iter().all(|c| c.pod.is_none()) => {
            format!("no known pod matches target group {name:?}: {why}")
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
mod tests;
