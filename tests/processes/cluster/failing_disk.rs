//! Tests real disks that fail or are slow. `strace --inject` makes syncs fail or delays them.
//!
//! The tests are skipped without strace, or where a process may not trace another one. For root
//! with strace installed, they are never skipped.

use std::process::{Child, Command, Stdio};

use probity_test_support::{skip, skip_without};

use crate::harness::{Cluster, Server, wait_for};

/// A strace process that delays a server's disk syncs, or makes them fail. Dropping this value ends
/// strace.
struct SyncFault(Child);

impl SyncFault {
    /// Attaches strace to `server`, to disturb every `fsync` and `fdatasync` call. The argument
    /// `effect` describes the disturbance in strace's `inject` syntax. Returns `None` if strace is
    /// missing or cannot attach.
    fn with(server: &Server, effect: &str) -> Option<SyncFault> {
        let pid = server.id().to_string();
        let inject = format!("inject=fdatasync,fsync:{effect}");
        let args = [
            "-f",
            "-qq",
            "-o",
            "/dev/null",
            "-e",
            "trace=fdatasync,fsync",
            "-e",
            &inject,
            "-p",
            &pid,
        ];
        if skip_without("strace") {
            return None;
        }
        let child =
            Command::new("strace").args(args).stderr(Stdio::null()).spawn().expect("strace starts");
        let mut fault = SyncFault(child);
        let traced = wait_for("strace to attach, or to give up", || {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
            let attached = status
                .lines()
                .any(|l| l.starts_with("TracerPid:") && l.split_whitespace().nth(1) != Some("0"));
            (attached || fault.0.try_wait().expect("its state").is_some()).then_some(attached)
        });
        if !traced {
            assert!(
                !nix::unistd::geteuid().is_root(),
                "root must be able to trace its own processes"
            );
            skip("strace needs root, or another value in /proc/sys/kernel/yama/ptrace_scope");
        }
        traced.then_some(fault)
    }
}

impl Drop for SyncFault {
    fn drop(&mut self) {
        // The kernel detaches the server when its tracer dies.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn leader_with_a_failed_sync_stops_and_the_others_continue() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.write("before");
    let failing = cluster.leader();
    let Some(fault) = SyncFault::with(cluster.server(failing), "error=EIO") else { return };
    cluster.write("while it fails");
    let code = wait_for("the member to end", || cluster.server(failing).ended());
    let log = cluster.server(failing).log();
    assert!(code != 0 && log.contains("Input/output error"), "{code}: {log}");
    drop(fault);
    cluster.servers[failing] = None;
    cluster.write("without the failed member");
    assert_ne!(cluster.leader(), failing);
    cluster.run(failing);
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster.write("together again");
    cluster.assert_equal(&[0, 1, 2]);
}

#[test]
fn slow_follower_delays_no_change_and_slow_leader_hands_over() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut cluster = Cluster::start(dir.path(), 3);
    cluster.write("before");
    let leader = cluster.leader();
    let slow = (leader + 1) % 3;
    let Some(fault) = SyncFault::with(cluster.server(slow), "delay_enter=60000000") else { return };
    let only = cluster.address(leader);
    let all_servers = std::mem::replace(&mut cluster.client.server, only);
    for i in 0..10 {
        cluster.write(&format!("{i} beside a slow disk"));
    }
    // All ten changes were committed before the slow disk finished its first sync.
    let name = format!("c{}", slow + 1);
    cluster.client.wait_json("a follower without these changes", &["cluster", "status"], |m| {
        let items = m["items"].as_array().cloned().unwrap_or_default();
        items.iter().any(|m| {
            m["metadata"]["name"] == name.as_str() && m["status"]["lagEntries"].as_u64() >= Some(10)
        })
    });
    drop(fault);
    cluster.client.server = all_servers;
    cluster.wait_for_members(&["c1", "c2", "c3"]);

    let leader = cluster.leader();
    let Some(fault) = SyncFault::with(cluster.server(leader), "delay_enter=150000") else { return };
    wait_for("leadership to be handed over", || {
        cluster.write("under a slow leader");
        cluster.server(leader).log().contains("handing over leadership").then_some(())
    });
    drop(fault);
    cluster.write("under the new leader");
    cluster.wait_for_members(&["c1", "c2", "c3"]);
    cluster.assert_equal(&[0, 1, 2]);
}
