//! A new SLO reads four weeks of samples whose true counts are known.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::{SystemTime, UNIX_EPOCH};

use probity_test_support::skip_without;

use super::server::Prometheus;
use super::{amounts, metric, ratio, slo, try_apply, wait_status};

use crate::harness::Cluster;

const MINUTES: u64 = 28 * 24 * 60;
/// The old pod restarts after these minutes. The last restart is within the range of fine steps.
const RESTARTS: [u64; 4] = [5_003, 5_011, 20_007, MINUTES - 100];
/// From this minute on, a second pod has another name.
const ROLLOUT: u64 = 17_004;
/// Prometheus is down, while the pods go on.
const GAP: std::ops::Range<u64> = 30_002..30_200;

/// The samples of a shop, and the truth about them.
#[derive(Default)]
struct Past {
    /// The lines of each series, by its name with labels.
    lines: BTreeMap<String, String>,
    good: f64,
    bad: f64,
    slow: f64,
    /// The minutes in which more than a tenth of the requests failed.
    bad_minutes: f64,
}

impl Past {
    fn make() -> Past {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_secs();
        let start = (now / 60 - MINUTES) * 60 + 7;
        let mut past = Past::default();
        let mut pods: [BTreeMap<&str, u64>; 2] = Default::default();
        for minute in 0..MINUTES {
            for (index, counters) in pods.iter_mut().enumerate() {
                if [RESTARTS.contains(&minute), minute == ROLLOUT][index] {
                    counters.clear();
                }
                past.serve(counters, minute, index);
                let instance = ["a", if minute < ROLLOUT { "b" } else { "c" }][index];
                for (series, value) in counters.iter().filter(|_| !GAP.contains(&minute)) {
                    let name = format!("{series}instance=\"{instance}\"}}");
                    let value = if minute == 9_000 { f64::NAN } else { *value as f64 };
                    let lines = past.lines.entry(name.clone()).or_default();
                    writeln!(lines, "{name} {value} {}", start + minute * 60).expect("a line");
                }
            }
        }
        past
    }

    /// One minute of a pod. The series of its errors exists only after the first error.
    fn serve(&mut self, counters: &mut BTreeMap<&str, u64>, minute: u64, pod: usize) {
        let is_crashing = pod == 0 && RESTARTS.contains(&(minute + 1));
        // After a restart, the series of errors returns with more than it had before.
        let bad = match minute {
            _ if is_crashing => 300,
            20_100 if pod == 0 => 9_000,
            _ => u64::from(minute % 97 == 96),
        };
        let is_quiet = minute == 0 || (12_000..12_500).contains(&minute);
        let [good, bad, slow] =
            if is_quiet { [0; 3] } else { [100 + minute % 50, bad, minute % 3] };
        for (series, events) in [
            ("requests_total{code=\"200\",", good),
            ("seconds_bucket{le=\"1.0\",", good + bad - slow),
            ("seconds_bucket{le=\"+Inf\",", good + bad),
        ] {
            *counters.entry(series).or_default() += events;
        }
        if bad > 0 {
            *counters.entry("requests_total{code=\"500\",").or_default() += bad;
        }
        self.good += good as f64;
        self.bad += bad as f64;
        self.slow += slow as f64;
        self.bad_minutes += f64::from(bad >= 300);
    }
}

fn slos() -> String {
    let (good, all) = ("requests_total{code!~\"5..\"}", "requests_total");
    let rate = |selector: &str| format!("sum(rate({selector}[{{{{.window}}}}]))");
    let (errors, count) = (rate("requests_total{code=~\"5..\"}"), "seconds_bucket{le=\"+Inf\"}");
    let slow = format!("{} - {}", rate(count), rate("seconds_bucket{le=\"1\"}"));
    let largest = |selector: &str| format!("sum(max by (instance, code) ({selector}))");
    let slices = "timeSliceTarget: 0.9, timeSliceWindow: 1m";
    let pods = format!("thresholdMetric: {}", metric("count(requests_total{instance=\"c\"})"));
    [
        slo("counters", &ratio("good", good, all), "", ""),
        slo("sloth", &ratio("bad", &errors, &rate(all)), "", ""),
        slo("latency", &ratio("bad", &slow, &rate(count)), "", ""),
        slo("evaluated", &ratio("bad", &format!("1 * {slow}"), &rate(count)), "", ""),
        slo("computed", &ratio("good", &largest(good), &largest(all)), "", ""),
        slo("slices", &ratio("good", good, all), slices, "budgetingMethod: Timeslices"),
        slo("threshold", &pods, "op: gte, value: 2", ""),
    ]
    .concat()
}

#[test]
fn new_slo_counts_its_past_exactly() {
    if skip_without("prometheus") || skip_without("promtool") {
        return;
    }
    let (dir, past) = (tempfile::tempdir().expect("a directory"), Past::make());
    let mut prometheus = Prometheus::new(dir.path(), "");
    prometheus.backfill(&past.lines.values().map(String::as_str).collect::<String>());
    // With this limit, the ranges of evaluated queries must be read in pieces.
    prometheus.start(&["--query.max-samples=8000"]);
    let cluster = Cluster::start(dir.path(), 1);
    let client = &cluster.client;

    client.apply(dir.path(), &(prometheus.data_source() + &slos()));

    let read = |name: &str| {
        amounts(&wait_status(client, name, "its past", |status| status["progressPpm"].is_null()))
    };
    assert_eq!(read("counters"), [past.good, past.bad]);
    assert_eq!(read("sloth"), [past.good, past.bad]);
    assert_eq!(read("latency"), [past.good + past.bad - past.slow, past.slow]);
    assert_eq!(read("slices")[1], past.bad_minutes * 60.0);
    // The new pod has its second series from its first error on.
    assert_eq!(read("threshold")[1], (96 - ROLLOUT % 97) as f64 * 60.0);
    let [good, slow] = read("evaluated");
    let error = slow / (good + slow) / (past.slow / (past.good + past.bad)) - 1.0;
    assert!(error.abs() < 0.01, "{good} good and {slow} slow, expected {} slow", past.slow);
    let [good, bad] = read("computed");
    assert!((good / past.good - 1.0).abs() < 0.001, "{good} good and {bad} bad");
    assert!((bad / past.bad - 1.0).abs() < 0.01, "{bad} bad, expected {}", past.bad);

    for (bound, hint) in [("Inf", "its bounds are 1.0, +Inf"), ("0.3", "its bounds are 1.0, +Inf")]
    {
        let indicator =
            ratio("good", &format!("seconds_bucket{{le=\"{bound}\"}}"), "requests_total");
        let said = try_apply(client, dir.path(), &slo("typo", &indicator, "", ""));
        let expected = format!("seconds_bucket has no bucket with le=\"{bound}\"");
        assert!(said.code != 0 && said.err.contains(&expected), "{said:?}");
        assert!(said.err.contains("tried.yaml:7:") && said.err.contains(hint), "{said:?}");
    }
}
