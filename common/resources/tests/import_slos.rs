//! Tests of the import of Sloth's and Pyrra's SLOs.

use probity_resources::SourceFile;
use probity_resources::import::{Imported, data_source_url, pyrra, sloth};
use serde_json::{Value, json};

const SLOTH: &str = include_str!("imports/sloth.yaml");
const PYRRA: &str = include_str!("imports/pyrra.yaml");
const DAY_US: u64 = 86_400_000_000;

fn files(text: &str) -> [SourceFile; 1] {
    [SourceFile { name: "a.yaml".to_owned(), text: text.to_owned() }]
}

fn from_sloth(text: &str, days: u64) -> Imported {
    let options = sloth::Options { prometheus: None, period_us: days * DAY_US };
    sloth::import(&files(text), options).expect("YAML")
}

fn from_pyrra(text: &str) -> Imported {
    pyrra::import(&files(text), Some("http://127.0.0.1:9090")).expect("YAML")
}

fn first<'i>(imported: &'i Imported, kind: &str) -> &'i Value {
    let found = imported.documents.iter().find(|document| document["kind"] == kind);
    found.unwrap_or_else(|| panic!("no {kind}: {:#?}", imported.notes))
}

/// Each rule as `name severity rate long short for`.
fn rules(imported: &Imported) -> Vec<String> {
    let all = first(imported, "BurnRatePolicy")["spec"]["rules"].as_array().expect("a list");
    let line = |rule: &Value| {
        let keys = ["name", "severity", "burnRate", "long", "short", "for"];
        let values = keys.iter().filter_map(|key| rule.get(key));
        values.map(Value::to_string).collect::<Vec<_>>().join(" ").replace('"', "")
    };
    all.iter().map(line).collect()
}

fn ratio(slo: &Value) -> &Value {
    &slo["spec"]["indicator"]["spec"]["ratioMetric"]
}

fn query<'v>(slo: &'v Value, key: &str) -> &'v Value {
    &ratio(slo)[key]["metricSource"]["spec"]["query"]
}

#[track_caller]
pub(crate) fn assert_noted(imported: &Imported, note: &str) {
    assert!(imported.notes.iter().any(|n| n.contains(note)), "{note}: {:#?}", imported.notes);
}

#[test]
fn sloth_keeps_queries_labels_and_annotations() {
    let imported = from_sloth(SLOTH, 30);

    let slo = first(&imported, "SLO");
    assert_eq!((imported.converted, imported.left_out), (2, 0));
    assert_eq!(slo["metadata"]["name"], "shop-checkout-requests");
    assert_eq!(
        slo["metadata"]["labels"],
        json!({"team": "payments", "tier": "1", "sloth_id": "shop-Checkout_Requests",
            "sloth_service": "shop", "sloth_slo": "Checkout_Requests"})
    );
    assert_eq!(slo["spec"]["objectives"], json!([{"target": 0.999}]));
    assert_eq!(ratio(slo)["counter"], false);
    assert_eq!(query(slo, "bad"), r#"sum(rate(orders_total{code=~"5.."}[{{.window}}]))"#);
    let ticket = &first(&imported, "BurnRatePolicy")["spec"]["rules"][3];
    assert_eq!(
        ticket["labels"],
        json!({"area": "orders", "exported_alertname": "CheckoutFails", "sloth_severity": "ticket"})
    );
    let annotations = json!({"board": "orders", "summary": "shop of payments fails"});
    assert_eq!(ticket["annotations"], annotations);
    assert_noted(&imported, "a.yaml:5:5: not kept: the annotation rate");
    assert_noted(&imported, "--prometheus");
}

#[test]
fn sloth_slo_without_alerts_has_no_policy() {
    let imported = from_sloth(SLOTH, 30);

    let [_, _, slo] = imported.documents.as_slice() else { panic!("{imported:#?}") };
    assert_eq!(slo["spec"]["alertPolicies"], json!([]));
    assert_eq!(ratio(slo)["rawType"], "failure");
    assert_eq!(query(slo, "raw"), "avg(avg_over_time(stock_is_stale[{{.window}}]))");
}

#[test]
fn sloth_rules_spend_the_same_shares_of_each_period() {
    let pair = |percent, long, short| {
        format!("{{errorBudgetPercent: {percent}, longWindow: {long}, shortWindow: {short}}}")
    };
    let week = format!(
        "{SLOTH}---\nkind: AlertWindows\nspec: {{sloPeriod: 7d, page: {{quick: {}, slow: {}}}, \
         ticket: {{quick: {}, slow: {}}}}}",
        pair(10, "1h", "5m"),
        pair(25, "6h", "30m"),
        pair(30, "1d", "2h"),
        pair(50, "2d", "4h")
    );
    for (days, rates, last) in [
        (30, ["14.4", "6.0", "3.0"], "ticket-3d ticket 1.0 3d 6h"),
        (28, ["13.44", "5.6", "2.8"], "ticket-3d ticket 0.933 3d 6h"),
        (7, ["16.8", "7.0", "2.1"], "ticket-2d ticket 1.75 2d 4h"),
    ] {
        let expected = [
            format!("page-1h critical {} 1h 5m", rates[0]),
            format!("page-6h critical {} 6h 30m", rates[1]),
            format!("ticket-1d ticket {} 1d 2h", rates[2]),
            last.to_owned(),
        ];
        assert_eq!(rules(&from_sloth(&week, days)), expected);
    }
    assert_noted(&from_sloth(SLOTH, 7), "Sloth has no windows for 7d");
}

#[test]
fn sloth_resource_of_kubernetes_gives_the_same_documents() {
    let mut spec = SLOTH.replace("version: prometheus/v1\n", "").replace('\n', "\n  ");
    for (file, resource) in [("_query", "Query"), ("_ratioQ", "RatioQ"), ("_alert", "Alert")] {
        spec = spec.replace(file, resource);
    }
    let text = format!("kind: PrometheusServiceLevel\nmetadata: {{name: a}}\nspec:\n  {spec}");

    assert_eq!(from_sloth(&text, 30).documents, from_sloth(SLOTH, 30).documents);
}

#[test]
fn sloth_groups_are_the_labels_of_the_result() {
    for (total, expected) in [
        ("sum(RATE) by (host, db)", json!("host, db")),
        ("(sum BY (host, le) (RATE) > 0) or vector(1)", json!("host")),
        ("1 * clamp_min(sum by (host) (max by (host, pod) (RATE)), 1)", json!("host")),
        ("sum(max by (pod) (RATE))", Value::Null),
    ] {
        let rate = "rate(orders_total[{{.window}}])";
        let file = SLOTH.replace(&format!("sum({rate})"), &total.replace("RATE", rate));

        let imported = from_sloth(&file, 30);

        let annotations = &first(&imported, "SLO")["metadata"]["annotations"];
        assert_eq!(annotations["probity/group-by"], expected, "{total}");
    }
}

#[test]
fn sloth_names_what_it_does_not_keep() {
    for (from, to, left_out, note) in [
        ("99.9", "90", 0, "the rule page-1h, which can never fire"),
        ("99.9", "99.99999", 1, "a.yaml:6:16: the SLO \"Checkout_Requests\" is left out"),
        ("99.9", "99.90001", 0, "rounded to 99.9"),
        ("99.9", "99,9", 1, "expected a percentage"),
        ("raw:", "plugin:\n        id: a/b", 1, "its SLI is the plugin a/b"),
        ("slos:", "slo_plugins: {chain: [{id: c/d}]}\nslos:", 0, "not kept: the plugin c/d"),
        ("{{ .window }}", "{{ .other }}", 1, "a template other than"),
        ("sum(rate(orders_total[", "sum without (a) (rate(orders_total[", 0, "each series"),
        ("page_alert:\n", "pageAlert:\n", 0, "a.yaml:19:7: not kept: pageAlert"),
        ("name: freshness", "name: fraîcheur", 0, "so it is now shop-fra-cheur-"),
        ("area:", "rule:", 0, "exported_rule"),
        ("name: freshness", "name: checkout-requests", 0, "is taken"),
        ("board: orders", "board: 'https://a:hush@b/'", 0, "the annotation board"),
        ("tier: \"1\"", "tier: 'https://b/?api_key=hush'", 0, "the label tier"),
    ] {
        let imported = from_sloth(&SLOTH.replace(from, to), 30);

        assert_noted(&imported, note);
        assert_eq!((imported.converted, imported.left_out), (2 - left_out, left_out), "{to}");
        assert!(!format!("{imported:?}").contains("hush"), "{to}");
    }
}

#[test]
fn pyrra_keeps_labels_annotations_and_the_namespace() {
    let imported = from_pyrra(PYRRA);

    let (slo, policy) = (first(&imported, "SLO"), first(&imported, "BurnRatePolicy"));
    assert_eq!(slo["metadata"]["labels"], json!({"job": "checkout", "team": "payments"}));
    for document in [slo, first(&imported, "DataSource")] {
        assert_eq!(document["metadata"]["annotations"]["probity/namespace"], "shop");
    }
    assert_eq!(policy["metadata"]["namespace"], "shop");
    assert_eq!(ratio(slo)["counter"], true);
    assert_eq!(query(slo, "bad"), r#"orders_total{job="checkout",code=~"5.."}"#);
    assert_eq!(policy["spec"]["evidence"], json!({"badRuns": 1}));
    let runbook = &policy["spec"]["annotations"]["runbook_url"];
    assert_eq!(runbook, "https://wiki.example.com/checkout-errors");
    assert_eq!(policy["spec"]["noData"], json!({"severity": "critical", "for": "6m"}));
    assert_eq!(
        policy["spec"]["rules"][2]["labels"],
        json!({"long": "1d", "short": "2h", "exhaustion": "2w",
            "exported_alertname": "ErrorBudgetBurn"})
    );
}

#[test]
fn pyrra_windows_grow_with_the_slo() {
    for (window, times) in [
        ("4w", ["1h 5m 2m", "6h 30m 15m", "1d 2h 1h", "4d 6h 3h"]),
        ("1w", ["15m 1m 1m", "1h30m 8m 4m", "6h 30m 15m", "1d 1h30m 45m"]),
        ("30d", ["1h4m 5m 2m", "6h26m 32m 16m", "1d1h43m 2h9m 1h4m", "4d6h51m 6h26m 3h13m"]),
    ] {
        let expected = [
            format!("fast-burn page 14.0 {}", times[0]),
            format!("medium-burn critical 7.0 {}", times[1]),
            format!("slow-burn warning 2.0 {}", times[2]),
            format!("long-term-burn warning 1.0 {}", times[3]),
        ];
        assert_eq!(rules(&from_pyrra(&PYRRA.replace("4w", window))), expected);
    }
}

#[test]
fn pyrra_alerts_can_be_switched_off() {
    let with = |settings| from_pyrra(&PYRRA.replace("severities: {fastBurn: page}", settings));

    assert_eq!(rules(&with("burnrates: false")), [""; 0]);
    assert_eq!(rules(&with("disabled: true")), [""; 0]);
    let no_data = first(&with("absent: false"), "BurnRatePolicy")["spec"]["noData"].clone();
    assert_eq!(no_data, json!({"missingPercent": 100}));
    let silent = with("{burnrates: false, absent: false}");
    assert_eq!(first(&silent, "SLO")["spec"]["alertPolicies"], json!([]));
}

fn with_indicator(indicator: &str) -> Imported {
    from_pyrra(&format!(
        "kind: ServiceLevelObjective\nmetadata: {{name: a}}\n\
         spec: {{target: 99, window: 2w, indicator: {{{indicator}}}}}"
    ))
}

#[test]
fn pyrra_indicators_become_ratios() {
    for (indicator, counter, good, total) in [
        (
            "latency: {success: {metric: 'a_bucket{le=\"1\"}'}, total: {metric: a_count}}",
            true,
            "a_bucket{le=\"1\"}",
            "a_count",
        ),
        (
            "latencyNative: {latency: 250ms, total: {metric: a}}",
            false,
            "(histogram_fraction(0, 0.25, sum(rate(a[{{.window}}]))) >= 0) * \
             histogram_count(sum(rate(a[{{.window}}]))) or 0 * \
             histogram_count(sum(rate(a[{{.window}}])))",
            "histogram_count(sum(rate(a[{{.window}}])))",
        ),
        (
            "bool_gauge: {metric: up}",
            false,
            "sum(sum_over_time(up[{{.window}}]))",
            "sum(count_over_time(up[{{.window}}]))",
        ),
    ] {
        let imported = with_indicator(indicator);

        let slo = first(&imported, "SLO");
        assert_eq!(ratio(slo)["counter"], counter, "{indicator}");
        assert_eq!([query(slo, "good"), query(slo, "total")], [good, total]);
    }
}

#[test]
fn pyrra_keeps_its_grouping() {
    let imported = with_indicator("bool_gauge: {metric: up, grouping: [instance]}");

    let slo = first(&imported, "SLO");
    assert_eq!(slo["metadata"]["annotations"]["probity/group-by"], "instance");
    assert_eq!(query(slo, "total"), "sum by (instance) (count_over_time(up[{{.window}}]))");
}

#[test]
fn pyrra_names_what_it_does_not_keep() {
    for (indicator, note) in [
        ("bool_gauge: {metric: 'sum(up)'}", "metric is not a selector"),
        ("ratio: {total: {metric: a}}", "errors is missing"),
        ("other: {metric: a}", "exactly one of"),
    ] {
        assert_noted(&with_indicator(indicator), note);
    }
    assert_noted(&from_pyrra(&PYRRA.replace("4w", "1d")), "fast-burn, whose short window is 0s");
    assert_noted(&from_pyrra(SLOTH), "skipped a document");
}

#[test]
fn url_with_a_secret_is_refused_without_showing_it() {
    for url in ["http://a:hush@b:9090", "a:hush@b:9090", "https://b/?token=hush"] {
        let error = data_source_url(url).expect_err(url);

        assert!(!error.contains("hush"), "{error}");
    }
}
