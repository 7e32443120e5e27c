//! A plan must not take a host whose pods the leader does not know yet for a host without pods.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use probity_proto::v1::{Capability, ProberHello};

use crate::harness::{Cluster, wait_for};
use crate::limits::large_messages::say_hello;

const SCENARIO: &str = "apiVersion: probity/v1
kind: Scenario
metadata: {name: pause}
spec:
  targets: {web: {pods: {matchLabels: {app: web}}}}
  steps: [{name: pause, fault: process.pause, target: web, for: 5s}]
";

fn hello_of_a_node() -> ProberHello {
    let capability = |name: &str| Capability {
        name: name.to_owned(),
        available: true,
        duration_max_us: 60_000_000,
        ..Capability::default()
    };
    ProberHello {
        name: "node1".to_owned(),
        spool_id: "s1".to_owned(),
        capabilities: ["fault/process.pause", "target/pods"].map(capability).into(),
        ..ProberHello::default()
    }
}

/// Sets its flag when the test ends, also by a panic.
struct End<'a>(&'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
fn plan_waits_for_the_pods_of_a_prober_that_has_just_connected() {
    let dir = tempfile::tempdir().expect("a directory");
    let cluster = Cluster::start(dir.path(), 1);
    cluster.leader();
    cluster.client.apply(dir.path(), SCENARIO);
    let (address, has_ended) = (cluster.address(0), AtomicBool::new(false));

    std::thread::scope(|scope| {
        let _end = End(&has_ended);
        // This prober stays alive, but reconnects before each first heartbeat.
        scope.spawn(|| {
            while !has_ended.load(Ordering::Relaxed) {
                let _ = say_hello(&address, hello_of_a_node());
                std::thread::sleep(Duration::from_millis(200));
            }
        });
        cluster.client.wait_json("the prober", &["status"], |s| s["probers"]["alive"] == 1);

        wait_for("a plan that names the prober", || {
            let said = format!("{:?}", cluster.client.run(&["gameday", "plan", "pause"]));
            assert!(!said.contains("no pod matches"), "{said}");
            said.contains("prober node1 has not listed its pods yet").then_some(())
        });
    });
}
