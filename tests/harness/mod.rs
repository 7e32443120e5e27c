//! Helpers of the tests that run `probity`. The cluster and its processes are in `tests/support`.

#![allow(dead_code, unreachable_pub, reason = "each test file uses its share of it")]

pub mod cgroup;
pub mod collector;
pub mod crowd;
pub mod net;
pub mod small;
pub mod smtp;
pub mod strict;

use std::io::Read;
use std::net::{SocketAddr, TcpStream};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

pub use probity_test_support::*;
use serde_json::Value;

/// Waits until no other test that keeps the processors busy is running. Such a test holds the
/// result until it ends. Tests that mostly wait run beside it.
pub fn take_processors() -> MutexGuard<'static, ()> {
    static PROCESSORS: Mutex<()> = Mutex::new(());
    PROCESSORS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Checks that the account of all runs has no gap and that its numbers add up.
pub fn assert_account(status: &Value) {
    let runs = &status["runs"];
    let n = |v: &Value| v.as_i64().unwrap_or(-1);
    let missed: i64 = runs["missed"].as_object().map_or(0, |m| m.values().map(n).sum());
    assert_eq!(n(&runs["unexplained"]), 0, "{runs}");
    assert_eq!(
        n(&runs["planned"]),
        n(&runs["good"]) + n(&runs["bad"]) + missed + n(&runs["pending"]),
        "{runs}"
    );
}

/// Whether an HTTP service answers at an address.
pub fn answers(address: SocketAddr) -> bool {
    use std::io::Write;
    let Ok(mut stream) = TcpStream::connect_timeout(&address, Duration::from_secs(2)) else {
        return false;
    };
    let _ = stream.set_read_timeout(Some(Duration::from_secs(2)));
    let _ = stream.write_all(b"GET / HTTP/1.1\r\nHost: shop\r\nConnection: close\r\n\r\n");
    let mut text = String::new();
    let _ = stream.read_to_string(&mut text);
    text.starts_with("HTTP/1.1 200")
}

/// Returns the response of a local service to a GET, including its headers.
pub fn answers_text(port: u16, path: &str) -> Option<String> {
    use std::io::Write;
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    stream.set_read_timeout(Some(Duration::from_secs(10))).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: 127.0.0.1:{port}\r\nConnection: close\r\n\r\n")
        .ok()?;
    let mut text = String::new();
    stream.read_to_string(&mut text).ok()?;
    Some(text)
}

/// Returns the YAML of a 99 % SLO for a probe, and of its alert policy. The policy fires an urgent
/// alert within seconds of an outage.
pub fn quick_slo(namespace: &str, name: &str, probe: &str) -> String {
    format!(
        r#"apiVersion: openslo/v1
kind: SLO
metadata: {{name: {name}, annotations: {{probity/namespace: {namespace}}}}}
spec:
  service: {name}
  indicator:
    metadata: {{name: good}}
    spec:
      ratioMetric:
        counter: true
        good: {{metricSource: {{type: probity, spec: {{probe: {probe}, outcome: good}}}}}}
        total: {{metricSource: {{type: probity, spec: {{probe: {probe}, unit: run}}}}}}
  timeWindow: [{{duration: 1d, isRolling: true}}]
  budgetingMethod: Occurrences
  objectives: [{{displayName: availability, target: 0.99}}]
  alertPolicies: [{{alertPolicyRef: quick}}]
---
apiVersion: probity/v1
kind: BurnRatePolicy
metadata: {{name: quick, namespace: {namespace}}}
spec: {{rules: [{{name: page, severity: page, burnRate: 14.4, long: 1m, short: 5s}}]}}
"#
    )
}
