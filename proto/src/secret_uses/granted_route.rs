//! Names the routes for which a secret can be given to a namespace (rule R22).
//!
//! A grant must never stand for "any server", or its namespace could send the secret anywhere. So a
//! server that the resource does not name is identified by whatever chooses it: the secret with the
//! URL, the source of a discovery, or the whole check if that is a program or follows a response.

use std::collections::BTreeSet;

use prost::Message;

use super::Destinations;
use super::route::{Route, Setting, StandIn};
use super::route_line::{digest, word_of};
use crate::v1::{CheckKind, CheckSpec, Discovery};

/// What the grants of the cluster say about a use of a secret. More rights compare as greater.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Standing {
    /// Only the secret's `.allow` file can give it to the namespace.
    NotGiven,
    /// A user with rights in the whole cluster has applied such a use.
    Given,
    /// Such a use was stored before command version 8, and keeps the rights that it had.
    Kept,
}

impl Standing {
    /// The standing of a secret in a check that coordinators have sent.
    pub fn in_check(check: &CheckSpec, secret: &str) -> Standing {
        let Some(rights) = &check.secret_rights else { return Standing::Kept };
        if rights.kept.iter().any(|name| name == secret) {
            Standing::Kept
        } else if rights.given.iter().any(|name| name == secret) {
            Standing::Given
        } else {
            Standing::NotGiven
        }
    }
}

/// What chooses the servers of a resource, besides its routes.
#[derive(Debug, Clone, Copy, Default)]
pub struct Origin<'a> {
    /// The requests of a probe.
    pub kind: Option<&'a CheckKind>,
    /// The [`source_digest`] of its discovery. Empty if it lists its targets.
    pub source: &'a str,
}

/// Identifies the source of a discovery.
pub fn source_digest(discovery: &Discovery) -> String {
    let source = Discovery { source: discovery.source.clone(), ..Discovery::default() };
    digest(&source.encode_to_vec())
}

/// A route as a grant stores it.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct GrantedRoute {
    /// `HOST:PORT`, `secret=NAME`, `discovered=DIGEST` or `unnamed=DIGEST`. Empty if the secret
    /// stays on its host.
    pub server: String,
    /// The words of a `#!route` line.
    pub settings: BTreeSet<String>,
}

impl GrantedRoute {
    /// The routes that a use needs; at least one.
    pub fn all_of(to: &Destinations, origin: Origin<'_>) -> Vec<GrantedRoute> {
        if to.routes.is_empty() {
            return vec![GrantedRoute::default()];
        }
        to.routes.iter().map(|route| GrantedRoute::of(route, origin)).collect()
    }

    fn of(route: &Route, origin: Origin<'_>) -> GrantedRoute {
        if let Some(StandIn::UrlSecret(name)) = &route.stand_in {
            // The secret's value chooses the scheme too.
            let written = route.settings.iter().filter(|setting| **setting != Setting::Plaintext);
            let server = format!("secret={name}");
            return GrantedRoute { server, settings: written.map(word_of).collect() };
        }
        let server = match (&route.host, route.port) {
            (Some(host), Some(port)) => format!("{host}:{port}"),
            (Some(host), None) => host.clone(),
            (None, _) => format!("unnamed={}", digest(&chooser(route, origin))),
        };
        // A discovered value can also be part of a setting.
        let server = match origin.source {
            "" => server,
            source => format!("discovered={}", digest(format!("{source} {server}").as_bytes())),
        };
        GrantedRoute { server, settings: route.settings.iter().map(word_of).collect() }
    }
}

/// The part of a resource that chooses the server of a route without a host.
fn chooser(route: &Route, origin: Origin<'_>) -> Vec<u8> {
    match &route.stand_in {
        Some(StandIn::Text(text)) if !text.contains("$(captures.") => {
            format!("text {text}").into_bytes()
        }
        Some(StandIn::Text(_) | StandIn::UrlSecret(_)) | None => {
            [b"kind ".to_vec(), origin.kind.map(Message::encode_to_vec).unwrap_or_default()]
                .concat()
        }
    }
}
