//! The parts that all answers share: objects, pages of a list, `asOf` and errors.

use std::collections::BTreeMap;

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::time::{OptionalTime, Time};
use super::words::words;

/// Names with their values, such as the labels of a probe.
pub type Labels = BTreeMap<String, String>;

/// A successful response.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "{T}Answer")]
pub struct Answer<T> {
    /// How current the response is.
    pub as_of: AsOf,
    /// The fields that the path asks for.
    #[serde(flatten)]
    pub body: T,
}

/// Says how current a response is.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AsOf {
    /// The position in the cluster's Raft log when the read began. No data in the response is
    /// older, but some can be newer.
    pub index: u64,
    /// The time of the log entry at `index`.
    #[serde(with = "Time")]
    pub time: Timestamp,
    /// The maximum time by which the response can be out of date.
    pub age_seconds: f64,
    /// The coordinator that responded.
    pub member: String,
    /// For incidents, game days and audit records: how many files of older records this coordinator
    /// lacks. The list is then incomplete.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub missing_files: usize,
}

fn is_zero(count: &usize) -> bool {
    *count == 0
}

/// One page of a list.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "{T}Page")]
pub struct Page<T> {
    /// The objects of this page.
    pub items: Vec<T>,
    /// Present if there is more. Repeat the request with this value as the parameter `continue`.
    #[serde(rename = "continue", skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// One page of a list of objects whose status is an `S`.
pub type List<S> = Page<Object<S>>;

/// An object that has a status, such as a probe or an alert.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "{S}Object")]
pub struct Object<S> {
    /// `openslo/v1` for an SLO, otherwise `probity/v1`.
    pub api_version: String,
    /// The kind, such as `Probe` or `Alert`.
    pub kind: String,
    /// The name, the namespace and the labels.
    pub metadata: Metadata,
    /// Only in a resource: the `spec` as it was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<Value>,
    /// The current state.
    pub status: S,
}

/// A resource without a status, such as a receiver or a route.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Document {
    /// `openslo/v1` for an SLO, otherwise `probity/v1`.
    pub api_version: String,
    /// The kind, such as `Receiver`.
    pub kind: String,
    /// The name, the namespace and the labels.
    pub metadata: Metadata,
    /// The `spec` as it was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub spec: Option<Value>,
}

impl Document {
    /// Adds a status.
    pub fn with<S>(self, status: S) -> Object<S> {
        let Document { api_version, kind, metadata, spec } = self;
        Object { api_version, kind, metadata, spec, status }
    }
}

/// Identifies an object. Only resources have all fields.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// The namespace. Absent for objects that have none.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub namespace: String,
    /// The name within the namespace.
    pub name: String,
    /// The labels of a resource or a prober.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<Labels>,
    /// A number that rises with each change of the resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub generation: Option<u64>,
    /// When the resource was first applied.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub created_at: Option<Timestamp>,
    /// When the resource was last changed.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub updated_at: Option<Timestamp>,
    /// The person or program that created the resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub created_by: Option<String>,
    /// True if a form of the web pages wrote the resource.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_browser: bool,
    /// True if the files of `up` no longer define the resource. It is active until it is deleted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub file_gone: bool,
    /// True if a probe keeps a more lenient default of an earlier release. `apply` obeys it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub legacy_defaults: bool,
    /// True if the definition lacks credentials, because the caller may not apply it. `apply`
    /// rejects such a document.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub credentials_hidden: bool,
    /// The `metadata.annotations` as they were applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub annotations: Option<Value>,
    /// The `metadata.displayName` as it was applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<Value>,
}

impl Metadata {
    /// The display name, or else the name.
    pub fn shown_name(&self) -> &str {
        let written = self.display_name.as_ref().and_then(Value::as_str);
        written.filter(|name| !name.trim().is_empty()).unwrap_or(&self.name)
    }
}

/// Where a resource comes from, and so where people change it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceOrigin {
    /// `apply` or `up` has read it from a file.
    Files,
    /// The operator keeps it equal to an object of Kubernetes.
    Kubernetes,
    /// A form of the web pages wrote it.
    Browser,
}

impl Metadata {
    /// Where the resource comes from.
    pub fn origin(&self) -> ResourceOrigin {
        let owner = self.annotations.as_ref().and_then(|all| all[crate::OWNER].as_str());
        let own_name = format!("/{}/{}", self.namespace, self.name);
        match owner {
            Some(owner) if owner.ends_with(&own_name) => ResourceOrigin::Kubernetes,
            _ if self.from_browser => ResourceOrigin::Browser,
            _ => ResourceOrigin::Files,
        }
    }
}

/// The response to a request that failed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ErrorAnswer {
    /// The cause.
    pub error: Error,
}

/// The cause of a failed request.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Error {
    /// The cause, for programs.
    pub code: ErrorCode,
    /// The cause, for people. The wording can change.
    pub message: String,
}

words! {
    /// The cause of a failed request. Each code has one HTTP status.
    ErrorCode {
        /// 400: the path, a parameter or the body is invalid.
        BadRequest = "bad_request",
        /// 401: the credential is missing or invalid.
        Unauthenticated = "unauthenticated",
        /// 403: the caller lacks a role.
        Forbidden = "forbidden",
        /// 404: the path or the object does not exist.
        NotFound = "not_found",
        /// 429: too many reads are waiting. Try again later.
        TooManyReads = "too_many_reads",
        /// 503: the coordinator cannot reach a majority of the members.
        NoQuorum = "no_quorum",
        /// 503: the member is not ready, or cannot handle a change or a receiver's webhook now.
        Unavailable = "unavailable",
    }
}
