//! Starts a maintenance for a form of the web pages. The pause of a probe is such a maintenance, so
//! it always has an end, and it leaves the probe's definition alone.

use std::collections::BTreeMap;

use probity_core::{State, maintenance, resource_key};
use probity_proto::v1::resource::Spec;
use probity_proto::v1::{BrowserEdit, Resource, ResourceKey};
use probity_proto::{ResourceKind, key};
use probity_rpc::v1::{ApplyReply, StartMaintenanceRequest};
use serde_json::{Value, json};
use tonic::{Request, Status};

use super::change_report::key_of;
use super::service::OperatorService;

const KIND: ResourceKind = ResourceKind::Maintenance;

impl OperatorService {
    pub(super) async fn apply_maintenance(
        &self,
        request: Request<StartMaintenanceRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let mut document = document(&asked)?;
        let draft =
            self.parse_one(&admitted, KIND, &asked.namespace, &document.to_string()).await?;
        let found =
            self.node.query(move |state, _| (selects_any(state, &draft), free_key(state, &draft)));
        let (true, key) = found.await? else {
            return Err(Status::not_found(format!(
                "{:?} matches no probe or SLO in namespace {}",
                asked.selector, asked.namespace
            )));
        };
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
            "schedule": {"duration": asked.duration},
            "budget": if asked.exclude_budget { "exclude" } else { "count" },
            "probing": if asked.pause_probing { "pause" } else { "continue" },
            "dependents": if asked.suppress_dependents { "suppress" } else { "deliver" },
            "reason": asked.reason,
        },
    }))
}

fn selector(text: &str) -> Result<Value, Status> {
    if !text.contains('=') {
        return Ok(json!({"names": [text]}));
    }
    let labels: Option<BTreeMap<_, _>> =
        text.split(',').map(|label| label.trim().split_once('=')).collect();
    labels.map(|labels| json!({"matchLabels": labels})).ok_or_else(|| {
        Status::invalid_argument(format!("invalid labels {text:?}: expected KEY=VALUE,KEY=VALUE"))
    })
}

fn selects_any(state: &State, draft: &Resource) -> bool {
    let Some(Spec::Maintenance(spec)) = &draft.spec else { return false };
    [ResourceKind::Probe, ResourceKind::Slo].into_iter().any(|kind| {
        let mut all = state.resources.prefix(&key::prefix(&[kind.name(), &draft.namespace]));
        all.any(|object| maintenance::selects(spec, object))
    })
}

/// Adds the lowest free number to the name of the draft. A namespace has at most 500 maintenances.
fn free_key(state: &State, draft: &Resource) -> ResourceKey {
    let is_free = |name: &String| {
        state.resources.get(&resource_key(KIND.name(), &draft.namespace, name)).is_none()
    };
    let name = (1..u32::MAX).map(|number| format!("{}-{number}", draft.name)).find(is_free);
    ResourceKey { name: name.unwrap_or_default(), ..key_of(draft) }
}
