//! Removes the probers whose pods are gone.
//!
//! A new pod has a new name, so each rollout would leave silent probers, and each would raise
//! `ProbityProberSilent`. A silent prober whose pod still exists is a real problem, and stays. So
//! does any prober while the API server does not answer (rule R15).

use std::collections::BTreeMap;
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node};
use probity_error::Error;
use probity_proto::v1::command::Op;
use probity_proto::v1::{Command, ProberRecord, RemoveProber};
use serde_json::Value;
use tokio_util::sync::CancellationToken;

use super::api_server::ApiServer;

/// The pause between two looks at the silent probers.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// While this member leads, removes the departed probers that have all `labels`.
pub(crate) async fn run(node: Node, labels: BTreeMap<String, String>, stop: CancellationToken) {
    let work = async {
        let mut last_error = None;
        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            if !node.leadership.borrow().leading {
                continue;
            }
            let error = remove_departed(&node, labels.clone()).await.err();
            if error != last_error
                && let Some(error) = &error
            {
                tracing::warn!(
                    error = error.to_string(),
                    "could not look up the pods of silent probers"
                );
            }
            last_error = error;
        }
    };
    if !labels.is_empty() {
        stop.run_until_cancelled(work).await;
    }
}

async fn remove_departed(node: &Node, labels: BTreeMap<String, String>) -> Result<(), Error> {
    let note = move |silent: &mut Vec<String>,
                     _: &probity_core::State,
                     _: &Live<'_>,
                     prober: &ProberRecord| {
        if !prober.alive && labels.iter().all(|(key, value)| prober.labels.get(key) == Some(value))
        {
            silent.push(prober.name.clone());
        }
    };
    let silent =
        api::fold(node, |state| &state.probers, Vec::new(), note).await.unwrap_or_default();
    if silent.is_empty() {
        return Ok(());
    }
    let server = ApiServer::of_this_pod()?;
    for name in silent {
        if server.get("pods", &name).await?.is_some_and(|pod| can_run_again(&pod)) {
            continue;
        }
        let op = Op::RemoveProber(RemoveProber { name: name.clone() });
        let command = Command { actor: "kubernetes".to_owned(), ..Node::command(op) };
        // The cluster refuses while the prober's assignments end. The next look tries again.
        if node.propose(command).await.is_ok() {
            tracing::info!(prober = name, "removed a prober whose pod is gone");
        }
    }
    Ok(())
}

/// Kubernetes keeps the object of an evicted pod, and that of a deleted pod on a dead node.
fn can_run_again(pod: &Value) -> bool {
    let has_ended = matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded"));
    !has_ended && pod["metadata"]["deletionTimestamp"].is_null()
}
