//! A service whose series may be absent is idle only while its source still scrapes something.

use std::time::UNIX_EPOCH;

use probity_test_support::skip_without;

use super::server::Prometheus;
use super::{amounts, ratio, slo, wait_status};
use crate::harness::Cluster;

const POLICY: &str = "---\napiVersion: probity/v1\nkind: BurnRatePolicy\nmetadata: {name: calm}\n\
    spec: {rules: [{name: page, severity: page, burnRate: 14.4, long: 1h, short: 5m}], \
    noData: {missingPercent: 100}}\n";

/// The requests end 20 minutes ago. From then on, `up` has the given value.
fn samples(up_now: u8) -> String {
    let start = UNIX_EPOCH.elapsed().expect("a time").as_secs() - 80 * 60;
    let requests =
        (0..60).map(|minute| format!("requests_total {minute} {}\n", start + 60 * minute));
    let up = (0..=80).map(|minute| {
        format!("up {} {}\n", if minute < 60 { 1 } else { up_now }, start + 60 * minute)
    });
    requests.chain(up).collect()
}

#[test]
fn failed_scrapes_are_not_a_time_without_traffic() {
    if skip_without("prometheus") {
        return;
    }
    for (up_now, is_idle) in [(1, true), (0, false)] {
        let dir = tempfile::tempdir().expect("a directory");
        let mut prometheus = Prometheus::new(dir.path(), "");
        prometheus.backfill(&samples(up_now));
        prometheus.start(&[]);
        let cluster = Cluster::start(dir.path(), 1);
        let indicator = ratio("bad", "requests_total{code=\"500\"}", "requests_total");
        let slo = slo("shop", &indicator, "", "alertPolicies: [{alertPolicyRef: calm}]");

        cluster.client.apply(dir.path(), &(prometheus.data_source() + POLICY + &slo));

        wait_status(&cluster.client, "shop", &format!("idle: {is_idle}"), |status| {
            amounts(status)[0] > 0.0
                && status.to_string().contains("a time without traffic") == is_idle
                && status["sourceError"].is_null() == is_idle
        });
    }
}
