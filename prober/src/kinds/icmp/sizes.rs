//! Finds an MTU black hole: a size above which packets vanish without an error from any router.
//!
//! Each round pings with many sizes at once, between the largest one that has passed and the next
//! one that has vanished. A lost packet can mislead a round, so a last one repeats both sizes.

use std::net::IpAddr;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::interface::{EventKind, PacketOptions};
use super::packet::HEADER_BYTES;
use super::system::Engine;

/// The sizes of the first round, with all headers. They lie around the MTUs of common tunnels.
const FIRST_SIZES: [u32; 7] = [104, 576, 1_200, 1_280, 1_380, 1_440, 1_500];
const SIZES_PER_ROUND: u32 = 16;
/// How often the last round sends each of its two sizes.
const CONFIRMATIONS: usize = 6;
const FIRST_WAIT: Duration = Duration::from_secs(1);
/// Later rounds wait this long, in addition to twice the longest round trip.
const WAIT_MARGIN: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Passed,
    /// This host or a router has reported an error, so a sender can adapt.
    Rejected,
    Vanished,
}

pub(super) struct Search<'a> {
    engine: &'a Engine,
    to: IpAddr,
    sending: &'a PacketOptions,
    longest: Option<Duration>,
}

impl<'a> Search<'a> {
    pub(super) fn new(engine: &'a Engine, to: IpAddr, sending: &'a PacketOptions) -> Search<'a> {
        Search { engine, to, sending, longest: None }
    }

    /// The largest packet that passes, if the next size vanishes. The search goes up to 1,500
    /// bytes, or to a ping with `payload_bytes`.
    pub(super) async fn largest_passing(mut self, payload_bytes: u32) -> Option<u32> {
        let own = payload_bytes + self.header_bytes();
        let mut sizes = Vec::from(FIRST_SIZES);
        sizes.extend(Some(own).filter(|own| FIRST_SIZES.iter().all(|size| size < own)));
        let mut passed = None;
        let passed = loop {
            let fates = self.round(&sizes).await;
            let last = fates.iter().rposition(|fate| *fate == Fate::Passed);
            passed = last.map(|index| sizes[index]).or(passed);
            let next = last.map_or(0, |index| index + 1);
            let (low, high) = (passed?, *sizes.get(next)?);
            if high == low + 1 {
                break low;
            }
            let step = (high - low).div_ceil(SIZES_PER_ROUND);
            sizes = (low + step..high).step_by(step as usize).chain([high]).collect();
        };
        let fates = self.round(&[passed, passed + 1].repeat(CONFIRMATIONS)).await;
        let (pairs, _) = fates.as_chunks();
        let passes = pairs.iter().filter(|[small, _]| *small == Fate::Passed).count();
        let is_hole = pairs.iter().all(|[_, large]| *large == Fate::Vanished);
        (is_hole && passes + 1 >= CONFIRMATIONS).then_some(passed)
    }

    fn header_bytes(&self) -> u32 {
        HEADER_BYTES as u32 + if self.to.is_ipv4() { 20 } else { 40 }
    }

    /// Sends one ping of each size.
    async fn round(&mut self, sizes: &[u32]) -> Vec<Fate> {
        let mut session = self.engine.session(sizes.len());
        let mut fates = Vec::new();
        for size in sizes {
            let payload_bytes = (size - self.header_bytes()) as usize;
            let sent = session.send(self.to, payload_bytes, self.sending).await;
            fates.push(if sent.is_ok() { Fate::Vanished } else { Fate::Rejected });
        }
        let end = Instant::now() + self.longest.map_or(FIRST_WAIT, |rtt| 2 * rtt + WAIT_MARGIN);
        while fates.contains(&Fate::Vanished)
            && let Ok(Some(event)) = timeout_at(end, session.inbox.recv()).await
            && let Some(fate) = fates.get_mut(event.index as usize)
        {
            *fate = match event.what {
                EventKind::Reply { rtt, .. } => {
                    self.longest = self.longest.max(Some(rtt));
                    Fate::Passed
                }
                EventKind::IcmpError { .. } => Fate::Rejected,
            };
        }
        // The prober's own backlog is not a black hole.
        if fates.contains(&Fate::Vanished) && session.reader_is_behind(end + WAIT_MARGIN).await {
            fates.fill(Fate::Rejected);
        }
        fates
    }
}
