//! Runs the storm against a real Alertmanager on loopback.
//!
//! The benchmark posts the alerts in batches, as Prometheus does. Each alert is a group of its own,
//! so a webhook gets one request for each alert, as it does from Probity.

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper_util::rt::TokioIo;
use probity_test_support::free_ports;
use tokio::net::TcpStream;
use tokio::time::Instant;

use super::mocks::{Mocks, Receiver, now_s};
use super::{ALERT_NAME, Error, INTERVAL, PAGE, PAGE_DELAYS_S, Plan, STORM, Window};
use super::{measure, wait_for_storm};
use crate::target::{answers, spawn_quiet};

/// The size of Prometheus's batches.
const BATCH_ALERTS_MAX: usize = 64;

/// An alert with the labels and annotations of one of Probity's. The words in capitals are
/// replaced.
const ALERT: &str = concat!(
    r#"{"labels":{"alertname":"ALERT","namespace":"default","probe":"PROBE","rule":"down","#,
    r#""severity":"page"},"annotations":{"description":"Since: 12:00 UTC\nImpact: 1 run has "#,
    r#"failed so far\nTarget: TARGET\nWhy: status 500","http_status":"500","next_step":"#,
    r#""`probity describe probe PROBE -n default` shows the runs","summary":"PROBE is down "#,
    r#"(status 500)","target":"TARGET"},"startsAt":"NOW"}"#,
);

/// Measures the storm for at least `length`. Returns `None` if Alertmanager is not installed.
pub(super) async fn run(plan: &Plan, length: Duration) -> Result<Option<Window>, Error> {
    let mocks = Mocks::start()?;
    let dir = tempfile::tempdir()?;
    let port = free_ports(1)[0];
    write_config(dir.path(), &mocks)?;
    let mut command = Command::new("prometheus-alertmanager");
    command.args(["--config.file=config.yml", "--storage.path=data", "--cluster.listen-address="]);
    command.arg(format!("--web.listen-address=127.0.0.1:{port}")).current_dir(dir.path());
    let process = match spawn_quiet(&mut command) {
        Ok(process) => process,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            println!(
                "Alertmanager is not installed (Debian: prometheus-alertmanager), so only Probity \
                 is measured"
            );
            return Ok(None);
        }
        Err(error) => return Err(error.into()),
    };
    answers("127.0.0.1", port).await?;
    println!("\nAlertmanager: the same alerts are posted within {INTERVAL:?}");
    mocks.lock().first_failure_s = Some(now_s());
    let pids = [process.0.id()];
    let measuring = async {
        Ok::<_, Error>(measure(&pids, &mocks, wait_for_storm(&mocks, plan, length)).await)
    };
    let (window, ()) = tokio::try_join!(measuring, post_storm(port, &mocks, plan))?;
    Ok(Some(window))
}

fn write_config(dir: &Path, mocks: &Mocks) -> std::io::Result<()> {
    let mut routes = String::new();
    let mut receivers = String::new();
    for receiver in Receiver::WEBHOOKS {
        let name = receiver.name();
        let url = mocks.receiver_url(receiver);
        routes += &format!("  - {{receiver: {name}, continue: true}}\n");
        receivers += &format!("- {{name: {name}, webhook_configs: [{{url: '{url}'}}]}}\n");
    }
    // Each alert is posted once, and must not expire during the measurement.
    let config = format!(
        "global: {{resolve_timeout: 1d}}\nroute:\n  receiver: healthy\n  group_by: ['...']\n  \
         group_wait: 0s\n  routes:\n{routes}receivers:\n{receivers}"
    );
    std::fs::write(dir.join("config.yml"), config)
}

/// Returns the probes of each request, with its time after the start, in the order of time.
fn schedule(alerts: usize) -> Vec<(Duration, Vec<String>)> {
    let mut batches = Vec::new();
    for first in (0..alerts).step_by(BATCH_ALERTS_MAX) {
        let end = alerts.min(first + BATCH_ALERTS_MAX);
        let probes: Vec<String> = (first..end).map(|n| format!("{STORM}{n}")).collect();
        batches.push((INTERVAL.mul_f64(first as f64 / alerts as f64), probes));
    }
    for (n, delay_s) in PAGE_DELAYS_S.into_iter().enumerate() {
        batches.push((Duration::from_secs(delay_s), vec![format!("{PAGE}{n}")]));
    }
    batches.sort_by_key(|batch| batch.0);
    batches
}

async fn post_storm(port: u16, mocks: &Mocks, plan: &Plan) -> Result<(), Error> {
    let began = Instant::now();
    let stream = TcpStream::connect(("127.0.0.1", port)).await?;
    stream.set_nodelay(true)?;
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    for (after, probes) in schedule(plan.storm_alerts) {
        tokio::time::sleep_until(began + after).await;
        let now = jiff::Timestamp::now().to_string();
        let alert = ALERT.replace("ALERT", ALERT_NAME).replace("NOW", &now);
        let alerts: Vec<String> = probes
            .iter()
            .map(|probe| alert.replace("PROBE", probe).replace("TARGET", &mocks.target_url(probe)))
            .collect();
        let request = http::Request::post("/api/v2/alerts")
            .header("host", "localhost")
            .header("content-type", "application/json")
            .body(Full::new(Bytes::from(format!("[{}]", alerts.join(",")))))?;
        sender.ready().await?;
        let response = sender.send_request(request).await?;
        let status = response.status();
        let body = response.into_body().collect().await?.to_bytes();
        if !status.is_success() {
            let reason = String::from_utf8_lossy(&body);
            return Err(format!("Alertmanager rejected alerts with {status}: {reason}").into());
        }
    }
    Ok(())
}
