//! Lists the objects of one kind from the API server of this pod's cluster, page by page.

use reqwest::Method;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::api_server::ApiServer;
use super::labels::has_api_server;
use crate::egress::encode;

/// Whole pods must fit into the limit of a response.
const ITEMS_PER_PAGE: usize = 100;
/// Limits the requests for one list.
const PAGES_MAX: usize = 50;

/// Why a list is not known.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ListError {
    #[error("the coordinator does not run in Kubernetes")]
    Outside,
    #[error(transparent)]
    Request(probity_error::Error),
    #[error("Kubernetes returned an invalid list: {0}")]
    Invalid(#[from] serde_json::Error),
    #[error("there are more than {} objects", ITEMS_PER_PAGE * PAGES_MAX)]
    TooLong,
}

/// A kind of object.
#[derive(Clone, Copy)]
pub(super) struct Collection {
    /// Such as `api/v1`.
    pub(super) group: &'static str,
    pub(super) plural: &'static str,
}

pub(super) fn connect() -> Result<ApiServer, ListError> {
    if !has_api_server() {
        return Err(ListError::Outside);
    }
    ApiServer::of_this_pod().map_err(ListError::Request)
}

/// Lists the objects that a selector of labels matches. An empty `namespace` stands for all.
pub(super) async fn list<T: DeserializeOwned>(
    server: &ApiServer,
    kind: Collection,
    namespace: &str,
    labels: &str,
) -> Result<Vec<T>, ListError> {
    let Collection { group, plural } = kind;
    let within = match namespace {
        "" => String::new(),
        name => format!("/namespaces/{}", encode(name)),
    };
    let labels = encode(labels);
    let (mut all, mut token) = (Vec::new(), String::new());
    for _ in 0..PAGES_MAX {
        let query = format!("limit={ITEMS_PER_PAGE}&labelSelector={labels}&continue={token}");
        let request = server.request(Method::GET, &format!("/{group}{within}/{plural}?{query}"));
        let page = server.read(request).await.map_err(ListError::Request)?.unwrap_or_default();
        all.extend(Vec::<T>::deserialize(&page["items"])?);
        token = encode(page["metadata"]["continue"].as_str().unwrap_or_default());
        if token.is_empty() {
            return Ok(all);
        }
    }
    Err(ListError::TooLong)
}
