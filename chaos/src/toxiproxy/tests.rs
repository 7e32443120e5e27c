//! The answers of the API, as clients of Toxiproxy see them.

use super::registry::Request;
use super::*;
use axum::http::Method;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

struct Api(Registry);

impl Api {
    fn new() -> Api {
        Api(Registry::new(Settings { seed: 1, age_max: Duration::from_secs(600) }))
    }

    /// Passes a request directly to the registry, without HTTP. Returns the status and the body.
    /// Like the real server, this helper turns an empty answer into status 204.
    async fn call(&mut self, method: &str, path: &str, body: &str) -> (u16, Value) {
        let method = method.parse::<Method>().expect("a method");
        let path = path.split('/').map(str::to_owned).collect();
        let request = Request { method, path, body: body.to_owned().into() };
        match self.0.answer(&request).await {
            Ok(Answer::Json(status, value)) => (status.as_u16(), value),
            Ok(Answer::Text(_, text)) => (200, text.into()),
            Ok(Answer::Empty) => (204, Value::Null),
            Err(e) => (e.status.as_u16(), e.json()),
        }
    }

    /// Creates the proxy `db`. Returns its address.
    async fn create_db(&mut self) -> String {
        let body = r#"{"name": "db", "listen": "127.0.0.1:0", "upstream": "127.0.0.1:9"}"#;
        let (status, proxy) = self.call("POST", "proxies", body).await;
        assert_eq!(status, 201, "{proxy}");
        proxy["listen"].as_str().expect("an address").to_owned()
    }
}

#[tokio::test]
async fn proxies_and_toxics_have_the_expected_fields() {
    let mut api = Api::new();
    let listen = api.create_db().await;
    let toxic = r#"{"type": "latency", "attributes": {"latency": 300}}"#;
    let latency = json!({
        "name": "latency_downstream", "type": "latency", "stream": "downstream", "toxicity": 1.0,
        "attributes": {"latency": 300, "jitter": 0}
    });
    assert_eq!(api.call("POST", "proxies/db/toxics", toxic).await, (200, latency.clone()));

    let db = json!({
        "name": "db", "listen": listen, "upstream": "127.0.0.1:9", "enabled": true,
        "toxics": [latency]
    });
    assert_eq!(api.call("GET", "proxies/db", "").await, (200, db.clone()));
    assert_eq!(api.call("GET", "proxies", "").await, (200, json!({"db": db})));

    let change = r#"{"toxicity": 0.5, "attributes": {"jitter": 20}}"#;
    let (_, changed) = api.call("PATCH", "proxies/db/toxics/latency_downstream", change).await;
    assert_eq!(changed["attributes"], json!({"latency": 300, "jitter": 20}));
    assert_eq!(changed["toxicity"], 0.5);
    assert_eq!(api.call("POST", "reset", "").await.0, 204);
    assert_eq!(api.call("GET", "proxies/db/toxics", "").await, (200, json!([])));
    assert_eq!(api.call("DELETE", "proxies/db", "").await.0, 204);
    assert_eq!(api.call("GET", "proxies", "").await, (200, json!({})));
}

#[tokio::test]
async fn mistakes_are_explained() {
    let mut api = Api::new();
    api.create_db().await;
    let noop = r#"{"name": "t", "type": "noop"}"#;
    assert_eq!(api.call("POST", "proxies/db/toxics", noop).await.0, 200);
    let cases = [
        ("GET", "proxies/x", "", 404, "proxy not found"),
        ("GET", "proxies/db/toxics/x", "", 404, "toxic not found"),
        ("POST", "proxies", "{}", 400, "missing required field: name"),
        ("POST", "proxies", r#"{"name": "x"}"#, 400, "missing required field: upstream"),
        ("POST", "proxies", r#"{"name": "db", "upstream": "x:1"}"#, 409, "proxy already exists"),
        (
            "POST",
            "populate",
            r#"[{"name": "x"}]"#,
            400,
            "missing required field: upstream at proxy 1",
        ),
        ("POST", "proxies/db/toxics", noop, 409, "toxic already exists"),
        ("POST", "proxies/db/toxics", r#"{"type": "x"}"#, 400, "invalid toxic type"),
        (
            "POST",
            "proxies/db/toxics",
            r#"{"type": "noop", "stream": "up"}"#,
            400,
            "stream was invalid, can be either upstream or downstream",
        ),
        (
            "POST",
            "proxies/db/toxics",
            r#"{"type": "slicer"}"#,
            400,
            "bad request body: invalid average_size 0: expected at least 1 byte",
        ),
        (
            "POST",
            "proxies/db/toxics",
            r#"{"type": "latency", "attributes": {"latency": -1}}"#,
            400,
            "bad request body: invalid latency -1: expected a whole number, 0 or more",
        ),
        ("PUT", "proxies/db", "", 404, "the API has no PUT /proxies/db"),
    ];
    for (method, path, body, status, message) in cases {
        let expected = (status, json!({"error": message, "status": status}));
        assert_eq!(api.call(method, path, body).await, expected, "{method} {path} {body}");
    }
    let (status, answer) = api.call("POST", "proxies", "{").await;
    assert!(
        status == 400 && answer["error"].as_str().is_some_and(|e| e.starts_with("bad request"))
    );
}

#[tokio::test]
async fn bodies_are_read_as_go_reads_them() {
    let mut api = Api::new();
    api.create_db().await;
    let toxic = r#"{"nAmE": "t", "tYPE": "latency"}"#;
    assert_eq!(api.call("POST", "proxies/db/toxics", toxic).await.0, 200);
    // Each change starts from the result of the one before. `None` stands for status 400.
    for (body, latency_and_jitter) in [
        (r#"{"aTTributes": {"LATENCY": 1}}"#, Some((1, 0))),
        (r#"{"attributes": {"latency": 9, "Latency": 2}}"#, Some((2, 0))),
        (r#"{"attributes": {"latency": 3, "latency": null}}"#, Some((3, 0))),
        (r#"{"attributes": {"latency": 4}, "Attributeſ": {"jitter": 5}}"#, Some((4, 5))),
        (r#"{"attributes": null, "toxicity": null}"#, Some((4, 5))),
        ("null", Some((4, 5))),
        (r#"{"attributes": {"latency": 6, "rate": "x"}}} and more"#, Some((6, 5))),
        (r#"{"attributes": {"latency": 1.0}}"#, None),
        (r#"{"attributes": {"latency": 1e3}}"#, None),
        (r#"{"attributes": {"latency": "1"}}"#, None),
        ("[]", None),
        ("", None),
    ] {
        let (status, toxic) = api.call("PATCH", "proxies/db/toxics/t", body).await;
        let expected = match latency_and_jitter {
            Some((latency, jitter)) => (200, json!({"latency": latency, "jitter": jitter})),
            None => (400, Value::Null),
        };
        assert_eq!((status, toxic["attributes"].clone()), expected, "{body}");
    }
    let change = r#"{"enabled": true, "eNabled": false, "toxics": {}}"#;
    assert_eq!(api.call("POST", "proxies/db", change).await.1["enabled"], false);
}

#[tokio::test]
async fn populate_keeps_proxies_that_did_not_change() {
    let mut api = Api::new();
    let listen = api.create_db().await;
    api.call("POST", "proxies/db/toxics", r#"{"type": "noop"}"#).await;
    let list = |upstream: &str| {
        json!([
            {"name": "db", "listen": listen, "upstream": upstream},
            {"name": "web", "listen": "127.0.0.1:0", "upstream": "127.0.0.1:9",
             "toxics": [{"type": "latency"}]},
        ])
        .to_string()
    };
    for (upstream, toxics) in [("127.0.0.1:9", 1), ("127.0.0.1:10", 0)] {
        let (status, answer) = api.call("POST", "populate", &list(upstream)).await;
        assert_eq!(status, 201);
        let toxics_of = |place: usize| answer["proxies"][place]["toxics"].as_array().map(Vec::len);
        assert_eq!((toxics_of(0), toxics_of(1)), (Some(toxics), Some(1)), "{answer}");
    }
    let taken = json!([
        {"name": "a", "listen": "127.0.0.1:0", "upstream": "x:1"},
        {"name": "b", "listen": listen, "upstream": "x:1"},
    ]);
    let (status, answer) = api.call("POST", "populate", &taken.to_string()).await;
    assert_eq!((status, answer["status"].as_u64()), (500, Some(500)), "{answer}");
    assert_eq!(answer["proxies"].as_array().map(Vec::len), Some(1), "{answer}");
}

#[tokio::test]
async fn disabled_proxy_keeps_its_address_and_toxics() {
    let mut api = Api::new();
    let listen = api.create_db().await;
    api.call("POST", "proxies/db/toxics", r#"{"type": "noop"}"#).await;
    let (_, proxy) = api.call("POST", "proxies/db", r#"{"enabled": false}"#).await;
    assert_eq!((&proxy["enabled"], &proxy["listen"]), (&json!(false), &json!(listen)));
    assert!(TcpStream::connect(&listen).await.is_err());
    let (_, proxy) = api.call("POST", "proxies/db", r#"{"enabled": true}"#).await;
    assert_eq!((&proxy["enabled"], &proxy["listen"]), (&json!(true), &json!(listen)));
    assert_eq!(proxy["toxics"].as_array().map(Vec::len), Some(1));
    assert!(TcpStream::connect(&listen).await.is_ok());
}

#[tokio::test]
async fn disturbances_end_at_their_maximum_age() {
    let mut api = Api::new();
    api.create_db().await;
    api.call("POST", "proxies/db/toxics", r#"{"type": "noop", "name": "old"}"#).await;
    api.call("POST", "proxies/db/toxics", r#"{"type": "noop", "name": "renewed"}"#).await;
    api.call("POST", "proxies/db", r#"{"enabled": false}"#).await;
    api.call("POST", "proxies/db/toxics/renewed", "{}").await;
    let mut left = Vec::new();
    while let Some(at) = api.0.next_end() {
        assert!(at > tokio::time::Instant::now() + Duration::from_secs(500));
        api.0.end_expired(at).await;
        let (_, proxy) = api.call("GET", "proxies/db", "").await;
        let toxics = proxy["toxics"].as_array().expect("a list");
        let names: Vec<_> = toxics.iter().map(|toxic| toxic["name"].clone()).collect();
        left.push((names, proxy["enabled"] == true));
    }
    let renewed = || vec![json!("renewed")];
    assert_eq!(left, [(renewed(), false), (renewed(), true), (Vec::new(), true)]);
}

#[tokio::test]
async fn disabled_proxy_starts_at_the_maximum_age_although_a_client_failed_to_enable_it() {
    let mut api = Api::new();
    let listen = api.create_db().await;
    api.call("POST", "proxies/db", r#"{"enabled": false}"#).await;
    let other = TcpListener::bind(&listen).await.expect("the port is free");

    let (status, _) = api.call("POST", "proxies/db", r#"{"enabled": true}"#).await;
    drop(other);
    api.0.end_expired(api.0.next_end().expect("the disturbance still has an end")).await;

    assert_eq!(status, 500);
    assert_eq!(api.call("GET", "proxies/db", "").await.1["enabled"], true);
}

#[tokio::test]
async fn metrics_count_bytes_of_open_connections() {
    let mut api = Api::new();
    let server = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let upstream = server.local_addr().expect("an address");
    let body = json!({"name": "a\"b", "listen": "127.0.0.1:0", "upstream": upstream});
    let (_, proxy) = api.call("POST", "proxies", &body.to_string()).await;
    let listen = proxy["listen"].as_str().expect("an address");
    let mut client = TcpStream::connect(listen).await.expect("connects");
    let (mut upstream_side, _) = server.accept().await.expect("a connection");
    tokio::io::AsyncWriteExt::write_all(&mut upstream_side, b"hello").await.expect("writes");
    client.read_exact(&mut [0; 5]).await.expect("reads");

    let (_, text) = api.call("GET", "metrics", "").await;
    let expected = format!(
        "toxiproxy_proxy_sent_bytes_total{{direction=\"downstream\",listener=\"{listen}\",\
         proxy=\"a\\\"b\",upstream=\"{upstream}\"}} 5"
    );
    assert!(text.as_str().is_some_and(|t| t.lines().any(|l| l == expected)), "{text}");
}

#[test]
fn browsers_are_refused() {
    for (name, value, is_refused) in [
        ("user-agent", "Mozilla/5.0 (X11)", true),
        ("origin", "http://evil.example", true),
        ("user-agent", "toxiproxy-cli", false),
    ] {
        let headers = HeaderMap::from_iter([(
            name.parse::<header::HeaderName>().expect("a name"),
            value.parse().expect("a value"),
        )]);
        assert_eq!(refuse_browsers(&headers).is_err(), is_refused, "{name}: {value}");
    }
}

#[tokio::test]
async fn file_is_read_as_toxiproxy_reads_it_or_as_yaml() {
    let json = r#"[{"Name": "db", "UPSTREAM": "127.0.0.1:9", "Enabled": false, "note": 1, "note": 2,
        "Toxics": [{"Type": "latency", "Attributes": {"Latency": 70}}]}]"#;
    let yaml = "name: db\nupstream: 127.0.0.1:9\nenabled: no\n\
        toxics: {type: latency, attributes: {latency: 70}}";
    for text in [json, yaml] {
        let mut proxies = Proxies::new(1, Duration::from_secs(600));

        assert_eq!(proxies.populate(text).await, Ok(1), "{text}");

        let (_, proxy) = Api(proxies.0).call("GET", "proxies/db", "").await;
        assert_eq!(proxy["enabled"], false, "{text}");
        assert_eq!(proxy["toxics"][0]["attributes"]["latency"], 70, "{text}");
    }
}

#[test]
fn keys_without_an_effect_are_named() {
    let text = r#"{"enable": false, "toxics": [{"type": "timeout", "attributes": {"after": 5}}]}"#;
    let input: ProxyInput = serde_json::from_str(text).expect("a proxy");

    assert_eq!(
        input.ignored_keys(),
        [
            r#""enable" is ignored (expected name, listen, upstream, enabled, toxics)"#,
            r#""after" is ignored (expected the attributes of timeout: timeout)"#
        ]
    );
}
