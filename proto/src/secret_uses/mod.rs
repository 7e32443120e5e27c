//! Lists where a resource sends each of its secrets.
//!
//! The host that reads a secret compares this list with the secret's `.allow` file, and the core
//! with the grants. `add` writes that file from the same list, and `apply` and the review predict
//! from it. A secret that is missing from the list has an unknown route, so an omission cannot
//! disclose it.

mod granted_route;
mod of_check;
mod of_coordinator;
mod route;
mod route_line;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use granted_route::{GrantedRoute, Origin, Standing, source_digest};
pub use of_coordinator::{OPSGENIE_URL, PAGERDUTY_URL, pagerduty_api_url};
pub use route::{Route, Setting, StandIn, split_authority};
pub use route_line::{ROUTE_START, RouteLine, host_matches, settings_permit};

use crate::secret_refs;
use crate::v1::{Header, HttpProxy, SecretHeader};

/// Where one secret goes. Empty if its host only compares it with a received value.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Destinations {
    /// The names that `hosts` in the `.allow` file must list. An empty name stands for any host.
    pub hosts: BTreeSet<String>,
    /// The routes of the secret, and of each token that is obtained with it.
    pub routes: BTreeSet<Arc<Route>>,
}

impl Destinations {
    /// Adds the destinations of another use of the secret.
    pub fn merge(&mut self, other: &Destinations) {
        self.hosts.extend(other.hosts.iter().cloned());
        self.routes.extend(other.routes.iter().cloned());
    }
}

/// The destinations of secrets, by their names.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SecretUses(pub BTreeMap<String, Destinations>);

impl SecretUses {
    /// Notes that a request carries these secrets. It skips empty names.
    pub fn send<'n>(&mut self, names: impl IntoIterator<Item = &'n str>, route: &Route) {
        // Names in Unicode and in Punycode do not compare equal, so only a run checks them.
        let host = route.host.clone().filter(|host| host.is_ascii());
        let routes = [Arc::new(route.clone())].into();
        self.add(names, &Destinations { hosts: host.into_iter().collect(), routes });
    }

    /// Like [`SecretUses::send`], where `hosts` does not apply: for a secret that is the URL, and
    /// for a request with a token that was obtained with the secret.
    pub fn send_indirectly<'n>(&mut self, names: impl IntoIterator<Item = &'n str>, route: &Route) {
        let routes = [Arc::new(route.clone())].into();
        self.add(names, &Destinations { hosts: BTreeSet::new(), routes });
    }

    /// Notes that a proxy gets its password. `lookups` has the settings that find the proxy.
    pub fn send_to_proxy(&mut self, proxy: Option<&HttpProxy>, lookups: &[Setting]) {
        let Some(proxy) = proxy else { return };
        let route = Route::to_url(&proxy.url, None).with(lookups.to_vec());
        self.send([&*proxy.password_secret_ref], &route);
    }

    /// Adds destinations to these secrets. It skips empty names.
    pub fn add<'n>(&mut self, names: impl IntoIterator<Item = &'n str>, to: &Destinations) {
        for name in names.into_iter().filter(|name| !name.is_empty()) {
            self.0.entry(name.to_owned()).or_default().merge(to);
        }
    }

    /// The destinations of a secret that is about to be sent. `host` is the server's name in the
    /// request, if `hosts` applies.
    pub fn destinations(&self, name: &str, host: Option<&str>) -> Destinations {
        let unknown = || [Arc::new(Route::unknown())].into();
        Destinations {
            hosts: host.into_iter().map(str::to_owned).collect(),
            routes: self.0.get(name).map_or_else(unknown, |listed| listed.routes.clone()),
        }
    }
}

/// The secrets in the values of headers or of a form.
pub fn names_in_values(pairs: &[Header]) -> impl Iterator<Item = &str> {
    pairs.iter().flat_map(|pair| secret_refs::names(&pair.value))
}

/// The secrets of headers, and the settings that these headers make.
pub fn of_secret_headers(headers: &[SecretHeader]) -> (Vec<&str>, Vec<Setting>) {
    let setting = |header: &SecretHeader| {
        let value = header.prefix.clone() + &secret_refs::reference(&header.secret_ref);
        Setting::of_header(&header.name, &value)
    };
    let names = headers.iter().map(|header| &*header.secret_ref);
    (names.collect(), headers.iter().filter_map(setting).collect())
}
