//! Which PromQL queries are valid, and how each is counted.

use probity_proto::v1::{MetricQuery, RatioIndicator, RawIndicator};
use probity_resources::promql::{Counter, Query, Ratio, Term, as_events, label_uses, over_window};

/// The terms of a query with their signs. Computed counters are in angle brackets.
fn plan(query: &str, is_counter: bool) -> String {
    let write = |term: &Term| {
        let sign = if term.is_subtracted { '-' } else { '+' };
        match &term.counter {
            Counter::Stored(selector) => format!("{sign}{selector}"),
            Counter::Computed(expression) => format!("{sign}<{expression}>"),
        }
    };
    match Query::parse(query).expect(query).terms(is_counter) {
        Some(terms) => terms.iter().map(write).collect::<Vec<_>>().join(" "),
        None => "evaluated".to_owned(),
    }
}

#[test]
fn sums_and_differences_of_counters_are_recognised() {
    for (query, is_counter, expected) in [
        (r#"a_total{code=~"5..", }"#, true, r#"+a_total{code=~"5.."}"#),
        ("SUM by (job) (a_total) - (sum(b_total) - c_total)", true, "+a_total -b_total +c_total"),
        ("sum(rate(a_total[{{.window}}]))", false, "+a_total"),
        ("sum(increase(a_total[{{ .window }}])) without (x) # why\n", false, "+a_total"),
        ("sum(rate(a_total[5m])) or on() vector(0)", true, "+a_total"),
        ("sum(rate(a_total[5m])) or 0 * sum(rate(b_total[5m]))", false, "+a_total"),
        ("(sum(rate(a_total[5m])) > 0)", false, "+a_total"),
        ("rate(a_count[5m]) - ignoring(le) rate(a_b{le='1'}[5m])", false, "+a_count -a_b{le='1'}"),
        (r#"{"a.b", "c.d"="e"}"#, true, r#"+{__name__="a.b","c.d"="e"}"#),
        ("sum(max by (pod) (a_total))", true, "+<max by (pod) (a_total)>"),
        ("sum(a * on(pod) group_left b)", true, "+<a * on(pod) group_left b>"),
        ("a_total + 1", true, "+<a_total + 1>"),
        ("job:a:rate5m", false, "evaluated"),
        ("sum(rate(a_total[5m] anchored))", false, "evaluated"),
        ("rate(a_total[5m]) - fill(0) rate(b_total[5m])", false, "evaluated"),
        ("max(rate(a_total[5m]))", true, "evaluated"),
        ("sum(rate(a_total[5m] offset 1m))", false, "evaluated"),
        ("sum(rate(a_total[5m])) or vector(1)", false, "evaluated"),
        ("sum(rate(a_total[5m])) > bool 0", false, "evaluated"),
        ("rate(a_total[5m]) - rate(b_total[5m]) * 2", false, "evaluated"),
    ] {
        assert_eq!(plan(query, is_counter), expected, "{query}");
    }
}

#[test]
fn rate_over_a_window_is_per_second_for_each_form() {
    for (query, is_counter, expected) in [
        ("sum(a_total)", true, "sum(rate(a_total[1h]))"),
        ("sum(increase(a_total[{{.window}}]))", false, "sum(rate(a_total[1h]))"),
        ("a_count - a_bucket", true, "(sum(rate(a_count[1h])) - sum(rate(a_bucket[1h])))"),
        ("max(a)", true, "sum(rate((max(a))[1h:]))"),
        ("max(rate(a[{{.window}}]))", false, "sum(max(rate(a[1h])))"),
        ("count_over_time(up[{{.window}}])", false, "(sum(count_over_time(up[1h])) / 3600)"),
        ("(sum(rate(a_b[5m])) > 0) or vector(1)", false, "sum(rate(a_b[1h]))"),
        ("clamp_min(sum(rate(a_b[5m])), 0.1)", false, "sum(rate(a_b[1h]))"),
        ("max(rate(a[{{.window}}])) or vector(1)", false, "sum(max(rate(a[1h])) or vector(0))"),
        ("rate(a[{{.window}}]) / (b or vector(1))", false, "sum(rate(a[1h]) / (b or vector(1)))"),
        ("a_b{le='1'}", true, r#"sum(rate(a_b{le=~"1|1[.]0"}[1h]))"#),
        ("a_b{le='0.5'}", true, "sum(rate(a_b{le='0.5'}[1h]))"),
        ("a:rate5m # note", false, "avg_over_time((sum(a:rate5m))[1h:])"),
    ] {
        assert_eq!(over_window([query; 2], is_counter, "1h").expect(query), [expected; 2]);
    }
}

#[test]
fn both_queries_of_a_ratio_are_divided_by_one_number() {
    for (total, part, divisor, was_wrong, is_mixed) in [
        ("increase(x[5m])", "p / 100 * increase(x[5m])", " / 300)", true, false),
        ("rate(x[5m])", "increase(e[5m]) / (5 * 60)", "", true, false),
        ("rate(x[5m]) * 300", "increase(e[5m])", "", true, false),
        ("rate(x[5m])", "increase(e[5m]) / 300", "", false, false),
        ("max(increase(x[1m]))", "max(increase(e[60s]))", " / 60)", false, false),
        ("rate(x[5m])", "max(increase(e[5m]))", "", true, true),
    ] {
        let queries = [total, part].map(|text| Query::parse(text).expect(text));
        let ratio = Ratio { queries: queries.each_ref(), is_counter: true };
        for (query, text) in queries.iter().zip([total, part]) {
            let rate = ratio.rate(query, "1h", &[]);
            assert_eq!(rate.trim_start_matches('('), format!("sum({text}){divisor}"));
        }
        assert_eq!(ratio.was_scaled_apart(), was_wrong, "{part}");
        assert_eq!(ratio.mixes_units(), is_mixed, "{part}");
    }
}

#[test]
fn rare_syntax_is_accepted() {
    for query in [
        "-a ^ -2 ^ 3 atan2 1e-3 % 0x1F + .5 * Inf",
        "max_over_time(rate(a[1h30m])[1d:30s] @ end() offset -5m)",
        "min_over_time((a > bool 1)[{{.window}}:]) unless b @ 1609746000",
        r#"label_replace(a, "b", "$1", "c", `(\d+)`) / on(b) group_right(c, d) e"#,
        r#"topk by (a) (3, count_values("v", b{c="\\.\"é"}))"#,
        "function_of_tomorrow(a[5m * 2], time())",
        "histogram_count(rate(a[5m]) </ 0.5) + histogram_count(rate(a[5m]) >/ 2)",
        "a + fill(0) b - on(c) group_left fill_left(-1) fill_right(NaN) (d) * fill",
        "increase(a[5m] anchored offset 1m) + rate(smoothed[5m] smoothed) + a smoothed",
    ] {
        assert_eq!(Query::parse(query).err(), None, "{query}");
    }
}

#[test]
fn errors_have_their_place() {
    for (query, expected) in [
        ("", "character 1: expected a metric, a function or a number, but the query ends"),
        ("sum(rate(a[5m])", r#"character 16: expected "," or ")", but the query ends"#),
        ("a{code=500}", r#"character 8: expected a value in quotes, found "500""#),
        ("a{b='é'} c", "character 10: expected an operator or the end of the query"),
        ("sum(\n  rate(a[5min]))", r#"line 2 of the query, at character 10: "5min" is not a"#),
        ("sum(rate(a))", "character 5: rate needs a range"),
        ("rate(sum(a)[5m])", "only a selector can have a range"),
        ("a[5m]", "must give numbers"),
        ("rate(a[$__interval])", "character 8: variables such as Grafana's"),
        ("rate(a[{{.Window}}])", "the only placeholder is {{.window}}"),
        (r#"a{b=~"1\.0"}"#, r"unknown escape \.; write \\."),
        ("a{b=\"c}", "character 5: this string has no closing \""),
        (&"(".repeat(5_000), "nested more than 48 levels deep"),
        (&format!("a{}", "+a".repeat(4_000)), "more than 200 operators"),
        (&"a".repeat(20_000), "the query has 20000 bytes"),
    ] {
        let error = Query::parse(query).expect_err(query);
        assert!(error.contains(expected), "{query}: {error}");
    }
}

#[test]
fn raw_quotient_of_rates_becomes_events() {
    let expand = |text: &str| {
        text.replace('A', "sum(rate(a[{{.window}}]))").replace('B', "sum(rate(b[{{.window}}]))")
    };
    for (raw, expected) in [
        ("A / B", "bad A of B"),
        ("1 - (A / B)", "good A of B"),
        ("(B - A) / (B + 1e-9)", "bad (B - A) of B"),
        ("(A / (B > 0)) OR on() vector(0)", "bad A of B > 0"),
        ("(A or 0 * B) / clamp_min(B, 0.1)", "bad (A or 0 * B) of clamp_min(B, 0.1)"),
        ("clamp_max(1 - (A / B >= 0 or vector(1)), 1)", "good A of B"),
        ("job:a:rate5m / job:b:rate5m", "bad job:a:rate5m of job:b:rate5m"),
        ("max(A / B)", ""),
        ("A / B > 0.5", ""),
        ("A / B > bool 0", ""),
        ("100 * A / B", ""),
        ("A / sum(increase(b[5m]))", ""),
        ("sum(used) / sum(size)", ""),
    ] {
        let ratio = Some(MetricQuery { query: expand(raw), ..MetricQuery::default() });

        let found = as_events(&RawIndicator { ratio, is_failure: true }).map(|events| {
            let word = if events.good.is_some() { "good" } else { "bad" };
            let part = events.good.or(events.bad).expect("a part");
            format!("{word} {} of {}", part.query, events.total.expect("a total").query)
        });

        assert_eq!(found.unwrap_or_default(), expand(expected), "{raw}");
    }
}

#[test]
fn labels_that_tell_errors_from_the_total_must_exist() {
    let query = |text: &str| {
        let error_labels = vec!["reason".to_owned()];
        Some(MetricQuery { query: text.to_owned(), error_labels, ..MetricQuery::default() })
    };
    for (part, expected) in [
        (r#"all_total{job="a",status=~"5.."}"#, r#"all_total{job="a",status!=""}"#),
        (r#"sum(rate(all_total{status!~"5.."}[5m]))"#, r#"all_total{status!=""}"#),
        (r#"all_total{code="500"} + all_total{code="503"}"#, r#"all_total{code!=""}"#),
        (r#"errors_total{job="a"}"#, r#"errors_total{job!=""}"#),
        (r#"errors_total{env!="dev"}"#, ""),
        (r#"all_total{error_type!=""}"#, ""),
        (r#"all_total{reason!=""}"#, ""),
        (r#"seconds_bucket{le="1"}"#, ""),
    ] {
        let total = query(r#"all_total{job="a",env!="dev"}"#);
        let bad = RatioIndicator { counter: true, good: None, bad: query(part), total };
        let good = RatioIndicator { good: query(part), bad: None, ..bad.clone() };

        for ratio in [bad, good] {
            let uses = label_uses(&ratio);

            let asked: Vec<String> = uses.iter().map(|used| used.nearby.to_string()).collect();
            assert_eq!(asked.join(" "), expected, "{part}");
        }
    }
}
