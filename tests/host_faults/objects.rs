//! A fault disturbs only the object that it names, such as one cgroup or disk. A second fault on
//! the same object is refused.

use std::net::UdpSocket;
use std::process::Command;
use std::time::Duration;

use probity_test_support::skip;

use crate::effects::undo;
use crate::harness::{PATIENCE, Server, run};
use crate::host::{RunningFault, connect, echo_server, on_own_host, sh, wait_until};
use crate::killed::Victim;

#[test]
fn second_fault_on_the_same_object_is_refused() {
    on_own_host(|| {
        let (records, victim) = (tempfile::tempdir().expect("a directory"), Victim::new());
        let (process, directory) = (victim.process.id(), records.path().display());
        for (first, second, expected) in [
            (
                format!("process.pause --process {process}"),
                format!("cpu.throttle --percent 5 --process {process}"),
                format!("already disturbs sleep ({process})"),
            ),
            (
                "http.abort --to 10.0.0.0/8:80".to_owned(),
                "tls.stalled --to 10.0.0.7:80".to_owned(),
                "already disturbs the connections to 10.0.0.0/8:80".to_owned(),
            ),
        ] {
            let plan = format!("fault plan {second} --for 1m --records {directory}");
            let plan = || run(&plan.split(' ').collect::<Vec<_>>());
            let fault = RunningFault::start(records.path(), &format!("{first} --for 1m"));
            assert!(plan().err.contains(&expected), "{:?}", plan());
            drop(fault);
            assert_eq!(plan().code, 0, "{:?}", plan());
        }
    });
}

#[test]
fn duplicated_packets_arrive_exactly_twice() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for (address, direction) in
            [("127.0.0.1:0", "in"), ("127.0.0.1:0", "out"), ("[::1]:0", "in"), ("[::1]:0", "out")]
        {
            let [sender, receiver] = [0; 2].map(|_| UdpSocket::bind(address).expect("a socket"));
            let [from, to] = [&sender, &receiver].map(|s| s.local_addr().expect("its address"));
            receiver.set_read_timeout(Some(PATIENCE)).expect("a time-out");
            let peer = if direction == "in" { from } else { to };
            let run = format!("--percent 100 --direction {direction} --to {peer} --for 1m");
            let fault = RunningFault::start(records.path(), &format!("network.duplicate {run}"));
            for number in 0..5 {
                sender.send_to(&[number], to).expect("it is sent");
                for _ in 0..2 {
                    let mut data = [0];
                    let (_, origin) = receiver.recv_from(&mut data).expect("a packet");
                    assert_eq!((data[0], origin), (number, from), "{run}");
                }
            }
            undo(fault, "seen: 5 of 5 packets duplicated");
        }
    });
}

#[test]
fn only_the_packets_of_one_cgroup_are_disturbed() {
    on_own_host(|| {
        let mount = sh("awk '$3 == \"cgroup2\" { print $2; exit }' /proc/mounts");
        let cgroup = format!("{}/shop-{}", mount.trim(), std::process::id());
        if mount.is_empty() || std::fs::create_dir(&cgroup).is_err() {
            return skip("no cgroup of version 2 can be created here");
        }
        let (records, victim) = (tempfile::tempdir().expect("a directory"), Victim::new());
        let (process, server) = (victim.process.id(), echo_server("127.0.0.1:0"));
        sh(&format!("echo {process} > {cgroup}/cgroup.procs"));
        let script =
            format!("echo $$ > {cgroup}/cgroup.procs; : </dev/tcp/127.0.0.1/{}", server.port());
        let connects_inside = || {
            let output = Command::new("timeout").args(["2", "bash", "-c", &script]).output();
            output.expect("bash runs").status.success()
        };
        for kind in ["network.reject", "network.latency --delay 9s", "network.partition"] {
            let run = format!("{kind} --process {process} --to {server} --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            assert!(!connects_inside(), "{kind}: the cgroup is not disturbed");
            connect(server, Duration::from_secs(2)).expect("other processes are not disturbed");
            undo(fault, "seen: ");
            assert!(wait_until(connects_inside), "{kind}: the fault has not ended");
        }
        drop(victim);
        wait_until(|| std::fs::remove_dir(&cgroup).is_ok());
    });
}

#[test]
fn writer_never_exceeds_the_rate_of_its_disk() {
    on_own_host(|| {
        // The usual temporary directory can be in memory.
        let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let file = directory.path().join("written");
        let mut dd = Command::new("dd");
        dd.args(["if=/dev/zero", "bs=64k", "count=30000", "oflag=dsync"]);
        dd.arg(format!("of={}", file.display()));
        let writer = Server::spawn(dd, &directory.path().join("log"));
        let run = format!("disk.bandwidth --rate 2MB --process {} --for 1m", writer.id());
        let fault = RunningFault::start(directory.path(), &run);
        let size = || std::fs::metadata(&file).map_or(0, |found| found.len());
        let (begin, before) = (std::time::Instant::now(), size());
        std::thread::sleep(Duration::from_secs(5));
        let rate = (size() - before) as f64 / 1e6 / begin.elapsed().as_secs_f64();
        println!("asked 2 MB/s of the disk, measured {rate:.2} MB/s");
        assert!(rate > 0.0 && rate < 3.0, "{rate} MB/s");
        undo(fault, "seen: at most 2000 kB/s");
        let at_end = size();
        assert!(wait_until(|| size() > at_end), "the writer does not continue");
    });
}
