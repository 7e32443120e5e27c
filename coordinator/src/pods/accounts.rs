//! Finds out which pod has sent a service account token, and which roles it gets.
//!
//! The API server judges the token (TokenReview). Unlike a check of the signature, that also
//! rejects the token of a deleted pod.

use probity_proto::names;
use probity_rpc::access::Grant;
use serde_json::{Value, json};
use tokio::sync::Semaphore;
use tonic::Status;

use super::api_server::ApiServer;
use super::config::KubernetesConfig;

/// Limits the reviews in progress, because a caller needs no credential to cause one.
static REVIEWS: Semaphore = Semaphore::const_new(8);

/// A pod that may enrol.
#[derive(Debug)]
pub(crate) struct Pod {
    pub(crate) name: String,
    /// `system:serviceaccount:NAMESPACE:NAME`.
    pub(crate) account: String,
    pub(crate) grants: Vec<Grant>,
}

/// Returns the pod to which Kubernetes gave `token`, if that pod may enrol.
pub(crate) async fn identify_pod(config: &KubernetesConfig, token: &str) -> Result<Pod, Status> {
    let Ok(_permit) = REVIEWS.try_acquire() else {
        return Err(Status::unavailable("too many concurrent pod enrolments: try again"));
    };
    let server =
        ApiServer::of_this_pod().map_err(|error| Status::failed_precondition(error.to_string()))?;
    let request = json!({
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenReview",
        "spec": {"token": token, "audiences": [config.audience]},
    });
    let review = server.create("/apis/authentication.k8s.io/v1/tokenreviews", &request).await;
    let review = review.map_err(|error| Status::unavailable(error.to_string()))?;
    admit(config, &server.namespace, &review["status"]).map_err(Status::permission_denied)
}

fn admit(config: &KubernetesConfig, namespace: &str, review: &Value) -> Result<Pod, String> {
    let mut audiences = review["audiences"].as_array().into_iter().flatten();
    if review["authenticated"] != true || !audiences.any(|a| *a == config.audience) {
        return Err(format!(
            "Kubernetes rejects the token: expected that of a running pod, with the audience {:?}",
            config.audience
        ));
    }
    let account = review["user"]["username"].as_str().unwrap_or_default();
    let grants = account
        .strip_prefix(&format!("system:serviceaccount:{namespace}:"))
        .and_then(|name| config.service_accounts.get(name))
        .ok_or_else(|| {
            format!("{account} may not enrol: expected an account of kubernetes.serviceAccounts")
        })?;
    let name = review["user"]["extra"]["authentication.kubernetes.io/pod-name"][0]
        .as_str()
        .ok_or("the token is not bound to a pod: expected that of a projected volume")?;
    names::check_party(name)?;
    Ok(Pod { name: name.to_owned(), account: account.to_owned(), grants: grants.clone() })
}
