//! Starts a test cluster on three simulated hosts. Each host is a network namespace. The addresses
//! match `scenarios/hosts.yaml`.
//!
//! The test itself runs on the first host. That host is the router, and runs the coordinator, a
//! fake database and a name server. The hosts `a` and `b` each run a prober and an injector. Host
//! `b` also runs "the shop", a small TCP server for the faults to disturb.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::effects::name_server;
use crate::harness::{Client, Cluster, CommandOutput, Server, inside, wait_for};
use crate::host::{echo_server, in_network_of, sh};
use crate::injector::RunningInjector;

pub(crate) struct FleetHost {
    pub(crate) prober: Server,
    pub(crate) injector: RunningInjector,
    /// A process that keeps the host's network namespace alive.
    network: Server,
}

pub(crate) struct Fleet {
    pub(crate) a: FleetHost,
    pub(crate) b: FleetHost,
    pub(crate) shop: Server,
    pub(crate) coordinator: Server,
    pub(crate) client: Client,
    cluster: Cluster,
    pub(crate) directory: tempfile::TempDir,
}

/// Waits for the output of a command. It polls slowly, because several fleets share the processors.
fn wait_json(
    client: &Client,
    what: &str,
    arguments: &[&str],
    is_wanted: impl Fn(&Value) -> bool,
) -> Value {
    client.wait_json(what, arguments, |value| {
        if !is_wanted(value) {
            std::thread::sleep(std::time::Duration::from_secs(1));
        }
        is_wanted(value)
    })
}

impl FleetHost {
    fn start(cluster: &Cluster, zone: &str, subnet: u8, rules: &str) -> FleetHost {
        let mut sleep = Command::new("unshare");
        sleep.args(["--net", "sh", "-c", "echo ready; exec sleep 900"]);
        let network = cluster.spawn(&format!("{zone}.network"), sleep);
        wait_for("the network", || network.log().contains("ready").then_some(()));
        let id = network.id();
        sh(&format!(
            "ip link add to-{zone} up type veth peer name eth0 netns {id}
             ip address add 10.0.{subnet}.254/24 dev to-{zone}"
        ));
        let script = format!(
            "ip link set lo up; ip link set eth0 up; ip address add 10.0.{subnet}.1/24 dev eth0
             ip route add default via 10.0.{subnet}.254"
        );
        in_network_of(id, || sh(&script));
        let injector = in_network_of(id, || RunningInjector::start(rules));
        let config = format!(
            "labels: {{zone: {zone}}}\nfaults: {{allow: ['*'], injector: {}}}",
            injector.socket().display()
        );
        let prober = in_network_of(id, || cluster.prober(zone, &config));
        FleetHost { prober, injector, network }
    }

    /// Runs `work` in this host's network namespace.
    pub(crate) fn inside<T: Send>(&mut self, work: impl FnOnce(&mut Self) -> T + Send) -> T {
        in_network_of(self.network.id(), || work(self))
    }
}

/// Starts "the shop", a small TCP server on port 8080. The server is a Perl script so that a test
/// can kill it with a fault. A fault would refuse to kill a `probity` process.
fn start_shop(host: &mut FleetHost, directory: &Path) -> Server {
    let script = "$s = IO::Socket::INET->new(LocalPort => 8080, Listen => 64, ReuseAddr => 1); \
                  close $c while $c = $s->accept";
    let mut perl = Command::new("perl");
    perl.args(["-MIO::Socket::INET", "-e", script]);
    host.inside(|_| Server::spawn(perl, &directory.join("shop.log")))
}

impl Fleet {
    /// Starts everything. The arguments are the configurations of the two injectors.
    pub(crate) fn start(rules_of_a: &str, rules_of_b: &str) -> Fleet {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path();
        sh("for n in 1 7 53; do ip address add 10.0.0.$n dev lo; done");
        sh("echo 1 > /proc/sys/net/ipv4/ip_forward");
        echo_server("10.0.0.7:5432");
        name_server("10.0.0.53");
        let mut cluster = Cluster::builder(path)
            .hosts([[10, 0, 0, 1].into()])
            .ports(&[7601, 7600])
            .tls(&["--prober", "a", "--prober", "b"])
            .start();
        let coordinator = cluster.servers[0].take().expect("it runs");
        let client = cluster.client.clone();
        let a = FleetHost::start(&cluster, "a", 1, rules_of_a);
        let mut b = FleetHost::start(&cluster, "b", 2, rules_of_b);
        let shop = start_shop(&mut b, path);
        wait_json(&client, "the probers", &["status"], |status| status["probers"]["alive"] == 2);
        Fleet { a, b, shop, coordinator, client, cluster, directory }
    }

    /// Applies `scenarios/hosts.yaml`, and waits until its probes are up.
    pub(crate) fn apply_examples(&self) {
        self.client.apply(self.directory.path(), include_str!("../../scenarios/hosts.yaml"));
        wait_json(&self.client, "the steady state", &["get", "probes", "-n", "hosts"], |list| {
            let is_up = |probe: &Value| probe["status"]["verdict"] == "up";
            list["items"].as_array().is_some_and(|probes| probes.iter().all(is_up))
        });
    }

    /// Applies a scenario that has one step. `group` is the YAML that selects where the fault is
    /// injected, such as `{}`. `step` is the YAML of the step's fault and duration.
    pub(crate) fn apply_scenario(&self, name: &str, group: &str, step: &str) {
        let text = format!(
            "{{apiVersion: probity/v1, kind: Scenario, metadata: {{name: {name}, namespace: \
             hosts}}, spec: {{targets: {{all: {group}}}, steps: [{{name: s, target: all, \
             {step}}}]}}}}"
        );
        self.client.apply(self.directory.path(), &text);
    }

    /// Runs a `probity` command with `-n hosts`. That resource namespace contains the test's
    /// scenarios.
    pub(crate) fn run(&self, command: &str) -> CommandOutput {
        self.client.run(&command.split(' ').chain(["-n", "hosts"]).collect::<Vec<_>>())
    }

    /// Waits until the first game day of a scenario has the wanted status, and returns the status.
    pub(crate) fn wait_for_day(&self, scenario: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let arguments = ["get", "gameday", &format!("{scenario}-1"), "-n", "hosts"];
        wait_json(&self.client, scenario, &arguments, |day| is_wanted(&day["status"]))["status"]
            .take()
    }

    /// Starts the coordinator again, as the last arguments of `wrapper`.
    pub(crate) fn restart_coordinator_in(&mut self, wrapper: Command) {
        self.coordinator.stop();
        self.coordinator =
            self.cluster.spawn("wrapped", inside(wrapper, &self.cluster.coordinator_command(0)));
    }

    pub(crate) fn restart_shop(&mut self) {
        self.shop = start_shop(&mut self.b, self.directory.path());
    }

    pub(crate) fn restart_prober_a(&mut self) {
        self.a.inside(|a| a.prober = self.cluster.restart_prober("a"));
    }
}
