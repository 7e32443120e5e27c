//! The points that the exporter gets. tests/otlp sends them to a receiver.

use opentelemetry::KeyValue;
use opentelemetry_sdk::error::{OTelSdkError, OTelSdkResult};
use opentelemetry_sdk::metrics::Temporality;
use opentelemetry_sdk::metrics::data::{AggregatedMetrics, MetricData, ResourceMetrics};
use probity_proto::v1::PacketCounts;

use super::*;

/// Keeps each request, with a line for each point: its metric, the values of its labels, and its
/// value or count.
#[derive(Debug, Clone, Default)]
struct Exporter {
    requests: Arc<Mutex<Vec<Vec<String>>>>,
    temporality: Temporality,
    fails: bool,
}

impl PushMetricExporter for Exporter {
    async fn export(&self, metrics: &ResourceMetrics) -> OTelSdkResult {
        let mut lines = Vec::new();
        for metric in metrics.scope_metrics().flat_map(|scope| scope.metrics()) {
            let mut add = |labels: &mut dyn Iterator<Item = &KeyValue>, value: &dyn ToString| {
                let mut labels: Vec<_> = labels.map(|l| (&l.key, l.value.as_str())).collect();
                labels.sort();
                let labels: Vec<_> = labels.into_iter().map(|(_, value)| value).collect();
                lines.push(format!("{} {} {}", metric.name(), labels.join(","), value.to_string()));
            };
            match metric.data() {
                AggregatedMetrics::U64(MetricData::Sum(sum)) => {
                    sum.data_points().for_each(|p| add(&mut p.attributes(), &p.value()));
                }
                AggregatedMetrics::F64(MetricData::Sum(sum)) => {
                    sum.data_points().for_each(|p| add(&mut p.attributes(), &p.value()));
                }
                AggregatedMetrics::I64(MetricData::Gauge(gauge)) => {
                    gauge.data_points().for_each(|p| add(&mut p.attributes(), &p.value()));
                }
                AggregatedMetrics::F64(MetricData::Gauge(gauge)) => {
                    gauge.data_points().for_each(|p| add(&mut p.attributes(), &p.value()));
                }
                AggregatedMetrics::F64(MetricData::ExponentialHistogram(histogram)) => {
                    histogram.data_points().for_each(|p| add(&mut p.attributes(), &p.count()));
                }
                other => panic!("{} is {other:?}", metric.name()),
            }
        }
        lock(&self.requests).push(lines);
        if self.fails { Err(OTelSdkError::Timeout(Duration::ZERO)) } else { Ok(()) }
    }

    fn force_flush(&self) -> OTelSdkResult {
        Ok(())
    }

    fn shutdown_with_timeout(&self, _: Duration) -> OTelSdkResult {
        Ok(())
    }

    fn temporality(&self) -> Temporality {
        self.temporality
    }
}

impl Exporter {
    fn start(&self, assignments: u64) -> Metrics {
        let resource = Resource::builder_empty().build();
        let metrics = Metrics::start(self.clone(), Hints::default(), resource, Duration::MAX)
            .expect("a thread");
        metrics.set_assignments((0..assignments).collect());
        metrics
    }

    fn requests(&self, metrics: &Metrics) -> Vec<Vec<String>> {
        let _ = metrics.flush().blocking_recv();
        std::mem::take(&mut lock(&self.requests))
    }

    fn lines(&self, metrics: &Metrics) -> Vec<String> {
        let mut lines = self.requests(metrics).concat();
        lines.sort();
        lines
    }
}

fn good(check: &str) -> Run<'_> {
    let measured = Measured {
        duration_us: 250_000,
        phases_us: vec![("connect", 250_000)],
        http_status: Some(200),
        certificate_expires_s: Some(1_800_000_000),
        ..Measured::default()
    };
    let (prober, kind, outcome) = ("p1", "http", "good");
    let (assignment, measured) = (Some(0), Some(measured));
    Run { assignment, check, prober, kind, outcome, measured, ..Run::default() }
}

fn bad(check: &str) -> Run<'_> {
    let measured = Measured { duration_us: 1, http_status: Some(0), ..Measured::default() };
    Run {
        outcome: "bad",
        reason: Some("dns_timeout".into()),
        measured: Some(measured),
        ..good(check)
    }
}

#[test]
fn gauges_describe_the_last_run_and_a_missed_run_has_no_duration() {
    let exporter = Exporter::default();
    let metrics = exporter.start(1);
    metrics.record(Run { lag_us: Some(5), ..good("c") });
    metrics.record(good("c"));
    let expected = [
        "probity.certificate.expiry c,http,p1 1800000000",
        "probity.http.status_code c,http,p1 200",
        "probity.run.duration c,http,good,p1 2",
        "probity.run.lag  1",
        "probity.run.phase.duration c,http,connect,p1 0.25",
        "probity.runs c,http,good,p1 2",
    ];
    assert_eq!(exporter.lines(&metrics), expected);

    let (outcome, reason) = ("missed", Some("overloaded".into()));
    metrics.record(Run { outcome, reason, measured: None, ..good("c") });
    let missed = "probity.runs overloaded,c,http,missed,p1 1";
    assert_eq!(exporter.lines(&metrics), [expected[2], expected[3], expected[5], missed]);
}

#[test]
fn packets_of_good_and_bad_scheduled_runs_add_up() {
    let exporter = Exporter::default();
    let metrics = exporter.start(1);
    let counts = PacketCounts { sent: 5, received: 4, jitter_sum_us: 3_000, jitter_pairs: 3 };
    let packets = Some(Packets { counts, round_trip_sum_us: 250_000 });

    metrics.record(Run { packets, ..good("c") });
    metrics.record(Run { packets, ..bad("c") });
    metrics.record(Run { packets, assignment: None, ..good("c") });

    let mut lines = exporter.lines(&metrics);
    lines.retain(|line| line.starts_with("probity.ping."));
    let expected = [
        "probity.ping.jitter.pairs c,http,p1 6",
        "probity.ping.jitter.time c,http,p1 0.006",
        "probity.ping.packets.received c,http,p1 8",
        "probity.ping.packets.sent c,http,p1 10",
        "probity.ping.round_trip.time c,http,p1 0.5",
    ];
    assert_eq!(lines, expected);
}

fn record_outage(metrics: &Metrics) {
    for id in 0..2_200 {
        metrics.record(Run { assignment: Some(id), ..good(&id.to_string()) });
        metrics.record(Run { assignment: Some(id), ..bad(&id.to_string()) });
    }
}

#[test]
fn full_outage_exports_every_bad_point_in_small_requests() {
    let exporter = Exporter::default();
    let metrics = exporter.start(2_200);
    record_outage(&metrics);

    let requests = exporter.requests(&metrics);

    assert_eq!(requests.iter().map(Vec::len).max(), Some(provider::POINTS_MAX));
    let lines: HashSet<String> = requests.concat().into_iter().collect();
    for check in 0..2_200 {
        for line in [
            format!("probity.runs dns_timeout,{check},http,bad,p1 1"),
            format!("probity.run.duration dns_timeout,{check},http,bad,p1 1"),
            format!("probity.http.status_code {check},http,p1 0"),
        ] {
            assert!(lines.contains(&line), "{line}");
        }
    }
}

#[test]
fn export_gives_up_on_a_failing_collector() {
    let exporter = Exporter { fails: true, ..Exporter::default() };
    let metrics = exporter.start(2_200);
    record_outage(&metrics);

    assert_eq!(exporter.requests(&metrics).len(), FAILURES_MAX);
}

#[test]
fn series_of_a_removed_check_end_and_other_counters_go_on() {
    let exporter = Exporter::default();
    let metrics = exporter.start(2);
    metrics.record(bad("removed"));
    metrics.record(Run { assignment: Some(1), ..bad("changed") });
    metrics.set_assignments([2].into());
    metrics.record(Run { assignment: Some(2), ..bad("changed") });
    metrics.record(Run { assignment: Some(1), ..bad("changed") });

    for _ in 0..EXPORTS_PER_REMOVAL {
        let expected = [
            "probity.http.status_code changed,http,p1 0",
            "probity.run.duration dns_timeout,changed,http,bad,p1 3",
            "probity.run.duration dns_timeout,removed,http,bad,p1 1",
            "probity.runs dns_timeout,changed,http,bad,p1 3",
            "probity.runs dns_timeout,removed,http,bad,p1 1",
        ];
        assert_eq!(exporter.lines(&metrics), expected);
    }
    metrics.record(Run { assignment: Some(2), ..bad("changed") });
    let expected = [
        "probity.http.status_code changed,http,p1 0",
        "probity.run.duration dns_timeout,changed,http,bad,p1 1",
        "probity.runs dns_timeout,changed,http,bad,p1 4",
    ];
    assert_eq!(exporter.lines(&metrics), expected);
}

#[test]
fn new_checks_take_the_places_of_removed_ones() {
    let exporter = Exporter::default();
    let metrics = exporter.start(0);
    for round in 0..3 {
        (0..600).for_each(|check| metrics.record(bad(&format!("{round}/{check}"))));
        (0..EXPORTS_PER_REMOVAL).for_each(|_| drop(exporter.requests(&metrics)));
        assert_eq!(exporter.requests(&metrics).len(), 0);
    }

    assert_eq!(lock(&metrics.store).providers().len(), 2);
}

#[test]
fn run_without_an_assignment_is_counted_and_gives_no_gauges() {
    let exporter = Exporter::default();
    let metrics = exporter.start(0);
    metrics.record(Run { assignment: None, ..good("c") });
    for _ in 0..=EXPORTS_PER_REMOVAL {
        let expected = ["probity.run.duration c,http,good,p1 1", "probity.runs c,http,good,p1 1"];
        assert_eq!(exporter.lines(&metrics), expected);
    }
}

#[test]
fn delta_counts_each_run_once() {
    let exporter = Exporter { temporality: Temporality::Delta, ..Exporter::default() };
    let metrics = exporter.start(1);
    for runs in [2, 0, 1] {
        (0..runs).for_each(|_| metrics.record(bad("c")));
        let lines = exporter.lines(&metrics);
        let expected = format!("probity.runs dns_timeout,c,http,bad,p1 {runs}");
        assert!(lines.contains(&expected), "{lines:?}");
    }
}
