//! Writes Events, which `kubectl describe` shows with their object.

use std::hash::{DefaultHasher, Hash, Hasher};

use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::api_server::{ApiServer, accepted};

/// Writes a warning about `object`. A second one for the same `occasion` has the same name, so a
/// new leader repeats none.
pub(super) async fn warn(
    server: &ApiServer,
    object: &Value,
    reason: &str,
    message: &str,
    occasion: impl Hash,
) {
    let text = |key: &str| object["metadata"][key].as_str().unwrap_or_default();
    let mut hasher = DefaultHasher::new();
    (text("uid"), reason, occasion).hash(&mut hasher);
    let now = jiff::Timestamp::now().to_string();
    let event = json!({
        "metadata": {"name": format!("probity.{:x}", hasher.finish())},
        "involvedObject": {
            "apiVersion": object["apiVersion"],
            "kind": object["kind"],
            "namespace": text("namespace"),
            "name": text("name"),
            "uid": text("uid"),
        },
        "type": "Warning",
        "reason": reason,
        "message": message,
        "source": {"component": "probity"},
        "firstTimestamp": now,
        "lastTimestamp": now,
        "count": 1,
    });
    let path = format!("/api/v1/namespaces/{}/events", text("namespace"));
    let answer = server.send(server.request(Method::POST, &path).json(&event)).await;
    if !matches!(answer, Ok((StatusCode::CONFLICT, _)))
        && let Err(error) = answer.and_then(accepted)
    {
        tracing::warn!(
            object = text("name"),
            error = error.to_string(),
            "could not write an Event"
        );
    }
}
