//! Keeps faults away from pods that no longer have the labels by which a scenario chooses them.
//!
//! A container runtime keeps the labels of a pod's start, so after a failover it calls the primary
//! a replica. The planner therefore takes the labels from the API server. The plan then gets a
//! guard, for which the leader asks again each second.

use std::collections::BTreeSet;

use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_error::Error;
use probity_proto::commands::API_SERVER;
use probity_proto::text::shorten;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_scenario::FleetHost;
use probity_scenario::host::PodSelector;

use super::api_server::Account;
use super::present_labels::PresentLabels;

/// Whether this coordinator runs in Kubernetes, and so should be able to confirm labels.
pub(crate) fn has_api_server() -> bool {
    !matches!(Account::of_this_pod(), Ok(None))
}

fn connect() -> Result<PresentLabels, Error> {
    if !has_api_server() {
        return Err("the coordinator does not run in Kubernetes".into());
    }
    PresentLabels::new()
}

/// Returns the fleet with the present labels of the pods that a scenario may choose.
pub(crate) async fn relabel(
    scenario: &Resource,
    fleet: &[FleetHost],
) -> Result<Vec<FleetHost>, Error> {
    let mut fleet = fleet.to_vec();
    let Some(Spec::Scenario(spec)) = &scenario.spec else { return Ok(fleet) };
    for group in spec.targets.iter().flat_map(|group| &group.pods) {
        let selector = PodSelector::of_group(group);
        let all = fleet.iter().flat_map(|host| host.pods.iter());
        let matching: Vec<Pod> = all.filter(|pod| selector.matches(pod)).cloned().collect();
        let mut present = connect()?;
        present.read(&selector, &matching).await?;
        for host in &mut fleet {
            host.pods =
                host.pods.iter().map(|pod| present.of(pod).unwrap_or(pod.clone())).collect();
        }
    }
    if fleet.iter().any(FleetHost::may_hide_pods) && are_all_announced(spec, &fleet).await {
        // For example, the autoscaler has removed these nodes.
        fleet.iter_mut().filter(|host| host.may_hide_pods()).for_each(FleetHost::declare_no_pods);
    }
    Ok(fleet)
}

/// Whether the API server confirms that a connected prober knows each running pod of the
/// scenario's groups.
async fn are_all_announced(spec: &ScenarioSpec, fleet: &[FleetHost]) -> bool {
    let connected = fleet.iter().filter(|host| host.prober.alive);
    let known = connected.flat_map(|host| host.pods.iter()).map(|pod| (&pod.namespace, &pod.name));
    let known = BTreeSet::from_iter(known);
    for group in spec.targets.iter().flat_map(|group| &group.pods) {
        let selector = PodSelector::of_group(group);
        let Ok(mut present) = connect() else { return false };
        present.fields = "status.phase=Running";
        if present.read(&selector, &[]).await.is_err() {
            return false;
        }
        let mut running = present.into_staying().filter(|pod| selector.matches(pod));
        if running.any(|pod| !known.contains(&(&pod.namespace, &pod.name))) {
            return false;
        }
    }
    true
}

/// Gives a plan its guard, or notes why its labels are not confirmed. `fleet` has the labels of the
/// container runtimes, and `error` is that of [`relabel`].
pub(crate) async fn confirm(
    node: &Node,
    plan: &mut GameDayPlan,
    fleet: &[FleetHost],
    error: Option<Error>,
) {
    let chosen_pods = take_chosen(plan, fleet);
    if chosen_pods.is_empty() {
        return;
    }
    let checked = match error {
        Some(error) => Err(error),
        None => Guard::new(plan, &chosen_pods).check(node).await,
    };
    match checked {
        Ok(Checked { unknown, .. }) => {
            plan.unconfirmed_labels = unknown.unwrap_or_default();
            plan.abort_if.push(Condition { chosen_pods, ..Condition::default() });
        }
        Err(error) => plan.unconfirmed_labels = error.to_string(),
    }
}

/// Lists the faults that choose a pod by labels. Where the runtime has other labels, the host would
/// not find the pod, so the fault keeps only the pod's name.
fn take_chosen(plan: &mut GameDayPlan, fleet: &[FleetHost]) -> Vec<ChosenPod> {
    let mut chosen = Vec::new();
    for (step, planned) in (0..).zip(&mut plan.steps) {
        for (fault, PlannedFault { prober, spec, .. }) in (0..).zip(&mut planned.faults) {
            let Some(text) = spec.as_mut().and_then(|spec| spec.params.get_mut("pod")) else {
                continue;
            };
            let mut selector = PodSelector::parse(text).unwrap_or_default();
            // The leader checks the labels of a pod right before it removes that pod.
            if !selector.has_labels() || prober == API_SERVER {
                continue;
            }
            chosen.push(ChosenPod { step, fault, selector: text.clone() });
            let hosts = fleet.iter().filter(|host| host.prober.name == *prober);
            let pods: Vec<&Pod> = hosts.flat_map(|host| host.pods.iter()).collect();
            let is_found = pods.iter().any(|pod| selector.matches(pod));
            selector = selector.without_labels();
            if !is_found && selector.name.is_some() && pods.iter().any(|pod| selector.matches(pod))
            {
                *text = selector.to_string();
            }
        }
    }
    chosen
}

/// The faults of a plan whose pods must keep their labels, each with these labels.
#[derive(Clone)]
pub(crate) struct Guard(Vec<(PlannedFault, PodSelector)>);

/// What the API server says about the pods of a guard.
#[derive(Default)]
struct Checked {
    /// Names a pod that lacks its labels.
    relabelled: Option<String>,
    /// Names a pod that is deleted, or that belongs to another cluster.
    unknown: Option<String>,
}

impl Guard {
    pub(crate) fn of(plan: &GameDayPlan) -> Option<Guard> {
        let guard = plan.abort_if.iter().find(|guard| !guard.chosen_pods.is_empty())?;
        Some(Guard::new(plan, &guard.chosen_pods))
    }

    fn new(plan: &GameDayPlan, chosen: &[ChosenPod]) -> Guard {
        let find = |pod: &ChosenPod| {
            let fault = plan.steps.get(pod.step as usize)?.faults.get(pod.fault as usize)?;
            Some((fault.clone(), PodSelector::parse(&pod.selector).ok()?))
        };
        Guard(chosen.iter().filter_map(find).collect())
    }

    /// Whether the game day must stop, and why.
    pub(crate) async fn ask(&self, node: &Node) -> Result<PromqlAnswer, Error> {
        let Checked { relabelled, .. } = self.clone().check(node).await?;
        let value =
            shorten(relabelled.as_deref().unwrap_or(""), probity_core::bounds::NAME_BYTES_MAX);
        Ok(PromqlAnswer { holds: relabelled.is_some(), value })
    }

    async fn check(self, node: &Node) -> Result<Checked, Error> {
        let look = move |state: &State, live: &Live<'_>| {
            let open = self.0.into_iter().filter(|(fault, _)| !is_over(state, fault));
            let with_pods = |(fault, wanted): (PlannedFault, PodSelector)| {
                Some((exposed(fault.spec.as_ref()?, &live.fleet.get(&fault.prober)?.pods), wanted))
            };
            open.filter_map(with_pods).collect::<Vec<_>>()
        };
        let faults = node.query(look).await.map_err(Error::from_source)?;
        let mut present = connect()?;
        let mut checked = Checked::default();
        for (pods, wanted) in faults {
            let wanted = PodSelector { name: None, ..wanted };
            present.read(&wanted, &pods).await?;
            for pod in pods {
                let name = format!("pod {}/{}", pod.namespace, pod.name);
                match present.of(&pod) {
                    Some(pod) if wanted.matches(&pod) => {}
                    Some(_) => checked.relabelled = Some(format!("{name} no longer has {wanted}")),
                    None => checked.unknown = Some(format!("the API server does not know {name}")),
                }
            }
        }
        Ok(checked)
    }
}

/// Whether an abort would no longer spare the pod of a fault.
fn is_over(state: &State, fault: &PlannedFault) -> bool {
    let is_permanent = fault.spec.as_ref().is_some_and(|spec| spec.undo() == UndoClass::Permanent);
    let record = state.faults.get(&fault.fault_id);
    record.is_some_and(|record| !record.wanted || is_permanent && record.active_at_us != 0)
}

/// The pods of its host that a fault can hit: its own, or else those that it can follow to.
fn exposed(fault: &FaultSpec, pods: &[Pod]) -> Vec<Pod> {
    let Some(Ok(mut selector)) = fault.params.get("pod").map(|text| PodSelector::parse(text))
    else {
        return Vec::new();
    };
    let follows = fault.params.get("follow").is_some_and(|value| value != "false");
    if follows && selector.has_labels() && !pods.iter().any(|pod| selector.matches(pod)) {
        selector.name = None;
    }
    pods.iter().filter(|pod| selector.matches(pod)).cloned().collect()
}
