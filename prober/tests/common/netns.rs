//! Network namespaces for tests. In one setup, the test itself answers pings. In the other, packets
//! pass through a router. Both need root.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use probity_test_support::in_own_network;
use socket2::{Domain, Protocol, Socket, Type};

/// Runs a test on one thread in a new network namespace. Without the permission for that, the test
/// is skipped and prints a message.
pub(crate) fn in_namespace<F: Future<Output = ()>>(test: impl FnOnce() -> F + Send + 'static) {
    in_own_network(|| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.expect("a runtime").block_on(test());
    });
}

/// Runs a shell command in the caller's namespace.
pub(crate) fn sh(command: &str) {
    let status = Command::new("sh").args(["-ec", command]).status().expect("sh runs");
    assert!(status.success(), "{command}");
}

/// Stops the kernel from answering pings, so that only the test answers them.
pub(crate) fn silence() {
    sh("echo 1 > /proc/sys/net/ipv4/icmp_echo_ignore_all");
}

/// The internet checksum (RFC 1071). Written separately for the tests, so that they do not depend
/// on the tested code.
pub(crate) fn checksum(bytes: &[u8]) -> [u8; 2] {
    let mut sum: u32 =
        bytes.chunks(2).map(|c| u32::from(c[0]) << 8 | u32::from(*c.get(1).unwrap_or(&0))).sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!(sum as u16)).to_be_bytes()
}

/// A message to send: its source address, and its ICMP part. The checksum is filled in later.
pub(crate) type Forged = (Ipv4Addr, Vec<u8>);

/// Answers pings in place of the kernel, until no packet has arrived for 5 seconds. `forge` gets
/// the ICMP part of each request and the number of earlier requests, and returns the messages to
/// send.
pub(crate) fn answer_by_hand(forge: impl Fn(&[u8], usize) -> Vec<Forged> + Send + 'static) {
    let socket = Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)).expect("raw");
    socket.set_read_timeout(Some(Duration::from_secs(5))).expect("a time-out");
    // A new thread inherits the namespace of the thread that starts it.
    std::thread::spawn(move || {
        use std::io::Read;
        let (mut buffer, mut count) = ([0; 10_000], 0);
        while let Ok(n) = (&socket).read(&mut buffer) {
            let packet = &buffer[..n];
            if packet[20] != 8 {
                continue;
            }
            let requester: IpAddr =
                Ipv4Addr::new(packet[12], packet[13], packet[14], packet[15]).into();
            for (from, mut message) in forge(&packet[20..], count) {
                if message.len() >= 4 {
                    message[2..4].copy_from_slice(&[0, 0]);
                    let sum = checksum(&message);
                    message[2..4].copy_from_slice(&sum);
                }
                let sender =
                    Socket::new(Domain::IPV4, Type::RAW, Some(Protocol::ICMPV4)).expect("raw");
                sender
                    .bind(&SocketAddr::new(from.into(), 0).into())
                    .expect("an address of loopback");
                sender
                    .send_to(&message, &SocketAddr::new(requester, 0).into())
                    .expect("it is sent");
            }
            count += 1;
        }
    });
}

/// The echo reply to a request.
pub(crate) fn reply(request: &[u8]) -> Vec<u8> {
    let mut reply = request.to_vec();
    reply[0] = 0;
    reply
}

/// An ICMP error about a request that was sent to `to`.
pub(crate) fn error(kind: u8, code: u8, mtu: u16, request: &[u8], to: Ipv4Addr) -> Vec<u8> {
    let mut message = vec![kind, code, 0, 0, 0, 0];
    message.extend_from_slice(&mtu.to_be_bytes());
    message.extend_from_slice(&[0x45, 0, 0, 0, 0, 0, 0, 0, 1, 1, 0, 0, 127, 0, 0, 1]);
    message.extend_from_slice(&to.octets());
    message.extend_from_slice(request);
    message
}

/// A network namespace that exists until this value is dropped.
struct Namespace(Child);

impl Drop for Namespace {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Namespace {
    fn new() -> Namespace {
        let child = Command::new("unshare")
            .args(["-n", "sh", "-c", "echo; exec sleep 120"])
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare runs");
        let mut holder = Namespace(child);
        // The first output shows that the namespace exists.
        use std::io::Read;
        holder.0.stdout.as_mut().expect("its output").read_exact(&mut [0]).expect("it starts");
        holder
    }

    fn sh(&self, command: &str) {
        let pid = self.0.id().to_string();
        let status = Command::new("nsenter")
            .args(["-t", &pid, "-n", "sh", "-ec", command])
            .status()
            .expect("nsenter runs");
        assert!(status.success(), "{command}");
    }
}

/// A network path from the caller's namespace (10.99.1.1) through a router (10.99.1.2) to a far
/// host (10.99.2.2). The link to the far host has an MTU of 1300. The router rejects packets to
/// 10.99.10.0/24 as unreachable, and to 10.99.11.0/24 as prohibited. It silently drops packets to
/// 10.99.12.0/24.
pub(crate) struct Way {
    router: Namespace,
    far: Namespace,
}

pub(crate) const ROUTER: &str = "10.99.1.2";
pub(crate) const FAR: &str = "10.99.2.2";

impl Way {
    /// Builds a test network in which the caller reaches a far host through a router. The caller
    /// must already be in its own Linux network namespace.
    pub(crate) fn new() -> Way {
        let (router, far) = (Namespace::new(), Namespace::new());
        sh(&format!("ip link add near0 type veth peer name near1 netns {}", router.0.id()));
        router.sh(&format!("ip link add far0 type veth peer name far1 netns {}", far.0.id()));
        sh("ip addr add 10.99.1.1/24 dev near0; ip -6 addr add fd99:1::1/64 dev near0 nodad; ip \
             link set near0 up; ip route add 10.99.0.0/16 via 10.99.1.2; ip -6 route add fd99::/16 \
             via fd99:1::2");
        router.sh("echo 1 > /proc/sys/net/ipv4/ip_forward; \
            echo 1 > /proc/sys/net/ipv6/conf/all/forwarding; \
            echo 0 > /proc/sys/net/ipv4/icmp_ratemask; \
             echo 0 > /proc/sys/net/ipv6/icmp/ratelimit; ip link set lo up; \
             ip addr add 10.99.1.2/24 dev near1; ip -6 addr add fd99:1::2/64 dev near1 nodad; \
             ip link set near1 up; \
             ip addr add 10.99.2.1/24 dev far0; ip -6 addr add fd99:2::1/64 dev far0 nodad; \
             ip link set far0 mtu 1300; ip link set far0 up; \
             ip route add unreachable 10.99.10.0/24; ip route add prohibit 10.99.11.0/24; \
             ip route add blackhole 10.99.12.0/24");
        far.sh("echo 0 > /proc/sys/net/ipv4/icmp_ratemask; ip link set lo up; \
            ip addr add 10.99.2.2/24 dev far1; ip -6 addr add fd99:2::2/64 dev far1 nodad; \
             ip link set far1 mtu 1300; ip link set far1 up; ip route add default via 10.99.2.1; \
             ip -6 route add default via fd99:2::1");
        Way { router, far }
    }

    pub(crate) fn on_router(&self, command: &str) {
        self.router.sh(command);
    }

    pub(crate) fn listen_on_far_host(&self, port: u16) -> std::net::TcpListener {
        let namespace = std::fs::File::open(format!("/proc/{}/ns/net", self.far.0.id()));
        let listen = move || {
            let flags = nix::sched::CloneFlags::CLONE_NEWNET;
            nix::sched::setns(namespace.expect("a namespace"), flags).expect("root");
            std::net::TcpListener::bind((FAR, port)).expect("a free port")
        };
        std::thread::spawn(listen).join().expect("no panic")
    }

    pub(crate) fn on_far_host(&self, command: &str) {
        self.far.sh(command);
    }
}
