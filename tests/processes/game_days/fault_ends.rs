//! Tests what happens to a game day when a process stops.
//!
//! Some tests stop or kill a prober during a fault. The prober must tell the coordinators how the
//! fault ended. It does so immediately, or after its next start. The game day must report how long
//! the fault was active.
//!
//! The remaining tests stop coordinators while a `probity` command shows a game day's progress.

use std::path::Path;

use nix::sys::signal::Signal;
use serde_json::Value;

use crate::harness::{Client, Cluster, Server, free_ports, wait_for};

/// The processes of one test: coordinators, a prober, and a demo service (`probity shop`). The
/// prober runs a fault proxy, which forwards to the demo service.
struct System {
    cluster: Cluster,
    prober: Option<Server>,
    _shop: Server,
}

impl System {
    /// Starts a system with one coordinator. The scenario's fault lasts longer than a test.
    fn start(dir: &Path) -> System {
        System::start_with(dir, 1, "5m")
    }

    fn start_with(dir: &Path, coordinators: usize, hold: &str) -> System {
        let cluster = Cluster::start(dir, coordinators);
        let ports = free_ports(4);
        let address = |i: usize| format!("127.0.0.1:{}", ports[i]);
        let shop = Server::start(
            &["shop", "--http", &address(0), "--tcp", &address(1), "--dns", &address(2)],
            &dir.join("shop.log"),
        );
        let config = format!(
            "faults: {{allow: [proxy.reset]}}\n\
             proxies: [{{name: shop, listen: {:?}, upstream: {:?}}}]",
            address(3),
            address(0)
        );
        let prober = Some(cluster.prober("p1", &config));
        let system = System { cluster, prober, _shop: shop };
        system.client().apply(
            dir,
            &format!(
                "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: shop}}\n\
                 spec: {{interval: 500ms, timeout: 400ms, target: \"http://{}\", http: {{}}}}\n\
                 ---\n\
                 apiVersion: probity/v1\nkind: Scenario\nmetadata: {{name: outage}}\nspec:\n  \
                 maxDuration: 10m\n  \
                 targets: {{proxy: {{max: 1}}}}\n  steadyState: [{{probe: shop, verdict: up}}]\n  \
                 steps: [{{name: cut, fault: proxy.reset, target: proxy, with: {{proxy: shop}}, \
                 for: {hold}, undo: automatic}}]\n  \
                 expect: [{{probe: shop, verdict: down, within: 20s}}]\n",
                address(3)
            ),
        );
        system
    }

    fn client(&self) -> &Client {
        &self.cluster.client
    }

    fn start_prober(&mut self) {
        self.prober = Some(self.cluster.restart_prober("p1"));
    }

    fn wait_until_up(&self) {
        let up = |probe: &Value| probe["status"]["verdict"] == "up";
        self.client().wait_json("the steady state", &["get", "probe", "shop"], up);
    }

    /// Runs the scenario in the foreground. Returns when its fault is active.
    fn follow(&self, dir: &Path) -> Server {
        self.wait_until_up();
        let command = self.client().command(&["gameday", "run", "outage", "--yes"]);
        let run = Server::spawn(command, &dir.join("run.log"));
        wait_for("the fault", || run.log().contains("INJECTED").then_some(()));
        run
    }

    /// Runs the scenario until its fault has affected traffic.
    fn disturb(&self) {
        self.wait_until_up();
        let said = self.client().run(&["gameday", "run", "outage", "--yes", "--detach"]);
        assert_eq!(said.code, 0, "{said:?}");
        self.day("the fault to be seen", |day| day["status"]["faults"][0]["seenAt"].is_string());
    }

    fn day(&self, what: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        let args = ["get", "gameday", "outage-1"];
        self.client().wait_json(what, &args, wanted)
    }

    /// Waits for the game day to end. Checks that its result is "inconclusive" and that its fault
    /// was undone. The fault's `detail` text must end with the string `how`.
    fn assert_inconclusive(&self, how: &str) {
        let day = self.day("the end", |day| day["status"]["phase"] == "ended");
        let status = &day["status"];
        let fault = &status["faults"][0];
        assert_eq!(
            (&status["result"], &fault["state"]),
            (&"inconclusive".into(), &"undone".into()),
            "{day}"
        );
        assert!(fault["detail"].as_str().is_some_and(|d| d.ends_with(how)), "{fault}");
        let reason = status["reason"].as_str().unwrap_or_default();
        assert!(reason.starts_with("proxy.reset on p1 was active for "), "{reason}");
        assert!(status["testedPpm"].as_u64().is_some_and(|ppm| ppm < 1_000_000), "{status}");
        assert_eq!(self.client().run(&["gameday", "report", "outage-1"]).code, 5);
    }
}

#[test]
fn prober_that_stops_reports_how_its_fault_ended() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start(dir.path());
    system.disturb();
    let code = system.prober.take().expect("it runs").stop();
    assert_eq!(code, 0);
    system.assert_inconclusive("(the prober is stopping)");
}

#[test]
fn prober_that_stops_alone_reports_after_its_next_start() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start(dir.path());
    system.disturb();
    system.cluster.server(0).kill9();
    let code = system.prober.take().expect("it runs").stop();
    assert_eq!(code, 0);
    system.cluster.run(0);
    let day = system.day("an answer", |day| day["status"].is_object());
    assert_ne!(
        day["status"]["phase"], "ended",
        "the coordinator cannot know yet how the fault ended: {day}"
    );
    system.start_prober();
    system.assert_inconclusive("(the prober is stopping)");
}

#[test]
fn fault_of_a_killed_prober_was_in_force_until_it_was_killed() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start(dir.path());
    system.disturb();
    system.prober.take().expect("it runs").kill9();
    let journal = dir.path().join("p1/faults.journal");
    // Make the journal look as if the prober had been killed an hour ago, before the fault began.
    // Then the fault was in force for 0 s.
    let hour = std::time::Duration::from_secs(3_600);
    let file = std::fs::File::options().append(true).open(journal).expect("there");
    file.set_modified(std::time::SystemTime::now() - hour).expect("set");
    system.start_prober();
    system.assert_inconclusive("the fault ended with the process that injected it");
    let day = system.day("the end", |day| day["status"]["phase"] == "ended");
    assert_eq!(day["status"]["testedPpm"], 0, "{day}");
}

#[test]
fn command_follows_a_game_day_while_most_coordinators_hang() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start_with(dir.path(), 3, "20s");
    // The command tries the coordinators in order. c1 and c2 will hang, so it tries c3 last.
    wait_for("c1 to lead", || {
        system.client().run(&["cluster", "transfer", "c1"]);
        (system.cluster.leader() == 0).then_some(())
    });
    let mut run = system.follow(dir.path());
    for i in [0, 1] {
        system.cluster.server(i).signal(Signal::SIGSTOP);
    }
    std::thread::sleep(std::time::Duration::from_secs(12));
    for i in [0, 1] {
        system.cluster.server(i).signal(Signal::SIGCONT);
    }

    let code = wait_for("the end of the command", || run.ended());
    let log = run.log();
    assert!(log.matches("note: still trying").count() == 1 && !log.contains("error:"), "{log}");
    let report = system.client().run(&["gameday", "report", "outage-1"]);
    assert!(report.code == code && !report.out.contains("still running"), "{code}, {report:?}");
}

#[test]
fn command_that_stops_following_says_that_the_game_day_continues() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut system = System::start(dir.path());
    let mut run = system.follow(dir.path());
    system.cluster.server(0).kill9();
    let code = wait_for("the end of the command", || run.ended());
    let log = run.log();
    assert!(code == 3 && log.contains("error: no coordinator responds"), "{code}: {log}");
    assert!(
        log.contains("the game day continues: `probity gameday report outage-1` shows it"),
        "{log}"
    );
}
