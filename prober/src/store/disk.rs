//! Writes the session's changes to disk: one batch at a time, on a thread that may block, so that
//! the session never waits for the disk.

use std::time::Duration;

use probity_session::{Session, StoreError, WriteNeed, Written};
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Minimum time between the starts of two disk writes. Each write costs one flush, whatever its
/// size, so it pays to collect changes first. The prober skips this delay when it would hold up the
/// start of a fault.
const BATCH_GAP: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Disk {
    writing: Option<JoinHandle<Result<Written, StoreError>>>,
    /// The earliest time at which the next disk write may start, unless that write is urgent.
    next: Instant,
}

impl Disk {
    pub(crate) fn new() -> Disk {
        Disk { writing: None, next: Instant::now() }
    }

    /// Starts to write the session's unsaved changes in the background, if it needs a write and
    /// none is running. Writes are spaced out, so it may be too early for the next one. In that
    /// case, returns how long to wait. In all other cases, returns `None`.
    pub(crate) fn write(&mut self, session: &mut Session, now_us: i64) -> Option<Duration> {
        let need = session.write_need(now_us);
        if self.writing.is_some() || need == WriteNeed::None {
            return None;
        }
        let wait = self.next.saturating_duration_since(Instant::now());
        if need == WriteNeed::Soon && !wait.is_zero() {
            return Some(wait);
        }
        self.start_write(session);
        None
    }

    fn start_write(&mut self, session: &mut Session) {
        if let Some(batch) = session.take_batch() {
            self.writing = Some(tokio::task::spawn_blocking(|| batch.commit()));
            self.next = Instant::now() + BATCH_GAP;
        }
    }

    /// Waits for the running disk write to finish. If no write is running, waits forever, so that a
    /// `select!` takes one of its other branches.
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
            self.start_write(session);
            if self.writing.is_none() {
                return Ok(());
            }
        }
    }
}
