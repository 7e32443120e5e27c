//! Generates `deploy/dashboards/`: a Grafana dashboard and Prometheus alert rules for Probity
//! itself.
//!
//! `PROBITY_WRITE=1 cargo test --test repository dashboards` writes the files. Without it the test
//! fails if they are outdated. A new metric appears on the dashboard by itself, and an alert on a
//! removed metric fails the test.

use std::collections::BTreeMap;
use std::fmt::Write;

use probity_coordinator::{LEADER_METRICS, MEMBER_METRICS};
use probity_server::metrics::{Definition, MetricType};
use serde_json::{Value, json};

use crate::generated::check;

/// The rows of the dashboard: a title, and the prefixes of its metrics. A metric belongs to the
/// first row that matches.
const ROWS: [(&str, &[&str]); 6] = [
    ("Objectives and alerts", &["probity_slo_", "probity_alert_", "probity_notifications_"]),
    ("Checks", &["probity_check_", "probity_probe_", "probity_discovery_"]),
    ("Planned and counted runs", &["probity_runs_", "probity_invariant_"]),
    ("Faults", &["probity_fault", "probity_game"]),
    ("Probers", &["probity_prober_"]),
    ("Coordinators", &["probity_"]),
];

/// The Prometheus alert rules, each as (name, expression, duration, severity, summary).
const ALERTS: [(&str, &str, &str, &str, &str); 10] = [
    (
        "ProbityNoLeader",
        "sum(probity_raft_leader) == 0 or absent(probity_raft_leader)",
        "1m",
        "page",
        "There is no leader: checks do not move to other probers, and no alert fires or resolves.",
    ),
    (
        "ProbityMemberBehind",
        "probity_raft_commit_index - probity_raft_applied_index > 1000",
        "5m",
        "ticket",
        "A coordinator applies committed changes too slowly.",
    ),
    (
        "ProbityProberGone",
        "probity_prober_alive == 0",
        "5m",
        "ticket",
        "A prober is silent; its checks move, if other probers can run them.",
    ),
    (
        "ProbityProberDisconnected",
        "probity_prober_connected == 0",
        "5m",
        "ticket",
        "A prober reaches no coordinator; it keeps probing and stores its results on disk.",
    ),
    (
        "ProbitySlotsDropped",
        "increase(probity_prober_dropped_slots_total[15m]) > 0",
        "0m",
        "ticket",
        "The spool of a prober is full: outcomes are dropped and count as missed.",
    ),
    (
        "ProbityRunsUnexplained",
        "probity_runs_unexplained != 0",
        "5m",
        "ticket",
        "Planned and counted runs do not add up: this is a bug in Probity.",
    ),
    (
        "ProbityInvariantBroken",
        "probity_invariant_violations > 0",
        "1m",
        "ticket",
        "The state of Probity breaks one of its own rules: this is a bug in Probity.",
    ),
    (
        "ProbityDiscoveryFails",
        "probity_discovery_failing == 1",
        "15m",
        "ticket",
        "The targets of a probe cannot be discovered; its last known targets are still checked.",
    ),
    (
        "ProbityBackupFails",
        "probity_backup_failing == 1",
        "15m",
        "ticket",
        "A coordinator cannot write its regular backups; `probity status` says why.",
    ),
    (
        "ProbityNotificationsStuck",
        "probity_notifications_waiting > 0",
        "10m",
        "page",
        "A receiver does not accept notifications, so its alerts do not arrive.",
    ),
];

/// The metrics of coordinators and probers, by name.
fn metrics() -> BTreeMap<&'static str, Definition> {
    let all = [MEMBER_METRICS, LEADER_METRICS, probity_prober::METRICS].concat();
    all.into_iter().map(|metric| (metric.name, metric)).collect()
}

/// The queries for a metric, each with a prefix for its legend.
fn query(name: &str, kind: MetricType) -> Vec<(String, &'static str)> {
    match kind {
        MetricType::Counter => vec![(format!("rate({name}[$__rate_interval])"), "")],
        MetricType::Histogram => ["0.5", "0.99"]
            .map(|q| {
                (
                    format!(
                        "histogram_quantile({q}, sum by (le, instance) \
                    (rate({name}_bucket[$__rate_interval])))"
                    ),
                    if q == "0.5" { "p50 " } else { "p99 " },
                )
            })
            .to_vec(),
        _ => vec![(name.to_owned(), "")],
    }
}

fn unit(name: &str) -> &'static str {
    match name {
        n if n.ends_with("_seconds") => "s",
        n if n.ends_with("_bytes") => "bytes",
        n if n.ends_with("_ratio") => "percentunit",
        n if n.ends_with("_total") => "ops",
        _ => "short",
    }
}

/// Returns the queries for the Grafana panel that shows one metric. Grafana calls a panel's queries
/// "targets".
fn targets(name: &str, metric: &Definition, source: &Value) -> Vec<Value> {
    let mut targets = Vec::new();
    for ((expr, legend), id) in query(name, metric.kind).into_iter().zip('A'..) {
        let legend = if legend.is_empty() {
            "__auto".to_owned()
        } else {
            format!("{legend}{{{{instance}}}}")
        };
        targets.push(json!({
            "refId": id.to_string(),
            "expr": expr,
            "legendFormat": legend,
            "datasource": source,
        }));
    }
    targets
}

fn dashboard(metrics: &BTreeMap<&str, Definition>) -> Value {
    let source = json!({"type": "prometheus", "uid": "${datasource}"});
    let mut panels = Vec::new();
    let mut y = 0;
    for (row, (title, _)) in ROWS.iter().enumerate() {
        let of_row = |name: &str| {
            ROWS.iter().position(|(_, prefixes)| prefixes.iter().any(|p| name.starts_with(p)))
                == Some(row)
        };
        let in_row: Vec<_> = metrics.iter().filter(|(name, _)| of_row(name)).collect();
        if in_row.is_empty() {
            continue;
        }
        panels.push(json!({
            "id": panels.len() + 1,
            "type": "row",
            "title": title,
            "collapsed": false,
            "gridPos": {"h": 1, "w": 24, "x": 0, "y": y},
            "panels": [],
        }));
        y += 1;
        for (i, (name, metric)) in in_row.iter().enumerate() {
            panels.push(json!({
                "id": panels.len() + 1,
                "type": "timeseries",
                "title": name,
                "description": metric.help,
                "datasource": source,
                "gridPos": {"h": 8, "w": 8, "x": i % 3 * 8, "y": y + i / 3 * 8},
                "fieldConfig": {
                    "defaults": {"unit": unit(name), "min": 0, "custom": {"fillOpacity": 5}},
                    "overrides": [],
                },
                "options": {
                    "legend": {"displayMode": "list", "placement": "bottom"},
                    "tooltip": {"mode": "multi"},
                },
                "targets": targets(name, metric, &source),
            }));
        }
        y += in_row.len().div_ceil(3) * 8;
    }
    json!({
        "uid": "probity",
        "title": "Probity",
        "tags": ["probity"],
        "schemaVersion": 39,
        "editable": true,
        "refresh": "10s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [{
            "name": "datasource",
            "type": "datasource",
            "query": "prometheus",
            "label": "Data source",
        }]},
        "panels": panels,
    })
}

fn alerts() -> String {
    let mut out = "# Generated by tests/repository/dashboards.rs; do not edit.\n\
         groups:\n  - name: probity\n    rules:\n"
        .to_owned();
    for (name, expr, lasts, severity, summary) in ALERTS {
        let _ = write!(
            out,
            "      - alert: {name}\n        expr: {expr:?}\n        for: {lasts}\n        labels: \
             {{severity: {severity}}}\n        annotations:\n          summary: {summary:?}\n"
        );
    }
    out
}

#[test]
fn dashboard_has_all_metrics() {
    let text = serde_json::to_string_pretty(&dashboard(&metrics())).expect("valid JSON");

    check_with_copy("probity.json", &format!("{text}\n"));
}

/// A chart can read only its own files, and Helm warns of each symbolic link.
fn check_with_copy(name: &str, text: &str) {
    for folder in ["deploy/dashboards", "deploy/helm/probity/files"] {
        check(&format!("{folder}/{name}"), text, "dashboards");
    }
}

#[test]
fn alerts_use_existing_metrics() {
    let metrics = metrics();
    for (alert, expr, ..) in ALERTS {
        let words = expr
            .split(|c: char| !c.is_ascii_lowercase() && !c.is_ascii_digit() && c != '_')
            .filter(|w| w.starts_with("probity_"));
        for word in words {
            assert!(
                metrics.contains_key(word),
                "{alert} uses the metric {word}, which does not exist"
            );
        }
    }
    check_with_copy("alerts.yaml", &alerts());
}
