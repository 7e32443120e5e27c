//! Discovers targets from a Kubernetes API server: each port of a Service, and each host and path
//! of an Ingress or an HTTPRoute.
//!
//! The module only lists these objects, and does not use Kubernetes watches. One list call per
//! refresh puts little load on the server, and needs only the `list` permission.
//!
//! Targets get the same `__meta_kubernetes_*` labels as in Prometheus' kubernetes_sd. A label is
//! left out if the list call does not supply its value.

mod gateways;
mod ports;

use std::collections::BTreeSet;

use probity_error::{Context, Error};
use probity_proto::v1::{KubernetesDiscovery, ProbeSpec};
use probity_resources::discovery::{ADDRESS, Found, Inventory};
use probity_resources::json;
use serde_json::Value;

use super::http::{client, read_body, send};
use super::sources::Sources;
use crate::egress::encode;
use crate::pods::api_server::{Account, ApiServer, read_account_file};
use gateways::{ParentKind, Routes};
use ports::Ports;

/// Objects per page. A list has at most `PAGES_MAX` pages.
const PAGE: usize = 500;
const PAGES_MAX: usize = 100;
/// Maximum number of labels that discovery takes from one Kubernetes object. Annotations have a
/// separate limit of the same size.
const LABELS_MAX: usize = 100;
/// Size limit for the value of a label or annotation. Longer values are skipped: they hold whole
/// documents, which are of no use for selecting targets.
const VALUE_BYTES_MAX: usize = 1_024;

pub(super) async fn query(
    sources: &Sources,
    kubernetes: &KubernetesDiscovery,
    spec: &ProbeSpec,
) -> Result<Inventory, Error> {
    let (account, ca_pem) = account(sources, kubernetes).await?;
    let api = ApiServer::new(client(sources, &ca_pem).await?, account);
    let server = Lister { sources, api, namespaces: &kubernetes.namespaces };
    if kubernetes.http_routes {
        return query_routes(server, kubernetes).await;
    }
    let list = |collection, ports| {
        let reader = Reader { source: kubernetes.clone(), ports, found: Inventory::default() };
        server.list(collection, &kubernetes.selector, reader, Reader::add)
    };
    let ports = Ports::new(spec, &kubernetes.ports);
    let first =
        list(if kubernetes.role == "service" { SERVICES } else { INGRESSES }, ports).await?;
    if !first.ports.needs_slices() {
        return Ok(first.found);
    }
    let add_slice = |ports: &mut Ports, slice: &Value| {
        ports.add_slice(slice);
        Ok(())
    };
    match server.list(SLICES, "service.kubernetes.io/headless", first.ports, add_slice).await {
        Ok(mut ports) => {
            ports.remember(spec, &sources.known_targets);
            Ok(list(SERVICES, ports).await?.found)
        }
        // Earlier releases did not need this permission.
        Err(ListError { is_forbidden: true, .. }) => {
            let mut found = first.found;
            found.gaps.push(
                "the named targetPort of a headless Service is skipped, and its port is probed \
                 instead (allow list on endpointslices)"
                    .to_owned(),
            );
            Ok(found)
        }
        Err(error) => Err(error.into()),
    }
}

/// Lists the HTTPRoutes, and then their Gateways, which know the scheme and the port.
async fn query_routes(
    server: Lister<'_>,
    source: &KubernetesDiscovery,
) -> Result<Inventory, Error> {
    let add = |(source, routes): &mut (KubernetesDiscovery, Routes), item: &Value| {
        if !is_annotated(source, item) {
            return Ok(());
        }
        routes.add(item, common_labels(item, "httproute"))
    };
    let none = (source.clone(), Routes::default());
    let (_, mut routes) = server.list(ROUTES, &source.selector, none, add).await?;
    let wanted = PARENTS.map(|(kind, collection)| (kind, collection, routes.namespaces_of(kind)));
    let mut server = server;
    for (kind, collection, namespaces) in wanted.iter().filter(|(.., all)| !all.is_empty()) {
        server.namespaces = namespaces;
        // Earlier releases did not list ListenerSets, so the other routes must not depend on that.
        if *kind != ParentKind::Gateway
            && let Err(error) = server.list(*collection, "", (), |(), _| Ok(())).await
            && error.is_forbidden
        {
            let (_, plural) = collection;
            let gap = format!("the routes of ListenerSets are skipped (allow list on {plural})");
            routes.found.gaps.push(gap);
            continue;
        }
        let add = |(kind, routes): &mut (ParentKind, Routes), item: &Value| {
            routes.add_parent(*kind, item)
        };
        (_, routes) = server.list(*collection, "", (*kind, routes), add).await?;
    }
    Ok(routes.found)
}

fn is_annotated(source: &KubernetesDiscovery, item: &Value) -> bool {
    source.annotations.iter().all(|(name, value)| item["metadata"]["annotations"][name] == *value)
}

/// The path of an API group, and the plural of a kind.
type Collection = (&'static str, &'static str);
const SERVICES: Collection = ("api/v1", "services");
const INGRESSES: Collection = ("apis/networking.k8s.io/v1", "ingresses");
const ROUTES: Collection = ("apis/gateway.networking.k8s.io/v1", "httproutes");
const PARENTS: [(ParentKind, Collection); 3] = [
    (ParentKind::Gateway, ("apis/gateway.networking.k8s.io/v1", "gateways")),
    (ParentKind::ListenerSet, ("apis/gateway.networking.k8s.io/v1", "listenersets")),
    (ParentKind::XListenerSet, ("apis/gateway.networking.x-k8s.io/v1alpha1", "xlistenersets")),
];
const SLICES: Collection = ("apis/discovery.k8s.io/v1", "endpointslices");

/// Adds one object of a list to a `T`.
type Add<T> = fn(&mut T, &Value) -> Result<(), String>;

struct ListError {
    is_forbidden: bool,
    error: Error,
}

impl From<ListError> for Error {
    fn from(failed: ListError) -> Error {
        failed.error
    }
}

struct Lister<'a> {
    sources: &'a Sources,
    api: ApiServer,
    namespaces: &'a [String],
}

impl Lister<'_> {
    async fn list<T: Send + 'static>(
        &self,
        (group, plural): Collection,
        selector: &str,
        mut all: T,
        add: Add<T>,
    ) -> Result<T, ListError> {
        let paths: Vec<String> = match self.namespaces {
            [] => vec![format!("{group}/{plural}")],
            some => some.iter().map(|n| format!("{group}/namespaces/{n}/{plural}")).collect(),
        };
        for path in paths {
            let failed = |e: Error| ListError {
                is_forbidden: false,
                error: Error::new(format!("{path}: {e}"), e),
            };
            let mut next = String::new();
            for page in 0.. {
                if page == PAGES_MAX {
                    return Err(failed(format!("more than {PAGES_MAX} pages").into()));
                }
                let response = self.request_page(&path, selector, &next).await.map_err(failed)?;
                if !response.status().is_success() {
                    return Err(self.explain_refusal(&path, response).await);
                }
                let text = read_body(response).await.map_err(failed)?;
                let read = move || read_page(&text, all, add);
                (all, next) = self.sources.parse(read).await.map_err(failed)?;
                if next.is_empty() {
                    break;
                }
            }
        }
        Ok(all)
    }

    async fn request_page(
        &self,
        path: &str,
        selector: &str,
        next: &str,
    ) -> Result<reqwest::Response, Error> {
        let mut path = format!("/{path}?limit={PAGE}");
        for (name, value) in [("labelSelector", selector), ("continue", next)] {
            if !value.is_empty() {
                path.push_str(&format!("&{name}={}", encode(value)));
            }
        }
        send(self.sources, self.api.request(reqwest::Method::GET, &path)).await
    }

    /// Quotes the API server, which names the account and the permission that it lacks.
    async fn explain_refusal(&self, path: &str, response: reqwest::Response) -> ListError {
        let is_forbidden = response.status() == reqwest::StatusCode::FORBIDDEN;
        let mut message = format!("{path}: the server returned {}", response.status());
        let body = read_body(response).await.unwrap_or_default();
        let parse = move || json::parse(body.as_bytes()).map_err(Error::from_source);
        let status = self.sources.parse(parse).await.unwrap_or_default();
        if let Some(why) = status["message"].as_str().filter(|_| status["kind"] == "Status") {
            message = format!("{message}: {why}");
        }
        if is_forbidden && self.namespaces.is_empty() {
            message.push_str(" (with only a Role, set spec.targets.kubernetes.namespaces)");
        }
        ListError { is_forbidden, error: message.into() }
    }
}

/// Adds the objects of a page, and returns the token of the next page.
fn read_page<T>(text: &str, mut all: T, add: Add<T>) -> Result<(T, String), Error> {
    let list = json::parse(text.as_bytes()).context("the response is not JSON")?;
    let items = list["items"].as_array().ok_or("the response has no list of objects")?;
    items.iter().try_for_each(|item| add(&mut all, item))?;
    let next = list["metadata"]["continue"].as_str().unwrap_or_default().to_owned();
    Ok((all, next))
}

/// Turns Services or Ingresses into targets.
struct Reader {
    source: KubernetesDiscovery,
    ports: Ports,
    found: Inventory,
}

impl Reader {
    fn add(&mut self, item: &Value) -> Result<(), String> {
        if !is_annotated(&self.source, item) {
            Ok(())
        } else if self.source.role == "service" {
            service(item, &mut self.ports, &mut self.found)
        } else {
            ingress(item, &mut self.found)
        }
    }
}

/// Returns the API server's URL, the token and the CA certificates. They come from the probe if it
/// sets `apiServer`, and otherwise from the service account of the coordinator's pod.
async fn account(
    sources: &Sources,
    kubernetes: &KubernetesDiscovery,
) -> Result<(Account, String), Error> {
    if !kubernetes.api_server.is_empty() {
        let token = match kubernetes.token_secret_ref.as_str() {
            "" => String::new(),
            name => sources.token(name, &kubernetes.api_server, &kubernetes.ca_pem).await?,
        };
        return Ok((
            Account { url: kubernetes.api_server.clone(), token },
            kubernetes.ca_pem.clone(),
        ));
    }
    let account = Account::of_this_pod()?
        .ok_or("this coordinator does not run in a Kubernetes cluster: set apiServer")?;
    sources.hidden.add(&account.token);
    Ok((account, read_account_file("ca.crt")?))
}

fn text<'v>(value: &'v Value, path: &str) -> &'v str {
    value.pointer(path).and_then(Value::as_str).unwrap_or_default()
}

/// Turns the metadata of a Service or an Ingress into `__meta_kubernetes_*` labels. The metadata
/// consists of the namespace, the name, the Kubernetes labels and the annotations.
fn common_labels(item: &Value, kind: &str) -> Found {
    let mut labels = Found::from([
        ("__meta_kubernetes_namespace".to_owned(), text(item, "/metadata/namespace").to_owned()),
        (format!("__meta_kubernetes_{kind}_name"), text(item, "/metadata/name").to_owned()),
    ]);
    for (field, word) in [("labels", "label"), ("annotations", "annotation")] {
        let entries = item["metadata"][field].as_object().into_iter().flatten();
        for (name, value) in entries
            .filter_map(|(n, v)| Some((n, v.as_str()?)))
            .filter(|(_, v)| v.len() <= VALUE_BYTES_MAX)
            .take(LABELS_MAX)
        {
            let name: String =
                name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
            labels.insert(format!("__meta_kubernetes_{kind}_{word}_{name}"), value.to_owned());
        }
    }
    labels
}

fn service(item: &Value, ports: &mut Ports, found: &mut Inventory) -> Result<(), String> {
    let mut common = common_labels(item, "service");
    let kind = text(item, "/spec/type");
    common.insert("__meta_kubernetes_service_type".to_owned(), kind.to_owned());
    let more = if kind == "ExternalName" {
        ("external_name", "/spec/externalName")
    } else {
        ("cluster_ip", "/spec/clusterIP")
    };
    common.insert(format!("__meta_kubernetes_service_{}", more.0), text(item, more.1).to_owned());
    let host =
        format!("{}.{}.svc", text(item, "/metadata/name"), text(item, "/metadata/namespace"));
    for port in item["spec"]["ports"].as_array().into_iter().flatten() {
        let Some(number) = port["port"].as_u64() else { continue };
        if !ports.selects(item, port) {
            continue;
        }
        let own = [
            ("__meta_kubernetes_service_scheme", ports::scheme(item, port).to_owned()),
            ("__meta_kubernetes_service_path", ports::path(item)),
            ("__meta_kubernetes_service_port_number", number.to_string()),
            ("__meta_kubernetes_service_port_name", text(port, "/name").to_owned()),
            ("__meta_kubernetes_service_port_protocol", text(port, "/protocol").to_owned()),
        ];
        let mut own = Found::from(own.map(|(name, value)| (name.to_owned(), value)));
        let of_pods =
            ports.of_pods(item, port).or_else(|| ports.recall(item, &host, [&common, &own]));
        own.insert(ADDRESS.to_owned(), format!("{host}:{}", of_pods.unwrap_or(number)));
        found.add(&common, own)?;
    }
    Ok(())
}

fn ingress(item: &Value, found: &mut Inventory) -> Result<(), String> {
    let mut common = common_labels(item, "ingress");
    common.insert(
        "__meta_kubernetes_ingress_class_name".to_owned(),
        text(item, "/spec/ingressClassName").to_owned(),
    );
    let secure: BTreeSet<&str> = item["spec"]["tls"]
        .as_array()
        .into_iter()
        .flatten()
        .flat_map(|t| t["hosts"].as_array().into_iter().flatten())
        .filter_map(Value::as_str)
        .collect();
    for rule in item["spec"]["rules"].as_array().into_iter().flatten() {
        let host = text(rule, "/host");
        if host.is_empty() || host.starts_with('*') {
            // Without a concrete host there is no address to check.
            continue;
        }
        let scheme = if covers(&secure, host) { "https" } else { "http" };
        let paths: Vec<&str> = rule["http"]["paths"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|p| text(p, "/path"))
            .collect();
        for path in if paths.is_empty() { vec!["/"] } else { paths } {
            let path = if path.is_empty() { "/" } else { path };
            let own = [
                (ADDRESS, host),
                ("__meta_kubernetes_ingress_host", host),
                ("__meta_kubernetes_ingress_scheme", scheme),
                ("__meta_kubernetes_ingress_path", path),
            ];
            found.add(&common, own.map(|(name, value)| (name.to_owned(), value.to_owned())))?;
        }
    }
    Ok(())
}

/// Whether `host` matches one of the hosts in the TLS section of an Ingress. A wildcard matches one
/// DNS label.
fn covers(secure: &BTreeSet<&str>, host: &str) -> bool {
    let wildcard = host.split_once('.').filter(|(first, _)| !first.is_empty());
    secure.contains(host)
        || wildcard.is_some_and(|(_, zone)| secure.contains(format!("*.{zone}").as_str()))
}

/// Parses the input as a Kubernetes list of Ingresses, and again as a list of Services. The fuzzer
/// in tests/fuzz calls this function.
#[cfg(feature = "fuzz")]
pub(super) fn fuzz(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = read_page(&text, Routes::default(), |routes, item| {
        routes.add(item, Found::new())?;
        routes.add_parent(ParentKind::Gateway, item)
    });
    for role in ["ingress", "service"] {
        let source = KubernetesDiscovery { role: role.to_owned(), ..Default::default() };
        let reader = Reader { source, ports: Ports::default(), found: Inventory::default() };
        let _ = read_page(&text, reader, |reader, item| {
            reader.ports.add_slice(item);
            reader.add(item)
        });
    }
}

#[cfg(test)]
mod tests;
