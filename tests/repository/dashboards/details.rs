//! The collapsed rows of the dashboard, which have one chart for each metric.

use std::collections::BTreeMap;

use probity_server::metrics::{Definition, MetricType};

use super::grafana::{FILTERS, Panel, Row, View};

/// A title, and the prefixes of its metrics. A metric belongs to the first row that matches.
const ROWS: [(&str, &[&str]); 6] = [
    ("objectives and alerts", &["probity_slo_", "probity_alert_", "probity_notifications_"]),
    ("checks", &["probity_check_", "probity_probe_", "probity_discovery_"]),
    ("planned and counted runs", &["probity_runs_", "probity_invariant_"]),
    ("faults", &["probity_fault", "probity_game"]),
    ("probers", &["probity_prober_"]),
    ("coordinators", &["probity_"]),
];

/// The titles of the metrics whose names do not make a clear one.
const TITLES: [(&str, &str); 45] = [
    ("alert_firing", "Firing alerts"),
    ("backup_failing", "Failing backups"),
    ("build_info", "Versions"),
    ("check_certificate_expiry_timestamp_seconds", "Expiry of certificates"),
    ("check_duration_seconds", "Duration of the latest run"),
    ("check_http_status_code", "HTTP status of the latest run"),
    ("check_jitter_pairs_total", "Pairs of consecutive round trips"),
    ("check_jitter_seconds_total", "Sum of the differences between round trips"),
    ("check_packets_received_total", "Received packets"),
    ("check_packets_sent_total", "Sent packets"),
    ("check_phase_duration_seconds", "Phases of the latest run"),
    ("check_round_trip_seconds_total", "Sum of the round trips"),
    ("check_verdict", "Verdicts of checks"),
    ("connections_closed_idle_total", "Idle connections closed"),
    ("discovery_failing", "Failing discoveries"),
    ("discovery_held_targets", "Targets that wait for approval"),
    ("discovery_targets", "Discovered targets"),
    ("faults_active", "Active faults"),
    ("game_day_last_timestamp_seconds", "Last game days"),
    ("log_time_ahead_seconds", "Log time ahead of the calendar"),
    ("member_warning", "Warnings of members"),
    ("probe_duration_seconds", "Duration of runs"),
    ("probe_runs_total", "Runs by outcome"),
    ("probe_step_duration_seconds", "Duration of the steps of journeys"),
    ("probe_value", "Web vitals and performance data"),
    ("probe_value_limit", "Thresholds of performance data"),
    ("prober_alive", "Probers that send heartbeats"),
    ("prober_assignments", "Checks of each prober"),
    ("prober_body_bytes", "Memory for response bodies"),
    ("prober_connected", "Connected probers"),
    ("prober_dropped_slots_total", "Outcomes dropped from the spool"),
    ("prober_slot_lag_seconds", "Delay before runs"),
    ("prober_spool_bytes", "Size of the spool"),
    ("prober_spool_rows", "Rows in the spool"),
    ("raft_applied_index", "Newest applied log entry"),
    ("raft_commit_index", "Newest committed log entry"),
    ("raft_leader", "Leading member"),
    ("replica_slow_looks_total", "Slow reads of the state"),
    ("runs_accounted_total", "Runs with a known outcome"),
    ("slo_budget_estimated", "Estimated budgets"),
    ("slo_budget_left_ratio", "Budget left"),
    ("slo_burn_rate", "Burn rate of each rule"),
    ("slo_data_stale", "Stale data of SLOs"),
    ("slo_objective_ratio", "Objectives"),
    ("slo_past_read_ratio", "Share of the window that was read"),
];

/// The endings of names, and their units in Grafana.
const UNITS: [(&str, &str); 4] =
    [("_seconds", "s"), ("_bytes", "bytes"), ("_ratio", "percentunit"), ("_total", "ops")];

fn title(name: &str) -> String {
    let name = name.trim_start_matches("probity_");
    if let Some((_, title)) = TITLES.iter().find(|(known, _)| *known == name) {
        return (*title).to_owned();
    }
    let name = UNITS.iter().find_map(|(ending, _)| name.strip_suffix(ending)).unwrap_or(name);
    let words = name.trim_start_matches("prober_").replace('_', " ");
    words[..1].to_uppercase() + &words[1..]
}

/// The queries for a metric, each with its legend.
fn queries(Definition { name, kind, labels, .. }: &Definition) -> Vec<(String, String)> {
    let filtered = FILTERS.iter().filter(|(label, ..)| labels.contains(label));
    let filters: Vec<_> = filtered.map(|(label, ..)| format!(r#"{label}=~"${label}""#)).collect();
    let filters =
        if filters.is_empty() { String::new() } else { format!("{{{}}}", filters.join(", ")) };
    let names_source = labels.contains(&"prober") || labels.contains(&"namespace");
    let shown = if names_source { labels.to_vec() } else { [&["instance"][..], labels].concat() };
    let legend = Vec::from_iter(shown.iter().map(|label| format!("{{{{{label}}}}}"))).join(" ");
    match kind {
        MetricType::Counter => vec![(format!("rate({name}{filters}[$__rate_interval])"), legend)],
        MetricType::Histogram => {
            let rate = format!("rate({name}_bucket{filters}[$__rate_interval])");
            let buckets = format!("sum by (le, {}) ({rate})", shown.join(", "));
            let quantile = |percent| {
                let query = format!("histogram_quantile(0.{percent}, {buckets})");
                (query, format!("p{percent} {legend}"))
            };
            vec![quantile(50), quantile(99)]
        }
        _ => vec![(format!("{name}{filters}"), legend)],
    }
}

fn panel(metric: &Definition) -> Panel {
    let unit = UNITS.iter().find(|(ending, _)| metric.name.ends_with(ending));
    Panel {
        title: title(metric.name),
        description: metric.help,
        view: View::Chart,
        unit: unit.map_or("short", |(_, unit)| unit),
        queries: queries(metric),
    }
}

pub(super) fn rows(metrics: &BTreeMap<&str, Definition>) -> Vec<Row> {
    let row_of = |name: &str| {
        let has = |prefixes: &[&str]| prefixes.iter().any(|prefix| name.starts_with(prefix));
        ROWS.iter().position(|(_, prefixes)| has(prefixes))
    };
    let rows = ROWS.iter().enumerate().map(|(row, (title, _))| {
        let in_row: Vec<_> = metrics.values().filter(|m| row_of(m.name) == Some(row)).collect();
        let lines = in_row.chunks(3).map(|line| line.iter().copied().map(panel).collect());
        Row { title: format!("Details: {title}"), is_collapsed: true, lines: lines.collect() }
    });
    rows.collect()
}
