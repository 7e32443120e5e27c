//! The open rows of the dashboard, which answer the questions that a person comes with.
//!
//! A query drops the label `instance` of the leader's metrics, so that a new leader continues the
//! same lines. A count has no value while no leader is scraped, because 0 would be good news.

use super::grafana::{Panel, Row, View, Worst};

const PROBES: &str = r#"namespace=~"$namespace", probe=~"$probe""#;
const SLOS: &str = r#"namespace=~"$namespace", slo=~"$slo""#;
const PROBERS: &str = r#"prober=~"$prober""#;
/// Turns "no such series" into 0, but only while a leader is scraped.
const OR_ZERO: &str = "or 0 * max(probity_runs_pending)";
const OF_PROBE: &str = "{{namespace}}/{{probe}}";
const OF_SLO: &str = "{{namespace}}/{{slo}}";

fn panel(title: &str, description: &'static str, view: View, query: &str) -> Panel {
    let queries = vec![(query.to_owned(), "__auto".to_owned())];
    Panel { title: title.to_owned(), description, view, unit: "short", queries }
}

impl Panel {
    fn unit(self, unit: &'static str) -> Panel {
        Panel { unit, ..self }
    }

    fn legend(mut self, legend: &str) -> Panel {
        self.queries[0].1 = legend.to_owned();
        self
    }
}

fn checks(verdict: &str) -> String {
    let series = format!(r#"probity_check_verdict{{{PROBES}, verdict="{verdict}"}}"#);
    format!("max by (namespace, probe, target) ({series})")
}

/// An alert belongs to a probe or to an SLO, so each filter applies only to its own alerts.
fn firing() -> String {
    let of_probes = format!(r#"probity_alert_firing{{{PROBES}, probe!=""}}"#);
    let of_slos = format!(r#"probity_alert_firing{{{SLOS}, slo!=""}}"#);
    format!("max by (namespace, probe, target, slo, rule) ({of_probes} or {of_slos}) == 1")
}

fn budgets() -> String {
    format!("min by (namespace, slo) (probity_slo_budget_left_ratio{{{SLOS}}})")
}

/// A rule needs both of its windows, so the lower of their rates counts.
fn burn_rates() -> String {
    let of_rules = format!("min by (namespace, slo, rule) (probity_slo_burn_rate{{{SLOS}}})");
    format!("max by (namespace, slo) ({of_rules})")
}

fn count(title: &str, description: &'static str, color: &'static str, series: &str) -> Panel {
    panel(title, description, View::Count(color), &format!("count({series}) {OR_ZERO}"))
}

fn summary() -> Vec<Vec<Panel>> {
    let has = |verdict| format!("{} == 1", checks(verdict));
    let silent = format!("max by (prober) (probity_prober_alive{{{PROBERS}}}) == 0");
    vec![vec![
        count("Checks down", "Targets whose verdict is down.", "red", &has("down")),
        count("Checks unknown", "Targets without a verdict.", "orange", &has("unknown")),
        count("Alerts firing", "Alerts of probes and SLOs.", "red", &firing()),
        count("Budgets overspent", "SLOs below their objective.", "red", &(budgets() + " < 0")),
        panel(
            "Probity has a leader",
            "Without a leader, no verdict changes and no alert fires.",
            View::YesOrNo,
            "max(probity_raft_leader)",
        ),
        count("Probers silent", "Probers that send no heartbeats.", "red", &silent),
    ]]
}

fn outages() -> Vec<Vec<Panel>> {
    let runs = |by: &str, outcome: &str| {
        let series = format!(r#"probity_probe_runs_total{{{PROBES}, {PROBERS}, {outcome}}}"#);
        format!("sum by (namespace, probe{by}) (rate({series}[$__rate_interval]))")
    };
    let buckets = format!("probity_probe_duration_seconds_bucket{{{PROBES}, {PROBERS}}}");
    let buckets = format!("sum by (le, namespace, probe) (rate({buckets}[$__rate_interval]))");
    let (bad, counted) = (r#"outcome="bad""#, r#"outcome!="missed""#);
    let down = format!("{} == 1", checks("down"));
    let now = vec![
        panel("Checks that are down now", "One line for each target.", View::List, &down),
        panel("Alerts that fire now", "Also those that are silenced.", View::List, &firing()),
        panel(
            "When were checks down?",
            "The number of targets that were down, for each probe.",
            View::Chart,
            &format!("count by (namespace, probe) ({down})"),
        )
        .legend(OF_PROBE),
    ];
    let causes = vec![
        panel(
            "Why do runs fail?",
            "Bad runs a second, by reason. Prometheus must scrape the probers.",
            View::Chart,
            &format!("{} > 0", runs(", reason", bad)),
        )
        .unit("ops")
        .legend(&format!("{OF_PROBE}: {{{{reason}}}}")),
        panel(
            "Where do runs fail?",
            "The error rate of each prober that has bad runs.",
            View::Chart,
            &format!("{} / {} > 0", runs(", prober", bad), runs(", prober", counted)),
        )
        .unit("percentunit")
        .legend(&format!("{OF_PROBE} from {{{{prober}}}}")),
        panel(
            "Which probes are slow?",
            "The 95th percentile of the duration, for the ten slowest probes at each time.",
            View::Chart,
            &format!("topk(10, histogram_quantile(0.95, {buckets}) >= 0)"),
        )
        .unit("s")
        .legend(OF_PROBE),
    ];
    vec![now, causes]
}

/// The usual panels of blackbox_exporter. They need only a scrape of the coordinators.
fn targets() -> Vec<Vec<Panel>> {
    let latest = |combine: &str, by: &str, name: &str| {
        format!("{combine} by (namespace, probe, {by}) (probity_check_{name}{{{PROBES}}})")
    };
    let expiry = latest("min", "target", "certificate_expiry_timestamp_seconds");
    let phases = latest("avg", "phase", "phase_duration_seconds");
    let slowest =
        format!("topk(5, max by (namespace, probe) (probity_check_duration_seconds{{{PROBES}}}))");
    vec![vec![
        panel(
            "Which certificate expires next?",
            "The time until the first certificate in the chain of each target expires.",
            View::Ranking("Time left", Worst::Lowest),
            &format!("{expiry} - time()"),
        )
        .unit("dtdurations"),
        panel(
            "Which status do targets return?",
            "The number of targets and zones with each HTTP status. 0 means no response.",
            View::Chart,
            &format!(
                r#"count_values("status", {})"#,
                latest("max", "target, zone", "http_status_code")
            ),
        )
        .legend("{{status}}"),
        panel(
            "Where does the time go?",
            "The phases of the latest runs, for the five slowest probes at each time.",
            View::Chart,
            &format!("{phases} and on (namespace, probe) {slowest}"),
        )
        .unit("s")
        .legend(&format!("{OF_PROBE}: {{{{phase}}}}")),
    ]]
}

/// Each figure is a quotient of two counters, so that no percentage is averaged.
fn pings() -> Vec<Vec<Panel>> {
    let rate = |name: &str| {
        let series = format!("probity_check_{name}_total{{{PROBES}}}");
        format!("sum by (namespace, probe, target, zone) (rate({series}[$__rate_interval]))")
    };
    let chart = |title: &str, description: &'static str, unit: &'static str, query: String| {
        panel(title, description, View::Chart, &format!("topk(10, {query} >= 0)"))
            .unit(unit)
            .legend(&format!("{OF_PROBE} {{{{target}}}} from {{{{zone}}}}"))
    };
    vec![vec![
        chart(
            "Where are packets lost?",
            "The share of pings without a reply, for the ten worst links at each time.",
            "percentunit",
            format!("(1 - {} / {})", rate("packets_received"), rate("packets_sent")),
        ),
        chart(
            "How long are round trips?",
            "The mean round trip, for the ten slowest links at each time.",
            "s",
            format!("{} / {}", rate("round_trip_seconds"), rate("packets_received")),
        ),
        chart(
            "Where is jitter high?",
            "The mean difference between consecutive round trips, for the ten worst links.",
            "s",
            format!("{} / {}", rate("jitter_seconds"), rate("jitter_pairs")),
        ),
    ]]
}

fn spending() -> Vec<Vec<Panel>> {
    let left = "The share of the error budget that is left. Below 0, the budget is overspent.";
    let rate = "The highest rate that both windows of a rule show. At 1, the budget just lasts.";
    let burning = format!("{} > 1", burn_rates());
    let (by_left, by_rate) =
        (View::Ranking("Budget left", Worst::Lowest), View::Ranking("Burn rate", Worst::Highest));
    vec![
        vec![
            panel("Budgets that burn too fast", rate, by_rate, &burning),
            panel("Burn rate over time", rate, View::Chart, &burn_rates()).legend(OF_SLO),
        ],
        vec![
            panel("Budget left now", left, by_left, &budgets()).unit("percentunit"),
            panel("Budget left over time", left, View::BudgetChart, &budgets())
                .unit("percentunit")
                .legend(OF_SLO),
        ],
    ]
}

fn own_problems() -> Vec<Panel> {
    let stale = format!("max by (namespace, slo) (probity_slo_data_stale{{{SLOS}}}) == 1");
    let failing = format!("max by (namespace, probe) (probity_discovery_failing{{{PROBES}}}) == 1");
    let dropped = |series: &str| format!("(sum(increase({series}[$__range])) {OR_ZERO})");
    let of_probers = dropped(&format!("probity_prober_dropped_spans_total{{{PROBERS}}}"));
    vec![
        panel(
            "Notifications waiting",
            "Notifications that a receiver has not accepted yet.",
            View::Count("orange"),
            "max(probity_notifications_waiting)",
        ),
        count(
            "Warnings",
            "`probity status` gives advice.",
            "orange",
            "probity_member_warning == 1",
        ),
        count("SLOs with stale data", "Their budgets may lack recent failures.", "orange", &stale),
        count("Discoveries failing", "Their last targets are still checked.", "orange", &failing),
        panel(
            "Spans dropped",
            "Spans that did not reach the OpenTelemetry collector, in the time range.",
            View::Count("orange"),
            &format!("{of_probers} + {}", dropped("probity_dropped_spans_total")),
        ),
        panel(
            "Signs of a bug",
            "Unexplained runs and violated invariants. Please report any value except 0.",
            View::Count("red"),
            "max(abs(probity_runs_unexplained)) + max(probity_invariant_violations)",
        ),
    ]
}

fn own_health() -> Vec<Vec<Panel>> {
    let missed = r#"rate(probity_runs_accounted_total{outcome="missed"}[$__rate_interval])"#;
    let lag =
        format!("rate(probity_prober_slot_lag_seconds_bucket{{{PROBERS}}}[$__rate_interval])");
    let charts = vec![
        panel(
            "Why are runs missed?",
            "Planned runs a second that say nothing about their target, in the whole cluster.",
            View::Chart,
            &format!("max by (reason) ({missed}) > 0"),
        )
        .unit("ops")
        .legend("{{reason}}"),
        panel(
            "How late do runs start?",
            "The 99th percentile. It rises if a prober is overloaded.",
            View::Chart,
            &format!("histogram_quantile(0.99, sum by (le, prober) ({lag}))"),
        )
        .unit("s")
        .legend("{{prober}}"),
        panel(
            "Do results reach the coordinators?",
            "Rows that wait in the spool. They pile up while a prober reaches no leader.",
            View::Chart,
            &format!("max by (prober) (probity_prober_spool_rows{{{PROBERS}}})"),
        )
        .legend("{{prober}}"),
    ];
    vec![own_problems(), charts]
}

pub(super) fn rows() -> Vec<Row> {
    let rows = [
        ("At a glance", summary()),
        ("What is down?", outages()),
        ("How do targets respond?", targets()),
        ("How is the network?", pings()),
        ("Which budget burns?", spending()),
        ("Is Probity well?", own_health()),
    ];
    rows.map(|(title, lines)| Row { title: title.to_owned(), is_collapsed: false, lines }).into()
}
