//! Reads the labels that pods have now from the API server of Kubernetes.

use std::collections::BTreeMap;

use probity_error::Error;
use probity_proto::v1::Pod;
use probity_scenario::host::PodSelector;
use reqwest::Method;
use serde::Deserialize;
use serde_json::Value;

use super::api_server::ApiServer;
use crate::egress::encode;

/// The kubelet gives labels with this prefix only to the container runtime.
const OF_RUNTIME: &str = "io.kubernetes.pod.";
const UID_LABEL: &str = "io.kubernetes.pod.uid";
/// Asks for a list without the pods' specifications.
const ONLY_METADATA: &str =
    "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json";
const PODS_PER_PAGE: usize = 200;
/// Limits the requests of one plan, or of one check during a game day.
const REQUESTS_MAX: usize = 200;

#[derive(Deserialize)]
struct Metadata {
    namespace: String,
    name: String,
    uid: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
    #[serde(rename = "deletionTimestamp")]
    deleted_at: Option<String>,
}

/// What the API server has said so far.
pub(super) struct PresentLabels {
    pub(super) server: ApiServer,
    /// Selects the listed pods by their fields.
    pub(super) fields: &'static str,
    /// The paths of the requests so far. None is repeated.
    asked: Vec<String>,
    pods: BTreeMap<(String, String), Metadata>,
}

impl PresentLabels {
    pub(super) fn new() -> Result<PresentLabels, Error> {
        let server = ApiServer::of_this_pod()?;
        Ok(PresentLabels { server, fields: "", asked: Vec::new(), pods: BTreeMap::new() })
    }

    /// Reads the pods that have the labels of `selector` now, and each of `others`.
    pub(super) async fn read(
        &mut self,
        selector: &PodSelector,
        others: &[Pod],
    ) -> Result<(), Error> {
        let labels = selector.labels.iter().filter(|(name, _)| !name.starts_with(OF_RUNTIME));
        let labels: Vec<String> = labels.map(|(name, value)| format!("{name}={value}")).collect();
        let mut list = format!(
            "{}?limit={PODS_PER_PAGE}&labelSelector={}",
            path(selector.namespace.as_ref()),
            encode(&labels.join(","))
        );
        if !self.fields.is_empty() {
            list.push_str(&format!("&fieldSelector={}", encode(self.fields)));
        }
        let mut next = Some(list.clone());
        while let Some(page) = next {
            let page = self.get(page, ONLY_METADATA).await?;
            page["items"].as_array().into_iter().flatten().for_each(|pod| self.add(pod));
            let token = page["metadata"]["continue"].as_str().filter(|token| !token.is_empty());
            next = token.map(|token| format!("{list}&continue={}", encode(token)));
        }
        for pod in others {
            if self.of(pod).is_none() {
                let path = format!("{}/{}", path(Some(&pod.namespace)), encode(&pod.name));
                let found = self.get(path, "application/json").await?;
                self.add(&found);
            }
        }
        Ok(())
    }

    /// Returns null if the object does not exist, or was read before.
    async fn get(&mut self, path: String, accept: &str) -> Result<Value, Error> {
        if self.asked.contains(&path) {
            return Ok(Value::Null);
        }
        if self.asked.len() >= REQUESTS_MAX {
            return Err(format!("the pods need more than {REQUESTS_MAX} requests").into());
        }
        let request = self.server.request(Method::GET, &path).header("accept", accept);
        self.asked.push(path);
        Ok(self.server.read(request).await?.unwrap_or_default())
    }

    fn add(&mut self, pod: &Value) {
        if let Ok(found) = Metadata::deserialize(&pod["metadata"]) {
            self.pods.insert((found.namespace.clone(), found.name.clone()), found);
        }
    }

    /// All pods so far that are not being deleted.
    pub(super) fn into_staying(self) -> impl Iterator<Item = Pod> {
        let staying = self.pods.into_values().filter(|pod| pod.deleted_at.is_none());
        staying.map(|Metadata { namespace, name, labels, .. }| Pod {
            namespace,
            name,
            labels,
            ..Pod::default()
        })
    }

    /// A pod of a container runtime with its present labels. `None` if the API server has not shown
    /// it. A pod of another cluster can have the same name, but not the same uid.
    pub(super) fn of(&self, pod: &Pod) -> Option<Pod> {
        let found = self.pods.get(&(pod.namespace.clone(), pod.name.clone()))?;
        if pod.labels.get(UID_LABEL).is_some_and(|uid| *uid != found.uid) {
            return None;
        }
        let mut present = pod.clone();
        present.labels.retain(|name, _| name.starts_with(OF_RUNTIME));
        present.labels.extend(found.labels.clone());
        Some(present)
    }
}

fn path(namespace: Option<&String>) -> String {
    match namespace {
        Some(namespace) => format!("/api/v1/namespaces/{}/pods", encode(namespace)),
        None => "/api/v1/pods".to_owned(),
    }
}
