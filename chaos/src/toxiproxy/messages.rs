//! The JSON that clients of Toxiproxy send and expect.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::go_json;
use super::kinds::{Attributes, ToxicKind, kind};
use crate::proxy::{Effect, Stream};

/// Why a request failed, as a client sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ApiError {
    pub(super) status: StatusCode,
    pub(super) message: String,
}

impl ApiError {
    pub(super) fn new(status: StatusCode, message: impl Into<String>) -> ApiError {
        ApiError { status, message: message.into() }
    }

    pub(super) fn bad_body(why: impl std::fmt::Display) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, format!("bad request body: {why}"))
    }

    pub(super) fn missing(field: &str) -> ApiError {
        ApiError::new(StatusCode::BAD_REQUEST, format!("missing required field: {field}"))
    }

    pub(super) fn json(&self) -> Value {
        json!({"error": self.message, "status": self.status.as_u16()})
    }
}

/// Reads the body of a request.
pub(super) fn read<T: DeserializeOwned + Default>(body: &[u8]) -> Result<T, ApiError> {
    go_json::read(body).map_err(ApiError::bad_body)
}

/// Entry point for tests/fuzz: reads the bytes as each kind of body.
#[doc(hidden)]
pub fn fuzz(body: &[u8]) {
    let _ = (read::<ProxyChange>(body), read::<ProxyInput>(body), read::<Vec<ProxyInput>>(body));
    if let Ok(toxic) = read(body).and_then(NamedToxic::new) {
        let _ = read(body).and_then(|change| toxic.changed(change));
    }
}

/// A change of a proxy. Missing fields keep their values. Other keys are ignored, because clients
/// send back the whole proxy, including its toxics.
#[derive(Debug, Default, Deserialize)]
pub(super) struct ProxyChange {
    pub(super) listen: Option<String>,
    pub(super) upstream: Option<String>,
    pub(super) enabled: Option<bool>,
    /// Keeps serde from reading a list as the fields in their order.
    #[serde(flatten)]
    _other: BTreeMap<String, IgnoredAny>,
}

/// A new proxy. The aliases serve YAML files; [`go_json`] puts the keys of JSON in lower case.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ProxyInput {
    #[serde(alias = "Name", alias = "NAME")]
    pub(super) name: Option<String>,
    #[serde(alias = "Listen", alias = "LISTEN")]
    pub(super) listen: Option<String>,
    #[serde(alias = "Upstream", alias = "UPSTREAM")]
    pub(super) upstream: Option<String>,
    #[serde(alias = "Enabled", alias = "ENABLED")]
    pub(super) enabled: Option<bool>,
    /// The toxics to create together with a new proxy. (Toxiproxy itself needs a separate request
    /// for each toxic.)
    #[serde(alias = "Toxics", alias = "TOXICS")]
    pub(super) toxics: Option<Vec<ToxicInput>>,
    #[serde(flatten)]
    unknown: BTreeMap<String, IgnoredAny>,
}

impl ProxyInput {
    /// Describes the keys that have no effect. Toxiproxy ignores them, so they are not errors.
    pub(super) fn ignored_keys(&self) -> Vec<String> {
        let mut found = ignored(self.unknown.keys(), "name, listen, upstream, enabled, toxics");
        for toxic in self.toxics.iter().flatten() {
            found.extend(ignored(toxic.unknown.keys(), "name, type, stream, toxicity, attributes"));
            let Some(kind) = toxic.r#type.as_deref().and_then(kind) else { continue };
            let known: Vec<&str> = kind.attribute_names().collect();
            let given = toxic.attributes.iter().flat_map(Map::keys);
            let unknown = given.filter(|key| !known.iter().any(|k| k.eq_ignore_ascii_case(key)));
            let known = format!("the attributes of {}: {}", kind.name, known.join(", "));
            found.extend(ignored(unknown, &known));
        }
        found
    }
}

fn ignored<'k>(keys: impl Iterator<Item = &'k String>, known: &str) -> Vec<String> {
    keys.map(|key| format!("{key:?} is ignored (expected {known})")).collect()
}

/// A proxy in a response.
#[derive(Debug, Serialize)]
pub(super) struct ProxyOutput<'p> {
    pub(super) name: &'p str,
    pub(super) listen: &'p str,
    pub(super) upstream: &'p str,
    pub(super) enabled: bool,
    pub(super) toxics: Vec<ToxicOutput<'p>>,
}

/// A new toxic, or a change of one.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ToxicInput {
    #[serde(alias = "Name", alias = "NAME")]
    name: Option<String>,
    #[serde(alias = "Type", alias = "TYPE")]
    r#type: Option<String>,
    #[serde(alias = "Stream", alias = "STREAM")]
    stream: Option<String>,
    #[serde(alias = "Toxicity", alias = "TOXICITY")]
    pub(super) toxicity: Option<f64>,
    #[serde(alias = "Attributes", alias = "ATTRIBUTES")]
    pub(super) attributes: Option<Map<String, Value>>,
    #[serde(flatten)]
    unknown: BTreeMap<String, IgnoredAny>,
}

/// A toxic in a response.
#[derive(Debug, Serialize)]
pub(super) struct ToxicOutput<'t> {
    attributes: &'t Attributes,
    name: &'t str,
    r#type: &'t str,
    stream: &'t str,
    toxicity: f64,
}

/// A toxic as clients describe it.
#[derive(Debug, Clone)]
pub(super) struct NamedToxic {
    pub(super) name: String,
    kind: &'static ToxicKind,
    pub(super) stream: Stream,
    pub(super) toxicity: f64,
    attributes: Attributes,
    pub(super) effect: Effect,
}

impl NamedToxic {
    /// Creates a toxic. By default, it applies to the downstream direction, with a toxicity of 1.
    pub(super) fn new(input: ToxicInput) -> Result<NamedToxic, ApiError> {
        let stream = match input.stream.map(|stream| stream.to_ascii_lowercase()).as_deref() {
            Some("upstream") => Stream::Upstream,
            Some("downstream") | None => Stream::Downstream,
            Some(_) => {
                let message = "stream was invalid, can be either upstream or downstream";
                return Err(ApiError::new(StatusCode::BAD_REQUEST, message));
            }
        };
        let Some(kind) = kind(input.r#type.as_deref().unwrap_or_default()) else {
            return Err(ApiError::new(StatusCode::BAD_REQUEST, "invalid toxic type"));
        };
        let name = input.name.filter(|name| !name.is_empty());
        let mut attributes = Attributes::new();
        let effect = kind
            .set(&mut attributes, &input.attributes.unwrap_or_default())
            .map_err(ApiError::bad_body)?;
        Ok(NamedToxic {
            name: name.unwrap_or_else(|| format!("{}_{}", kind.name, stream.name())),
            kind,
            stream,
            toxicity: input.toxicity.unwrap_or(1.0),
            attributes,
            effect,
        })
    }

    /// Returns a copy of the toxic, updated with the attributes and the toxicity in `input`.
    pub(super) fn changed(&self, input: ToxicInput) -> Result<NamedToxic, ApiError> {
        let mut toxic = self.clone();
        toxic.effect = toxic
            .kind
            .set(&mut toxic.attributes, &input.attributes.unwrap_or_default())
            .map_err(ApiError::bad_body)?;
        toxic.toxicity = input.toxicity.unwrap_or(toxic.toxicity);
        Ok(toxic)
    }

    pub(super) fn output(&self) -> ToxicOutput<'_> {
        ToxicOutput {
            attributes: &self.attributes,
            name: &self.name,
            r#type: self.kind.name,
            stream: self.stream.name(),
            toxicity: self.toxicity,
        }
    }
}
