//! A memory budget that all runs share for their response bodies.
//!
//! Each run has its own limits (`maxBodyBytes`, `maxDecompressedBytes`, `maxMessageBytes`). But
//! many targets can send large bodies at once, so the prober also needs a total limit. Only bodies
//! need a budget: a run uses little other memory, and the number of concurrent runs is limited.
//!
//! If a body does not fit into the budget, its run counts as missed, with the reason `overloaded`.
//! The run is not bad, because the target did nothing wrong. `pool.rs` chooses that run.

use std::collections::BTreeMap;
use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};

use probity_proto::v1::Reason;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{AcquireError, OwnedSemaphorePermit, Semaphore};

use super::Failure;
use super::pool::{Claim, Holder, Pool};

/// The first 64 KiB of each run's response body do not count against the shared memory budget. So
/// small bodies still fit when a few large bodies have used up the budget. Memory stays bounded,
/// because the number of concurrent runs is limited.
pub(crate) const FREE_BYTES: u64 = 64 << 10;
/// The default memory limit for the response bodies of all runs together (`bodies.maxBytes`). It
/// amounts to 64 KiB for each run when the maximum of 4,096 runs is in progress.
pub(crate) const BODIES_BYTES_MAX: u64 = 4_096 * FREE_BYTES;

/// The memory budget that all runs share for their response bodies. The first 64 KiB of each body
/// do not count.
#[derive(Debug)]
pub(crate) struct BodyBudget {
    memory: Arc<Pool>,
    /// Admits one run of each namespace to the queue for `permits`.
    gates: Mutex<BTreeMap<String, Arc<Semaphore>>>,
    /// Limits how many large bodies are processed at once. The semaphore has one permit per
    /// processor. More permits would not be faster, and would cost more memory for decompression
    /// and parsing.
    pub(crate) permits: Arc<Semaphore>,
}

impl BodyBudget {
    pub(crate) fn new(max: u64) -> Arc<BodyBudget> {
        let permits = std::thread::available_parallelism().map_or(2, usize::from);
        Arc::new(BodyBudget {
            memory: Pool::new(max),
            gates: Mutex::default(),
            permits: Arc::new(Semaphore::new(permits)),
        })
    }

    /// How many bytes of the budget are in use.
    pub(crate) fn reserved_bytes(&self) -> u64 {
        self.memory.used()
    }

    /// Creates an empty reservation for a run.
    pub(crate) fn new_reservation(&self, holder: &Arc<Holder>) -> Reservation {
        Reservation { claim: self.memory.new_claim(holder), max: self.memory.max, bytes: 0 }
    }

    /// Waits until a large body may be processed. Namespaces take turns.
    pub(crate) async fn wait_for_permit(
        &self,
        namespace: &str,
    ) -> Result<OwnedSemaphorePermit, AcquireError> {
        let _first_of_namespace = self.gate_of(namespace).acquire_owned().await?;
        self.permits.clone().acquire_owned().await
    }

    fn gate_of(&self, namespace: &str) -> Arc<Semaphore> {
        let mut gates = self.gates.lock().unwrap_or_else(PoisonError::into_inner);
        gates.retain(|_, gate| Arc::strong_count(gate) > 1);
        gates.entry(namespace.to_owned()).or_insert_with(|| Arc::new(Semaphore::new(1))).clone()
    }
}

/// Returns how much of the shared memory budget a response body of size `bytes` uses. The first
/// `FREE_BYTES` of a body do not count.
fn counted_bytes(bytes: u64) -> u64 {
    bytes.saturating_sub(FREE_BYTES)
}

/// Bytes that a run has reserved. Dropping it releases them.
#[derive(Debug)]
pub(crate) struct Reservation {
    claim: Claim,
    max: u64,
    bytes: u64,
}

impl Reservation {
    /// Reserves more bytes.
    pub(crate) fn reserve(&mut self, bytes: usize) -> Result<(), Failure> {
        let (bytes, max) = (self.bytes + bytes as u64, self.max);
        let counted = counted_bytes(bytes) - counted_bytes(self.bytes);
        // A failed reservation leaves the budget unchanged. So if two runs compete for the last
        // free bytes, one of them succeeds.
        if self.claim.grow(counted).is_err() {
            let free = FREE_BYTES >> 10;
            let message = format!(
                "the response bodies of this prober's runs need more than {max} bytes together \
                 (bodies.maxBytes; the first {free} KiB of each run are not counted)"
            );
            return Err(Failure::new(Reason::Overloaded, message));
        }
        self.bytes = bytes;
        Ok(())
    }

    /// Releases some bytes.
    pub(crate) fn release(&mut self, bytes: usize) {
        let left = self.bytes.saturating_sub(bytes as u64);
        self.claim.shrink(counted_bytes(self.bytes) - counted_bytes(left));
        self.bytes = left;
    }

    /// Releases all bytes.
    pub(crate) fn release_all(&mut self) {
        self.release(usize::MAX);
    }
}

/// A connection that reserves memory in the body budget for every byte that it receives. The bytes
/// stay reserved until the reader releases them. This is for libraries that buffer whole messages
/// internally, such as the WebSocket client.
#[derive(Debug)]
pub(crate) struct Metered<S> {
    stream: S,
    held: Reservation,
}

impl<S> Metered<S> {
    pub(crate) fn new(stream: S, held: Reservation) -> Metered<S> {
        Metered { stream, held }
    }

    /// Gives `bytes` back to the shared memory budget. Call this after discarding that much of the
    /// received data.
    pub(crate) fn release(&mut self, bytes: usize) {
        self.held.release(bytes);
    }

    /// Gives all memory that this connection has reserved back to the shared memory budget.
    pub(crate) fn release_all(&mut self) {
        self.held.release_all();
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Metered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = buffer.filled().len();
        ready!(Pin::new(&mut this.stream).poll_read(cx, buffer))?;
        Poll::Ready(
            this.held
                .reserve(buffer.filled().len() - before)
                .map_err(|f| io::Error::new(io::ErrorKind::OutOfMemory, f.message)),
        )
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Metered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FREE_LEN: usize = FREE_BYTES as usize;

    #[test]
    fn reserved_bytes_are_released() {
        let bodies = BodyBudget::new(100);
        let (mut one, mut other) =
            (bodies.new_reservation(&Arc::default()), bodies.new_reservation(&Arc::default()));
        assert!(one.reserve(FREE_LEN + 60).is_ok() && other.reserve(FREE_LEN + 40).is_ok());
        let full = other.reserve(1).expect_err("the budget is exhausted");
        assert_eq!((full.reason, bodies.reserved_bytes()), (Reason::Overloaded, 100));
        one.release(10);
        assert!(other.reserve(10).is_ok());
        drop(one);
        assert_eq!(bodies.reserved_bytes(), 50);
        other.release(60);
        assert_eq!(bodies.reserved_bytes(), 0);
        // Ten of the released bytes were uncounted ones.
        assert!(other.reserve(110).is_ok() && other.reserve(1).is_err());
        drop(other);
        assert_eq!(bodies.reserved_bytes(), 0);
    }

    #[test]
    fn small_bodies_need_no_budget() {
        let bodies = BodyBudget::new(100);
        let mut large = bodies.new_reservation(&Arc::default());
        assert!(large.reserve(FREE_LEN + 100).is_ok());
        let mut small = bodies.new_reservation(&Arc::default());
        assert!(small.reserve(FREE_LEN).is_ok(), "uncounted bytes need no budget");
        assert!(small.reserve(1).is_err());
        assert_eq!(bodies.reserved_bytes(), 100);
    }

    #[test]
    fn last_free_bytes_go_to_exactly_one_of_two_runs() {
        let (bodies, both) = (BodyBudget::new(100), std::sync::Barrier::new(2));
        let took = || {
            let takes = |_| {
                let mut part = bodies.new_reservation(&Arc::default());
                both.wait();
                let took = part.reserve(FREE_LEN + 100).is_ok();
                both.wait();
                took
            };
            (0..5_000).map(takes).collect::<Vec<bool>>()
        };
        let (one, other) = std::thread::scope(|threads| {
            let (one, other) = (threads.spawn(took), threads.spawn(took));
            (one.join().expect("no panic"), other.join().expect("no panic"))
        });
        assert!(one.iter().zip(&other).all(|(one, other)| one != other));
    }

    #[tokio::test]
    async fn namespaces_take_turns_for_large_bodies() {
        use futures_util::FutureExt;
        let bodies = BodyBudget::new(100);
        bodies.permits.forget_permits(usize::MAX);
        let mut waiting =
            ["shop", "shop", "shop", "pay"].map(|name| Box::pin(bodies.wait_for_permit(name)));
        for run in &mut waiting {
            assert!(run.as_mut().now_or_never().is_none());
        }

        bodies.permits.add_permits(2);

        assert!(waiting[3].as_mut().now_or_never().is_some());
    }
}
