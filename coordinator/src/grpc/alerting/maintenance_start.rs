//! Starts or plans a maintenance for a form of the web pages. The pause of a probe is such a
//! maintenance, so it always has an end, and it leaves the probe's definition alone.

use jiff::Timestamp;
use probity_core::{State, maintenance, resource_key};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{BrowserEdit, MaintenanceSpec, Resource, ResourceKey};
use probity_proto::{ResourceKind, key};
use probity_rpc::v1::{ApplyReply, PlanMaintenanceRequest, StartMaintenanceRequest};
use serde_json::{Value, json};
use tonic::{Request, Status};

use crate::grpc::resources::change_report::key_of;
use crate::grpc::service::OperatorService;

const KIND: ResourceKind = ResourceKind::Maintenance;

impl OperatorService {
    pub(crate) async fn apply_planned_maintenance(
        &self,
        request: Request<PlanMaintenanceRequest>,
    ) -> Result<ApplyReply, Status> {
        let start: Timestamp = request.get_ref().start.parse().map_err(|_| {
            Status::invalid_argument("invalid start: expected for example 2027-01-31T22:00:00Z")
        })?;
        // A form has no seconds, so the present minute has always begun.
        if Timestamp::now().duration_since(start).as_mins() > 1 {
            return Err(Status::invalid_argument(
                "the start has passed: choose a later one, or leave it empty to start now",
            ));
        }
        let request = request.map(|asked| asked.maintenance.unwrap_or_default());
        self.apply_maintenance(request, Some(start)).await
    }

    pub(crate) async fn apply_maintenance(
        &self,
        request: Request<StartMaintenanceRequest>,
        start: Option<Timestamp>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let mut real = asked.clone();
        self.restore_key(&admitted, &asked.namespace, &mut real.selector).await?;
        let mut document = document(&real)?;
        if let Some(start) = start {
            document["spec"]["schedule"]["start"] = json!(start.to_string());
        }
        let draft =
            self.parse_one(&admitted, KIND, &asked.namespace, &document.to_string()).await?;
        let found =
            self.node.query(move |state, _| (unmatched(state, &draft), free_key(state, &draft)));
        let (unmatched, key) = found.await?;
        if let Some(name) = unmatched {
            let typed = if name.is_empty() { &asked.selector } else { &name };
            let why = format!("{typed:?} matches no probe or SLO in namespace {}", asked.namespace);
            return Err(Status::not_found(why));
        }
        document["metadata"]["name"] = json!(key.name);
        let edit = BrowserEdit { key: Some(key), updated_at_us: 0 };
        self.apply_edit(admitted, edit, asked.request_id, document.to_string()).await
    }
}

fn document(asked: &StartMaintenanceRequest) -> Result<Value, Status> {
    Ok(json!({
        "apiVersion": KIND.api_version(),
        "kind": KIND.name(),
        "metadata": {"name": if asked.pause_probing { "pause" } else { "work" }},
        "spec": {
            "selector": selector(asked.selector.trim())?,
            "schedule": {"duration": crate::drafts::durations::as_in_files(&asked.duration)},
            "budget": if asked.exclude_budget { "exclude" } else { "count" },
            "probing": if asked.pause_probing { "pause" } else { "continue" },
            "dependents": if asked.suppress_dependents { "suppress" } else { "deliver" },
            "reason": asked.reason,
        },
    }))
}

fn selector(text: &str) -> Result<Value, Status> {
    probity_resources::maintenance_selector(text).ok_or_else(|| {
        Status::invalid_argument(format!("invalid labels {text:?}: expected KEY=VALUE,KEY=VALUE"))
    })
}

/// The first of several names that selects nothing. An empty one stands for the whole selector.
fn unmatched(state: &State, draft: &Resource) -> Option<String> {
    let Some(Spec::Maintenance(spec)) = &draft.spec else { return None };
    let selects_any = |spec: &MaintenanceSpec| {
        [ResourceKind::Probe, ResourceKind::Slo].into_iter().any(|kind| {
            let mut all = state.resources.prefix(&key::prefix(&[kind.name(), &draft.namespace]));
            all.any(|object| maintenance::selects_any_of(state, spec, object))
        })
    };
    if !selects_any(spec) {
        return Some(String::new());
    }
    let only = |name: &String| MaintenanceSpec { names: vec![name.clone()], ..spec.clone() };
    spec.names.iter().find(|name| !selects_any(&only(name))).cloned()
}

/// Adds the lowest free number to the name of the draft. A namespace has at most 500 maintenances.
fn free_key(state: &State, draft: &Resource) -> ResourceKey {
    let is_free = |name: &String| {
        state.resources.get(&resource_key(KIND.name(), &draft.namespace, name)).is_none()
    };
    let name = (1..u32::MAX).map(|number| format!("{}-{number}", draft.name)).find(is_free);
    ResourceKey { name: name.unwrap_or_default(), ..key_of(draft) }
}
