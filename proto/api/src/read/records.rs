//! The records of what happened, and of who has access: events, audit records, annotations, tokens
//! grants and revocations.

use jiff::Timestamp;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::time::{OptionalTime, Time};
use super::words::words;

/// Something that happened in the cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Event {
    /// The number of the event. It only increases.
    pub sequence: u64,
    /// When the event happened.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The kind of event.
    pub kind: String,
    /// The object that the event is about.
    pub subject: String,
    /// The namespace of that object.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// The event, in words.
    pub message: String,
}

/// The record of a change that a user or a client made.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Audit {
    /// The number of the record. It only increases.
    pub sequence: u64,
    /// When the change was made.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The person or program.
    pub actor: String,
    /// The address from which the request came.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// The credential of the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credential: Option<String>,
    /// The kind of change.
    pub action: String,
    /// The object that was changed.
    pub subject: String,
    /// The old values of the fields that differ, such as `{"spec": {"interval": "30s"}}`. Of a
    /// list, the unchanged elements at the start and at the end are left out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<Value>,
    /// The new values, in the same form. `before` and `after` together have about 4 KiB at most.
    /// Long values are shortened, and the key `...` says how many fields did not fit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<Value>,
}

/// A note about a change, such as a deploy, or about an incident.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Annotation {
    /// When the note was made.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The text.
    pub text: String,
    /// The object that the note is about, as `KIND/NAME`. Absent for the whole namespace.
    #[serde(rename = "for", skip_serializing_if = "Option::is_none")]
    pub subject: Option<String>,
    /// A link to the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// How to undo the change.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<String>,
    /// The person who made the change, according to the sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub author: Option<String>,
    /// The sender.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
}

/// The status of a token, without its secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Token {
    /// The purpose.
    pub r#use: TokenUse,
    /// The name of the person, program or host that gets the token.
    #[serde(rename = "for")]
    pub holder: String,
    /// The roles that the token gives.
    pub roles: Vec<String>,
    /// The host names for the certificate that the token can get.
    pub hosts: Vec<String>,
    /// When the token was made.
    #[serde(with = "Time")]
    pub created_at: Timestamp,
    /// The person who made it.
    pub created_by: String,
    /// When it expires.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Timestamp>,
    /// When it was used to get a certificate.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub used_at: Option<Timestamp>,
    /// The address from which it was used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_from: Option<String>,
    /// When it was revoked.
    #[serde(default, with = "OptionalTime", skip_serializing_if = "Option::is_none")]
    pub revoked_at: Option<Timestamp>,
    /// Present if the token is an invitation. `for` is then its zone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub invitation: Option<InvitationTerms>,
}

/// The terms on which the probers of an invitation work.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct InvitationTerms {
    /// The labels of the probers.
    pub labels: std::collections::BTreeMap<String, String>,
    /// How many may be connected at a time. 0: the invitation works once.
    pub pool: u32,
    /// Whether they get the Secrets of Kubernetes that their checks name.
    pub kubernetes_secrets: bool,
    /// Whether they were revoked with the invitation.
    pub probers_revoked: bool,
}

words! {
    /// The purpose of a token.
    TokenUse {
        /// To get a certificate, once.
        Enrol = "enrol",
        /// To read over HTTP.
        Read = "read",
        /// To announce changes over HTTP.
        Annotate = "annotate",
        /// To act with all rights of its roles.
        Login = "login",
    }
}

/// A route by which a namespace may send a secret.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct SecretGrant {
    /// The name of the secret.
    pub secret: String,
    /// `HOST:PORT`; `secret=NAME` for the URL in a secret; `discovered=ID` for the targets of a
    /// discovery; `unnamed=ID` for a program or a captured host. Absent if the secret is not sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// The settings of the route, as in a `#!route` line.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// When the grant was made.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The user who made it. Absent if the upgrade to 0.8.0 has made it for a stored resource.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub actor: Option<String>,
}

/// The revocation of certificates.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
pub struct Revocation {
    /// What the name of the revocation stands for.
    pub kind: RevocationKind,
    /// When the revocation was made.
    #[serde(with = "Time")]
    pub at: Timestamp,
    /// The person who made it.
    pub actor: String,
    /// The person's reason.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}

words! {
    /// What a revocation applies to.
    RevocationKind {
        /// The certificates with a name.
        Name = "name",
        /// The certificate with a serial number.
        Serial = "serial",
    }
}
