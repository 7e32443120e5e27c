//! Outages reach a real Alertmanager while the coordinators' clocks step, or differ.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};

use jiff::Timestamp;
use serde_json::Value;

use crate::harness::*;

const ALERTMANAGER: &str = "prometheus-alertmanager";
const DOWN: &str = "ProbityProbeDown";

/// A target, and an Alertmanager with the right time that notifies a pager.
struct Outside {
    status: Arc<AtomicU16>,
    target: Recorder,
    pager: Recorder,
    _alertmanager: Server,
}

impl Outside {
    /// Starts the servers, and lets the cluster watch the target.
    fn start(dir: &Path, client: &Client) -> Outside {
        let status = Arc::new(AtomicU16::new(200));
        let answer = status.clone();
        let target = Recorder::answering(move |_| Response::new(answer.load(Ordering::SeqCst), ""));
        let pager = Recorder::start();
        let config = format!(
            "route: {{receiver: pager, group_by: [alertname], group_wait: 0s, group_interval: \
             1s}}\nreceivers: [{{name: pager, webhook_configs: [{{url: 'http://{}'}}]}}]\n",
            pager.address
        );
        std::fs::write(dir.join("alertmanager.yml"), config).expect("a file");
        let address = format!("127.0.0.1:{}", free_ports(1)[0]);
        let mut command = Command::new(ALERTMANAGER);
        command.current_dir(dir).args(["--config.file=alertmanager.yml", "--storage.path=alerts"]);
        command.args(["--cluster.listen-address=", "--web.listen-address", &address]);
        let _alertmanager = Server::spawn(command, &dir.join("alertmanager.log"));
        wait_for("Alertmanager", || std::net::TcpStream::connect(&address).ok());
        let probe =
            format!("target: 'http://{}', interval: 1s, alerts: [{{downFor: 2s}}]", target.address);
        let documents = [
            document("Probe", &probe),
            document("Receiver", &format!("alertmanager: {{urls: ['http://{address}']}}")),
            document("Route", "receivers: [web]"),
        ];
        client.apply(dir, &documents.concat());
        Outside { status, target, pager, _alertmanager }
    }

    fn count(&self, alert: &str, status: &str) -> usize {
        let fits =
            |body: &&Value| body["groupLabels"]["alertname"] == alert && body["status"] == status;
        self.pager.bodies().iter().filter(fits).count()
    }

    fn wait_for_runs(&self) {
        let before = self.target.requests().len();
        wait_for("runs", || (self.target.requests().len() > before + 3).then_some(()));
    }

    fn assert_outage_pages_and_resolves(&self) {
        self.wait_for_runs();
        for (answer, status) in [(503, "firing"), (200, "resolved")] {
            let before = self.count(DOWN, status);
            self.status.store(answer, Ordering::SeqCst);
            wait_for(status, || (self.count(DOWN, status) > before).then_some(()));
        }
    }
}

fn document(kind: &str, spec: &str) -> String {
    format!(
        "---\napiVersion: probity/v1\nkind: {kind}\nmetadata: {{name: web}}\nspec: {{{spec}}}\n"
    )
}

/// Whether a date is `ahead_s` from now, give or take five minutes.
fn is_near(date: &Value, ahead_s: i64) -> bool {
    let date = date.as_str().and_then(|text| text.parse::<Timestamp>().ok());
    date.is_some_and(|at| at.as_second().abs_diff(Timestamp::now().as_second() + ahead_s) < 300)
}

fn wait_for_date(client: &Client, ahead_s: i64) {
    client.wait_json("the date", &["status"], |status| is_near(&status["asOf"]["time"], ahead_s));
}

#[test]
fn cluster_follows_steps_in_both_directions() {
    if skip_without(ALERTMANAGER) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let clock = WallClock::new(&dir.path().join("clock"));
    clock.set_ahead(-1_800);
    let mut cluster =
        Cluster::builder(dir.path()).members(3).environment(clock.environment()).start();
    let _prober = cluster.prober("e1", "");
    let outside = Outside::start(dir.path(), &cluster.client);
    outside.wait_for_runs();
    clock.set_ahead(0);
    wait_for_date(&cluster.client, 0);
    outside.assert_outage_pages_and_resolves();

    for ahead_s in [400 * 86_400, 0] {
        clock.set_ahead(ahead_s);
        wait_for_date(&cluster.client, ahead_s);
    }
    cluster.assert_equal(&[0, 1, 2]);
    let leader = cluster.leader();
    cluster.server(leader).kill9();
    outside.assert_outage_pages_and_resolves();
    cluster.client.wait_json("a full account", &["status"], |s| s["runs"]["unexplained"] == 0);
}

#[test]
fn up_with_a_store_that_is_ahead_uses_the_right_dates() {
    if skip_without(ALERTMANAGER) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let clock = WallClock::new(&dir.path().join("clock"));
    let ports: Vec<String> = free_ports(2).iter().map(u16::to_string).collect();
    let data = dir.path().join("up").display().to_string();
    let args = ["up", "--data-dir", &data, "--grpc-port", &ports[0], "--http-port", &ports[1]];
    let client = Client { server: format!("127.0.0.1:{}", ports[0]), tls_dir: None };
    let start = |ahead_s| {
        clock.set_ahead(ahead_s);
        let up = Server::start_with(&args, &clock.environment(), &dir.path().join("up.log"));
        wait_for_date(&client, ahead_s);
        up
    };
    let mut up = start(6 * 3_600);
    let outside = Outside::start(dir.path(), &client);
    outside.wait_for_runs();
    up.stop();

    let _up = start(0);
    outside.assert_outage_pages_and_resolves();
    let in_an_hour = (Timestamp::now() + jiff::SignedDuration::from_hours(1)).strftime("%-M %-H");
    let spec = format!(
        "selector: {{names: [web]}}, schedule: {{cron: '{in_an_hour} * * *', \
         timeZone: UTC, duration: 10m}}"
    );
    client.apply(dir.path(), &document("Maintenance", &spec));
    client.wait_json("today's window", &["get", "maintenances"], |all| {
        is_near(&all["items"][0]["status"]["start"], 3_600)
    });
}

#[test]
fn clock_that_differs_is_reported_and_does_not_stop_pages() {
    if skip_without(ALERTMANAGER) {
        return;
    }
    let dir = tempfile::tempdir().expect("a directory");
    let clock = WallClock::new(&dir.path().join("clock"));
    let mut cluster = Cluster::start(dir.path(), 3);
    let _prober = cluster.prober("e1", "");
    let outside = Outside::start(dir.path(), &cluster.client);
    let leader = cluster.leader();
    let wrong = (leader + 1) % 3;
    clock.set_ahead(3);
    cluster.environment = clock.environment();
    cluster.server(wrong).stop();
    cluster.run(wrong);

    let ticket = |status| (outside.count("ProbityClocksDiffer", status) > 0).then_some(());
    wait_for("the ticket", || ticket("firing"));
    let said = cluster.client.run(&["status"]).out;
    assert!(said.contains(&format!("the clock of member c{}", wrong + 1)), "{said}");
    cluster.server(leader).kill9();
    outside.assert_outage_pages_and_resolves();
    clock.set_ahead(0);
    wait_for("the end of the ticket", || ticket("resolved"));
}
