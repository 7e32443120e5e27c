//! A fault in the network of one container does not disturb the host.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Child, Command};
use std::time::Duration;

use nix::sys::signal::Signal;
use probity_test_support::skip;

use crate::harness::run;
use crate::host::{RunningFault, connect, echo_server, in_network_of, on_own_host, wait_until};

const SHORT: Duration = Duration::from_millis(700);
const ID: &str = "c0ffee0123456789c0ffee0123456789c0ffee0123456789c0ffee0123456789";

/// A process with its own network and cgroup, like those that a container runtime creates.
struct Container {
    process: Child,
    cgroup: PathBuf,
}

impl Container {
    /// Starts the process. Returns `None` if this host has no cgroup that can be changed.
    fn start() -> Option<Container> {
        let mounts = std::fs::read_to_string("/proc/mounts").expect("the mounts");
        let cgroups = mounts.lines().filter(|line| line.contains(" cgroup"));
        let paths = cgroups.filter_map(|line| line.split(' ').nth(1));
        let paths = paths.map(|mount| PathBuf::from(mount).join(format!("docker-{ID}.scope")));
        let mut process = Command::new("unshare")
            .args(["--net", "sh", "-c", "ip link set lo up && exec sleep 300"])
            .spawn()
            .expect("unshare runs");
        for cgroup in paths {
            let procs = cgroup.join("cgroup.procs");
            let _ = std::fs::create_dir(&cgroup);
            if std::fs::write(procs, process.id().to_string()).is_ok() {
                return Some(Container { process, cgroup });
            }
            let _ = std::fs::remove_dir(&cgroup);
        }
        process.kill().expect("it runs");
        process.wait().expect("it has ended");
        None
    }

    fn connects(&self, server: SocketAddr) -> bool {
        in_network_of(self.process.id(), move || connect(server, SHORT).is_ok())
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        wait_until(|| std::fs::remove_dir(&self.cgroup).is_ok());
    }
}

#[test]
fn only_the_network_of_the_container_is_disturbed() {
    on_own_host(|| {
        let Some(container) = Container::start() else {
            return skip("no cgroup can be changed here");
        };
        let comm = format!("/proc/{}/comm", container.process.id());
        assert!(wait_until(|| std::fs::read_to_string(&comm).is_ok_and(|name| name == "sleep\n")));
        let records = tempfile::tempdir().expect("a directory");
        // Both networks have a server with this address.
        let server = echo_server("127.0.0.1:0");
        in_network_of(container.process.id(), move || echo_server(&server.to_string()));
        for kind in ["network.partition", "network.reject"] {
            let run = format!("{kind} --container {} --to {server} --for 1m", &ID[..12]);
            let fault = RunningFault::start(records.path(), &run);
            assert!(!container.connects(server), "{run}: the container is disturbed");
            connect(server, SHORT).expect("the host is not");
            fault.signal(Signal::SIGINT);
            let finished = fault.finish();
            assert!(finished.output.contains("seen: "), "{}", finished.output);
            assert!(container.connects(server), "{run}: the fault has ended");
        }
    });
}

#[test]
fn unknown_container_is_refused() {
    on_own_host(|| {
        let fault = ["fault", "plan", "network.partition", "--to", "10.0.0.7", "--for", "1s"];
        for (id, expected) in [
            ("web", "--container: invalid id \"web\": expected at least 12 hexadecimal digits"),
            ("0123456789ab", "--container: no container 0123456789ab runs on this host"),
        ] {
            let refused = run(&[&fault[..], &["--container", id]].concat());
            assert_eq!(refused.code, 2, "{}", refused.err);
            assert!(refused.err.contains(expected), "{}", refused.err);
        }
    });
}
