//! The client of a Kubernetes API server. Enrolment and departures call the cluster in which this
//! process runs. Discovery may name another, and brings an HTTP client with the address policy.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use probity_error::{Context, Error};
use reqwest::{Method, RequestBuilder, StatusCode};
use serde_json::Value;

use crate::egress::{attempt, cause, encode, read_limited, request_error};

/// The directory in which a pod finds its service account.
const ACCOUNT_DIR: &str = "/var/run/secrets/kubernetes.io/serviceaccount";
/// The time limit of one call. A pod that enrols waits twice as long for its answer.
const TIMEOUT: Duration = Duration::from_secs(5);
/// Limit for an answer. Kubernetes stores no object that is larger.
const ANSWER_BYTES_MAX: usize = 3 << 20;

/// Limit for the causes of a refusal that an error quotes.
const CAUSES_MAX: usize = 3;

/// Where an API server is, and how a client proves its rights. Read it anew for each task, because
/// the kubelet replaces a pod's token every hour.
pub(crate) struct Account {
    pub(crate) url: String,
    /// Empty: requests have no token.
    pub(crate) token: String,
}

impl Account {
    /// The service account of this pod. Returns `None` outside of Kubernetes.
    pub(crate) fn of_this_pod() -> Result<Option<Account>, Error> {
        let names = ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"];
        let [Ok(host), Ok(port)] = names.map(std::env::var) else { return Ok(None) };
        let host = if host.contains(':') { format!("[{host}]") } else { host };
        let url = format!("https://{host}:{port}");
        Ok(Some(Account { url, token: read_account_file("token")? }))
    }
}

/// Reads a file of this pod's service account. The kubelet keeps these files in memory.
pub(crate) fn read_account_file(name: &str) -> Result<String, Error> {
    std::fs::read_to_string(format!("{ACCOUNT_DIR}/{name}"))
        .map(|text| text.trim().to_owned())
        .context(format_args!("cannot read {ACCOUNT_DIR}/{name}"))
}

/// A client with the rights of one account.
pub(crate) struct ApiServer {
    client: reqwest::Client,
    account: Account,
    /// The namespace of this pod. Only `of_this_pod` sets it.
    pub(super) namespace: String,
}

impl ApiServer {
    pub(crate) fn new(client: reqwest::Client, account: Account) -> ApiServer {
        ApiServer { client, account, namespace: String::new() }
    }

    pub(super) fn of_this_pod() -> Result<ApiServer, Error> {
        let account = Account::of_this_pod()?
            .ok_or("KUBERNETES_SERVICE_HOST or its port is not set: expected to run in a pod")?;
        let namespace = read_account_file("namespace")?;
        let roots =
            probity_rpc::tls::TlsFiles::new(ACCOUNT_DIR).roots().map_err(Error::from_source)?;
        probity_rpc::crypto::install();
        let tls = probity_rpc::crypto::client_config().with_root_certificates(roots);
        let client = reqwest::Client::builder()
            .tls_backend_preconfigured(tls.with_no_client_auth())
            .timeout(TIMEOUT)
            .no_proxy()
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(request_error)?;
        Ok(ApiServer { namespace, ..ApiServer::new(client, account) })
    }

    /// Begins a request with the account's token. `path` starts with a slash, and may have a query.
    pub(crate) fn request(&self, method: Method, path: &str) -> RequestBuilder {
        let request = self.client.request(method, format!("{}{path}", self.account.url));
        // `kubectl proxy` adds its own token only to a request without this header.
        if self.account.token.is_empty() {
            request
        } else {
            request.bearer_auth(&self.account.token)
        }
    }

    /// The path of a core kind, such as `pods`, in this pod's namespace.
    pub(super) fn path_of(&self, plural: &str) -> String {
        format!("/api/v1/namespaces/{}/{plural}", self.namespace)
    }

    /// Reads an object of this pod's namespace. Returns `None` if it does not exist.
    pub(super) async fn get(&self, plural: &str, name: &str) -> Result<Option<Value>, Error> {
        let path = format!("{}/{name}", self.path_of(plural));
        self.read(self.request(Method::GET, &path)).await
    }

    /// Sends a request for an object or a list. Returns `None` if that does not exist.
    pub(super) async fn read(&self, request: RequestBuilder) -> Result<Option<Value>, Error> {
        match self.send(request).await? {
            (StatusCode::NOT_FOUND, status) if status["reason"] == "NotFound" => Ok(None),
            answer => accepted(answer).map(Some),
        }
    }

    /// Creates an object, and returns it as the server has completed it.
    pub(super) async fn create(&self, path: &str, object: &Value) -> Result<Value, Error> {
        accepted(self.send(self.request(Method::POST, path).json(object)).await?)
    }

    /// Names this pod's service account, for a person who must give it a right.
    pub(super) fn account_name(&self) -> String {
        let claims = self.account.token.split('.').nth(1).unwrap_or_default();
        let claims = URL_SAFE_NO_PAD.decode(claims).unwrap_or_default();
        let claims: Value = serde_json::from_slice(&claims).unwrap_or_default();
        match claims["sub"].as_str().and_then(|user| user.strip_prefix("system:serviceaccount:")) {
            Some(name) => format!("the service account {name}"),
            None => "the service account of the coordinators".to_owned(),
        }
    }

    pub(super) async fn send(&self, request: RequestBuilder) -> Result<(StatusCode, Value), Error> {
        let failed = |error| {
            let url = &self.account.url;
            Error::new(format!("cannot reach Kubernetes at {url}: {}", cause(&error)), error)
        };
        let read = async {
            let mut response = request.send().await.map_err(failed)?;
            let body = read_limited(&mut response, ANSWER_BYTES_MAX).await.map_err(failed)?;
            Ok::<_, Error>((response.status(), body))
        };
        let (status, body) = attempt("data source", read).await?;
        let Some(body) = body else {
            return Err(format!("Kubernetes sent more than {ANSWER_BYTES_MAX} bytes").into());
        };
        let object = serde_json::from_slice(&body)
            .map_err(|e| Error::new(format!("Kubernetes returned {status}, but not in JSON"), e))?;
        Ok((status, object))
    }
}

/// The path of an object of a core kind.
pub(super) fn path_in(namespace: &str, plural: &str, name: &str) -> String {
    format!("/api/v1/namespaces/{}/{plural}/{}", encode(namespace), encode(name))
}

pub(super) fn accepted((status, object): (StatusCode, Value)) -> Result<Value, Error> {
    if status.is_success() {
        return Ok(object);
    }
    let mut text = object["message"].as_str().unwrap_or_default().to_owned();
    // The cause of a refused eviction names the PodDisruptionBudget.
    let causes = object["details"]["causes"].as_array().into_iter().flatten().take(CAUSES_MAX);
    for cause in causes.filter_map(|cause| cause["message"].as_str()) {
        if !text.contains(cause) {
            text = format!("{text} {cause}");
        }
    }
    Err(format!("Kubernetes returned {status}: {text}").into())
}

/// Whether the same request may succeed soon, as while a budget is "still being processed".
pub(super) fn asks_to_retry((status, object): &(StatusCode, Value)) -> bool {
    *status == StatusCode::TOO_MANY_REQUESTS
        && object["details"]["retryAfterSeconds"].as_u64().is_some_and(|seconds| seconds > 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn refused_eviction_names_its_budget_and_says_whether_to_retry() {
        for seconds in [0, 10] {
            let details =
                json!({"retryAfterSeconds": seconds, "causes": [{"message": "Budget a."}]});
            let answer =
                (StatusCode::TOO_MANY_REQUESTS, json!({"message": "No.", "details": details}));
            assert_eq!(asks_to_retry(&answer), seconds > 0);
            assert!(accepted(answer).expect_err("refused").to_string().ends_with("No. Budget a."));
        }
    }
}
