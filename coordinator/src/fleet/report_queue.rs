//! The reports of one prober that wait for their commit.
//!
//! A prober has one commit in progress at a time, which keeps its rows in order. All rows that
//! arrive meanwhile share the next commit. So a slow commit delays them once, and no backlog grows.

use std::sync::Arc;

use probity_proto::v1::prober_message::Message as Report;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// The limits of the queue, and so of a commit. A larger report waits alone. While the queue is
/// full, the prober keeps further rows in its spool.
const BYTES_MAX: usize = 512 << 10;
const REPORTS_MAX: usize = 1_024;

type Waiting = (Report, OwnedSemaphorePermit);

pub(super) struct Sender {
    queue: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
}

pub(super) struct Receiver {
    queue: mpsc::Receiver<Waiting>,
    /// The report that has ended the last batch.
    next: Option<Waiting>,
}

pub(super) fn new() -> (Sender, Receiver) {
    let (tx, rx) = mpsc::channel(REPORTS_MAX);
    let room = Arc::new(Semaphore::new(BYTES_MAX));
    (Sender { queue: tx, room }, Receiver { queue: rx, next: None })
}

impl Sender {
    /// Waits for room. Returns `None` if the receiver is gone.
    pub(super) async fn send(&self, report: Report) -> Option<()> {
        let bytes = report.encoded_len().min(BYTES_MAX) as u32;
        let room = self.room.clone().acquire_many_owned(bytes).await.ok()?;
        self.queue.send((report, room)).await.ok()
    }
}

impl Receiver {
    /// Returns the next report about a fault, or all rows before it.
    pub(super) async fn recv(&mut self) -> Option<Report> {
        let (mut report, mut room) = match self.next.take() {
            Some(waiting) => waiting,
            None => self.queue.recv().await?,
        };
        while let Report::Rows(batch) = &mut report
            && let Ok(waiting) = self.queue.try_recv()
        {
            let (Report::Rows(more), more_room) = waiting else {
                self.next = Some(waiting);
                break;
            };
            batch.rows.extend(more.rows);
            room.merge(more_room);
        }
        Some(report)
    }
}

#[cfg(test)]
mod tests {
    use probity_proto::v1::{FaultReport, ReportRow, ReportRows};

    use super::*;

    fn rows(sequences: &[u64]) -> Report {
        let rows = sequences.iter().map(|&sequence| ReportRow { sequence, ..Default::default() });
        Report::Rows(ReportRows { rows: rows.collect() })
    }

    #[tokio::test]
    async fn waiting_rows_share_a_commit_and_overtake_no_fault() {
        let fault = Report::Fault(FaultReport::default());
        let (sender, mut receiver) = new();
        for report in [rows(&[1]), rows(&[2, 3]), fault.clone(), rows(&[4])] {
            sender.send(report).await.expect("queued");
        }
        for expected in [rows(&[1, 2, 3]), fault, rows(&[4])] {
            assert_eq!(receiver.recv().await, Some(expected));
        }
        assert_eq!(sender.room.available_permits(), BYTES_MAX);
    }
}
