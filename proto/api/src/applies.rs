//! The answers to applying and deleting resources.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::objects::Error;

/// An accepted change of resources.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AcceptedChange {
    /// What happened to each resource.
    pub items: Vec<ChangedResource>,
    /// Warnings and effects, for example that an alert cannot notify any receiver.
    pub notes: Vec<String>,
    /// Whether the change was only checked.
    pub dry_run: bool,
}

/// One resource of a change.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ChangedResource {
    /// The kind, such as `Probe`.
    pub kind: String,
    /// The namespace.
    pub namespace: String,
    /// The name.
    pub name: String,
    /// `created`, `configured`, `unchanged` or `deleted`.
    pub action: String,
    /// The generation of the resource.
    pub generation: u64,
    /// The changed lines as a unified diff, if the request asks for them.
    pub diff: String,
}

/// A refused change of resources. Nothing was changed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RefusedChange {
    /// The cause.
    pub error: Error,
    /// The mistakes in the resources, if they are the cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ResourceProblem>,
}

/// A mistake in a resource.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct ResourceProblem {
    /// `body`, or the stored resource that the change would break.
    pub file: String,
    /// The line in the body, starting at 1.
    pub line: u32,
    /// The column, starting at 1.
    pub column: u32,
    /// The field, such as `spec.interval`.
    pub path: String,
    /// What is wrong.
    pub message: String,
    /// What would be right. Can be empty.
    pub hint: String,
}
