//! Writes the session's changes to disk: one batch at a time, on a thread that may block, so that
//! the session never waits for the disk.

use std::time::Duration;

use probity_session::{Session, StoreError, Written};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Minimum time between the starts of two batches. Each batch costs one disk flush, whatever its
/// size. A batch skips this delay if a fault is waiting for it to be written.
const BATCH_GAP: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Disk {
    writing: Option<JoinHandle<Result<Written, StoreError>>>,
    /// The earliest time for the next batch.
    next: Instant,
}

impl Disk {
    pub(crate) fn new() -> Disk {
        Disk { writing: None, next: Instant::now() }
    }

    /// Starts to write pending changes, unless a batch is under way. Returns how long to wait if
    /// the next batch has to be delayed.
    pub(crate) fn write(&mut self, session: &mut Session) -> Option<Duration> {
        let (pending, urgent) = session.unwritten();
        if self.writing.is_some() || !pending {
            return None;
        }
        let wait = self.next.saturating_duration_since(Instant::now());
        if !urgent && !wait.is_zero() {
            return Some(wait);
        }
        if let Some(batch) = session.take_batch() {
            self.writing = Some(tokio::task::spawn_blocking(|| batch.commit()));
            self.next = Instant::now() + BATCH_GAP;
        }
        None
    }

    /// Waits for the batch under way. Never returns if there is none.
    pub(crate) async fn written(&mut self) -> Result<Written, StoreError> {
        let Some(writing) = &mut self.writing else { return std::future::pending().await };
        let result = writing.await;
        self.writing = None;
        result.unwrap_or_else(|e| Err(StoreError::Damaged(format!("the disk writer stopped: {e}"))))
    }

    /// Waits until all changes are on disk.
    pub(crate) async fn write_all(&mut self, session: &mut Session) -> Result<(), StoreError> {
        loop {
            if self.writing.is_some() {
                session.on_written(self.written().await?);
            }
            self.next = Instant::now();
            self.write(session);
            if self.writing.is_none() {
                return Ok(());
            }
        }
    }
}
