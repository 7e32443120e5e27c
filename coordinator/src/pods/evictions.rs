//! Finds and removes the pods of the faults `pod.evict` and `pod.delete`.
//!
//! Both use the Eviction API, because only that takes a pod out of its disruption budget in one
//! step. Only `ignoreBudget` deletes a pod directly.

use probity_error::Error;
use probity_proto::commands::API_SERVER;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{FaultSpec, Pod, ProberRecord, Resource};
use probity_scenario::host::PodSelector;
use probity_scenario::{AnyKind, FleetHost, Removal};
use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use super::api_server::{ApiServer, accepted, asks_to_retry, path_in};
use super::present_labels::PresentLabels;

/// How often a trial is repeated if the server asks for that, once a second.
const RETRIES_MAX: usize = 10;

/// The pods that a scenario may remove, as a host for the planner. `None` if it removes none.
pub(crate) async fn candidates(scenario: &Resource) -> Result<Option<FleetHost>, String> {
    let Some(Spec::Scenario(spec)) = &scenario.spec else { return Ok(None) };
    let steps = spec.steps.iter().flat_map(|step| std::iter::once(step).chain(&step.parallel));
    let groups: Vec<PodSelector> = steps
        .filter(|step| matches!(AnyKind::find(&step.fault), Some(AnyKind::Removal(_))))
        .filter_map(|step| spec.targets.iter().find(|g| g.name == step.target)?.pods.as_ref())
        .map(PodSelector::of_group)
        .collect();
    if groups.is_empty() {
        return Ok(None);
    }
    let failed = |why| format!("cannot list the pods to remove: {why}");
    let mut present = PresentLabels::new().map_err(failed)?;
    present.fields = "status.phase=Running";
    for selector in &groups {
        present.read(selector, &[]).await.map_err(failed)?;
    }
    // A fault never cuts its own control path (rule R8).
    let own = present.server.namespace.clone();
    let is_probity = |pod: &Pod| {
        pod.namespace == own
            && pod.labels.get("app.kubernetes.io/name").is_some_and(|name| name == "probity")
    };
    let prober = ProberRecord { name: API_SERVER.to_owned(), alive: true, ..Default::default() };
    let pods = present.into_staying().filter(|pod| !is_probity(pod)).collect();
    Ok(Some(FleetHost { prober, pods }))
}

/// The pod of a fault, as the API server has it now.
pub(super) struct Victim {
    pub(super) object: Value,
    selector: PodSelector,
    path: String,
}

impl Victim {
    pub(super) async fn find(server: &ApiServer, fault: &FaultSpec) -> Result<Victim, Error> {
        let pod = Victim::look_up(server, fault).await?;
        if pod.object.is_null() {
            return Err(format!("pod {} is gone", pod.selector.without_labels()).into());
        }
        Ok(pod)
    }

    /// Like `find`, but the object of a pod that is gone is null.
    pub(super) async fn look_up(server: &ApiServer, fault: &FaultSpec) -> Result<Victim, Error> {
        let selector = PodSelector::parse(fault.params.get("pod").map_or("", String::as_str))?;
        let (Some(namespace), Some(name)) = (&selector.namespace, &selector.name) else {
            return Err(format!("{selector} does not name one pod").into());
        };
        let path = path_in(namespace, "pods", name);
        let found = server.read(server.request(Method::GET, &path)).await?;
        Ok(Victim { object: found.unwrap_or_default(), selector, path })
    }

    pub(super) fn uid(&self) -> &str {
        self.object["metadata"]["uid"].as_str().unwrap_or_default()
    }

    pub(super) fn is_terminating(&self) -> bool {
        !self.object["metadata"]["deletionTimestamp"].is_null()
    }

    /// A finalizer can keep the object of a pod whose containers have ended.
    pub(super) fn has_stopped(&self) -> bool {
        let phase = self.object["status"]["phase"].as_str();
        self.object.is_null() || matches!(phase, Some("Succeeded" | "Failed"))
    }

    /// Checks that the pod is still the one that the plan chose, and reads the parameters.
    pub(super) fn check(&self, fault: &FaultSpec) -> Result<Removal, String> {
        let metadata = &self.object["metadata"];
        let labels = Deserialize::deserialize(&metadata["labels"]).unwrap_or_default();
        let wanted = PodSelector { namespace: None, name: None, ..self.selector.clone() };
        let name = self.selector.without_labels();
        if !wanted.matches(&Pod { labels, ..Pod::default() }) {
            return Err(format!("pod {name} no longer has {wanted}"));
        }
        if self.is_terminating() {
            return Err(format!("pod {name} is already being deleted"));
        }
        let Some(AnyKind::Removal(kind)) = AnyKind::find(&fault.kind) else {
            return Err(format!("this release does not know {}", fault.kind));
        };
        kind.parse(&fault.params).map_err(|(name, why)| format!("{name}: {why}"))
    }

    /// Removes the pod. The uid spares a successor with the same name.
    pub(super) async fn remove(
        &self,
        server: &ApiServer,
        removal: Removal,
        is_dry_run: bool,
    ) -> Result<(), Error> {
        let options = json!({
            "preconditions": {"uid": self.uid()},
            "gracePeriodSeconds": removal.grace_s,
            "dryRun": if is_dry_run { vec!["All"] } else { Vec::new() },
        });
        let request = if removal.ignores_budget {
            server.request(Method::DELETE, &self.path).json(&options)
        } else {
            server.request(Method::POST, &format!("{}/eviction", self.path)).json(&json!({
                "apiVersion": "policy/v1",
                "kind": "Eviction",
                "metadata": {"name": self.selector.name},
                "deleteOptions": options,
            }))
        };
        // The real removal does not wait, because the game day could be stopped meanwhile.
        let retries = if is_dry_run { RETRIES_MAX } else { 0 };
        for attempt in std::iter::from_fn(|| request.try_clone()).take(retries) {
            let answer = server.send(attempt).await?;
            if !asks_to_retry(&answer) {
                return accepted(answer).map(drop);
            }
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
        accepted(server.send(request).await?).map(drop)
    }
}
