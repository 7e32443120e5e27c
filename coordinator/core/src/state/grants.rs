//! Looks up what the grants say about a use of a secret (rule R22).
//!
//! A grant lets one namespace send one secret by one route. `resources/grants.rs` makes and revokes
//! them. The host with the secret enforces the result, because only that host knows the secret's
//! `.allow` file. A prober finds the result in its check, and a coordinator in a copy.

use std::collections::BTreeSet;

use probity_proto::key;
use probity_proto::secret_uses::{Destinations, GrantedRoute, Origin, Standing, settings_permit};
use probity_proto::v1::GrantRecord;

use super::grant_index::SharedGrants;
use super::{Rule, State};
use crate::table::path_key;

/// The grants of a state.
#[derive(Debug, Clone, Copy)]
pub struct Grants<'s>(Option<&'s SharedGrants>);

/// The same for readers that must not wait for the state.
#[derive(Debug, Clone)]
pub struct GrantsCopy {
    table: Option<SharedGrants>,
    revision: u64,
}

impl GrantsCopy {
    /// Copies the grants of a state.
    pub fn of(state: &State) -> GrantsCopy {
        GrantsCopy { table: Grants::of(state).0.cloned(), revision: state.meta().grant_revision }
    }

    /// Whether the state still has these grants.
    pub fn is_copy_of(&self, state: &State) -> bool {
        self.revision == state.meta().grant_revision
            && self.table.is_some() == Grants::of(state).are_enforced()
    }

    /// The grants in this copy.
    pub fn view(&self) -> Grants<'_> {
        Grants(self.table.as_ref())
    }

    /// The grants as they would be after a change that adds some.
    pub fn with(&self, added: Vec<GrantRecord>) -> GrantsCopy {
        let mut after = self.clone();
        if let Some(table) = &mut after.table {
            for grant in added {
                table.put(grant);
            }
        }
        after
    }
}

impl<'s> Grants<'s> {
    /// The grants of this state.
    pub fn of(state: &'s State) -> Grants<'s> {
        Grants(state.follows(Rule::Grants).then_some(&state.index.grants.all))
    }

    /// Whether the cluster's command version has grants. Until then, each use counts as kept.
    pub fn are_enforced(self) -> bool {
        self.0.is_some()
    }

    /// The weakest standing among the routes of a use.
    pub fn standing(
        self,
        namespace: &str,
        secret: &str,
        to: &Destinations,
        origin: Origin<'_>,
    ) -> Standing {
        let routes = GrantedRoute::all_of(to, origin);
        let each = routes.iter().map(|route| self.of_route(namespace, secret, route));
        each.min().unwrap_or(Standing::NotGiven)
    }

    /// The standing of one route. Any grant permits a use in which the secret stays on its host.
    pub fn of_route(self, namespace: &str, secret: &str, route: &GrantedRoute) -> Standing {
        let Some(table) = self.0 else { return Standing::Kept };
        let of_grant = |g: &GrantRecord| if g.is_kept { Standing::Kept } else { Standing::Given };
        let GrantedRoute { server, settings } = route;
        let words = Vec::from_iter(settings.iter().map(String::as_str)).join(" ");
        if let Some(same) = table.get(&path_key([namespace, secret, server, &words])) {
            return of_grant(same);
        }
        let found = if server.is_empty() {
            table.prefix(&key::prefix(&[namespace, secret])).map(of_grant).max()
        } else {
            let permits = |grant: &&GrantRecord| {
                settings_permit(&BTreeSet::from_iter(grant.settings.iter().cloned()), settings)
            };
            let to_server = key::prefix(&[namespace, secret, server]);
            table.prefix(&to_server).filter(permits).map(of_grant).max()
        };
        found.unwrap_or(Standing::NotGiven)
    }
}

impl State {
    /// Stores a grant, and indexes it.
    pub(crate) fn put_grant(&mut self, grant: GrantRecord) {
        self.index.grants.all.put(grant.clone());
        self.grants.put(grant);
    }

    /// Removes a grant from the table and from the index.
    pub(crate) fn remove_grant(&mut self, key: &str) {
        self.index.grants.all.remove(key);
        self.grants.remove(key);
    }
}
