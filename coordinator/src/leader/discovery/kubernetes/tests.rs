//! Tests the discovery with a stand-in for the API server.

use std::net::SocketAddr;

use axum::Json;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, StatusCode, Uri};
use probity_proto::v1::KubernetesDiscovery;
use probity_rpc::address::AddressPolicy;
use serde_json::json;

use super::*;
use crate::egress::Policy;

type Asked = std::sync::Arc<std::sync::Mutex<Vec<String>>>;

/// Answers `list` as an API server does: with pages, selectors and bearer tokens.
async fn api(
    State(asked): State<Asked>,
    uri: Uri,
    headers: HeaderMap,
    Query(query): Query<std::collections::BTreeMap<String, String>>,
) -> (StatusCode, Json<Value>) {
    asked.lock().expect("not poisoned").push(uri.to_string());
    if headers.get("authorization").is_none_or(|v| v != "Bearer t0ken") {
        return (StatusCode::UNAUTHORIZED, Json(json!({"kind": "Status", "code": 401})));
    }
    let port = |name: &str, port: u16| json!({"name": name, "port": port, "protocol": "TCP"});
    let service = |name: &str, ports: Value| {
        json!({"metadata": {
            "name": name,
            "namespace": "shop",
            "labels": {"app.kubernetes.io/name": name},
            "annotations": {"probity/team": "payments"},
        },
               "spec": {"type": "ClusterIP", "clusterIP": "10.96.0.1", "ports": ports}})
    };
    let list = match (uri.path(), query.get("continue").map(String::as_str)) {
        ("/api/v1/namespaces/shop/services", None) => {
            json!({
                "metadata": {"continue": "page2"},
                "items": [service("checkout", json!([port("http", 80), port("https", 443)]))],
            })
        }
        ("/api/v1/namespaces/shop/services", Some("page2")) => {
            json!({
                "metadata": {},
                "items": [
                    service("headless", json!(null)),
                    service("cart", json!([port("", 8080)])),
                ],
            })
        }
        ("/apis/networking.k8s.io/v1/ingresses", None) => json!({"metadata": {}, "items": [{
            "metadata": {"name": "web", "namespace": "shop"},
            "spec": {"ingressClassName": "nginx", "tls": [{"hosts": ["*.shop.test"]}],
            "rules": [
                {"host": "www.shop.test", "http": {"paths": [{"path": "/"}, {"path": "/api"}]}},
                {"host": "plain.test"}, {"host": "*.any.test"}, {"http": {}}]}}]}),
        ("/apis/gateway.networking.k8s.io/v1/httproutes", None) => json!({"items": [{
            "metadata": {"name": "web", "namespace": "shop"},
            "spec": {"parentRefs": [{"kind": "ListenerSet", "name": "web"}]}}]}),
        _ => return (StatusCode::FORBIDDEN, Json(json!({"kind": "Status", "code": 403}))),
    };
    (StatusCode::OK, Json(list))
}

async fn server() -> (SocketAddr, Asked) {
    let asked = Asked::default();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address");
    let app = axum::Router::new().fallback(api).with_state(asked.clone());
    tokio::spawn(async move { axum::serve(listener, app).await });
    (address, asked)
}

async fn ask_for(
    role: &str,
    namespaces: &[&str],
    token: &str,
) -> (Result<Vec<Found>, String>, Vec<String>) {
    let (found, asked) = ask_for_inventory(role, namespaces, token).await;
    (found.map(Inventory::into_targets), asked)
}

async fn ask_for_inventory(
    role: &str,
    namespaces: &[&str],
    token: &str,
) -> (Result<Inventory, String>, Vec<String>) {
    probity_rpc::crypto::install();
    let (address, asked) = server().await;
    let dir = tempfile::tempdir().expect("a directory");
    std::fs::write(dir.path().join("k8s"), format!("{token}\n")).expect("a secret");
    let sources = Sources::new(
        crate::secrets::Secrets::new(Some(dir.path().to_owned()), Default::default(), false),
        None,
        Policy(AddressPolicy::LoopbackToo),
        Default::default(),
    );
    let kubernetes = KubernetesDiscovery {
        role: role.to_owned(),
        http_routes: role == "httproute",
        namespaces: namespaces.iter().map(|n| (*n).to_owned()).collect(),
        selector: "tier!=test".to_owned(),
        api_server: format!("http://{address}"),
        token_secret_ref: "k8s".to_owned(),
        ..KubernetesDiscovery::default()
    };
    let found = query(&sources, &kubernetes, &ProbeSpec::default()).await;
    (found.map_err(|error| error.to_string()), asked.lock().expect("not poisoned").clone())
}

#[tokio::test]
async fn services_are_listed_in_pages_with_their_labels() {
    let (found, asked) = ask_for("service", &["shop"], "t0ken").await;
    let found = found.expect("services");
    assert_eq!(
        found.iter().map(|f| f[ADDRESS].as_str()).collect::<Vec<_>>(),
        ["checkout.shop.svc:80", "checkout.shop.svc:443", "cart.shop.svc:8080"]
    );
    let first = &found[0];
    for (name, value) in [
        ("__meta_kubernetes_namespace", "shop"),
        ("__meta_kubernetes_service_name", "checkout"),
        ("__meta_kubernetes_service_label_app_kubernetes_io_name", "checkout"),
        ("__meta_kubernetes_service_annotation_probity_team", "payments"),
        ("__meta_kubernetes_service_port_name", "http"),
        ("__meta_kubernetes_service_type", "ClusterIP"),
    ] {
        assert_eq!(first.get(name).map(String::as_str), Some(value), "{name}");
    }
    assert_eq!(
        asked,
        [
            "/api/v1/namespaces/shop/services?limit=500&labelSelector=tier%21%3Dtest",
            "/api/v1/namespaces/shop/services?limit=500&labelSelector=tier%21%3Dtest&\
             continue=page2"
        ]
    );
}

#[tokio::test]
async fn ingress_has_a_target_for_each_host_and_path() {
    let found = ask_for("ingress", &[], "t0ken").await.0.expect("ingresses");
    let of = |f: &Found| {
        format!(
            "{}://{}{}",
            f["__meta_kubernetes_ingress_scheme"], f[ADDRESS], f["__meta_kubernetes_ingress_path"]
        )
    };
    assert_eq!(
        found.iter().map(of).collect::<Vec<_>>(),
        ["https://www.shop.test/", "https://www.shop.test/api", "http://plain.test/"]
    );
}

#[tokio::test]
async fn refusal_of_the_server_is_reported() {
    assert_eq!(
        ask_for("service", &["shop"], "wrong").await.0,
        Err("api/v1/namespaces/shop/services: the server returned 401 Unauthorized".to_owned())
    );
    assert_eq!(
        ask_for("service", &["other"], "t0ken").await.0,
        Err("api/v1/namespaces/other/services: the server returned 403 Forbidden".to_owned())
    );
}

#[test]
fn headless_service_without_pods_keeps_its_targets() {
    use probity_proto::v1::{Discovery, Target};
    let addresses = ["db.shop.svc:7000", "db.shop.svc:8080", "db.shop.svc:9090"];
    let known = addresses.map(|a| Target { key: a.into(), address: a.into(), ..Target::default() });
    let discovery = Discovery { key: "$(target.address)".to_owned(), ..Discovery::default() };
    let spec = ProbeSpec { discovery: Some(Box::new(discovery)), ..ProbeSpec::default() };
    let item = json!({
        "metadata": {"name": "db", "namespace": "shop"},
        "spec": {"clusterIP": "None", "ports": [
            {"name": "peer", "port": 70, "targetPort": 7000},
            {"name": "web", "port": 80, "targetPort": "web"},
            {"name": "admin", "port": 90, "targetPort": "admin"},
        ]},
    });
    let mut ports = Ports::default();
    ports.remember(&spec, &known);
    let mut found = Inventory::default();

    service(&item, &mut ports, &mut found).expect("few targets");

    let found = found.into_targets();
    assert_eq!(found.iter().map(|f| f[ADDRESS].as_str()).collect::<Vec<_>>(), addresses);
}

#[tokio::test]
async fn routes_of_forbidden_listener_sets_are_reported() {
    let (found, _) = ask_for_inventory("httproute", &[], "t0ken").await;

    let gaps = found.expect("an inventory").gaps;
    assert_eq!(gaps, ["the routes of ListenerSets are skipped (allow list on listenersets)"]);
}
