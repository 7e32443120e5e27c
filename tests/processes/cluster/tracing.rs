//! Traces of Probity's own work across real processes: a change, a discovery, a notification and a
//! fault.

use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::harness::collector::Collector;
use crate::harness::{
    Client, Cluster, Recorder, Response, Server, answers_text, free_ports, quick_slo, wait_for,
};

#[test]
fn change_is_one_trace_from_the_command_to_the_apply() {
    let dir = tempfile::tempdir().expect("a directory");
    let collector = Collector::start();
    let cluster =
        Cluster::builder(dir.path()).members(3).environment(collector.environment()).start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let leader = cluster.leader();
    let follower = (0..3).find(|i| *i != leader).expect("a follower");
    let file = dir.path().join("receiver.yaml");
    let text = "apiVersion: probity/v1\nkind: Receiver\nmetadata: {name: team}\nspec: {webhook: \
        {url: \"http://127.0.0.1:9/\"}}\n";
    std::fs::write(&file, text).expect("a file");
    let client = Client { server: cluster.address(follower), tls_dir: None };

    let mut apply = client.command(&["apply", "-f", file.to_str().expect("a path")]);
    let applied = apply.envs(collector.environment()).output().expect("it runs");

    assert!(applied.status.success(), "{applied:?}");
    let leader = format!("c{}", leader + 1);
    let request =
        format!("command:probity/c{}:Operator/Apply/{leader}:Operator/Apply", follower + 1);
    let parts =
        ["parse", "review", "review/judge", "review/commit", "review/commit/apply", "answer"];
    let path = |parts: &str| {
        let parts = parts.split('/').map(|part| format!("/{leader}:{part}"));
        format!("{request}{}", parts.collect::<String>())
    };
    collector.wait_for_paths("probity", &parts.map(path));
}

/// Starts the demo shop (`probity shop`) and a prober. The prober has a fault proxy in front of the
/// shop. Returns both processes, and the port of the proxy.
fn start_prober(dir: &Path, cluster: &Cluster) -> (Vec<Server>, u16) {
    let ports = free_ports(4);
    let address = |i: usize| format!("127.0.0.1:{}", ports[i]);
    let shop = Server::start(
        &["shop", "--http", &address(0), "--tcp", &address(1), "--dns", &address(2)],
        &dir.join("shop.log"),
    );
    let config = format!(
        "faults: {{allow: [proxy.reset]}}\n\
         proxies: [{{name: shop, listen: {:?}, upstream: {:?}}}]",
        address(3),
        address(0)
    );
    let prober = cluster.prober("p1", &config);
    (vec![shop, prober], ports[3])
}

#[test]
fn discovery_is_a_trace() {
    let dir = tempfile::tempdir().expect("a directory");
    let collector = Collector::start();
    let cluster = Cluster::builder(dir.path()).environment(collector.environment()).start();
    let targets = format!("{{httpSD: {{url: \"http://{}/targets\"}}}}", collector.address);

    cluster.client.apply(
        dir.path(),
        &format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: tills}}\n\
             spec: {{targets: {targets}, tcp: {{address: $(target.address)}}}}\n"
        ),
    );

    // The answer has no targets, and the error is committed.
    let parts = ["query the source", "commit"].map(|part| format!("c1:discovery/c1:{part}"));
    collector.wait_for_paths("discovery", &parts);
}

#[test]
fn fault_and_its_notification_are_traces() {
    let dir = tempfile::tempdir().expect("a directory");
    let collector = Collector::start();
    let cluster = Cluster::builder(dir.path())
        .environment(collector.environment())
        .config("traceUrl: 'https://traces.test/?a_b&id={traceId}'")
        .start();
    let (_servers, proxy) = start_prober(dir.path(), &cluster);
    let resources = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: shop}}\n\
         spec: {{interval: 500ms, timeout: 400ms, target: \"http://127.0.0.1:{proxy}\", \
         http: {{}}}}\n---\n\
         apiVersion: probity/v1\nkind: Scenario\nmetadata: {{name: outage}}\nspec:\n  \
         maxDuration: 2m\n  \
         targets: {{proxy: {{max: 1}}}}\n  steadyState: [{{probe: shop, verdict: up}}]\n  \
         steps: [{{name: cut, fault: proxy.reset, target: proxy, with: {{proxy: shop}}, for: 15s, \
         undo: automatic}}]\n  \
         expect: [{{probe: shop, verdict: down, within: 14s}}]\n---\n\
         apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: pager}}\n\
         spec: {{webhook: {{url: \"http://{}/pager\"}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: pages}}\n\
         spec: {{match: {{severity: page}}, receivers: [pager]}}\n---\n{}",
        collector.address,
        quick_slo("default", "shop", "shop"),
    );
    cluster.client.apply(dir.path(), &resources);
    cluster.client.wait_json("the steady state", &["get", "probe", "shop"], |probe| {
        probe["status"]["verdict"] == "up"
    });

    let said = cluster.client.run(&["gameday", "run", "outage", "--yes"]);

    assert_eq!(said.code, 0, "{said:?}");
    collector.wait_for_paths("notification", &["c1:notification/c1:attempt".to_owned()]);
    let errors: Vec<String> = collector
        .spans()
        .into_iter()
        .filter(|(_, span)| span.name == "attempt")
        .map(|(_, span)| span.status.unwrap_or_default().message)
        .collect();
    assert_eq!(errors[..2], ["the receiver returned 503 Service Unavailable", ""], "{errors:?}");
    let order = "c1:gameday outage-1/c1:order a fault/p1:start a fault/p1:engine";
    collector.wait_for_paths("gameday outage-1", &[order.to_owned()]);
    assert_trace_explains_the_game_day(&collector);
    assert_reports_link_to_the_trace(&cluster, &said.out);
}

fn assert_trace_explains_the_game_day(collector: &Collector) {
    let parts = [
        "fault proxy.reset on p1",
        "injected proxy.reset on p1",
        "down shop",
        "expect shop: detected after injection",
        "bad run shop",
    ];
    let paths = parts.map(|part| format!("c1:gameday outage-1/c1:{part}"));
    collector.wait_for_paths("gameday outage-1", &paths);
    let spans = || collector.spans().into_iter().map(|(_, span)| span);
    let link = spans().find(|span| span.name == "bad run shop").expect("a span").links.remove(0);
    let run = wait_for("the linked run", || {
        spans().find(|span| (&span.trace_id, &span.span_id) == (&link.trace_id, &link.span_id))
    });
    assert_eq!(run.name, "GET default/shop");
    assert_eq!(run.status.map(|status| status.code), Some(2), "the run is bad");
}

/// `followed` is the output of `gameday run`.
fn assert_reports_link_to_the_trace(cluster: &Cluster, followed: &str) {
    let day = cluster.client.json(&["gameday", "report", "outage-1"]).expect("the report");
    let id = day["status"]["traceId"].as_str().expect("an id");
    let link = format!("https://traces.test/?a_b&id={id}");
    let report = |form| cluster.client.run(&["gameday", "report", "outage-1", "-o", form]).out;
    let page = answers_text(cluster.http(0).port(), "/gamedays/outage-1").expect("the page");
    for (text, part) in [
        (followed.to_owned(), format!("trace   {link}\n")),
        (report("table"), format!(" {link}\n")),
        (report("markdown"), format!("- trace: <{link}>\n")),
        (page, format!("href=\"{}\"", link.replace('&', "&amp;"))),
    ] {
        assert!(text.contains(&part), "{part} is not in {text}");
    }
}

/// Starts a server that only answers the TLS handshake of an OTLP exporter. Returns its address,
/// and the number of clients that trusted its certificate.
fn start_tls_server(certificate: &Path) -> (SocketAddr, Arc<AtomicUsize>) {
    let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).expect("a certificate");
    std::fs::write(certificate, own.cert.pem()).expect("a file");
    let key = rustls::pki_types::PrivateKeyDer::try_from(own.signing_key.serialize_der());
    let provider = Arc::new(probity_rpc::crypto::provider());
    let mut config = rustls::ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("versions")
        .with_no_client_auth()
        .with_single_cert(vec![own.cert.der().clone()], key.expect("a key"))
        .expect("a valid certificate");
    config.alpn_protocols = vec![b"h2".to_vec()];
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    let trusted = Arc::new(AtomicUsize::new(0));
    let count = trusted.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut tls = rustls::ServerConnection::new(config.clone()).expect("a connection");
            while tls.is_handshaking() && tls.complete_io(&mut stream).is_ok() {}
            if !tls.is_handshaking() {
                count.fetch_add(1, Ordering::SeqCst);
            }
        }
    });
    (address, trusted)
}

#[test]
fn environment_decides_who_gets_the_traces() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    let certificate = dir.path().join("ca.pem");
    let (address, trusted) = start_tls_server(&certificate);
    let file = dir.path().join("receiver.yaml");
    let certificate = certificate.to_str().expect("a path");
    let cases: [(&[(&str, &str)], bool); 5] = [
        (&[("OTEL_EXPORTER_OTLP_CERTIFICATE", certificate)], true),
        // The authorities of the host.
        (&[("SSL_CERT_FILE", certificate)], true),
        (&[], false),
        (&[("OTEL_EXPORTER_OTLP_CERTIFICATE", certificate), ("OTEL_SDK_DISABLED", "true")], false),
        (
            &[("OTEL_EXPORTER_OTLP_CERTIFICATE", certificate), ("OTEL_TRACES_EXPORTER", "none")],
            false,
        ),
    ];
    for (i, (environment, is_trusted)) in cases.into_iter().enumerate() {
        let text = format!(
            "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: r{i}}}\nspec: {{webhook: \
             {{url: \"http://127.0.0.1:9/\"}}}}\n"
        );
        std::fs::write(&file, text).expect("a file");
        let before = trusted.load(Ordering::SeqCst);

        let mut apply = cluster.client.command(&["apply", "-f", file.to_str().expect("a path")]);
        apply.env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("https://{address}"));
        let applied = apply.envs(environment.iter().copied()).output().expect("it runs");

        assert!(applied.status.success(), "{applied:?}");
        let found = trusted.load(Ordering::SeqCst) > before;
        assert_eq!(found, is_trusted, "{environment:?} {applied:?}");
    }
}

/// Whether a server's `/metrics` has this series with a value above 0.
fn has_counted(port: u16, series: &str) -> Option<()> {
    let text = answers_text(port, "/metrics")?;
    let value = text.lines().find_map(|line| line.strip_prefix(series))?;
    (value != " 0").then_some(())
}

#[test]
fn dropped_spans_of_each_process_show_in_its_metrics_and_in_the_status() {
    let dir = tempfile::tempdir().expect("a directory");
    let away = Recorder::answering(|_| Response::new(503, ""));
    let endpoint = format!("http://{}/v1/traces", away.address);
    let environment = [
        ("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", endpoint.as_str()),
        ("OTEL_BSP_MAX_QUEUE_SIZE", "2"),
    ];
    let environment = environment.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let cluster = Cluster::builder(dir.path()).members(3).environment(environment.into()).start();
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    let port = free_ports(1)[0];
    let _prober = cluster.prober("p1", &format!("listen: {{http: '127.0.0.1:{port}'}}"));
    let probe = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: shop}}\n\
         spec: {{interval: 1s, target: \"http://{}/\"}}\n",
        away.address
    );

    // A follower has one span for each request that it forwards.
    for member in [0, 1, 2].repeat(4) {
        Client { server: cluster.address(member), tls_dir: None }.apply(dir.path(), &probe);
    }

    let labels = r#"{prober="p1",trace="failed",reason="queue_full"}"#;
    let series = format!("probity_prober_dropped_spans_total{labels}");
    wait_for("the prober's metric", || has_counted(port, &series));
    let series = r#"probity_dropped_spans_total{trace="other",reason="queue_full"}"#;
    wait_for("the member's metric", || has_counted(cluster.http(0).port(), series));
    cluster.client.wait_json("drops of all processes", &["status"], |status| {
        let exports = status["spanExports"].as_array().into_iter().flatten();
        exports.filter(|export| export["dropped"].as_u64() > Some(0)).count() == 4
    });
}
