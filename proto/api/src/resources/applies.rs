//! The answers to applying and deleting resources.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::read::objects::Error;
use crate::read::words::words;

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
    /// What the change does to pages, if the request asks for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub review: Option<ChangeReview>,
}

/// Who is notified of each failure mode, where a change alters that.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ChangeReview {
    /// Whether the review is complete, and each loss is accepted or only warns.
    pub passed: bool,
    /// The result in one sentence.
    pub summary: String,
    /// The differences, the worst first. At most 200.
    pub rows: Vec<ReviewRow>,
    /// The changed fields that are not verified, and the history that would end.
    pub notes: Vec<String>,
    /// The values of `--accept` that would accept the remaining losses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<String>,
}

/// One difference, for all probes or SLOs that have it.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReviewRow {
    /// The first 20 of them, as `PROBE`, `PROBE/TARGET` or `SLO NAME`.
    pub subjects: Vec<String>,
    /// The number of all of them.
    pub count: usize,
    /// The key of the way to fail in `drill.accept`.
    pub mode: String,
    /// The way to fail, for people.
    pub failure: String,
    /// Who is notified today.
    pub today: String,
    /// Who is notified after the change.
    pub after: String,
    /// Set if a page gets worse.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<PageLoss>,
    /// Whether the loss is a warning, which does not fail the review.
    pub only_warns: bool,
    /// The reason with which the probe accepts the loss, or `--accept`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
    /// The likely cause of a loss, as `FILE:LINE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
}

impl ReviewRow {
    /// Its subjects in short, such as `cart, 11 more`.
    pub fn title(&self) -> String {
        match self.subjects.first() {
            Some(first) if self.count > 2 => format!("{first}, {} more", self.count - 1),
            Some(_) | None => self.subjects.join(", "),
        }
    }
}

words! {
    /// How a page gets worse.
    PageLoss {
        /// It no longer comes.
        Lost = "lost",
        /// It may not come.
        Doubtful = "doubtful",
        /// It comes later than today, by more than the probe allows.
        Late = "late",
    }
}

/// Asks what a form would change about pages. Stores nothing.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct EditReview {
    /// The namespace.
    pub namespace: String,
    /// A probe to save, as YAML.
    #[serde(default)]
    pub definition: String,
    /// Or else the name of a receiver to delete with its route.
    #[serde(default)]
    pub receiver: String,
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
    /// `created`, `configured`, `renamed`, `unchanged` or `deleted`.
    pub action: String,
    /// The generation of the resource.
    pub generation: u64,
    /// The changed lines as a unified diff, if the request asks for them.
    pub diff: String,
}

/// A rejected change of resources. Nothing was changed.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct RefusedChange {
    /// The cause.
    pub error: Error,
    /// The validation errors in the resources, if they are the cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<ResourceProblem>,
}

/// A validation error in a resource.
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
