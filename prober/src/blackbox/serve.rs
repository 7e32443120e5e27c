//! Serves the HTTP paths of blackbox_exporter: `/probe`, `/logs`, `/config`, `/-/reload`,
//! `/-/healthy` and the index page.

use std::borrow::Cow;
use std::fmt::Write;
use std::sync::Arc;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::{get, post};
use html_escape::encode_quoted_attribute as escaped;
use probity_resources::blackbox::{Module, Prober};

use super::Exporter;
use super::module::ProbeRequest;
use super::target;

/// The header in which Prometheus sends its scrape time-out.
const TIMEOUT_HEADER: &str = "x-prometheus-scrape-timeout-seconds";
/// The scrape time-out that applies if a request does not have the `TIMEOUT_HEADER` header.
const TIMEOUT_DEFAULT_S: f64 = 120.0;
/// The maximum scrape time-out: one day. A longer one is a mistake, and is reduced to this.
const TIMEOUT_MAX_S: f64 = 86_400.0;
const METRICS_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// The router with all paths, for an exporter with its own server.
pub fn router(exporter: Arc<Exporter>) -> Router {
    let own = exporter.clone();
    probe_router(exporter).route(
        "/metrics",
        get(move || async move { ([(header::CONTENT_TYPE, METRICS_TYPE)], own.own_metrics()) }),
    )
}

/// Returns the exporter's HTTP routes, without `/metrics`. A prober adds these routes to its own
/// HTTP server, which already has `/metrics`.
pub(crate) fn probe_router(exporter: Arc<Exporter>) -> Router {
    Router::new()
        .route("/probe", get(probe).post(probe))
        .route("/logs", get(logs))
        .route("/config", get(config))
        .route("/-/reload", post(reload).put(reload).fallback(only_post))
        .route("/-/healthy", get(|| async { "Healthy" }))
        .route("/", get(index))
        .with_state(exporter)
}

/// The values of query parameters, or empty texts. As in Go, the first of several counts.
fn parameters<'q, const N: usize>(
    query: &'q Option<String>,
    names: [&str; N],
) -> [Cow<'q, str>; N] {
    let mut values = [const { None }; N];
    for (key, value) in url::form_urlencoded::parse(query.as_deref().unwrap_or("").as_bytes()) {
        if let Some(at) = names.iter().position(|name| *name == key) {
            values[at].get_or_insert(value);
        }
    }
    values.map(Option::unwrap_or_default)
}

async fn probe(
    State(exporter): State<Arc<Exporter>>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Response {
    let [name, target, hostname, debug] =
        parameters(&query, ["module", "target", "hostname", "debug"]);
    let (name, hostname) = (if name.is_empty() { "http_2xx" } else { &name }, &*hostname);
    let loaded = exporter.config();
    let Some(module) = loaded.config.modules.get(name) else {
        exporter.count_unknown();
        return (StatusCode::BAD_REQUEST, format!("Unknown module {name:?}\n")).into_response();
    };
    let timeout_us = match timeout_us(
        module,
        headers.get(TIMEOUT_HEADER).map(|v| v.as_bytes()),
        exporter.options.timeout_offset_us,
    ) {
        Ok(timeout_us) => timeout_us,
        Err(message) => return (StatusCode::INTERNAL_SERVER_ERROR, message).into_response(),
    };
    let target = target::decoded(&target);
    if target.is_empty() {
        return (StatusCode::BAD_REQUEST, "Target parameter is missing\n").into_response();
    }
    if let Some(message) = host_conflict(module, hostname) {
        return (StatusCode::BAD_REQUEST, message).into_response();
    }
    let Ok(_running) = exporter.running.try_acquire() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "too many concurrent probes\n").into_response();
    };
    let asked = ProbeRequest { name, module, target: &target, hostname, timeout_us };
    let record = exporter.remember(exporter.probe(&loaded, &asked).await);
    if debug == "true" {
        return ([(header::CONTENT_TYPE, "text/plain")], record.report()).into_response();
    }
    ([(header::CONTENT_TYPE, METRICS_TYPE)], record.metrics.clone()).into_response()
}

/// The time-out of a probe: the scrape time-out in `header` minus `offset_us`, which leaves time to
/// send the response. If the module has a shorter time-out, that one applies.
fn timeout_us(module: &Module, header: Option<&[u8]>, offset_us: u64) -> Result<u64, String> {
    let wrong = |text: &str| {
        format!(
            "Failed to parse timeout from Prometheus header: {text:?} is not a number of seconds\n"
        )
    };
    let seconds = match header {
        None | Some([]) => 0.0,
        Some(bytes) => {
            let text = String::from_utf8_lossy(bytes);
            text.parse::<f64>()
                .ok()
                .filter(|s| s.is_finite() && *s >= 0.0)
                .ok_or_else(|| wrong(&text))?
        }
    };
    let seconds = if seconds == 0.0 { TIMEOUT_DEFAULT_S } else { seconds.min(TIMEOUT_MAX_S) };
    let whole_us = (seconds * 1e6) as u64;
    Ok(match (whole_us.checked_sub(offset_us).filter(|us| *us > 0), module.timeout_us) {
        (Some(scrape), 0) => scrape,
        (Some(scrape), own) => own.min(scrape),
        // The offset leaves no time: use the time-out of the module or of the scrape.
        (None, 0) => whole_us,
        (None, own) => own.min(whole_us),
    })
}

fn host_conflict(module: &Module, hostname: &str) -> Option<String> {
    let Prober::Http(http) = &module.prober else { return None };
    let (_, host) = http.headers.iter().find(|(name, _)| name.eq_ignore_ascii_case("host"))?;
    (!hostname.is_empty() && host != hostname).then(|| {
        format!(
            "Host header defined both in module configuration ({host}) and with \
            URL-parameter 'hostname' ({hostname})\n"
        )
    })
}

async fn logs(State(exporter): State<Arc<Exporter>>, RawQuery(query): RawQuery) -> Response {
    let plain = [(header::CONTENT_TYPE, "text/plain")];
    let not_found = |what: &'static str| (StatusCode::NOT_FOUND, what).into_response();
    let Ok(history) = exporter.history.lock() else { return not_found("no history\n") };
    let [id, target, module] = parameters(&query, ["id", "target", "module"]);
    let found = match (id.parse(), target.is_empty()) {
        (Ok(id), true) if module.is_empty() => history.by_id(id),
        (Err(_), false) => history.newest(&module, &target),
        _ => {
            let expected = "expected the parameter id, or target with an optional module\n";
            return (StatusCode::BAD_REQUEST, expected).into_response();
        }
    };
    drop(history);
    match found {
        Some(record) => (plain, record.report()).into_response(),
        None => not_found("Probe id not found\n"),
    }
}

async fn config(State(exporter): State<Arc<Exporter>>) -> Response {
    let config = exporter.config();
    let modules: serde_json::Map<_, _> = config
        .config
        .modules
        .iter()
        .map(|(name, m)| (name.clone(), serde_json::Value::clone(&m.shown)))
        .collect();
    let text =
        serde_saphyr::to_string(&serde_json::json!({"modules": modules})).unwrap_or_default();
    ([(header::CONTENT_TYPE, "text/plain")], text).into_response()
}

async fn reload(State(exporter): State<Arc<Exporter>>) -> Response {
    match tokio::task::spawn_blocking(move || exporter.reload()).await {
        Ok(Ok(())) => StatusCode::OK.into_response(),
        Ok(Err(message)) => {
            (StatusCode::INTERNAL_SERVER_ERROR, format!("failed to reload config: {message}\n"))
                .into_response()
        }
        Err(e) => (StatusCode::INTERNAL_SERVER_ERROR, e.to_string()).into_response(),
    }
}

async fn only_post() -> Response {
    (StatusCode::METHOD_NOT_ALLOWED, "This endpoint requires a POST request.\n").into_response()
}

async fn index(State(exporter): State<Arc<Exporter>>) -> Html<String> {
    let records = exporter.history.lock().map(|h| h.list()).unwrap_or_default();
    let mut rows = String::new();
    for record in records {
        let result = if record.success { "Success" } else { "<strong>Failure</strong>" };
        let (module, target) = (escaped(&record.module), escaped(&record.target));
        let _ = writeln!(
            rows,
            "<tr><td>{module}</td><td>{target}</td><td>{result}</td><td><a \
             href=\"logs?id={}\">Logs</a></td></tr>",
            record.id
        );
    }
    Html(format!(
        "<!doctype html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <title>Probity as blackbox exporter</title></head><body>\n\
         <h1>Probity as blackbox exporter</h1>\n<p><a href=\"metrics\">Metrics</a></p>\n\
         <p><a href=\"config\">Configuration</a></p>\n\
         <h2>Recent probes</h2>\n<table border=\"1\"><tr><th>Module</th><th>Target</th>\
         <th>Result</th><th>Debug</th></tr>\n{rows}</table>\n</body></html>\n"
    ))
}

/// Serves as the entry point for tests/fuzz. Splits `bytes` into a time-out header and a `/probe`
/// query. Builds one check of each kind from them, but does not run the checks.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    use probity_resources::{SourceFile, blackbox};
    const MODULES: &str = "modules:\n  \
        http_2xx: {prober: http, http: {headers: {Host: a.test}}}\n  plain: {prober: http}\n  \
        tcp: {prober: tcp, tcp: {tls: true}}\n  \
        icmp: {prober: icmp}\n  dns: {prober: dns, dns: {query_name: a.test}}\n  \
        grpc: {prober: grpc, timeout: 5s}\n  unix: {prober: unix}\n  ws: {prober: websocket}\n";
    thread_local! {
        static RIG: (blackbox::Config, tokio::runtime::Runtime) = {
            let file = SourceFile { name: "blackbox.yml".to_owned(), text: MODULES.to_owned() };
            let config = blackbox::parse(&file).expect("modules");
            (config, tokio::runtime::Builder::new_current_thread().build().expect("a runtime"))
        };
    }
    let (header, query) = bytes
        .iter()
        .position(|b| *b == b'\n')
        .map_or((&b""[..], bytes), |at| (&bytes[..at], &bytes[at + 1..]));
    let query = Some(String::from_utf8_lossy(query).into_owned());
    let [target, hostname] = parameters(&query, ["target", "hostname"]);
    let (target, hostname) = (target::decoded(&target), &*hostname);
    let secrets = crate::secrets::Secrets::new(None, false, std::collections::BTreeMap::new());
    RIG.with(|(config, runtime)| {
        for (name, module) in &config.modules {
            let _ = host_conflict(module, hostname);
            let Ok(timeout_us) = timeout_us(module, Some(header), 500_000) else { continue };
            let asked = ProbeRequest { name, module, target: &target, hostname, timeout_us };
            let _ = runtime.block_on(super::module::build_check(&secrets, &asked));
        }
    });
    assert!(!escaped(&target).contains(['<', '>', '"', '\'']), "the target is not escaped");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_that_of_the_scrape_or_the_module() {
        let module = |timeout_us| Module {
            timeout_us,
            prober: Prober::Tcp(Box::default()),
            shown: Arc::default(),
            place: Default::default(),
            problems: Vec::new(),
        };
        for (own, header, offset_us, us) in [
            (0, None, 500_000, 119_500_000),
            (0, Some("10"), 500_000, 9_500_000),
            (5_000_000, Some("10"), 500_000, 5_000_000),
            (15_000_000, Some("10.5"), 500_000, 10_000_000),
            (0, Some(""), 0, 120_000_000),
            (0, Some("0"), 0, 120_000_000),
            (0, Some("0.3"), 500_000, 300_000),
            (5_000_000, Some("0.3"), 500_000, 300_000),
        ] {
            assert_eq!(
                timeout_us(&module(own), header.map(str::as_bytes), offset_us),
                Ok(us),
                "{own} {header:?}"
            );
        }
        for wrong in ["x", "-1", "NaN", "inf"] {
            assert!(timeout_us(&module(0), Some(wrong.as_bytes()), 0).is_err(), "{wrong}");
        }
    }
}
