//! Tests that a prober still reaches its coordinator, its name server and its telemetry collector
//! while a fault blocks all other traffic.

use std::io::{Read, Write};
use std::net::{TcpListener, UdpSocket};
use std::sync::mpsc;
use std::time::Duration;

use nix::sched::{CloneFlags, unshare};

use crate::effects::name_server;
use crate::harness::{PATIENCE, run};
use crate::host::{RunningFault, connect, echo_server, on_own_host, sh};
use crate::injector::RunningInjector;
use crate::single::inject_by_prober;

const SHORT: Duration = Duration::from_millis(500);

/// Starts a fake OpenTelemetry collector that accepts HTTP requests. Returns a channel that
/// delivers the first 9 bytes of each request.
fn collector(address: &str) -> mpsc::Receiver<[u8; 9]> {
    let listener = TcpListener::bind(address).expect("a free port");
    let (sender, requests) = mpsc::sync_channel(1_000);
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut beginning = [0; 9];
            if stream.read_exact(&mut beginning).is_ok() {
                let _ = stream.write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n");
                let _ = sender.try_send(beginning);
            }
        }
    });
    requests
}

fn answers(name_server: &str, limit: Duration) -> bool {
    const QUESTION: [u8; 19] = [0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 1, b'a', 0, 0, 1, 0, 1];
    let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
    socket.set_read_timeout(Some(limit)).expect("a valid time");
    socket.send_to(&QUESTION, (name_server, 53)).and_then(|_| socket.recv(&mut [0; 512])).is_ok()
}

#[test]
fn fault_on_the_port_of_a_client_spares_its_ssh_session() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let mut session = connect(echo_server("127.0.0.1:22"), PATIENCE).expect("ssh listens");
        let client = session.local_addr().expect("its address");
        let _fault =
            RunningFault::start(records.path(), &format!("network.reject --to {client} --for 1m"));

        session.write_all(b"ls").expect("it is sent");

        session.set_read_timeout(Some(PATIENCE)).expect("a valid time");
        session.read_exact(&mut [0; 2]).expect("the session continues");
    });
}

#[test]
fn partition_spares_the_control_path_of_the_prober() {
    on_own_host(|| {
        let file = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&file, "nameserver 127.0.0.53\n").expect("it is written");
        unshare(CloneFlags::CLONE_NEWNS).expect("mounts of its own");
        let path = file.path().display();
        sh(&format!("mount --make-rprivate /; mount --bind {path} /etc/resolv.conf"));
        let _name_servers = ["127.0.0.53", "127.0.0.54"].map(name_server);
        let (exports, other) = (collector("127.0.0.9:4318"), echo_server("127.0.0.9:4319"));
        let injector = RunningInjector::start("allow: [network.partition]");
        let variables = [
            ("OTEL_EXPORTER_OTLP_ENDPOINT", "http://127.0.0.9:4318"),
            ("OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"),
            ("OTEL_METRIC_EXPORT_INTERVAL", "1000"),
        ];
        assert!(answers("127.0.0.54", PATIENCE), "the other name server works before the fault");

        let to_all = [("to", "127.0.0.0/8".to_owned())];
        let _servers = inject_by_prober(&injector, ("network.partition", &to_all), &variables);

        assert!(!answers("127.0.0.54", SHORT), "the other name server is cut off");
        assert!(answers("127.0.0.53", PATIENCE), "the name server of the host answers");
        exports.try_iter().for_each(drop);
        assert_eq!(exports.recv_timeout(PATIENCE), Ok(*b"POST /v1/"));
        assert_eq!(run(&["get", "probers"]).code, 0, "the coordinator answers");
        assert!(connect(other, SHORT).is_err(), "another port of the collector is still cut off");
    });
}
