//! The metrics that a prober exports at `/metrics`.
//!
//! Histograms are classic ones, because the text format does not support exponential ones (OTLP
//! does). Series are per probe, not per target, so that their number is limited. Coordinators have
//! the results per target.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use probity_otel::SpanReport;
use probity_proto::check::CheckName;
use probity_proto::reason::Class;
use probity_proto::v1::{Reason, SpanExport};
use probity_server::metrics::{Histogram, Scrape};

use crate::telemetry::readings::{LastRun, Readings};

probity_server::metrics! {
    /// The metrics that each prober exports.
    pub const METRICS;
    RUNS: Counter "probity_probe_runs_total" [prober, namespace, probe, outcome, reason]
        "Finished runs by outcome and reason.";
    DURATION: Histogram "probity_probe_duration_seconds" [prober, namespace, probe]
        "Duration of runs that were not missed.";
    LAG: Histogram "probity_prober_slot_lag_seconds" [prober] "How late scheduled runs started.";
    FAILED_ATTEMPTS: Counter "probity_prober_failed_attempts_total" [prober]
        "Failed attempts that were followed by a retry.";
    LOOKS: Counter "probity_prober_second_looks_total" [prober, outcome]
        "Second looks by outcome: `finding`, `nothing` found, or `skipped` because of a limit.";
    LOOK_REQUESTS: Counter "probity_prober_second_look_requests_total" [prober]
        "Requests that second looks have sent to targets. They are not runs.";
    EXTRA_RUNS: Counter "probity_prober_extra_runs_total" [prober, outcome]
        "Requested extra runs by outcome: `started`, or `lapsed` (skipped because of a limit).";
    ASSIGNMENTS: Gauge "probity_prober_assignments" [prober] "Checks that this prober runs.";
    CONNECTED: Gauge "probity_prober_connected" [prober]
        "Whether the prober is connected to a coordinator.";
    SPOOL_ROWS: Gauge "probity_prober_spool_rows" [prober]
        "Rows in the spool that no coordinator has acknowledged.";
    SPOOL_BYTES: Gauge "probity_prober_spool_bytes" [prober] "Size of the rows in the spool.";
    DROPPED_SLOTS: Counter "probity_prober_dropped_slots_total" [prober]
        "Scheduled runs whose outcome was dropped from the spool.";
    BODY_BYTES: Gauge "probity_prober_body_bytes" [prober]
        "Memory for response bodies, without the first 64 KiB of each.";
    VALUE: Gauge "probity_probe_value" [prober, namespace, probe, target, name, unit]
        "A web vital of a journey, or the performance data of a command, in the last run.";
    LIMIT: Gauge "probity_probe_value_limit" [prober, namespace, probe, target, name, limit]
        "A threshold, the minimum or the maximum that a plugin gave with a value.";
    STEP: Gauge "probity_probe_step_duration_seconds" [prober, namespace, probe, target, step]
        "Duration of a step in the last run of a journey.";
    DROPPED_VALUES: Counter "probity_prober_dropped_values_total" [prober]
        "Values and steps that were dropped because of the limit of 50,000 series.";
    WAITING_SPANS: Gauge "probity_prober_waiting_spans" [prober]
        "Spans that the OpenTelemetry collector has not accepted yet.";
    DROPPED_SPANS: Counter "probity_prober_dropped_spans_total" [prober, trace, reason]
        "Spans that were dropped; the label `trace` is `failed` for a bad run.";
    DROPPED_LINES: Counter "probity_prober_dropped_log_lines_total" [prober]
        "Lines that were dropped because the reader of the log was too slow.";
    PANICS: Counter "probity_prober_contained_panics_total" [prober]
        "Panics that failed one attempt to probe a target. Each is a bug.";
}

/// Upper bounds of the duration buckets, in microseconds. They cover 1 ms to 10 s, the usual
/// time-outs of probes.
const BUCKETS_US: [u64; 13] = [
    1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 500_000, 1_000_000, 2_500_000,
    5_000_000, 10_000_000,
];
/// Upper bounds of the histogram buckets for lag (how late a run starts), in microseconds. They are
/// closely spaced around 0.2 ms and 2 ms, the lag of a prober that is not overloaded.
const LAG_BUCKETS_US: [u64; 12] =
    [50, 100, 200, 500, 1_000, 2_000, 5_000, 10_000, 50_000, 100_000, 500_000, 1_000_000];
/// Maximum number of probes with their own series. Later probes share the series `probe="other"`.
const PROBES_MAX: usize = 5_000;
/// The series of a probe that has left the prober end this long after its last run, so that a
/// scrape still gets that run.
const LINGER: Duration = Duration::from_secs(90);

/// The current metrics. The driver and the runs update them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Health(Arc<Mutex<Shown>>);

#[derive(Debug, Clone, Default)]
struct Shown {
    prober: String,
    /// Finished runs by "namespace/probe". The boxes keep the unused room of the tree small.
    runs: BTreeMap<Box<str>, Box<Runs>>,
    /// The ids of the current assignments, in ascending order.
    assigned: Arc<[u64]>,
    spool: (u64, u64, u64),
    assignments: usize,
    connected: bool,
    /// A histogram of how late runs started: the number of runs in each bucket. The last bucket has
    /// no upper bound.
    lag: [u64; LAG_BUCKETS_US.len() + 1],
    lag_sum_us: u64,
    failed_attempts: u64,
    /// The number of looks for each [`LookOutcome`].
    looks: [u64; 3],
    look_requests: u64,
    /// The extra runs that have started, and those that have lapsed.
    extra_runs: (u64, u64),
    readings: Readings,
}

/// What became of a second look that was due.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LookOutcome {
    Finding,
    Nothing,
    Skipped,
}

/// Finished runs of one probe.
#[derive(Debug, Clone, Default)]
struct Runs {
    /// The number of runs for each reason. Most probes have one entry.
    reasons: Vec<(Reason, u64)>,
    /// The number of runs in each duration bucket, without missed runs. The last bucket has no
    /// upper bound.
    buckets: [u64; BUCKETS_US.len() + 1],
    sum_us: u64,
    /// The assignment of the latest run, and when that run ended.
    latest: Option<(u64, Instant)>,
}

/// Namespace and name of a probe.
fn names(probe: &str) -> (&str, &str) {
    probe.split_once('/').unwrap_or(("", probe))
}

impl Shown {
    fn drop_ended(&mut self, now: Instant) {
        let is_current = |(id, ran_at): (u64, Instant)| {
            now < ran_at + LINGER || self.assigned.binary_search(&id).is_ok()
        };
        self.runs.retain(|_, runs| runs.latest.is_some_and(is_current));
    }
}

impl Health {
    pub(crate) fn set(
        &self,
        prober: &str,
        spool: (u64, u64, u64),
        assignments: usize,
        connected: bool,
    ) {
        if let Ok(mut shown) = self.0.lock() {
            if shown.prober.is_empty() {
                shown.prober = prober.to_owned();
            }
            (shown.spool, shown.assignments, shown.connected) = (spool, assignments, connected);
        }
    }

    /// Whether a coordinator has accepted this prober, and is still connected.
    pub(crate) fn is_connected(&self) -> bool {
        self.0.lock().is_ok_and(|shown| shown.connected)
    }

    /// Counts a second look, and its requests.
    pub(crate) fn count_look(&self, outcome: LookOutcome, requests: u32) {
        if let Ok(mut shown) = self.0.lock() {
            shown.looks[outcome as usize] += 1;
            shown.look_requests += u64::from(requests);
        }
    }

    pub(crate) fn set_extra_runs(&self, totals: (u64, u64)) {
        if let Ok(mut shown) = self.0.lock() {
            shown.extra_runs = totals;
        }
    }

    /// Says which assignments the prober has, in ascending order. The series of all others end.
    pub(crate) fn set_assignments(&self, ids: Arc<[u64]>, now: Instant) {
        if let Ok(mut shown) = self.0.lock() {
            shown.assigned = ids;
            shown.drop_ended(now);
        }
    }

    /// Counts a finished run.
    pub(crate) fn count(&self, assignment: u64, check: &str, reason: Reason, duration_us: u64) {
        let probe = CheckName::parse(check)
            .map_or(check, |name| &check[..name.namespace.len() + 1 + name.probe.len()]);
        let Ok(mut shown) = self.0.lock() else { return };
        let probe = if shown.runs.len() < PROBES_MAX || shown.runs.contains_key(probe) {
            probe
        } else {
            "other"
        };
        if !shown.runs.contains_key(probe) {
            shown.runs.insert(probe.into(), Box::default());
        }
        let Some(runs) = shown.runs.get_mut(probe) else { return };
        runs.latest = Some((assignment, Instant::now()));
        match runs.reasons.binary_search_by_key(&reason, |(known, _)| *known) {
            Ok(place) => runs.reasons[place].1 += 1,
            Err(place) => {
                runs.reasons.reserve_exact(1);
                runs.reasons.insert(place, (reason, 1));
            }
        }
        if reason.class() != Class::Missed {
            runs.buckets[BUCKETS_US.partition_point(|bound| *bound < duration_us)] += 1;
            runs.sum_us += duration_us;
        }
    }

    /// Records in the prober's metrics how late a run started, and how many of its attempts failed.
    /// Despite its name, this function is called at the end of the run, when both values are known.
    pub(crate) fn started(&self, lag_us: u64, failed_attempts: usize) {
        let Ok(mut shown) = self.0.lock() else { return };
        shown.lag[LAG_BUCKETS_US.partition_point(|bound| *bound < lag_us)] += 1;
        shown.lag_sum_us += lag_us;
        shown.failed_attempts += failed_attempts as u64;
    }

    /// Replaces the values of a command or a journey.
    pub(crate) fn set_readings(&self, check: &str, run: LastRun) {
        if let Ok(mut shown) = self.0.lock() {
            shown.readings.put(check, run, Instant::now());
        }
    }

    pub(crate) fn text(&self, body_bytes: u64, spans: &SpanReport) -> String {
        // Copy the metrics, so that the thread that keeps the schedule does not wait for the lock
        // while the text is written.
        let copy = self.0.lock().map(|mut shown| {
            shown.drop_ended(Instant::now());
            shown.clone()
        });
        let Ok(shown) = copy else { return String::new() };
        let (mut out, prober) = (Scrape::default(), shown.prober.as_str());
        let mut counts = Vec::new();
        for (probe, runs) in &shown.runs {
            for (reason, count) in &runs.reasons {
                counts.push((names(probe), reason.class().label(), reason.label(), *count));
            }
        }
        let counts = counts.iter().map(|((namespace, probe), outcome, reason, count)| {
            ([prober, namespace, probe, outcome, reason], *count)
        });
        out.add(&RUNS, counts);
        let durations = shown.runs.iter().map(|(probe, runs)| {
            let ((namespace, probe), counts) = (names(probe), runs.buckets.to_vec());
            let histogram = Histogram { bounds_us: &BUCKETS_US, counts, sum_us: runs.sum_us };
            ([prober, namespace, probe], histogram)
        });
        out.add(&DURATION, durations);
        let (counts, sum_us) = (shown.lag.to_vec(), shown.lag_sum_us);
        out.add(&LAG, [([prober], Histogram { bounds_us: &LAG_BUCKETS_US, counts, sum_us })]);
        let (spool_rows, spool_bytes, dropped_slots) = shown.spool;
        out.add(&FAILED_ATTEMPTS, [([prober], shown.failed_attempts)]);
        let looks = ["finding", "nothing", "skipped"].into_iter().zip(shown.looks);
        out.add(&LOOKS, looks.map(|(outcome, count)| ([prober, outcome], count)));
        out.add(&LOOK_REQUESTS, [([prober], shown.look_requests)]);
        let (started, lapsed) = shown.extra_runs;
        out.add(&EXTRA_RUNS, [([prober, "started"], started), ([prober, "lapsed"], lapsed)]);
        out.add(&ASSIGNMENTS, [([prober], shown.assignments as f64)]);
        out.add(&CONNECTED, [([prober], f64::from(shown.connected))]);
        out.add(&SPOOL_ROWS, [([prober], spool_rows as f64)]);
        out.add(&SPOOL_BYTES, [([prober], spool_bytes as f64)]);
        out.add(&DROPPED_SLOTS, [([prober], dropped_slots)]);
        out.add(&BODY_BYTES, [([prober], body_bytes as f64)]);
        out.add(&WAITING_SPANS, [([prober], spans.waiting as f64)]);
        let dropped = spans.dropped_by_label();
        out.add(&DROPPED_SPANS, dropped.map(|([trace, reason], n)| ([prober, trace, reason], n)));
        out.add(&DROPPED_LINES, [([prober], probity_server::log::count_dropped())]);
        out.add(&PANICS, [([prober], probity_server::panics::count_contained())]);
        add_readings(&mut out, prober, &shown.readings);
        out.into_text()
    }
}

/// Describes the export of spans for a heartbeat, unless all is well.
pub(crate) fn span_export(report: SpanReport) -> Option<SpanExport> {
    let dropped = report.dropped();
    (dropped.total() > 0 || report.error.is_some()).then(|| SpanExport {
        waiting: report.waiting,
        dropped: dropped.total(),
        dropped_of_failures: dropped.failed,
        since_drop_us: report.since_drop.unwrap_or_default().as_micros() as u64,
        error: report.error.unwrap_or_default(),
    })
}

fn add_readings(out: &mut Scrape, prober: &str, readings: &Readings) {
    let mut values = Vec::new();
    let mut limits = Vec::new();
    let mut steps = Vec::new();
    for (check, run) in readings.present(Instant::now()) {
        let Some(CheckName { namespace, probe, target }) = CheckName::parse(check) else {
            continue;
        };
        for found in &run.readings {
            values
                .push(([prober, namespace, probe, target, &found.name, &found.unit], found.value));
            for (limit, value) in &found.limits {
                limits.push(([prober, namespace, probe, target, &found.name, limit], *value));
            }
        }
        for (title, us) in &run.steps_us {
            steps.push(([prober, namespace, probe, target, title], *us as f64 / 1e6));
        }
    }
    out.add(&VALUE, values);
    out.add(&LIMIT, limits);
    out.add(&STEP, steps);
    out.add(&DROPPED_VALUES, [([prober], readings.dropped)]);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn series_of_a_removed_probe_end_some_time_after_its_last_run() {
        let health = Health::default();
        health.count(1, "shop/gone/a", Reason::Good, 1_000);
        health.count(2, "shop/stays", Reason::Good, 1_000);
        let shown = || {
            let text = health.text(0, &SpanReport::default());
            ["gone", "stays"].map(|name| text.contains(&format!("probe=\"{name}\"")))
        };

        health.set_assignments([2].into(), Instant::now());
        assert_eq!(shown(), [true, true]);
        health.set_assignments([2].into(), Instant::now() + LINGER);
        assert_eq!(shown(), [false, true]);
    }

    #[test]
    fn metrics_count_runs_lags_and_durations() {
        let health = Health::default();
        health.set("p", (0, 0, 0), 1, true);
        health.count(1, "shop/checkout/berlin", Reason::Good, 1_000);
        health.count(1, "shop/checkout/paris", Reason::ConnectRefused, 20_000);
        health.count(1, "shop/checkout/paris", Reason::ProberOff, 0);
        for lag_us in [0, 200, 201, 9_000_000] {
            health.started(lag_us, 1);
        }
        let text = health.text(7, &SpanReport::default());
        for line in [
            r#"probity_prober_body_bytes{prober="p"} 7"#,
            r#"probity_prober_slot_lag_seconds_bucket{prober="p",le="0.00005"} 1"#,
            r#"probity_prober_slot_lag_seconds_bucket{prober="p",le="0.0001"} 1"#,
            r#"probity_prober_slot_lag_seconds_bucket{prober="p",le="0.0002"} 2"#,
            r#"probity_prober_slot_lag_seconds_bucket{prober="p",le="1"} 3"#,
            r#"probity_prober_slot_lag_seconds_bucket{prober="p",le="+Inf"} 4"#,
            r#"probity_prober_slot_lag_seconds_sum{prober="p"} 9.000401"#,
            r#"probity_prober_failed_attempts_total{prober="p"} 4"#,
            r#"probity_probe_runs_total{PROBE,outcome="bad",reason="connect_refused"} 1"#,
            r#"probity_probe_runs_total{PROBE,outcome="missed",reason="prober_off"} 1"#,
            r#"probity_probe_duration_seconds_bucket{PROBE,le="0.001"} 1"#,
            r#"probity_probe_duration_seconds_bucket{PROBE,le="0.025"} 2"#,
            r#"probity_probe_duration_seconds_bucket{PROBE,le="+Inf"} 2"#,
            r#"probity_probe_duration_seconds_sum{PROBE} 0.021"#,
            r#"probity_probe_duration_seconds_count{PROBE} 2"#,
        ] {
            let line = line.replace("PROBE", r#"prober="p",namespace="shop",probe="checkout""#);
            assert!(text.lines().any(|l| l == line), "{line} is not in\n{text}");
        }
    }
}
