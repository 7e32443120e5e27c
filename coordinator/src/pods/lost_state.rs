//! Notices that all coordinators have lost their volumes.
//!
//! Empty members cannot tell this from an installation, and form a new cluster. That is wanted,
//! because the operator then brings the monitoring back. But people must know what is gone, so one
//! member keeps the cluster's id outside the volumes, and warns while it differs.

use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_core::alerting::words::warning::{advice, problem};
use probity_core::restore::INDEX_JUMP;
use probity_error::Error;
use probity_proto::times::LocalTime;
use probity_proto::v1::{MemberWarning, WarningKind};
use probity_proto::{ResourceKind, key};
use reqwest::Method;
use serde_json::json;
use tokio_util::sync::CancellationToken;

use super::api_server::{ApiServer, path_in};
use super::events;

const ANNOTATION: &str = "probity.dev/cluster";
const LOOK_EVERY: Duration = Duration::from_secs(5);
/// The warning becomes a page this long after the first route, when the others are back too.
const ROUTES_RETURN_US: i64 = 30_000_000;

/// Warns until the ConfigMap `name` has the id of this cluster. Only one member runs this.
pub(crate) fn watch(node: Node, name: String, stop: CancellationToken) -> impl Future<Output = ()> {
    node.warnings().keep_until_set(WarningKind::StateLost);
    async move {
        while stop.run_until_cancelled(tokio::time::sleep(LOOK_EVERY)).await.is_some() {
            match compare(&node, &name).await {
                Ok(true) => return node.warnings().set(WarningKind::StateLost, "", None),
                Ok(false) => {}
                Err(error) => tracing::warn!(
                    error = error.to_string(),
                    "could not compare the id of the cluster"
                ),
            }
        }
    }
}

/// Returns whether the ConfigMap now has the id of this cluster.
async fn compare(node: &Node, name: &str) -> Result<bool, Error> {
    let look = |state: &State, live: &Live<'_>| {
        let mut routes = state.resources.prefix(&key::prefix(&[ResourceKind::Route.name()]));
        let can_page = routes.any(|route| route.created_at_us + ROUTES_RETURN_US < live.now_us);
        (state.meta().cluster_id.clone(), can_page)
    };
    let (id, urgent) = node.query(look).await.map_err(Error::from_source)?;
    if id.is_empty() {
        return Ok(false);
    }
    let server = ApiServer::of_this_pod()?;
    let namespace = &server.namespace;
    let map = server.get("configmaps", name).await?.ok_or(format!("no ConfigMap {name}"))?;
    let noted = &map["metadata"]["annotations"][ANNOTATION];
    if *noted == id {
        return Ok(true);
    }
    let is_restored = *node.applied.borrow() >= INDEX_JUMP;
    if noted.is_null() || is_restored {
        let request = server
            .request(Method::PATCH, &path_in(namespace, "configmaps", name))
            .header("content-type", "application/merge-patch+json")
            .body(json!({"metadata": {"annotations": {ANNOTATION: id}}}).to_string());
        return Ok(server.read(request).await?.is_some());
    }
    let kind = WarningKind::StateLost;
    let detail = format!("kubectl -n {namespace} annotate configmap {name} {ANNOTATION}-");
    let warning = MemberWarning { kind: kind.into(), detail, urgent, ..Default::default() };
    if node.warnings().detail(kind).is_none() {
        let message =
            format!("{}; {}", problem("", &warning, LocalTime::UTC), advice("", &warning));
        tracing::error!(before = %noted, now = id, "{message}");
        events::warn(&server, &map, "StateLost", &message, id).await;
    }
    node.warnings().put(kind, "", Some(warning));
    Ok(false)
}
