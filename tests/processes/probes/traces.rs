//! The traces of runs: what a target is told to record, what the collector gets, and which trace a
//! page links to.

use std::convert::Infallible;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc;

use hyper_util::rt::{TokioExecutor, TokioIo};
use opentelemetry_proto::tonic::trace::v1::Span;
use probity_otel::SpanIds;

use crate::harness::collector::Collector;
use crate::harness::{
    Cluster, PATIENCE, Recorder, Response, Server, answers_text, free_ports, wait_for,
};

const SAMPLER: &str = "OTEL_TRACES_SAMPLER";

fn probe(name: &str, spec: &str) -> String {
    format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n\
         spec: {{interval: 500ms, timeout: 450ms, {spec}}}\n---\n"
    )
}

/// Starts a coordinator with these lines of configuration, and without sampled good runs.
fn start(dir: &Path, collector: &Collector, config: &str) -> Cluster {
    let builder = Cluster::builder(dir).environment(collector.environment());
    builder.config("traceGoodRuns: 0%").config(config).start()
}

/// Starts a target whose status follows from the number of the request.
fn start_target(status: fn(usize) -> u16) -> Recorder {
    let count = AtomicUsize::new(0);
    Recorder::answering(move |_| Response::new(status(count.fetch_add(1, Ordering::SeqCst)), ""))
}

/// The span of each request to a target, and whether it was sampled.
fn parents(target: &Recorder) -> Vec<(SpanIds, bool)> {
    let parse = |header: &str| SpanIds::parse(header).expect("a traceparent");
    target.requests().iter().map(|request| parse(request.header("traceparent"))).collect()
}

fn wait_for_parents(target: &Recorder, count: usize) -> Vec<(SpanIds, bool)> {
    wait_for("requests", || Some(parents(target)).filter(|all| all.len() >= count))
}

/// Waits for the span with these ids, and returns all spans of its trace. That span is the last.
fn wait_for_trace(collector: &Collector, ids: SpanIds) -> Vec<Span> {
    wait_for("the span of a run", || {
        let spans = collector.spans().into_iter().map(|(_, span)| span);
        let spans: Vec<Span> = spans.filter(|s| s.trace_id == ids.trace.to_be_bytes()).collect();
        (spans.last()?.span_id == ids.span.to_be_bytes()).then_some(spans)
    })
}

#[test]
fn page_and_closed_incident_link_to_a_sampled_bad_run() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let links = "externalUrl: http://127.0.0.1\ntraceUrl: 'https://traces.test/{traceId}'";
    let cluster = start(dir.path(), &collector, links);
    let _prober = cluster.prober("p1", "");
    let (target, hook) = (start_target(|_| 500), Recorder::start());
    let template = r#"{"status": "{{ status }}", "url": "{{ url }}", "trace": "{{ trace_url }}"}"#;
    let pager = format!(
        "apiVersion: probity/v1\nkind: Receiver\nmetadata: {{name: hook}}\n\
         spec: {{webhook: {{url: 'http://{}/', body: {{template: '{template}'}}}}}}\n---\n\
         apiVersion: probity/v1\nkind: Route\nmetadata: {{name: all}}\nspec: {{receivers: [hook]}}",
        hook.address
    );
    let cart = format!("target: 'http://{}/', alerts: [{{downFor: 2s}}]", target.address);

    cluster.client.apply(dir.path(), &(probe("cart", &cart) + &pager));

    let page = wait_for("a page", || hook.bodies().first().cloned());
    let link = page["trace"].as_str().expect("a link");
    let linked = parents(&target).into_iter().find(|(ids, _)| link.ends_with(&ids.trace_id()));
    let (ids, is_sampled) = linked.expect("a run of the target");
    assert!(is_sampled, "{link}");
    let spans = wait_for_trace(&collector, ids);
    let failed = spans.iter().filter(|span| span.status.as_ref().is_some_and(|s| s.code == 2));
    let failed: Vec<&str> = failed.map(|span| span.name.as_str()).collect();
    assert_eq!(failed, ["first_byte", "GET default/cart"]);

    let deleted = cluster.client.run(&["delete", "probe", "cart"]);
    assert_eq!(deleted.code, 0, "{deleted:?}");
    wait_for("the resolve", || hook.bodies().into_iter().find(|b| b["status"] == "resolved"));
    let path = page["url"].as_str().expect("a link").trim_start_matches("http://127.0.0.1");
    let html = answers_text(cluster.http(0).port(), path).expect("the page");
    assert!(html.contains(&format!("href=\"{link}\">Trace</a>")), "{html}");
}

#[test]
fn check_that_fails_a_third_of_its_runs_is_sampled_and_exported() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let cluster = start(dir.path(), &collector, "");
    let _prober = cluster.prober("p1", "");
    let target = start_target(|n| if n.is_multiple_of(3) { 500 } else { 200 });
    let spec = format!("target: 'http://{}/', secondLook: none", target.address);

    cluster.client.apply(dir.path(), &probe("cart", &spec));

    let parents = wait_for_parents(&target, 10);
    assert!(!parents[0].1, "no run has failed before the first one");
    // On a busy host, the first bad runs can count as missed.
    for (ids, is_sampled) in &parents[7..10] {
        assert!(is_sampled, "{parents:?}");
        wait_for_trace(&collector, *ids);
    }
}

#[test]
fn retry_is_sampled_and_its_good_run_is_exported() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let cluster = start(dir.path(), &collector, "");
    let _prober = cluster.prober("p1", "");
    let target = start_target(|n| if n == 0 { 500 } else { 200 });
    let cart = probe("cart", &format!("target: 'http://{}/', retries: 1", target.address));

    cluster.client.apply(dir.path(), &cart.replace("500ms, timeout: 450ms", "5s, timeout: 4s"));

    let parents = wait_for_parents(&target, 2);
    assert_eq!([parents[0].1, parents[1].1], [false, true]);
    wait_for_trace(&collector, parents[1].0);
}

#[test]
fn changed_share_reaches_a_running_prober() {
    let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
    let mut cluster = start(dir.path(), &collector, "");
    let _prober = cluster.prober("p1", "");
    let target = Recorder::start();
    cluster
        .client
        .apply(dir.path(), &probe("cart", &format!("target: 'http://{}/'", target.address)));
    assert!(!wait_for_parents(&target, 1)[0].1);

    cluster.server(0).stop();
    let config = std::fs::read_to_string(cluster.config(0)).expect("the file");
    std::fs::write(cluster.config(0), config.replace("Runs: 0%", "Runs: 100%")).expect("a file");
    cluster.run(0);

    // A single late run would make only 20 runs sampled.
    wait_for("sampled runs", || {
        (parents(&target).iter().filter(|(_, is_sampled)| *is_sampled).count() > 21).then_some(())
    });
}

/// Starts `probity blackbox`. Returns a function that probes a URL.
fn start_blackbox(dir: &Path, environment: &[(String, String)]) -> (Server, impl Fn(&str) + use<>) {
    let (file, port) = (dir.join("blackbox.yml"), free_ports(1)[0]);
    std::fs::write(&file, "modules: {web: {prober: http}}").expect("a file");
    let config = format!("--config.file={}", file.display());
    let listen = format!("--web.listen-address=127.0.0.1:{port}");
    let server = Server::start_with(&["blackbox", &config, &listen], environment, &dir.join("log"));
    let ask = move |url: &str| {
        let path = format!("/probe?module=web&target={url}");
        wait_for("the exporter", || answers_text(port, &path));
    };
    (server, ask)
}

#[test]
fn blackbox_samples_the_target_that_fails_and_follows_the_sampler() {
    for (sampler, expected, has_warning) in [
        ("", [false, false, true], false),
        ("always_on", [true, true, true], false),
        ("xray", [false, false, true], true),
    ] {
        let (dir, collector) = (tempfile::tempdir().expect("a directory"), Collector::start());
        let mut environment = collector.environment();
        environment.push((SAMPLER.to_owned(), sampler.to_owned()));
        let (server, ask) = start_blackbox(dir.path(), &environment);
        let target = start_target(|_| 500);

        for path in ["a", "b", "a"] {
            ask(&format!("http://{}/{path}", target.address));
        }

        let sampled: Vec<bool> = parents(&target).iter().map(|(_, sampled)| *sampled).collect();
        assert_eq!(sampled, expected, "{sampler}");
        server.wait_for_line("blackbox exporter started");
        let log = server.log();
        assert_eq!(log.contains("ignoring the OpenTelemetry sampler"), has_warning, "{log}");
    }
}

#[test]
fn blackbox_without_an_exporter_sends_no_traceparent() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_server, ask) = start_blackbox(dir.path(), &[]);
    let target = Recorder::start();

    ask(&format!("http://{}/", target.address));

    assert!(!target.requests()[0].headers.contains_key("traceparent"));
}

/// Starts an HTTP/2 server, which reports for each request whether it has a `traceparent`.
fn start_grpc_target() -> (SocketAddr, mpsc::Receiver<bool>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("its address");
    let (found, all_found) = mpsc::channel();
    std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        let service = hyper::service::service_fn(move |request: http::Request<_>| {
            let _ = found.send(request.headers().contains_key("traceparent"));
            async { Ok::<_, Infallible>(http::Response::new(String::new())) }
        });
        for stream in listener.incoming().flatten() {
            stream.set_nonblocking(true).expect("a socket");
            runtime.block_on(async {
                let stream = TokioIo::new(tokio::net::TcpStream::from_std(stream).expect("tokio"));
                let server = hyper::server::conn::http2::Builder::new(TokioExecutor::new());
                let _ = server.serve_connection(stream, service.clone()).await;
            });
        }
    });
    (address, all_found)
}

#[test]
fn only_a_prober_with_an_exporter_sends_traceparent() {
    for environment in [Vec::new(), Collector::start().environment()] {
        let (dir, exports) = (tempfile::tempdir().expect("a directory"), !environment.is_empty());
        let cluster = Cluster::builder(dir.path()).environment(environment).start();
        let _prober = cluster.prober("p1", "");
        let (target, (grpc, calls)) = (Recorder::start(), start_grpc_target());
        let probes = [
            probe("web", &format!("target: 'http://{}/web'", target.address)),
            probe("chat", &format!("target: 'ws://{}/chat', websocket: {{}}", target.address)),
            probe("api", &format!("target: '{grpc}', grpc: {{}}")),
        ];

        cluster.client.apply(dir.path(), &probes.concat());

        for path in ["/web", "/chat"] {
            let request = wait_for(path, || target.requests().into_iter().find(|r| r.path == path));
            assert_eq!(request.headers.contains_key("traceparent"), exports, "{path}");
        }
        assert_eq!(calls.recv_timeout(PATIENCE), Ok(exports), "gRPC");
    }
}
