//! A query that selects a label which its metric lacks must not show a full budget.

use std::path::Path;
use std::time::UNIX_EPOCH;

use probity_test_support::skip_without;

use super::server::Prometheus;
use super::{ratio, slo, try_apply, wait_status};
use crate::harness::Cluster;

const MISSING: &str = "no series of requests_total has the label status";

/// A server that is not started yet, with an hour of requests that have the label `code`.
fn prometheus(dir: &Path) -> Prometheus {
    let start = UNIX_EPOCH.elapsed().expect("a time").as_secs() - 3_600;
    let sample =
        |minute: u64| format!("requests_total{{code=\"200\"}} {minute} {}\n", start + 60 * minute);
    let prometheus = Prometheus::new(dir, "");
    prometheus.backfill(&(0..60).map(sample).collect::<String>());
    prometheus
}

fn shop(part: &str, condition: &str) -> String {
    let query = format!("requests_total{{{condition}}}");
    slo("shop", &ratio(part, &query, "requests_total"), "", "")
}

#[test]
fn unknown_label_is_rejected_unless_only_errors_have_it() {
    if skip_without("prometheus") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mut prometheus = prometheus(dir.path());
    prometheus.start(&[]);
    let cluster = Cluster::start(dir.path(), 1);
    cluster.client.apply(dir.path(), &prometheus.data_source());
    let misspelt = shop("bad", r#"status=~"5..""#);
    let declared = misspelt.replacen("query:", "errorLabels: [status], query:", 1);

    for (text, is_rejected) in [
        (misspelt, true),
        (shop("good", r#"status!~"5..""#), true),
        (shop("bad", r#"code=~"5..""#), false),
        (shop("bad", r#"error_type!="""#), false),
        (declared, false),
    ] {
        let said = try_apply(&cluster.client, dir.path(), &text);

        assert_eq!(said.code != 0, is_rejected, "{text}: {said:?}");
        assert_eq!(said.err.contains(MISSING), is_rejected, "{text}: {said:?}");
    }
}

#[test]
fn stored_slo_with_an_unknown_label_has_an_unknown_budget() {
    if skip_without("prometheus") {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let mut prometheus = prometheus(dir.path());
    let cluster = Cluster::start(dir.path(), 1);
    let resources = prometheus.data_source() + &shop("bad", r#"status=~"5..""#);
    cluster.client.apply(dir.path(), &resources);

    prometheus.start(&[]);

    let status = wait_status(&cluster.client, "shop", "the missing label", |status| {
        status["stale"].as_str().is_some_and(|why| why.contains(MISSING))
            && status["progressPpm"].is_null()
    });
    assert_eq!(status["budget"]["unknown"], true, "{status}");
    let gate = cluster.client.run(&["slo", "budget", "shop", "--min-left", "1%"]);
    assert_eq!(gate.code, 1, "{gate:?}");
    let unchanged = try_apply(&cluster.client, dir.path(), &resources);
    assert_eq!(unchanged.code, 0, "{unchanged:?}");
}
