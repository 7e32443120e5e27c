//! Calls the API server of the Kubernetes cluster in which this process runs.

use std::time::Duration;

use reqwest::{RequestBuilder, StatusCode};
use serde_json::Value;

use crate::egress::cause;

/// The directory in which a pod finds its service account.
const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The time limit of one call. A pod that enrols waits twice as long for its answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Limit for an answer. Kubernetes stores no object that is larger.
const ANSWER_BYTES_MAX: usize = 3 << 20;

/// A client with the rights of this pod's service account. Create one for each task, because the
/// kubelet replaces the token every hour.
pub(super) struct ApiServer {
    client: reqwest::Client,
    url: String,
    token: String,
    /// The namespace of this pod.
    pub(super) namespace: String,
}

impl ApiServer {
    pub(super) fn of_this_pod() -> Result<ApiServer, String> {
        let variable = |name: &str| {
            std::env::var(name).map_err(|_| format!("{name} is not set: expected to run in a pod"))
        };
        let read = |name: &str| {
            std::fs::read_to_string(format!("{ACCOUNT_DIR}/{name}"))
                .map(|text| text.trim().to_owned())
                .map_err(|e| format!("cannot read {ACCOUNT_DIR}/{name}: {e}"))
        };
        let host = variable("KUBERNETES_SERVICE_HOST")?;
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url = format!("https://{host}:{}", variable("KUBERNETES_SERVICE_PORT")?);
        let (token, namespace) = (read("token")?, read("namespace")?);
        let roots =
            probity_rpc::tls::TlsFiles::new(ACCOUNT_DIR).roots().map_err(|e| e.to_string())?;
        let _ = rustls::crypto::ring::default_provider().install_default();
        let tls = rustls::ClientConfig::builder().with_root_certificates(roots);
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.with_no_client_auth())
            .timeout(TIMEOUT)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(|e| cause(&e))?;
        Ok(ApiServer { client, url, token, namespace })
    }

    /// The path of a core kind, such as `pods`, in this pod's namespace.
    pub(super) fn path_of(&self, plural: &str) -> String {
        format!("/api/v1/namespaces/{}/{plural}", self.namespace)
    }

    /// Reads an object of this pod's namespace. Returns `None` if it does not exist.
    pub(super) async fn get(&self, plural: &str, name: &str) -> Result<Option<Value>, String> {
        let url = format!("{}{}/{name}", self.url, self.path_of(plural));
        match self.send(self.client.get(url)).await? {
            (StatusCode::NOT_FOUND, status) if status["reason"] == "NotFound" => Ok(None),
            answer => accepted(answer).map(Some),
        }
    }

    /// Creates an object, and returns it as the server has completed it.
    pub(super) async fn create(&self, path: &str, object: &Value) -> Result<Value, String> {
        accepted(self.send(self.client.post(format!("{}{path}", self.url)).json(object)).await?)
    }

    async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, Value), String> {
        let failed = |e| format!("cannot reach Kubernetes at {}: {}", self.url, cause(&e));
        let mut response = request.bearer_auth(&self.token).send().await.map_err(failed)?;
        let mut body = Vec::new();
        while let Some(chunk) = response.chunk().await.map_err(failed)? {
            body.extend_from_slice(&chunk);
            if body.len() > ANSWER_BYTES_MAX {
                return Err(format!("Kubernetes sent more than {ANSWER_BYTES_MAX} bytes"));
            }
        }
        let status = response.status();
        let object = serde_json::from_slice(&body)
            .map_err(|_| format!("Kubernetes answered {status}, but not in JSON"))?;
        Ok((status, object))
    }
}

fn accepted((status, object): (StatusCode, Value)) -> Result<Value, String> {
    if status.is_success() {
        return Ok(object);
    }
    Err(format!("Kubernetes answered {status}: {}", object["message"].as_str().unwrap_or_default()))
}
