//! Tests of the exporter's web pages, its error responses, and the loading of its configuration.

use super::exporter::{assert_lines, start_exporter, start_exporter_with, start_shop};

#[tokio::test]
async fn invalid_requests_get_an_error_status() {
    let served = start_exporter().await;
    for (path, headers, status) in [
        ("/probe?module=nope&target=x", "", 400),
        ("/probe?module=http_2xx", "", 400),
        ("/probe?module=host&target=x&hostname=b.example", "", 400),
        ("/probe?module=http_2xx&target=x", "x-prometheus-scrape-timeout-seconds: soon\r\n", 500),
        ("/logs", "", 400),
        ("/logs?id=x", "", 400),
        ("/logs?id=7&target=x", "", 400),
        ("/logs?target=x", "", 404),
        ("/probe?module=host&module=nope", "", 400),
        ("/logs?id=7", "", 404),
        ("/-/reload", "", 405),
        ("/-/healthy", "", 200),
    ] {
        assert_eq!(served.request("GET", path, headers).await.0, status, "{path}");
    }
    let (_, metrics) = served.request("GET", "/metrics", "").await;
    assert_lines(
        &metrics,
        &["blackbox_module_unknown_total 1", "blackbox_exporter_config_last_reload_successful 1"],
    );
}

#[tokio::test]
async fn pages_show_probes_and_configuration_without_secrets() {
    let (served, shop) = (start_exporter().await, start_shop().await);
    let (_, report) =
        served.request("GET", &format!("/probe?module=post&target={shop}&debug=true"), "").await;
    for part in [
        "Logs for the probe:",
        "Metrics that would have been returned:",
        "probe_success 1",
        "Module configuration:",
        "prober: http",
        "<secret>",
    ] {
        assert!(report.contains(part), "{part} is not in\n{report}");
    }
    assert!(!report.contains("hush"), "the report contains a secret:\n{report}");
    let (_, by_id) = served.request("GET", "/logs?id=0", "").await;
    assert_eq!(by_id, report);
    assert_eq!(
        served.request("GET", &format!("/logs?module=post&target={shop}"), "").await.1,
        report
    );
    let (_, page) = served.request("GET", "/", "").await;
    assert!(page.contains("<td>post</td>") && page.contains("logs?id=0"), "{page}");
    let (_, config) = served.request("GET", "/config", "").await;
    assert!(config.contains("fail_if_body_matches_regexp") && !config.contains("hush"), "{config}");
}

#[tokio::test]
async fn invalid_configuration_is_not_loaded() {
    let (served, shop) = (start_exporter().await, start_shop().await.to_string());
    std::fs::write(&served.config, "modules: {other: {prober: http, nonsense: 1}}")
        .expect("it can be written");
    let (status, why) = served.request("POST", "/-/reload", "").await;
    assert_eq!(status, 500);
    assert!(why.contains("blackbox.yml:1:33: modules.other.nonsense: unknown key"), "{why}");
    assert_lines(&served.probe("http_2xx", &shop).await, &["probe_success 1"]);
    assert_lines(
        &served.request("GET", "/metrics", "").await.1,
        &["blackbox_exporter_config_last_reload_successful 0"],
    );
    std::fs::write(&served.config, "modules: {other: {prober: http}}").expect("it can be written");
    assert_eq!(served.request("POST", "/-/reload", "").await.0, 200);
    assert_lines(&served.probe("other", &shop).await, &["probe_success 1"]);
    assert_eq!(served.request("GET", "/probe?module=http_2xx&target=x", "").await.0, 400);
}

#[tokio::test]
#[cfg_attr(not(feature = "cel"), ignore = "needs the feature cel")]
async fn module_that_cannot_run_fails_alone_and_says_why() {
    let text = "modules:\n  fine: {prober: http}\n  \
        late: {prober: http, http: {fail_if_body_json_matches_cel: duration(body.t) == null}}\n";
    let (served, shop) = (start_exporter_with(text).await, start_shop().await.to_string());
    assert_lines(&served.probe("fine", &shop).await, &["probe_success 1"]);
    let report = served.probe("late&debug=true", &shop).await;
    assert_lines(&report, &["probe_success 0"]);
    let why = "3:62: modules.late.http.fail_if_body_json_matches_cel: the CEL function duration";
    assert!(report.contains(why), "{report}");

    std::fs::write(&served.config, text.replace("duration(body.t)", "bdy")).expect("a file");
    let (status, why) = served.request("POST", "/-/reload", "").await;
    assert!(status == 500 && why.contains("unknown CEL variable \"bdy\""), "{status} {why}");
}
