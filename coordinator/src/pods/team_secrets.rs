//! Reads the Secrets that resources name as `SECRET/KEY`, always in the resource's own namespace.
//!
//! A team grants `get` on each one by name, so the coordinators neither list nor watch Secrets.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_core::{State, assign};
use probity_error::Error;
use probity_proto::key;
use probity_resources::kubernetes_secret;
use probity_rpc::kept_secrets::{NoValue, Reading, Source};
use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::api_server::{ApiServer, path_in};

/// Enough for a chain of certificates. Each coordinator and prober keeps the value in memory.
const VALUE_BYTES_MAX: usize = 64 << 10;

/// The Secrets of the cluster in which this coordinator runs.
#[derive(Clone)]
pub(crate) struct TeamSecrets;

impl Source for TeamSecrets {
    const PATIENCE: Duration = Duration::from_secs(6);
    /// A deleted namespace takes its Secrets along, and its receivers still need their resolves.
    const GRACE: Duration = Duration::from_secs(15);

    async fn fetch(&self, namespace: &str, name: &str) -> Reading {
        let Some((secret, key)) = kubernetes_secret(name) else {
            return Err(NoValue::Refused("expected SECRET/KEY".to_owned()));
        };
        let unavailable = |error: Error| NoValue::Unavailable(error.to_string());
        let server = ApiServer::of_this_pod().map_err(unavailable)?;
        let request = server.request(Method::GET, &path_in(namespace, "secrets", secret));
        let (status, object) = server.send(request).await.map_err(unavailable)?;
        let found = match status {
            StatusCode::OK => value_of(&object, key).map_err(|error| error.to_string()),
            StatusCode::NOT_FOUND => Err(format!("namespace {namespace} has no such Secret")),
            StatusCode::FORBIDDEN => {
                Err(format!("bind a Role with `get` on this Secret to {}", server.account_name()))
            }
            other => return Err(NoValue::Unavailable(format!("Kubernetes returned {other}"))),
        };
        found.map_err(NoValue::Refused)
    }
}

fn value_of(secret: &Value, key: &str) -> Result<String, Error> {
    let encoded = secret["data"][key].as_str().ok_or("the Secret has no such key")?;
    let bytes = STANDARD.decode(encoded).map_err(|_| "its value is not base64")?;
    if bytes.len() > VALUE_BYTES_MAX {
        return Err(
            format!("its value is too long: expected at most {VALUE_BYTES_MAX} bytes").into()
        );
    }
    probity_input::text::decode(bytes).map_err(Error::from_source)
}

/// Whether a prober runs a check of `namespace` that names a secret. So no prober gets the secret
/// of a receiver. Each kind of check stores such a name as a whole field, behind its length.
pub(crate) fn is_needed_by(state: &State, prober: &str, namespace: &str, name: &str) -> bool {
    let mut field = Vec::new();
    prost::encoding::encode_varint(name.len() as u64, &mut field);
    field.extend(name.bytes());
    let prefix = key::prefix(&[namespace]);
    assign::of_prober(state, prober)
        .filter(|assigned| assigned.check.starts_with(&prefix))
        .any(|assigned| assigned.spec.windows(field.len()).any(|bytes| bytes == field))
}
