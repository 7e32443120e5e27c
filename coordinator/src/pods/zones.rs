//! Gives a prober in a pod the zone of its node. A pod cannot see the labels of its node, and
//! probers have no rights in Kubernetes, so the leader adds the label to the prober's hello.

use std::time::Duration;

use probity_coordinator_node::Node;
use probity_error::Error;
use probity_proto::v1::ProberHello;
use reqwest::Method;

use super::api_server::ApiServer;
use super::config::KubernetesConfig;
use crate::egress::encode;

/// A prober must be able to join while the API server hangs.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Adds the label `zone`, if the prober is a pod of this cluster and has none.
pub(crate) async fn add(node: &Node, config: &KubernetesConfig, hello: &mut ProberHello) {
    let of_pods = &config.prober_labels;
    let is_pod = of_pods.iter().all(|(key, value)| hello.labels.get(key) == Some(value));
    if of_pods.is_empty() || !is_pod || hello.labels.contains_key("zone") {
        return;
    }
    let Some(host) = hello.labels.get("node") else { return };
    let name = hello.name.clone();
    let known = node.query(move |state, _| Some(state.probers.get(&name)?.labels.clone())).await;
    let known = known.ok().flatten().filter(|labels| labels.get("node") == Some(host));
    let zone = match known.and_then(|mut labels| labels.remove("zone")) {
        Some(zone) => Some(zone),
        None => read_zone(host).await.unwrap_or_else(|error| {
            tracing::warn!(
                prober = hello.name,
                error = error.to_string(),
                "could not read the zone of a node"
            );
            None
        }),
    };
    hello.labels.extend(zone.map(|zone| ("zone".to_owned(), zone)));
}

async fn read_zone(host: &str) -> Result<Option<String>, Error> {
    let server = ApiServer::of_this_pod()?;
    let request = server.request(Method::GET, &format!("/api/v1/nodes/{}", encode(host)));
    let found = server.read(request.timeout(TIMEOUT)).await?.unwrap_or_default();
    Ok(found["metadata"]["labels"]["topology.kubernetes.io/zone"].as_str().map(str::to_owned))
}
