//! Tests that each fault is as strong as requested, and not stronger. The tests print the requested
//! and the measured values.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::harness::Server;
use crate::host::{RunningFault, on_own_host, on_own_hosts};

const PACKETS: u32 = 10_000;
/// How far the measured packet loss may differ from the requested loss, in standard deviations.
/// With this tolerance, the test fails by pure chance about once in 20,000 times.
const DEVIATIONS: f64 = 4.3;

/// Sends 10,000 packets (`PACKETS`) from `sender` to `receiver`, and returns how many arrive.
fn send(sender: &UdpSocket, receiver: &UdpSocket) -> u32 {
    let address = receiver.local_addr().expect("its address");
    let mut arrived = 0;
    for _ in 0..PACKETS {
        sender.send_to(b"x", address).expect("it is sent");
        // On loopback, a packet arrives before the call returns.
        arrived += u32::from(receiver.recv(&mut [0]).is_ok());
    }
    arrived
}

#[test]
fn loss_is_within_the_bounds_of_chance() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let receiver = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        receiver.set_nonblocking(true).expect("a socket that does not wait");
        let address = receiver.local_addr().expect("its address");
        let sender = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        for percent in [1.0, 10.0, 50.0] {
            let run =
                format!("network.loss --percent {percent} --direction out --to {address} --for 1m");
            let fault = RunningFault::start(records.path(), &run);
            let lost = f64::from(PACKETS - send(&sender, &receiver));
            fault.signal(Signal::SIGINT);
            fault.finish();
            let (packets, part) = (f64::from(PACKETS), percent / 100.0);
            let deviation = (packets * part * (1.0 - part)).sqrt();
            println!("asked {percent} %, measured {} %", 100.0 * lost / packets);
            assert!(
                (lost - packets * part).abs() <= DEVIATIONS * deviation,
                "{lost} of {packets} packets are lost at {percent} %"
            );
        }
    });
}

/// The payload of a datagram: the time at which it is sent, in nanoseconds since `begin`.
fn sent_at(begin: Instant) -> [u8; 8] {
    (begin.elapsed().as_nanos() as u64).to_ne_bytes()
}

#[test]
fn no_packet_is_early_and_the_delay_is_printed() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let receiver = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        receiver.set_read_timeout(Some(Duration::from_secs(10))).expect("a time-out");
        let sender = UdpSocket::bind("127.0.0.1:0").expect("a socket");
        let peer = sender.local_addr().expect("its address");
        let run = format!("network.latency --delay 50ms --to {peer} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        let begin = Instant::now();
        let address = receiver.local_addr().expect("its address");
        let send = std::thread::spawn(move || {
            for _ in 0..2_000 {
                sender.send_to(&sent_at(begin), address).expect("it is sent");
                std::thread::sleep(Duration::from_millis(1));
            }
        });
        let mut delays_us: Vec<u64> = (0..2_000)
            .map(|_| {
                let mut sent = [0; 8];
                receiver.recv(&mut sent).expect("no packet is lost");
                (begin.elapsed().as_nanos() as u64 - u64::from_ne_bytes(sent)) / 1_000
            })
            .collect();
        send.join().expect("no panic");
        delays_us.sort_unstable();
        // A busy computer adds delay, so only a delay that is too short is an error.
        println!("asked 50 ms, measured p50 {} us, p99 {} us", delays_us[1_000], delays_us[1_980]);
        assert!(delays_us[0] >= 50_000, "a packet was early: {} us", delays_us[0]);
        fault.signal(Signal::SIGINT);
        fault.finish();
    });
}

#[test]
fn rate_is_never_exceeded() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = listener.local_addr().expect("its address");
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().expect("a connection");
            while stream.write_all(&[0; 1 << 16]).is_ok() {}
        });
        let run = format!("network.bandwidth --rate 40Mbit --to {address} --for 1m");
        let fault = RunningFault::start(records.path(), &run);
        let mut stream = TcpStream::connect(address).expect("a connection");
        let (begin, mut bytes, mut buffer) = (Instant::now(), 0, vec![0; 1 << 16]);
        while begin.elapsed() < Duration::from_secs(3) {
            bytes += stream.read(&mut buffer).expect("data");
        }
        let rate = bytes as f64 * 8.0 / 1e6 / begin.elapsed().as_secs_f64();
        println!("asked 40 Mbit/s, measured {rate:.1} Mbit/s");
        assert!(rate < 44.0, "{rate} Mbit/s");
        fault.signal(Signal::SIGINT);
        fault.finish();
    });
}

/// The processor time that a process has used, in ticks of 10 ms.
fn ticks(process: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).expect("it runs");
    let fields: Vec<&str> = stat.rsplit_once(") ").expect("a name").1.split(' ').collect();
    fields[11..13].iter().map(|field| field.parse::<u64>().expect("a number")).sum()
}

#[test]
fn throttled_process_never_gets_more_than_its_part() {
    // Run alone: with other tests running, the process could stay below its limit without a fault.
    on_own_hosts([()], |()| {
        let records = tempfile::tempdir().expect("a directory");
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", "while :; do :; done"]);
        let busy = Server::spawn(shell, &records.path().join("log"));
        let run = format!("cpu.throttle --process {} --percent 20 --for 1m", busy.id());
        let fault = RunningFault::start(records.path(), &run);
        let (begin, before) = (Instant::now(), ticks(busy.id()));
        std::thread::sleep(Duration::from_secs(4));
        let used_s = (ticks(busy.id()) - before) as f64 / 100.0;
        let percent = 100.0 * used_s / begin.elapsed().as_secs_f64();
        println!("asked 20 % of one processor, measured {percent:.1} %");
        assert!(percent < 23.0, "{percent} %");
        fault.signal(Signal::SIGINT);
        let finished = fault.finish();
        assert!(finished.output.contains("seen: at most 20.0 %"), "{}", finished.output);
    });
}

#[test]
fn load_never_takes_more_than_its_part() {
    on_own_host(|| {
        let records = tempfile::tempdir().expect("a directory");
        let fault = RunningFault::start(records.path(), "cpu.load --percent 30 --for 1m");
        let worker = fault.worker().as_raw() as u32;
        let (begin, before) = (Instant::now(), ticks(worker));
        std::thread::sleep(Duration::from_secs(4));
        let processors = std::thread::available_parallelism().expect("a number").get() as f64;
        let percent = (ticks(worker) - before) as f64 / begin.elapsed().as_secs_f64() / processors;
        println!("asked 30 % of all processors, measured {percent:.1} %");
        assert!(percent > 0.0 && percent < 33.0, "{percent} %");
    });
}
