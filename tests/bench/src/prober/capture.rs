//! Captures pings on the loopback interface and measures their round-trip times. The benchmark
//! compares these times with the times that the prober reports.
//!
//! The capture uses a packet socket, as `tcpdump` does, and needs CAP_NET_RAW. The kernel stamps a
//! request when it hands the request to the device, and stamps a reply on arrival. The prober gets
//! its send times from another source, so the two measurements can differ.

use std::collections::HashMap;
use std::io::{self, IoSliceMut};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::socket::{
    ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt, sockopt,
};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

/// `ETH_P_ALL` in network byte order. Only a socket for all protocols receives outgoing packets.
const EVERY_PROTOCOL: u16 = 3u16.to_be();
/// `PACKET_OUTGOING` (packet(7)). Each packet appears twice on the loopback interface, and this
/// marks the outgoing one.
const OUTGOING: u8 = 4;
/// The size of the socket's receive buffer. It holds more than a second of pings at 10,000 pings/s,
/// so that a pause of this process loses none.
const BUFFER_BYTES: usize = 64 << 20;
/// How many bytes of each packet are captured: enough for an IP header with options, plus the ICMP
/// header.
const HEAD_BYTES: u32 = 68;
/// How often the thread checks whether the capture should end.
const STOP_CHECK: Duration = Duration::from_millis(100);

/// The round-trip times to each address in nanoseconds, in the order of the requests.
pub(super) type RoundTrips = HashMap<Ipv4Addr, Vec<i64>>;

/// A running capture.
pub(super) struct Capture {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<io::Result<RoundTrips>>,
}

impl Capture {
    pub(super) fn start() -> io::Result<Capture> {
        let socket = Socket::new(
            Domain::PACKET,
            Type::DGRAM,
            Some(Protocol::from(i32::from(EVERY_PROTOCOL))),
        )?;
        // Accepts only ICMP over IPv4 (the upper half of the first byte is the version), and
        // truncates it to the headers.
        socket.attach_filter(&[
            SockFilter::new(0x30, 0, 0, 0),
            SockFilter::new(0x54, 0, 0, 0xf0),
            SockFilter::new(0x15, 0, 3, 0x40),
            SockFilter::new(0x30, 0, 0, 9),
            SockFilter::new(0x15, 0, 1, 1),
            SockFilter::new(0x06, 0, 0, HEAD_BYTES),
            SockFilter::new(0x06, 0, 0, 0),
        ])?;
        if setsockopt(&socket.as_fd(), sockopt::RcvBufForce, &BUFFER_BYTES).is_err() {
            setsockopt(&socket.as_fd(), sockopt::RcvBuf, &BUFFER_BYTES)?;
        }
        setsockopt(&socket.as_fd(), sockopt::ReceiveTimestampns, &true)?;
        socket.set_read_timeout(Some(STOP_CHECK))?;
        let stop = Arc::new(AtomicBool::new(false));
        let thread = std::thread::spawn({
            let stop = stop.clone();
            move || watch(&socket, &stop)
        });
        Ok(Capture { stop, thread })
    }

    /// Ends the capture and returns the round-trip times.
    pub(super) fn end(self) -> io::Result<RoundTrips> {
        self.stop.store(true, Ordering::Release);
        self.thread.join().unwrap_or_else(|_| Err(io::Error::other("the capture thread panicked")))
    }
}

fn watch(socket: &Socket, stop: &AtomicBool) -> io::Result<RoundTrips> {
    let mut matcher = Matcher::default();
    let mut buffer = [0; HEAD_BYTES as usize];
    loop {
        let mut slices = [IoSliceMut::new(&mut buffer)];
        let mut control = nix::cmsg_space!(nix::sys::time::TimeSpec);
        let message = match recvmsg::<SockaddrStorage>(
            socket.as_raw_fd(),
            &mut slices,
            Some(&mut control),
            MsgFlags::empty(),
        ) {
            Ok(message) => message,
            // The capture ends only after all queued packets are read.
            Err(Errno::EAGAIN) if stop.load(Ordering::Acquire) => return Ok(matcher.found),
            Err(Errno::EAGAIN | Errno::EINTR) => continue,
            Err(e) => return Err(e.into()),
        };
        let outgoing = message
            .address
            .as_ref()
            .and_then(|a| a.as_link_addr())
            .is_some_and(|a| a.pkttype() == OUTGOING);
        let stamp = message.cmsgs()?.find_map(|c| {
            if let ControlMessageOwned::ScmTimestampns(t) = c { Some(t) } else { None }
        });
        if let (Some(stamp), Some(bytes)) = (stamp, message.iovs().next()) {
            matcher.packet(bytes, outgoing, stamp.tv_sec() * 1_000_000_000 + stamp.tv_nsec());
        }
    }
}

#[derive(Default)]
struct Matcher {
    /// The send time of each unanswered ping, in nanoseconds. The key is the ping's destination
    /// address, identifier and sequence number.
    left: HashMap<(Ipv4Addr, [u8; 4]), i64>,
    found: RoundTrips,
}

impl Matcher {
    fn packet(&mut self, bytes: &[u8], outgoing: bool, at_ns: i64) -> Option<()> {
        let address = |from: usize| {
            Some(Ipv4Addr::from(<[u8; 4]>::try_from(bytes.get(from..from + 4)?).ok()?))
        };
        let icmp = bytes.get(usize::from(*bytes.first()? & 15) * 4..)?;
        let id_and_sequence = <[u8; 4]>::try_from(icmp.get(4..8)?).ok()?;
        match (*icmp.first()?, outgoing) {
            (8, true) => {
                self.left.insert((address(16)?, id_and_sequence), at_ns);
            }
            (0, false) => {
                let from = address(12)?;
                let left = self.left.remove(&(from, id_and_sequence))?;
                self.found.entry(from).or_default().push(at_ns - left);
            }
            _ => {}
        }
        Some(())
    }
}
