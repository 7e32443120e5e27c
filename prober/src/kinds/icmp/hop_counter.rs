//! Sends pings of one flow to chosen hops, and tells which of them got a response.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use probity_proto::v1::IcmpCheck;
use tokio::time::{Instant, sleep, timeout};

use super::interface::{EventKind, PacketOptions};
use super::packet::IcmpError;
use super::system::{Engine, Session};

/// The time for the last responses, and for a full queue of the socket.
const WAIT: Duration = Duration::from_secs(2);

pub(crate) struct HopCounter {
    /// Keeps the reader of the socket alive.
    _engine: Arc<Engine>,
    session: Session,
    sending: PacketOptions,
    to: IpAddr,
    payload_bytes: usize,
    /// The hop of each packet, or `None` for the target, and the host that has responded.
    packets: Vec<(Option<u32>, Option<IpAddr>)>,
}

impl HopCounter {
    pub(super) fn new(
        engine: Arc<Engine>,
        sending: PacketOptions,
        ping: &IcmpCheck,
        to: IpAddr,
        packets: usize,
    ) -> HopCounter {
        HopCounter {
            session: engine.session(packets),
            _engine: engine,
            sending: PacketOptions { keeps_flow: true, ..sending },
            to,
            payload_bytes: ping.payload_bytes as usize,
            packets: Vec::with_capacity(packets),
        }
    }

    /// Sends a packet to a hop, or to the target. Returns `None` if this host cannot send it.
    pub(crate) async fn send(&mut self, hop: Option<u32>) -> Option<()> {
        let ttl = hop.map_or(self.sending.ttl, |hop| hop as u8);
        let sending = PacketOptions { ttl, ..self.sending };
        self.packets.push((hop, None));
        timeout(WAIT, self.session.send(self.to, self.payload_bytes, &sending)).await.ok()?.ok()
    }

    /// Returns each packet with the host that has responded, or `None` if this host may have
    /// dropped responses.
    pub(crate) async fn finish(mut self) -> Option<Vec<(Option<u32>, Option<IpAddr>)>> {
        sleep(WAIT).await;
        if self.session.reader_is_behind(Instant::now() + WAIT).await {
            return None;
        }
        while let Ok(event) = self.session.inbox.try_recv() {
            let Some((hop, from)) = self.packets.get_mut(event.index as usize) else { continue };
            let has_arrived = match event.what {
                EventKind::Reply { .. } => true,
                EventKind::IcmpError { icmp_error, .. } => {
                    hop.is_some() && icmp_error == IcmpError::TtlExceeded
                }
            };
            if has_arrived {
                *from = Some(event.from);
            }
        }
        Some(self.packets)
    }
}
