//! Turns the HTTPRoutes of the Gateway API into targets.
//!
//! A route has hosts and paths, and the listeners of its Gateways have the scheme and the port. A
//! route that its Gateway has not accepted is a target too: that is an outage to find.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::names::Name;
use probity_resources::discovery::{ADDRESS, Found, Inventory};
use serde::Deserialize;
use serde_json::Value;

/// Limits the memory for routes that wait for their Gateways.
const ROUTES_BYTES_MAX: usize = 32 << 20;
/// The Gateway API allows no longer list of parents, hosts or listeners.
const LIST_MAX: usize = 64;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Parent {
    kind: Option<String>,
    namespace: Option<String>,
    name: String,
    section_name: Option<String>,
    port: Option<u16>,
}

#[derive(Deserialize)]
struct Listener {
    name: String,
    hostname: Option<String>,
    port: u16,
    protocol: String,
}

struct Route {
    labels: Found,
    hosts: Vec<String>,
    paths: BTreeSet<String>,
    /// Its references to one Gateway.
    parents: Vec<Parent>,
}

/// The kinds of objects that have listeners.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ParentKind {
    Gateway,
    ListenerSet,
    /// The name of a ListenerSet before Gateway API 1.5.
    XListenerSet,
}

/// Collects routes. Each Gateway then adds the targets of its routes.
#[derive(Default)]
pub(super) struct Routes {
    by_gateway: BTreeMap<(ParentKind, String, String), Vec<Route>>,
    bytes: usize,
    pub(super) found: Inventory,
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten().take(LIST_MAX)
}

fn read_all<'v, T: Deserialize<'v>>(list: &'v Value) -> Vec<T> {
    items(list).filter_map(|item| T::deserialize(item).ok()).collect()
}

fn metadata(item: &Value, key: &str) -> String {
    item["metadata"][key].as_str().unwrap_or_default().to_owned()
}

impl Routes {
    pub(super) fn add(&mut self, item: &Value, labels: Found) -> Result<(), String> {
        let spec = &item["spec"];
        let mut gateways: BTreeMap<_, Vec<Parent>> = BTreeMap::new();
        for parent in read_all::<Parent>(&spec["parentRefs"]) {
            let namespace = parent.namespace.clone().unwrap_or(metadata(item, "namespace"));
            let kind = match parent.kind.as_deref() {
                None | Some("Gateway") => ParentKind::Gateway,
                Some("ListenerSet") => ParentKind::ListenerSet,
                Some("XListenerSet") => ParentKind::XListenerSet,
                Some(_) => continue,
            };
            if Name::check(&namespace).is_ok() {
                gateways.entry((kind, namespace, parent.name.clone())).or_default().push(parent);
            }
        }
        let label_bytes: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();
        self.bytes += gateways.len() * (spec.to_string().len() + label_bytes);
        if self.bytes > ROUTES_BYTES_MAX {
            return Err(format!("the routes exceed {ROUTES_BYTES_MAX} bytes: add a selector"));
        }
        for (gateway, parents) in gateways {
            let hosts = read_all(&spec["hostnames"]);
            let route = Route { labels: labels.clone(), hosts, paths: paths(spec), parents };
            self.by_gateway.entry(gateway).or_default().push(route);
        }
        Ok(())
    }

    pub(super) fn namespaces_of(&self, kind: ParentKind) -> Vec<String> {
        let mut all: Vec<_> =
            self.by_gateway.keys().filter(|key| key.0 == kind).map(|key| key.1.clone()).collect();
        all.dedup();
        all
    }

    pub(super) fn add_parent(&mut self, kind: ParentKind, item: &Value) -> Result<(), String> {
        let key = (kind, metadata(item, "namespace"), metadata(item, "name"));
        let mut listeners: Vec<Listener> = read_all(&item["spec"]["listeners"]);
        listeners.retain(|listener| ["HTTP", "HTTPS"].contains(&listener.protocol.as_str()));
        listeners.sort_by_key(|listener| listener.protocol != "HTTPS");
        for route in self.by_gateway.remove(&key).unwrap_or_default() {
            for (host, listener) in route.served(&listeners) {
                let scheme = listener.protocol.to_lowercase();
                let address = match (scheme.as_str(), listener.port) {
                    ("http", 80) | ("https", 443) => host.clone(),
                    (_, port) => format!("{host}:{port}"),
                };
                for path in &route.paths {
                    let own = [
                        (ADDRESS, &address),
                        ("__meta_kubernetes_httproute_host", host),
                        ("__meta_kubernetes_httproute_scheme", &scheme),
                        ("__meta_kubernetes_httproute_path", path),
                    ];
                    let own = own.map(|(name, value)| (name.to_owned(), value.clone()));
                    self.found.add(&route.labels, own)?;
                }
            }
        }
        Ok(())
    }
}

impl Route {
    /// Each host without a wildcard, and the first listener that serves it.
    fn served<'a>(&'a self, listeners: &'a [Listener]) -> BTreeMap<&'a String, &'a Listener> {
        let mut served = BTreeMap::new();
        for listener in listeners {
            let is_attached = self.parents.iter().any(|parent| {
                parent.section_name.as_ref().is_none_or(|name| *name == listener.name)
                    && parent.port.is_none_or(|port| port == listener.port)
            });
            for host in self.hosts.iter().chain(&listener.hostname) {
                let fits = covers(&self.hosts, host) && covers(listener.hostname.as_slice(), host);
                if is_attached && fits && !host.starts_with('*') {
                    served.entry(host).or_insert(listener);
                }
            }
        }
        served
    }
}

/// An empty list covers each host. Unlike in an Ingress, a wildcard can stand for several labels.
fn covers(patterns: &[String], host: &str) -> bool {
    let matches = |pattern: &String| match pattern.strip_prefix('*') {
        Some(suffix) => host.ends_with(suffix),
        None => pattern == host,
    };
    patterns.is_empty() || patterns.iter().any(matches)
}

/// The paths that a plain GET reaches.
fn paths(spec: &Value) -> BTreeSet<String> {
    let or_default = |list| {
        let all: Vec<&Value> = items(list).collect();
        if all.is_empty() { vec![&Value::Null] } else { all }
    };
    let is_plain = |one: &&Value| {
        one["path"]["type"] != "RegularExpression"
            && one["method"].as_str().is_none_or(|method| method == "GET")
            && items(&one["headers"]).chain(items(&one["queryParams"])).next().is_none()
    };
    let rules = or_default(&spec["rules"]).into_iter();
    let matches = rules.flat_map(|rule| or_default(&rule["matches"])).filter(is_plain);
    matches.map(|one| one["path"]["value"].as_str().unwrap_or("/").to_owned()).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn hosts_are_those_that_route_and_listener_share() {
        let listeners = read_all(&json!([
            {"name": "tls", "hostname": "*.shop.test", "port": 443, "protocol": "HTTPS"},
            {"name": "one", "hostname": "one.test", "port": 8443, "protocol": "HTTPS"},
            {"name": "plain", "port": 80, "protocol": "HTTP"},
        ]));
        for (hosts, parent, expected) in [
            (json!(["a.b.shop.test", "shop.test"]), json!({}), "a.b.shop.test:443 shop.test:80"),
            (json!(["a.shop.test"]), json!({"sectionName": "plain"}), "a.shop.test:80"),
            (json!(["a.shop.test"]), json!({"port": 8443}), ""),
            (json!(["*.test"]), json!({}), "one.test:8443"),
            (json!([]), json!({}), "one.test:8443"),
        ] {
            let route = Route {
                labels: Found::new(),
                hosts: read_all(&hosts),
                paths: BTreeSet::new(),
                parents: read_all(&json!([parent])),
            };
            let served = route.served(&listeners).into_iter();
            let served: Vec<_> = served.map(|(host, at)| format!("{host}:{}", at.port)).collect();
            assert_eq!(served.join(" "), expected, "{hosts} at {parent}");
        }
    }

    #[test]
    fn route_of_a_listener_set_waits_for_that_set() {
        let metadata = json!({"namespace": "shop", "name": "web"});
        let parents = json!([{"kind": "ListenerSet", "name": "web"}]);
        let listener = json!({"name": "a", "hostname": "a.test", "port": 80, "protocol": "HTTP"});
        let parent = json!({"metadata": metadata, "spec": {"listeners": [listener]}});
        let mut routes = Routes::default();
        let route = json!({"metadata": metadata, "spec": {"parentRefs": parents}});
        routes.add(&route, Found::new()).expect("room");

        for (kind, is_target) in [(ParentKind::Gateway, false), (ParentKind::ListenerSet, true)] {
            routes.add_parent(kind, &parent).expect("room");
            assert_eq!(format!("{:?}", routes.found).contains("a.test"), is_target);
        }
    }

    #[test]
    fn paths_that_need_more_than_a_get_are_left_out() {
        let spec = json!({"rules": [{}, {"matches": [
            {"path": {"value": "/cart"}},
            {"path": {"value": "/pay"}, "method": "POST"},
            {"path": {"value": "/beta"}, "headers": [{}]},
            {"path": {"value": "/.*", "type": "RegularExpression"}},
        ]}]});
        assert_eq!(Vec::from_iter(paths(&spec)), ["/", "/cart"]);
    }
}
