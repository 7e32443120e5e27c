//! `up` counts a run as missed if its host has lost the link or the resolver that the run needed,
//! and judges all other runs as usual. Each test has its own network with a router, and `up` may
//! not ping.

use std::net::{TcpListener, UdpSocket};
use std::process::Command;
use std::sync::{Arc, Mutex};

use probity_test_support::in_own_network;
use serde_json::Value;

use super::up::{Up, good_runs};
use crate::harness::{Server, inside, wait_for};

/// The probes that work until a test cuts something.
const WORKING: [(&str, &str); 6] = [
    ("remote", "target: 'tcp://10.20.0.1:80'"),
    ("named", "target: 'tcp://site.test:80'"),
    ("router", "target: 'tcp://10.9.0.1:80'"),
    ("resolver", "dns: {server: 10.9.0.1, name: site.test}"),
    ("own", "target: 'tcp://10.9.0.2:81'"),
    ("loopback", "target: 'tcp://127.0.0.1:81'"),
];
/// The probes whose targets fail all the time.
const FAILING: [(&str, &str); 7] = [
    ("closed", "target: 'tcp://six.test:82'"),
    ("dead-remote", "target: 'tcp://10.30.0.1:80'"),
    ("dead-lan", "target: 'tcp://10.9.0.77:80'"),
    ("dead-loopback", "target: 'tcp://127.0.0.1:82'"),
    ("nxdomain", "target: 'tcp://nxdomain.test:80'"),
    ("servfail", "target: 'tcp://failing.test:80'"),
    ("mute-zone", "target: 'tcp://mute.test:80'"),
];

#[derive(Clone, Copy)]
enum Resolver {
    Works,
    OnlyCache,
    Mute,
}

struct Host {
    _server: Server,
    /// A process in the network of the router.
    router: Server,
    resolver: Arc<Mutex<Resolver>>,
    up: Up,
}

impl Host {
    /// Starts `up` after `prepare`, in a network with a router that is also the resolver.
    fn start(prepare: &str) -> Host {
        let (up, resolver) = (Up::new(), Arc::new(Mutex::new(Resolver::Works)));
        let thread = std::fs::read_link("/proc/thread-self").expect("a link");
        let thread = thread.file_name().expect("an id").display().to_string();
        let mut router = None;
        in_own_network(|| {
            sh(&format!("ip link add lan type veth peer name eth0 netns {thread}"));
            sh("ip addr add 10.9.0.1/24 dev lan; ip addr add 10.20.0.1 dev lo; ip link set lan up");
            accept_all(80);
            serve_names(resolver.clone());
            let mut sleep = Command::new("sleep");
            sleep.arg("600");
            router = Some(Server::spawn(sleep, &up.path("router.log")));
        });
        sh("ip addr add 10.9.0.2/24 dev eth0; ip link set eth0 up");
        sh(&format!("ip route add default via 10.9.0.1; {prepare}"));
        accept_all(81);
        let probe = |(name, spec): &(&str, &str)| {
            format!(
                "---\napiVersion: probity/v1\nkind: Probe\nmetadata: {{name: {name}}}\n\
                 spec: {{interval: 2s, placement: {{count: 1}}, {spec}}}\n"
            )
        };
        up.write("resources/a.yaml", &String::from_iter(WORKING.iter().chain(&FAILING).map(probe)));
        up.write("resolv.conf", "nameserver 10.9.0.1\n");
        let script = "mount --bind resolv.conf /etc/resolv.conf
            exec setpriv --bounding-set -net_raw --inh-caps -net_raw \"$@\"";
        let mut unshare = Command::new("unshare");
        unshare.args(["--mount", "sh", "-ec", script, "sh"]).current_dir(&up.dir);
        let server = up.spawn(inside(unshare, &up.command(&[])));
        Host { _server: server, router: router.expect("a router"), resolver, up }
    }

    /// Starts `up`, and waits until it has seen the working targets.
    fn online() -> Host {
        let host = Host::start("");
        for (name, _) in WORKING {
            good_runs(&host.up.admin(), name);
        }
        host
    }

    fn on_router(&self, script: &str) {
        sh(&format!("nsenter -t {} -n sh -ec '{script}'", self.router.id()));
    }

    fn runs(&self, probe: &str) -> Value {
        let read =
            || Some(self.up.admin().json(&["get", "probe", probe])?["status"]["runs"].take());
        wait_for("the runs", read)
    }

    /// Waits for three more runs of each probe at a JSON pointer, and returns the counts then.
    fn wait_for_more<'p>(&self, pointer: &str, probes: &[&'p str]) -> Vec<(&'p str, Value)> {
        let count = |runs: &Value| runs.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
        let before: Vec<u64> = probes.iter().map(|probe| count(&self.runs(probe))).collect();
        let wait = |(probe, before): (&&'p str, u64)| {
            let read = || Some(self.runs(probe)).filter(|runs| count(runs) >= before + 3);
            (*probe, wait_for(&format!("{pointer} of {probe}"), read))
        };
        probes.iter().zip(before).map(wait).collect()
    }

    /// Checks that the runs of these probes are missed now, and that none was ever bad.
    fn assert_missed(&self, probes: &[&str]) {
        for (probe, runs) in self.wait_for_more("/missed/prober_sick", probes) {
            assert_eq!(runs["bad"], 0, "{probe}: {runs}");
        }
    }

    /// Checks that the runs of these probes have this outcome now, and that they are not excused.
    /// A busy host can be late with one test of its network.
    fn assert_counted(&self, outcome: &str, probes: &[&str]) {
        for (probe, runs) in self.wait_for_more(&format!("/{outcome}"), probes) {
            assert!(runs["missed"]["prober_sick"].as_u64() <= Some(1), "{probe}: {runs}");
        }
    }
}

fn sh(script: &str) {
    let status = Command::new("sh").args(["-ec", script]).status().expect("sh runs");
    assert!(status.success(), "{script}");
}

fn accept_all(port: u16) {
    let listener = TcpListener::bind(("0.0.0.0", port)).expect("a port");
    std::thread::spawn(move || listener.incoming().for_each(drop));
}

/// Answers by the first letter of the name: `f` is SERVFAIL, `n` is NXDOMAIN, `m` gets no answer.
fn serve_names(resolver: Arc<Mutex<Resolver>>) {
    let socket = UdpSocket::bind("10.9.0.1:53").expect("a port");
    std::thread::spawn(move || {
        let mut query = [0; 512];
        while let Ok((_, peer)) = socket.recv_from(&mut query) {
            let end = 12 + query[12..].iter().position(|byte| *byte == 0).expect("a name") + 5;
            let mut answer = query[..end].to_vec();
            answer[2..12].copy_from_slice(&[0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0]);
            match query[13] {
                b'm' => continue,
                b'f' => answer[3] |= 2,
                b'n' => answer[3] |= 3,
                b's' if query[end - 3] == 1 => {
                    answer[7] = 1;
                    answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 1, 0, 4, 10, 20, 0, 1]);
                }
                b's' if query[end - 3] == 28 && query[13..].starts_with(b"six") => {
                    answer[7] = 1;
                    answer.extend([0xc0, 12, 0, 28, 0, 1, 0, 0, 0, 1, 0, 16, 0xfd]);
                    answer.extend([9; 15]);
                }
                _ => {}
            }
            let answers = match *resolver.lock().expect("whole") {
                Resolver::Works => true,
                Resolver::OnlyCache => query[13] == b's',
                Resolver::Mute => false,
            };
            if answers {
                let _ = socket.send_to(&answer, peer);
            }
        }
    });
}

#[test]
fn failures_of_targets_count_while_the_network_works() {
    in_own_network(|| {
        let host = Host::online();

        host.assert_counted("bad", &FAILING.map(|(name, _)| name));
        // The host has no route to the IPv6 address of this name.
        host.up.admin().wait_json("a refusal", &["get", "probe", "closed"], |probe| {
            probe["status"]["lastReason"] == "connect_refused"
        });
    });
}

#[test]
fn lost_link_excuses_only_the_runs_that_leave_the_host() {
    in_own_network(|| {
        let host = Host::online();

        sh("ip link set eth0 down");

        host.assert_missed(&["remote", "named", "router", "resolver"]);
        host.assert_counted("good", &["own", "loopback"]);
        host.assert_counted("bad", &["dead-loopback"]);
        let alerts = host.up.admin().run(&["get", "episodes"]).out;
        assert!(!alerts.contains("sick"), "{alerts}");
        sh("ip link set eth0 up; ip route add default via 10.9.0.1");
        host.wait_for_more("/good", &["remote", "named"]);
    });
}

#[test]
fn lost_carrier_excuses_runs_although_the_routes_stay() {
    in_own_network(|| {
        let host = Host::online();

        host.on_router("ip link set lan down");

        host.assert_missed(&["remote", "named", "router"]);
    });
}

#[test]
fn dead_gateway_excuses_the_runs_through_it_but_not_its_own_probe() {
    in_own_network(|| {
        let host = Host::online();

        host.on_router("ip addr flush dev lan");

        host.assert_missed(&["remote", "named"]);
        host.assert_counted("bad", &["router", "dead-lan"]);
    });
}

#[test]
fn gateway_that_never_answers_excuses_nothing() {
    in_own_network(|| {
        // The router still answers ARP and forwards, but no test of `up` reaches it.
        let host = Host::start("ip rule add to 10.9.0.1 ipproto tcp dport 53 blackhole");
        good_runs(&host.up.admin(), "remote");

        host.assert_counted("bad", &["dead-remote"]);
    });
}

#[test]
fn dead_resolver_excuses_lookups_but_not_its_own_probe() {
    in_own_network(|| {
        let host = Host::online();

        *host.resolver.lock().expect("whole") = Resolver::Mute;

        host.assert_missed(&["named"]);
        host.assert_counted("bad", &["resolver", "dead-remote"]);
    });
}

#[test]
fn router_that_has_only_its_cache_excuses_the_named_hosts_behind_it() {
    in_own_network(|| {
        let host = Host::online();

        *host.resolver.lock().expect("whole") = Resolver::OnlyCache;
        host.on_router("ip addr del 10.20.0.1/32 dev lo");

        host.wait_for_more("/missed/prober_sick", &["named"]);
        host.assert_counted("bad", &["remote"]);
    });
}

#[test]
fn host_that_starts_offline_blames_no_target() {
    in_own_network(|| Host::start("ip link set eth0 down").assert_missed(&["remote", "named"]));
}
