//! Warns if one node runs a majority of the coordinators or probers, or if the operator is down.
//!
//! Only the first member runs this, so each problem has one ticket, which outlasts an election.
//! While the API server does not respond, the warnings stay as they are (rule R15).

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use probity_coordinator_node::{Live, Node, Warnings};
use probity_core::State;
use probity_proto::v1::WarningKind;
use reqwest::Method;

use super::api_server::ApiServer;
use super::config::KubernetesConfig;
use crate::egress::encode;

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// A rollout or a drain causes both problems for a moment.
const WARN_AFTER: Duration = Duration::from_secs(120);
/// Fewer pods cannot outvote a node, however they are spread.
const PODS_MIN: usize = 3;

enum Finding {
    Fine,
    Problem(String),
    /// The error of the API server.
    Unknown(String),
}

/// Raises one kind of warning when its problem has lasted.
struct Delayed {
    kind: WarningKind,
    since: Option<Instant>,
    last_error: String,
}

impl Delayed {
    fn new(warnings: &Warnings, kind: WarningKind) -> Delayed {
        warnings.keep_until_set(kind);
        Delayed { kind, since: None, last_error: String::new() }
    }

    fn update(&mut self, warnings: &Warnings, finding: Finding, now: Instant) {
        let last_error = std::mem::take(&mut self.last_error);
        match finding {
            Finding::Fine => {
                self.since = None;
                warnings.set(self.kind, "", None);
            }
            Finding::Problem(detail) => {
                if now >= *self.since.get_or_insert(now) + WARN_AFTER {
                    warnings.set(self.kind, "", Some(detail));
                }
            }
            Finding::Unknown(error) => {
                if error != last_error {
                    tracing::warn!(error, kind = ?self.kind, "could not examine the pods");
                }
                self.last_error = error;
            }
        }
    }
}

/// What the state knows about the pods of the installation.
struct Pods {
    members: BTreeSet<String>,
    /// The node of each prober.
    prober_nodes: Vec<String>,
}

impl Pods {
    fn of(state: &State, labels: &BTreeMap<String, String>) -> Pods {
        let probers = state.probers.iter().filter(|prober| {
            !labels.is_empty() && labels.iter().all(|(k, v)| prober.labels.get(k) == Some(v))
        });
        Pods {
            members: state.members.iter().map(|member| member.name.clone()).collect(),
            prober_nodes: probers.filter_map(|prober| prober.labels.get("node").cloned()).collect(),
        }
    }
}

/// Keeps the warnings up to date. The future never ends.
pub(crate) fn watch(node: Node, config: KubernetesConfig) -> impl Future<Output = ()> {
    let mut shared_node = Delayed::new(node.warnings(), WarningKind::SharedNode);
    let mut operator_down = Delayed::new(node.warnings(), WarningKind::OperatorDown);
    async move {
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            let labels = config.prober_labels.clone();
            let read = move |state: &State, _: &Live<'_>| Pods::of(state, &labels);
            let Ok(pods) = node.query(read).await else { continue };
            let (of_nodes, of_operator) = match ApiServer::of_this_pod() {
                Ok(server) => tokio::join!(
                    examine_nodes(&server, &config, &pods),
                    examine_operator(&server, &config)
                ),
                Err(error) => {
                    (Finding::Unknown(error.to_string()), Finding::Unknown(error.to_string()))
                }
            };
            shared_node.update(node.warnings(), of_nodes, Instant::now());
            operator_down.update(node.warnings(), of_operator, Instant::now());
        }
    }
}

async fn examine_nodes(server: &ApiServer, config: &KubernetesConfig, pods: &Pods) -> Finding {
    if config.allow_shared_node {
        return Finding::Fine;
    }
    let mut member_nodes = Vec::new();
    for name in &pods.members {
        let pod = match server.get("pods", name).await {
            Ok(pod) => pod.unwrap_or_default(),
            Err(error) => return Finding::Unknown(error.to_string()),
        };
        member_nodes.push(pod["spec"]["nodeName"].as_str().unwrap_or_default().to_owned());
    }
    describe_majority(&member_nodes, "coordinators")
        .or_else(|| describe_majority(&pods.prober_nodes, "probers"))
        .map_or(Finding::Fine, Finding::Problem)
}

/// `nodes` has the node of each pod, or an empty name for a pod without one.
fn describe_majority(nodes: &[String], pods: &str) -> Option<String> {
    let total = nodes.len();
    if total < PODS_MIN {
        return None;
    }
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for node in nodes.iter().filter(|node| !node.is_empty()) {
        *counts.entry(node.as_str()).or_default() += 1;
    }
    let (node, count) = counts.into_iter().find(|(_, count)| 2 * *count > total)?;
    Some(format!("{node} runs {count} of {total} {pods}"))
}

async fn examine_operator(server: &ApiServer, config: &KubernetesConfig) -> Finding {
    let Some(name) = &config.operator_deployment else { return Finding::Fine };
    let namespace = &server.namespace;
    let path = format!("/apis/apps/v1/namespaces/{namespace}/deployments/{}", encode(name));
    match server.read(server.request(Method::GET, &path)).await {
        Ok(Some(found)) if found["status"]["readyReplicas"].as_u64().unwrap_or(0) == 0 => {
            Finding::Problem(format!("kubectl -n {namespace} describe deployment {name}"))
        }
        Ok(_) => Finding::Fine,
        Err(error) => Finding::Unknown(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_more_than_half_of_at_least_three_pods() {
        for (nodes, expected) in [
            ("a", None),
            ("a,b,c", None),
            ("a,a,b,c", None),
            ("a,,", None),
            ("a,b,b", Some("b runs 2 of 3 pods")),
        ] {
            let nodes: Vec<String> = nodes.split(',').map(str::to_owned).collect();
            assert_eq!(describe_majority(&nodes, "pods").as_deref(), expected, "{nodes:?}");
        }
    }

    #[test]
    fn warning_needs_a_lasting_problem_and_outlasts_an_error() {
        let warnings = Warnings::default();
        let mut delayed = Delayed::new(&warnings, WarningKind::OperatorDown);
        let start = Instant::now();
        let problem = || Finding::Problem(String::new());
        for (seconds, finding, count) in [
            (0, problem(), 0),
            (60, Finding::Fine, 0),
            (120, problem(), 0),
            (240, problem(), 1),
            (250, Finding::Unknown(String::new()), 1),
            (260, Finding::Fine, 0),
        ] {
            delayed.update(&warnings, finding, start + Duration::from_secs(seconds));
            assert_eq!(warnings.all().len(), count, "after {seconds} s");
        }
    }
}
