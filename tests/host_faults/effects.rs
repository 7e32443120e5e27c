//! Each kind of fault disturbs a real connection, reports its effect, and is undone.

use std::io::{ErrorKind, Read, Write};
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::host::{RunningFault, connect, echo_server, on_own_host, packet_filter};

/// The time-out for connecting and for waiting for an answer. On loopback, both are much faster
/// than this unless a fault blocks the traffic.
const SHORT: Duration = Duration::from_millis(700);

/// The addresses of the server: IPv4 and IPv6.
const SERVERS: [&str; 2] = ["127.0.0.1:0", "[::1]:0"];

/// Stops a fault with Ctrl-C, and checks that the fault left nothing behind on the host. Also
/// checks that the command printed the text given in `effect`.
pub(crate) fn undo(fault: RunningFault, effect: &str) {
    fault.signal(Signal::SIGINT);
    let finished = fault.finish();
    assert!(finished.output.contains("verified: nothing is left behind"), "{}", finished.output);
    assert!(finished.output.contains(effect), "expected {effect:?} in {}", finished.output);
    assert_eq!(packet_filter(), "");
}

#[test]
fn partition_cuts_a_peer_and_no_other() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for address in SERVERS {
            let (server, other) = (echo_server(address), echo_server(address));
            let run = format!("network.partition --to {server} --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            let cut = connect(server, SHORT).expect_err("the peer is cut off");
            assert_eq!(cut.kind(), ErrorKind::TimedOut, "{cut}");
            connect(other, SHORT).expect("another port is untouched");
            undo(fault, "seen: ");
            connect(server, SHORT).expect("the peer is back");
        }
    });
}

#[test]
fn watch_lists_short_and_lasting_connections_but_no_client() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let [lasting, short] = SERVERS.map(echo_server);
        let _open = connect(lasting, SHORT).expect("a connection");
        let fault = RunningFault::start(records.path(), "network.watch --for 1m");
        connect(short, SHORT).expect("nothing is disturbed");
        let socket = UdpSocket::bind("127.0.0.1:0").expect("a free port");
        socket.send_to(b"x", "127.0.0.9:8125").expect("it is sent");

        fault.signal(Signal::SIGINT);

        let output = fault.finish().output;
        for words in ["in use: 3,", "127.0.0.9:8125/udp", &lasting.to_string(), &short.to_string()]
        {
            assert!(output.contains(words), "expected {words:?} in {output}");
        }
        assert_eq!(packet_filter(), "");
    });
}

#[test]
fn reject_resets_old_and_new_connections() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for address in SERVERS {
            let server = echo_server(address);
            let mut old = connect(server, SHORT).expect("a connection");
            let run = format!("network.reject --to {server} --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            let refused = connect(server, SHORT).expect_err("new connections are refused");
            assert_eq!(refused.kind(), ErrorKind::ConnectionRefused, "{refused}");
            let reset = old.write_all(b"x").and_then(|()| old.read(&mut [0]));
            assert_eq!(reset.expect_err("it is reset").kind(), ErrorKind::ConnectionReset);
            undo(fault, "rejected");
            connect(server, SHORT).expect("the peer is back");
        }
    });
}

#[test]
fn latency_delays_each_answer_by_the_asked_time() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for address in SERVERS {
            let server = echo_server(address);
            let run = format!("network.latency --delay 60ms --to {server} --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            let begin = Instant::now();
            let mut stream = connect(server, Duration::from_secs(10)).expect("it is only slow");
            assert!(begin.elapsed() >= Duration::from_millis(60), "{:?}", begin.elapsed());
            let begin = Instant::now();
            stream.write_all(b"x").expect("it is sent");
            stream.read_exact(&mut [0]).expect("the answer");
            assert!(begin.elapsed() >= Duration::from_millis(60), "{:?}", begin.elapsed());
            undo(fault, "delayed");
            stream.write_all(b"y").expect("it is sent");
            stream.read_exact(&mut [0]).expect("the connection has survived the fault");
        }
    });
}

#[test]
fn two_faults_on_one_peer_add_up() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let server = echo_server("127.0.0.1:0");
        let run = format!("network.latency --delay 40ms --to {server} --for 1m");
        let faults = [(); 2].map(|()| RunningFault::start(records.path(), &run));
        let begin = Instant::now();
        connect(server, Duration::from_secs(10)).expect("it is only slow");
        assert!(begin.elapsed() >= Duration::from_millis(80), "{:?}", begin.elapsed());
        let [first, second] = faults;
        first.signal(Signal::SIGINT);
        first.finish();
        let begin = Instant::now();
        connect(server, Duration::from_secs(10)).expect("it is only slow");
        assert!(begin.elapsed() >= Duration::from_millis(40), "{:?}", begin.elapsed());
        undo(second, "delayed");
    });
}

#[test]
fn sender_does_not_notice_lost_datagrams() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let receiver = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        receiver.set_read_timeout(Some(SHORT)).expect("a time-out");
        let address = receiver.local_addr().expect("its address");
        let sender = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        let run = format!("network.partition --direction out --to {address} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        sender.send_to(b"x", address).expect("the sender sees no error");
        receiver.recv(&mut [0; 1]).expect_err("the packet is lost");
        undo(fault, "seen: 1 of 1 packets lost");
    });
}

#[test]
fn fault_without_traffic_is_not_a_success() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let fault =
            RunningFault::start(records.path(), "network.partition --to 127.0.0.9 --for 1s");
        let finished = fault.finish();
        assert!(finished.output.contains("no traffic matched"), "{}", finished.output);
        assert_eq!(finished.code, Some(1));
    });
}

#[test]
fn rules_of_others_are_untouched() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let foreign = "table inet shop { chain input { type filter hook input priority 0; }; }";
        let added = std::process::Command::new("nft").arg(foreign).status();
        assert!(added.expect("nft runs").success(), "{foreign}");
        let before = packet_filter();
        let fault =
            RunningFault::start(records.path(), "network.loss --percent 5 --to 127.0.0.9 --for 1m");
        let during = packet_filter();
        assert!(during.contains("probity_") && during.contains("table inet shop"), "{during}");
        fault.signal(Signal::SIGTERM);
        fault.finish();
        assert_eq!(packet_filter(), before);
    });
}

/// Starts a name server that resolves every name to 10.0.0.1.
pub(crate) fn name_server(address: &str) -> UdpSocket {
    let server = UdpSocket::bind((address, 53)).expect("port 53 of the test's own host");
    let socket = server.try_clone().expect("a second handle");
    std::thread::spawn(move || {
        let mut buffer = [0; 512];
        while let Ok((length, client)) = socket.recv_from(&mut buffer) {
            // The header and the question, without the options that can follow them.
            let name = buffer[12..length].iter().position(|byte| *byte == 0).expect("a name");
            let mut answer = buffer[..12 + name + 5].to_vec();
            answer[11] = 0;
            answer[2] |= 0x80;
            answer[7] = 1;
            answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 1, 0, 0, 4, 10, 0, 0, 1]);
            socket.send_to(&answer, client).expect("it is sent");
        }
    });
    server
}

/// Sends a DNS query for the IPv4 address of a name. Returns the response code and the last four
/// bytes of the answer.
fn ask(name: &str) -> std::io::Result<(u8, [u8; 4])> {
    let mut query = vec![0, 7, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0];
    for label in name.split('.') {
        query.push(label.len() as u8);
        query.extend(label.as_bytes());
    }
    query.extend([0, 0, 1, 0, 1]);
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    socket.set_read_timeout(Some(SHORT))?;
    socket.send_to(&query, "127.0.0.1:53")?;
    let mut answer = [0; 512];
    let length = socket.recv(&mut answer)?;
    Ok((answer[3] & 15, *answer[..length].last_chunk().expect("a whole answer")))
}

#[test]
fn names_are_broken_one_by_one() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let _server = name_server("127.0.0.1");
        let normal = (0, [10, 0, 0, 1]);
        for (fault, expected) in [
            ("dns.nxdomain", Some(3)),
            ("dns.servfail", Some(2)),
            ("dns.timeout", None),
            ("dns.latency --delay 30s", None),
            ("dns.answer --address 10.9.9.9", Some(0)),
        ] {
            let run = format!("{fault} --name *.shop.example --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            let answer = ask("db.shop.example").ok();
            assert_eq!(answer.map(|(code, _)| code), expected, "{run}");
            if expected == Some(0) {
                assert_eq!(answer, Some((0, [10, 9, 9, 9])), "{run}");
            }
            assert_eq!(ask("db.other.example").expect("an answer"), normal, "{run}");
            undo(fault, "1 of 2 packets changed");
            assert_eq!(ask("db.shop.example").expect("an answer"), normal, "{run}");
        }
    });
}

#[test]
fn paused_process_continues_afterwards() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let mut cat = std::process::Command::new("cat")
            .stdin(std::process::Stdio::piped())
            .stdout(std::process::Stdio::piped())
            .spawn()
            .expect("cat runs");
        let run = format!("process.pause --process {} --for 1m", cat.id());
        let fault = RunningFault::start(records.path(), &run);
        cat.stdin.as_mut().expect("its input").write_all(b"x").expect("it is written");
        let mut output = cat.stdout.take().expect("its output");
        let reader = std::thread::spawn(move || output.read_exact(&mut [0]));
        std::thread::sleep(SHORT);
        assert!(!reader.is_finished(), "a paused process cannot answer");
        undo(fault, "1 process paused");
        reader.join().expect("no panic").expect("the process answers again");
        cat.kill().expect("it runs");
        cat.wait().expect("it has ended");
    });
}

#[test]
fn killed_process_must_be_accepted_as_permanent() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let mut sleep = std::process::Command::new("sleep").arg("300").spawn().expect("it runs");
        let run = format!("process.kill --process {} --for 1s", sleep.id());
        let refused = crate::harness::run(
            &[&["fault", "run"], &run.split(' ').collect::<Vec<_>>()[..]].concat(),
        );
        assert!(refused.err.contains("accept that with --undo permanent"), "{}", refused.err);
        assert!(sleep.try_wait().expect("a child").is_none(), "it still runs");
        let fault = RunningFault::start(records.path(), &format!("{run} --undo permanent"));
        assert!(!sleep.wait().expect("it ends").success());
        assert_eq!(fault.finish().code, Some(0));
    });
}

#[test]
fn sigterm_has_an_effect_only_if_the_process_ends() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        for (handling, expected) in [("-", "seen: 1 of 1"), ("''", "without effect: 0 of 1")] {
            let script = format!("trap {handling} TERM; echo; exec sleep 300");
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", &script]).stdout(std::process::Stdio::piped());
            let mut child = shell.spawn().expect("it runs");
            child.stdout.take().expect("a pipe").read_exact(&mut [0]).expect("it is ready");
            let run = "process.kill --signal TERM --undo permanent --for 2s --process";

            let said =
                RunningFault::start(records.path(), &format!("{run} {}", child.id())).finish();

            child.kill().expect("it is not reaped");
            child.wait().expect("it ends");
            assert!(said.output.contains(expected), "{}", said.output);
        }
    });
}

#[test]
fn load_shows_what_it_has_used() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let fault = RunningFault::start(records.path(), "cpu.load --percent 10 --for 2s");
        let finished = fault.finish();
        assert!(finished.output.contains("seen: asked 10.0 % of all"), "{}", finished.output);
    });
}

/// Two sockets on loopback: the sender, and the receiver that it sends to.
fn datagrams() -> (UdpSocket, UdpSocket) {
    let [sender, receiver] = [(); 2].map(|()| UdpSocket::bind("127.0.0.1:0").expect("a socket"));
    sender.connect(receiver.local_addr().expect("its address")).expect("a peer");
    receiver.set_read_timeout(Some(Duration::from_secs(10))).expect("a time-out");
    (sender, receiver)
}

#[test]
fn corrupted_data_arrive_in_spite_of_checksums() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let (sender, receiver) = datagrams();
        let peer = sender.local_addr().expect("its address");
        let run = format!("network.corrupt --percent 100 --direction in --to {peer} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        sender.send(b"aabb").expect("it is sent");
        let mut data = [0; 4];
        receiver.recv(&mut data).expect("the packet arrives");
        assert_eq!(&data, b"bbaa");
        undo(fault, "seen: 1 of 1 packets changed");
    });
}

#[test]
fn reordered_packets_all_arrive() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let (sender, receiver) = datagrams();
        let peer = sender.local_addr().expect("its address");
        let run = format!("network.reorder --percent 50 --delay 100ms --to {peer} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        let sent: Vec<u8> = (0..100).collect();
        for number in &sent {
            sender.send(&[*number]).expect("it is sent");
        }
        let receive = |_: &u8| {
            let mut data = [0];
            receiver.recv(&mut data).expect("no packet is lost");
            data[0]
        };
        let mut received: Vec<u8> = sent.iter().map(receive).collect();
        assert_ne!(received, sent, "some packets overtake others");
        received.sort_unstable();
        assert_eq!(received, sent);
        undo(fault, "delayed");
    });
}
