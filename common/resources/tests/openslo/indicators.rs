//! Indicators, their metrics, data sources, and the queries of scenarios.

use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::*;

use super::*;

#[track_caller]
fn kind(spec: &str, warnings: &[&str]) -> Kind {
    match lowered("SLI", spec, warnings) {
        Spec::Sli(IndicatorSpec { kind: Some(kind), .. }) => kind,
        other => panic!("not an SLI: {other:?}"),
    }
}

fn query(text: &str) -> MetricQuery {
    MetricQuery { query: text.to_owned(), ..MetricQuery::default() }
}

#[test]
fn each_form_of_indicator_is_converted() {
    let all = "{metricSource: {type: Prometheus, spec: {query: all}}}";
    let fast = "{metricSource: {type: probity, spec: {probe: web, maxDuration: 1m}}}";
    let (up, total) = (Some(query("up")), Some(query("all")));
    let ratio = RatioIndicator { counter: true, good: None, bad: None, total };
    for (spec, expected) in [
        (
            format!("ratioMetric: {{good: {QUERY}, total: {all}}}"),
            Kind::Ratio(RatioIndicator { good: up.clone(), ..ratio.clone() }),
        ),
        (
            format!("ratioMetric: {{counter: false, bad: {QUERY}, total: {all}}}"),
            Kind::Ratio(RatioIndicator { counter: false, bad: up.clone(), ..ratio.clone() }),
        ),
        (
            format!("ratioMetric: {{raw: {QUERY}, rawType: failure}}"),
            Kind::Raw(RawIndicator { ratio: up.clone(), is_failure: true }),
        ),
        (
            format!("ratioMetric: {{raw: {QUERY}, rawType: success}}"),
            Kind::Raw(RawIndicator { ratio: up.clone(), is_failure: false }),
        ),
        (format!("thresholdMetric: {QUERY}"), Kind::Threshold(query("up"))),
        (
            format!("ratioMetric: {{good: {fast}, total: {RUNS}}}"),
            Kind::Probe(ProbeIndicator { probe: "web".to_owned(), max_duration_us: MINUTE_US }),
        ),
    ] {
        assert_eq!(kind(&spec, &[]), expected, "{spec}");
    }
}

#[test]
fn each_key_of_a_source_is_used_or_gets_a_warning() {
    let named = MetricQuery { source: "mimir".to_owned(), ..query("up") };
    let (url, tenant) = ("http://a.test:9090".to_owned(), "shop".to_owned());
    let connection = Some(Box::new(DataSourceSpec { url, tenant, ..Default::default() }));
    for (source, expected, unused) in [
        ("type: PROMETHEUS, spec: {promql: \"up\\n\"}", query("up"), &[][..]),
        (
            "type: prometheus, spec: {query: 'rate(a[{{.window}}])'}",
            query("rate(a[{{.window}}])"),
            &[],
        ),
        ("metricSourceRef: mimir, spec: {query: up}", named.clone(), &[]),
        ("metricSourceRef: mimir, spec: {query: up, url: 'http://a'}", named, &["url"]),
        (
            "type: Prometheus, spec: {query: up, url: 'http://a.test:9090/', tenant: shop}",
            MetricQuery { connection, ..query("up") },
            &[],
        ),
        (
            "type: Prometheus, spec: {query: up, source: a, queryType: promql, tenant: a}",
            query("up"),
            &["queryType", "source", "tenant"],
        ),
    ] {
        let warning = |key| format!("spec.thresholdMetric.metricSource.spec.{key}: has no effect");
        let warnings: Vec<String> = unused.iter().map(warning).collect();
        let warnings: Vec<&str> = warnings.iter().map(String::as_str).collect();

        let found = kind(&format!("thresholdMetric: {{metricSource: {{{source}}}}}"), &warnings);

        assert_eq!(found, Kind::Threshold(expected), "{source}");
    }
}

#[test]
fn key_of_another_form_of_ratio_gets_a_warning() {
    let slow = "{metricSource: {type: Prometheus, spec: {query: up, maxDuration: 1s}}}";
    for (ratio, key) in [
        (format!("raw: {QUERY}, rawType: success, counter: true"), "counter"),
        (format!("good: {QUERY}, total: {QUERY}, rawType: success"), "rawType"),
        (format!("good: {slow}, total: {QUERY}"), "good.metricSource.spec.maxDuration"),
    ] {
        let warning = format!("spec.ratioMetric.{key}: has no effect");
        kind(&format!("ratioMetric: {{{ratio}}}"), &[&warning]);
    }
}

#[test]
fn error_in_a_ratio_gets_one_message() {
    let both = |metric: &str| format!("good: {metric}, total: {metric}");
    let source = |fields: &str| both(&format!("{{metricSource: {{{fields}}}}}"));
    let good = |fields: &str| format!("good: {{metricSource: {{{fields}}}}}, total: {QUERY}");
    let long = format!("type: Prometheus, spec: {{query: {}}}", "a".repeat(8_193));
    for (ratio, expected) in [
        (format!("good: {QUERY}"), ".total: is missing"),
        (format!("total: {QUERY}"), ": expected exactly one way to count"),
        (format!("bad: {QUERY}, {}", both(QUERY)), ": expected exactly one way to count"),
        (format!("raw: {QUERY}, {}", both(QUERY)), ": expected exactly one way to count"),
        (format!("raw: {QUERY}"), ".rawType: is missing (expected success or failure)"),
        (format!("raw: {QUERY}, rawType: success, total: {QUERY}"), ".raw: both total and raw"),
        (format!("good: {RUNS}, total: {QUERY}"), ".total: a ratio cannot mix a probe and a query"),
        (format!("bad: {RUNS}, total: {RUNS}"), ".bad.metricSource.type: a probe gives only"),
        (format!("raw: {RUNS}, rawType: success"), ".raw.metricSource.type: a probe gives only"),
        (
            source("type: CloudWatch, spec: {region: a, stat: b}"),
            ".good.metricSource.type: metrics of the type \"CloudWatch\" cannot be read",
        ),
        (both("{source: prometheus, query: up}"), ".good: has a query outside of metricSource"),
        (source("type: probity, spec: {query: up}"), ".good.metricSource.type: a query needs"),
        (source("type: Prometheus, spec: {probe: a}"), ".good.metricSource.type: a probe needs"),
        (source("metricSourceRef: a/b, spec: {query: a}"), ".good.metricSource.metricSourceRef: "),
        (good("spec: {query: up}"), ".good.metricSource.type: is missing"),
        (good("type: Prometheus, spec: {}"), ".good.metricSource.spec: expected exactly one query"),
        (good("type: Prometheus, spec: {query: ' '}"), ".good.metricSource.spec.query: the query"),
        (good(&long), ".good.metricSource.spec.query: the query has 8193 bytes"),
        (
            good("type: Prometheus, spec: {query: up, auth: {}}"),
            ".good.metricSource.spec.auth: auth belongs into a DataSource",
        ),
        (
            format!("good: {RUNS}, total: {}", RUNS.replace("web", "db")),
            ".total.metricSource.spec.probe: good uses probe \"web\", but total uses \"db\"",
        ),
    ] {
        let spec = format!("ratioMetric: {{{ratio}}}");
        assert_error("SLI", &spec, &format!("spec.ratioMetric{expected}"));
    }
}

#[test]
fn threshold_on_a_probe_is_refused_with_the_way_to_write_it() {
    let problems = parsed("SLI", &format!("thresholdMetric: {RUNS}")).problems;

    assert!(problems.len() == 1 && problems[0].hint.contains("maxDuration"), "{problems:?}");
}

#[test]
fn data_source_has_the_options_of_a_receiver_and_a_tenant() {
    let spec = "type: prometheus, description: Mimir, connectionDetails: {url: 'https://a.test/p', \
        tenant: a|b, auth: {bearer: {secretRef: token}}, tls: {ca: {secretRef: ca}}, \
        proxy: {url: 'http://proxy:3128'}}";

    let expected = DataSourceSpec {
        description: "Mimir".to_owned(),
        url: "https://a.test/p".to_owned(),
        auth: Some(ReceiverAuth { auth: Some(Auth::BearerSecretRef("token".to_owned())) }),
        tls: Some(ReceiverTls { ca_secret_ref: "ca".to_owned(), ..Default::default() }),
        proxy: Some(HttpProxy { url: "http://proxy:3128".to_owned(), ..Default::default() }),
        tenant: "a|b".to_owned(),
        ..DataSourceSpec::default()
    };
    assert_eq!(lowered("DataSource", spec, &[]), Spec::DataSource(expected));
}

#[test]
fn connection_details_can_be_the_only_item_of_a_list() {
    let spec = |details| format!("type: Prometheus, connectionDetails: {details}");

    assert_eq!(
        lowered("DataSource", &spec("[{url: 'http://a'}]"), &["spec.connectionDetails: is a list"]),
        lowered("DataSource", &spec("{url: 'http://a'}"), &[])
    );
}

#[test]
fn error_in_a_data_source_gets_one_message() {
    for (kind, details, expected) in [
        ("Datadog", "apiKey: a, appKey: b", "type: metrics of the type \"Datadog\" cannot be read"),
        ("probity", "url: 'http://a'", "type: probes need no DataSource"),
        ("Prometheus", "", "connectionDetails.url: is missing"),
        ("Prometheus", "url: 'http://a/api/v1'", "connectionDetails.url: \"http://a/api/v1\" cont"),
        ("Prometheus", "url: 'http://u:p@a'", "connectionDetails.url: \"http://...@a\" contains"),
        ("Prometheus", "url: 'http://a', tenant: \"a\\nb\"", "connectionDetails.tenant: invalid"),
        ("Prometheus", "url: 'http://a', auth: {bearer: a}", "connectionDetails.auth.bearer: is"),
    ] {
        let spec = format!("type: {kind}, connectionDetails: {{{details}}}");
        assert_error("DataSource", &spec, &format!("spec.{expected}"));
    }
}

fn scenario(condition: &str) -> String {
    let expect = "expect: [{probe: a, verdict: up}]";
    let steps = "steps: [{name: a, fault: a, target: a, for: 1s}]";
    format!("{steps}, {expect}, abortIf: [{{{condition}}}]")
}

#[test]
fn condition_of_a_scenario_compares_a_query_with_one_limit() {
    for (condition, [source, above, below]) in [
        ("promql: up, above: 1e3", ["prometheus", "1000", ""]),
        ("promql: up, below: -0.50, source: mimir", ["mimir", "", "-0.5"]),
    ] {
        let Spec::Scenario(spec) = lowered("Scenario", &scenario(condition), &[]) else {
            panic!("not a scenario")
        };
        let [query, source, above, below] = ["up", source, above, below].map(str::to_owned);
        assert_eq!(spec.abort_if[0].promql, Some(PromqlCondition { query, source, above, below }));
    }
    for (condition, expected) in [
        ("promql: up", "spec.abortIf[0]: expected exactly one limit"),
        ("promql: up, above: 1, below: 2", "spec.abortIf[0]: expected exactly one limit"),
        ("promql: up, above: NaN", "spec.abortIf[0].above: invalid number"),
        ("promql: up, above: 1, alert: a/b", "spec.abortIf[0]: is not a condition"),
    ] {
        assert_error("Scenario", &scenario(condition), expected);
    }
}

#[test]
fn data_source_cannot_replace_what_a_query_sets() {
    for (details, message) in [
        ("parameters: {step: 1}", "parameters: Probity sets step itself"),
        ("headers: {Accept-Encoding: br}", "headers: Probity sets accept-encoding itself"),
        ("tenant: a, headers: {X-Scope-OrgID: b}", "headers: Probity sets x-scope-orgid itself"),
    ] {
        let spec = format!("type: Prometheus, connectionDetails: {{url: 'http://a', {details}}}");
        assert_error("DataSource", &spec, &format!("spec.connectionDetails.{message}"));
    }
}
