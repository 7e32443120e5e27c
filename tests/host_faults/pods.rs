//! Faults on the pods of a real containerd, chosen by their labels.

use std::io::{Read, Write};
use std::process::Command;
use std::time::Duration;

use crate::containerd::{Containerd, GATEWAY, Pod};
use crate::effects::undo;
use crate::fleet::Fleet;
use crate::harness::{CommandOutput, inside, probity, run};
use crate::host::{RunningFault, connect, on_own_host, wait_until};

const LIMIT: Duration = Duration::from_secs(2);

type Inject<'i> = &'i dyn Fn(&str) -> RunningFault;

pub(crate) fn answers(pod: &Pod) -> bool {
    let ask = || {
        let mut stream = connect(pod.address, LIMIT)?;
        stream.set_read_timeout(Some(LIMIT))?;
        stream.write_all(b"GET / HTTP/1.0\r\n\r\n")?;
        stream.read_exact(&mut [0; 4])
    };
    ask().is_ok()
}

/// Runs a test with a containerd, and with a function that injects a fault.
pub(crate) fn with_containerd(test: fn(&mut Containerd, Inject<'_>)) {
    on_own_host(move || {
        let Some(mut containerd) = Containerd::start() else { return };
        let records = tempfile::tempdir().expect("a directory");
        let rest = format!("--for 5m --runtime-socket {}", containerd.socket());
        let inject = |fault: &str| RunningFault::start(records.path(), &format!("{fault} {rest}"));
        test(&mut containerd, &inject);
    });
}

#[test]
fn fault_outlives_a_container_but_not_its_pod() {
    with_containerd(|containerd, inject| {
        let mut checkout = containerd.run_pod("checkout-1", "checkout");
        let cart = containerd.run_pod("cart-1", "cart");
        assert!(wait_until(|| answers(&checkout)), "the pod does not answer");
        let fault = inject(&format!("network.partition --pod app=checkout --to {GATEWAY}"));
        assert!(!answers(&checkout), "the pod is not disturbed");
        assert!(answers(&cart), "its neighbour is disturbed");

        containerd.stop_container(&checkout);
        containerd.start_container(&mut checkout);
        assert!(!answers(&checkout), "the restarted container is not disturbed");

        containerd.stop_pod(&checkout);
        let successor = containerd.run_pod("checkout-2", "checkout");
        let finished = fault.finish();
        assert!(finished.output.contains("lost      undone"), "{}", finished.output);
        assert!(answers(&successor), "the successor is disturbed");
    });
}

#[test]
fn fault_follows_a_pod_to_its_successor_and_not_to_a_sibling() {
    with_containerd(|containerd, inject| {
        let first = containerd.run_pod("web-1", "web");
        let sibling = containerd.run_pod("web-2", "web");
        let fault = inject(&format!("network.reject --pod web-1,app=web --follow --to {GATEWAY}"));
        assert!(!answers(&first), "the pod is not disturbed");
        containerd.stop_pod(&first);
        let successor = containerd.run_pod("web-3", "web");
        assert!(wait_until(|| !answers(&successor)), "the fault does not follow");
        assert!(answers(&sibling), "the sibling is disturbed");
        undo(fault, "seen: ");
        assert!(answers(&successor), "the fault has not ended");
    });
}

#[test]
fn network_fault_without_a_peer_disturbs_all_peers_of_its_pod() {
    with_containerd(|containerd, inject| {
        let checkout = containerd.run_pod("checkout-1", "checkout");
        let cart = containerd.run_pod("cart-1", "cart");
        assert!(wait_until(|| answers(&checkout)), "the pod does not answer");
        for kind in ["network.loss --percent 100", "network.latency --delay 5s", "network.reject"] {
            let fault = inject(&format!("{kind} --pod app=checkout"));
            assert!(!answers(&checkout), "{kind}: the pod is not disturbed");
            assert!(answers(&cart), "{kind}: its neighbour is disturbed");
            undo(fault, "seen: ");
            assert!(answers(&checkout), "{kind}: the fault has not ended");
        }
    });
}

#[test]
fn processes_and_loads_belong_to_one_pod() {
    with_containerd(|containerd, inject| {
        let checkout = containerd.run_pod("checkout-1", "checkout");
        let cart = containerd.run_pod("cart-1", "cart");
        let by_id = format!("--container {} --process busybox --max 9", &checkout.container[..13]);
        for place in ["--pod app=checkout --process :80", "--pod app=checkout", &by_id] {
            let fault = inject(&format!("process.pause {place}"));
            assert!(!answers(&checkout), "{place}: the pod is not paused");
            assert!(answers(&cart), "{place}: its neighbour is paused");
            undo(fault, "seen: ");
            assert!(answers(&checkout), "{place}: the pod is still paused");
        }
        for load in
            ["cpu.load --percent 1", "memory.fill --size 1MiB", "disk.fill --size 1MiB --path /bin"]
        {
            let fault = inject(&format!("{load} --pod shop/cart-1"));
            let cgroups = std::fs::read_to_string(format!("/proc/{}/cgroup", fault.worker()));
            assert!(cgroups.expect("it runs").contains(&cart.container), "{load}");
        }
    });
}

#[test]
fn ambiguous_pods_and_those_on_the_hosts_network_are_refused() {
    with_containerd(|containerd, _| {
        containerd.run_pod("web-1", "web");
        containerd.run_pod("web-2", "web");
        containerd.run_pod_on_host("agent", "agent");
        let socket = containerd.socket();
        let plan = ["fault", "plan", "dns.timeout", "--name", "*", "--for", "1s"];
        for (pod, expected) in [
            ("app=web", "2 pods match: shop/web-1, shop/web-2"),
            ("app=db", "none of the 3 pods on this host matches app=db"),
            ("app=agent", "pod shop/agent uses the network of this host"),
        ] {
            let refused = run(&[&plan[..], &["--runtime-socket", &socket, "--pod", pod]].concat());
            assert!(refused.err.contains(expected), "{refused:?}");
        }
        let mut own_ids = Command::new("unshare");
        own_ids.args(["--pid", "--fork", "--mount-proc"]);
        let mut command = inside(own_ids, &probity(&plan));
        command.args(["--runtime-socket", &socket, "--pod", "web-1"]);
        let refused = CommandOutput::from(command.output().expect("unshare runs"));
        assert!(refused.err.contains("needs `hostPID: true`"), "{refused:?}");
    });
}

#[test]
fn game_day_disturbs_a_percentage_of_the_pods() {
    with_containerd(|containerd, _| {
        let rules = format!("allow: [network.reject]\nruntimeSocket: {}", containerd.socket());
        let fleet = Fleet::start(&rules, "allow: []");
        let pods = ["web-1", "web-2", "web-3", "web-4"].map(|name| containerd.run_pod(name, "web"));
        let step = format!("fault: network.reject, with: {{to: {GATEWAY}, follow: true}}, for: 8s");
        fleet.apply_scenario("half", "{pods: {matchLabels: {app: web}}, percent: 50}", &step);
        let plan = || fleet.run("gameday plan half");
        assert!(wait_until(|| plan().out.contains("pod shop/web-4 on a")), "{:?}", plan());

        let started = fleet.run("gameday run half --yes --detach");
        assert!(started.out.contains("may have others now"), "{started:?}");
        fleet.wait_for_day("half", |day| (0..2).all(|n| day["faults"][n]["state"] == "active"));
        for (number, pod) in (1..).zip(&pods) {
            let is_chosen = started.out.contains(&format!("web-{number} on a  gets it"));
            assert_eq!(answers(pod), !is_chosen, "web-{number}: {}", started.out);
        }
        let day = fleet.wait_for_day("half", |day| day["phase"] == "ended");
        println!("{}{}", started.out, fleet.run("gameday report half-1").out);
        let reason = "nothing was measured: name a probe in steadyState or expect";
        assert_eq!(day["reason"], reason, "{day}");
        assert_eq!(day["faults"].as_array().map(Vec::len), Some(2), "{day}");
        assert!(pods.iter().all(answers), "a fault has not ended");
    });
}
