//! Pings on systems other than Linux, through the sockets of surge-ping.
//!
//! Each run opens its own sockets, and takes its time stamps in the process. The packets are made
//! and matched as on Linux: surge-ping's `Pinger` neither checks the payload nor sees duplicates.

use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6};
use std::num::NonZeroU32;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use probity_proto::v1::{IcmpCheck, TraceProtocol};
use probity_server::panics;
use socket2::{Domain, Protocol, Socket, Type};
use surge_ping::{AsyncSocket, Config, ICMP};
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::interface::{EVENTS_PER_PACKET, Event, EventKind, PacketOptions, Stamps};
use super::packet::{self, Echo, IcmpMessage};
use crate::run::TARGET;

const PACKET_BYTES_MAX: usize = 1 << 16;

pub(crate) fn permission_hint() -> String {
    "allow ping: this system needs root for ICMP sockets".to_owned()
}

/// Needs no async runtime, unlike the sockets of surge-ping.
pub(super) fn may_ping() -> bool {
    let opens = |kind| Socket::new(Domain::IPV4, kind, Some(Protocol::ICMPV4)).is_ok();
    opens(Type::DGRAM) || opens(Type::RAW)
}

/// The first option of a check that these sockets would ignore.
pub(super) fn unsupported_option(check: &IcmpCheck) -> Option<&'static str> {
    let needs_error_queue =
        check.trace.as_ref().is_some_and(|trace| trace.protocol() != TraceProtocol::Icmp);
    let options = [
        ("dontFragment", check.dont_fragment),
        ("tos or dscp", check.tos != 0),
        ("a trace over UDP or TCP", needs_error_queue),
    ];
    options.into_iter().find(|(_, is_set)| *is_set).map(|(name, _)| name)
}

/// Traces over UDP and TCP. A run refuses them before it gets here.
pub(super) mod transport {
    use probity_proto::v1::{NetOptions, TraceProtocol};
    use socket2::Socket;

    use super::{SocketAddr, io};
    use crate::kinds::icmp::hop::HopReply;

    pub(in crate::kinds::icmp) struct Ports<'a>(std::marker::PhantomData<&'a NetOptions>);

    impl<'a> Ports<'a> {
        pub(in crate::kinds::icmp) fn reserve(
            _: &'a NetOptions,
            _: SocketAddr,
        ) -> io::Result<Self> {
            Err(io::ErrorKind::Unsupported.into())
        }

        pub(in crate::kinds::icmp) async fn open_next(
            &self,
            _: TraceProtocol,
            _: u32,
            _: tokio::time::Instant,
        ) -> io::Result<Socket> {
            Err(io::ErrorKind::Unsupported.into())
        }

        pub(in crate::kinds::icmp) async fn udp(&self, _: Socket, _: u32) -> io::Result<HopReply> {
            Err(io::ErrorKind::Unsupported.into())
        }

        pub(in crate::kinds::icmp) async fn tcp(&self, _: Socket) -> io::Result<HopReply> {
            Err(io::ErrorKind::Unsupported.into())
        }
    }
}

/// Proves that this process may ping.
#[derive(Debug)]
pub(super) struct Engine;

impl Engine {
    pub(super) fn start(v6: bool, _dont_fragment: bool) -> io::Result<Engine> {
        AsyncSocket::new(&config(v6)).map(|_| Engine)
    }

    pub(super) fn session(&self, packets: usize) -> Session {
        let (events, inbox) = mpsc::channel(packets.max(1) * EVENTS_PER_PACKET);
        Session {
            id: rand::random(),
            sent: 0,
            lines: Vec::new(),
            readers: JoinSet::new(),
            events,
            inbox,
        }
    }
}

/// Asks for a raw socket. Without root, surge-ping opens a datagram socket instead.
fn config(v6: bool) -> Config {
    Config::builder().kind(if v6 { ICMP::V6 } else { ICMP::V4 }).sock_type_hint(Type::RAW).build()
}

/// The pings of one run. Dropping it closes its sockets.
pub(super) struct Session {
    id: u16,
    sent: u16,
    /// One for each set of options, so a trace has one for each hop.
    lines: Vec<Arc<Line>>,
    readers: JoinSet<()>,
    events: mpsc::Sender<Event>,
    pub(super) inbox: mpsc::Receiver<Event>,
}

impl Session {
    pub(super) async fn send(
        &mut self,
        to: IpAddr,
        payload_bytes: usize,
        sending: &PacketOptions,
    ) -> io::Result<()> {
        let line = self.line_for(to, sending)?;
        let echo = sending.echo(self.id, self.sent);
        self.sent += 1;
        let address = match to {
            IpAddr::V4(_) => SocketAddr::new(to, 0),
            IpAddr::V6(ip) => SocketAddrV6::new(ip, 0, 0, sending.interface).into(),
        };
        let mut bytes = packet::request(to.is_ipv6(), echo, payload_bytes);
        line.sent.lock().unwrap_or_else(PoisonError::into_inner).push((echo, Instant::now()));
        line.socket.send_to(&mut bytes, &address).await.map(drop)
    }

    fn line_for(&mut self, to: IpAddr, sending: &PacketOptions) -> io::Result<Arc<Line>> {
        if let Some(line) = self.lines.iter().find(|line| line.to == to && line.sending == *sending)
        {
            return Ok(line.clone());
        }
        let mut config = config(to.is_ipv6());
        config.ttl = Some(sending.ttl.into());
        config.bind = sending.source.map(|source| SocketAddr::new(source, 0).into());
        config.interface_index = NonZeroU32::new(sending.interface);
        let socket = AsyncSocket::new(&config)?;
        let line = Arc::new(Line { socket, to, sending: *sending, sent: Mutex::default() });
        self.readers.spawn(line.clone().read(self.events.clone()));
        self.lines.push(line.clone());
        Ok(line)
    }

    /// Lets the readers deliver what has arrived. The system does not tell whether it dropped more.
    pub(super) async fn reader_is_behind(&self, _until: tokio::time::Instant) -> bool {
        tokio::task::yield_now().await;
        false
    }
}

/// A socket, and the requests that it has sent.
struct Line {
    socket: AsyncSocket,
    to: IpAddr,
    sending: PacketOptions,
    sent: Mutex<Vec<(Echo, Instant)>>,
}

impl Line {
    async fn read(self: Arc<Line>, events: mpsc::Sender<Event>) {
        let mut buffer = vec![0; PACKET_BYTES_MAX];
        while let Ok((bytes, from)) = self.socket.recv_from(&mut buffer).await {
            let parse = || self.event_of(&buffer[..bytes], from.ip());
            if let Ok(Some(event)) = panics::contain_call(TARGET, parse) {
                let _ = events.try_send(event);
            }
        }
    }

    /// Returns `None` for the answers to other sockets, which this one can get too.
    fn event_of(&self, bytes: &[u8], from: IpAddr) -> Option<Event> {
        // Whether the header of IPv4 comes along depends on the system and the type of the socket.
        let (message, ttl) = match packet::inside_v4(bytes) {
            _ if from.is_ipv6() => (packet::parse_v6(bytes)?, None),
            Some((inner, ttl)) => (packet::parse_v4(inner, true)?, Some(ttl)),
            None => (packet::parse_v4(bytes, false)?, None),
        };
        let is_about = |echo: &Echo| match message {
            IcmpMessage::Reply(reply) => {
                (from, reply.sequence, reply.token) == (self.to, echo.sequence, echo.token)
            }
            IcmpMessage::Error { to, id, sequence, token, .. } => {
                (to, sequence) == (self.to, echo.sequence)
                    && token.map_or(id == echo.id, |token| token == echo.token)
            }
        };
        let sent = self.sent.lock().unwrap_or_else(PoisonError::into_inner);
        let (echo, at) = sent.iter().find(|(echo, _)| is_about(echo))?;
        let stamps = Stamps { transmit_by_kernel: false, receive_by_kernel: false, ttl };
        let what = match message {
            IcmpMessage::Reply(_) => EventKind::Reply { rtt: at.elapsed(), stamps },
            IcmpMessage::Error { icmp_error, .. } => {
                EventKind::IcmpError { icmp_error, rtt: at.elapsed() }
            }
        };
        Some(Event { index: echo.sequence.into(), from, what })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    async fn next_event(session: &mut Session) -> Event {
        let event = tokio::time::timeout(Duration::from_secs(60), session.inbox.recv()).await;
        event.expect("an answer").expect("an open inbox")
    }

    async fn ping_side_by_side(to: IpAddr) {
        let engine = Engine::start(to.is_ipv6(), false).expect("a socket");
        let mut runs = [engine.session(3), engine.session(3)];
        for (index, ttl) in [(0, 64), (1, 64), (2, 1)] {
            for run in &mut runs {
                let sending = PacketOptions {
                    ttl,
                    tos: 0,
                    source: Some(to),
                    interface: 1,
                    keeps_flow: false,
                };
                run.send(to, 3_000, &sending).await.expect("sent");

                let event = next_event(run).await;

                assert_eq!((event.index, event.from), (index, to));
                assert!(matches!(event.what, EventKind::Reply { .. }), "{event:?}");
            }
        }
    }

    #[test]
    fn portable_runs_get_only_their_own_replies() {
        probity_test_support::in_own_network(|| {
            assert!(may_ping());
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
            runtime.expect("a runtime").block_on(async {
                ping_side_by_side(std::net::Ipv4Addr::LOCALHOST.into()).await;
                if std::net::UdpSocket::bind("[::1]:0").is_ok() {
                    ping_side_by_side(std::net::Ipv6Addr::LOCALHOST.into()).await;
                }
            });
        });
    }

    #[test]
    fn options_of_linux_are_refused_by_name() {
        assert_eq!(unsupported_option(&IcmpCheck::default()), None);
        let check = IcmpCheck { dont_fragment: true, ..IcmpCheck::default() };
        assert_eq!(unsupported_option(&check), Some("dontFragment"));
    }
}
