//! The spool: rows that no coordinator has acknowledged, oldest first (rule R9). Its size and the
//! age of its rows are limited. When a limit is exceeded, the oldest rows lose their content
//! (outcomes, latencies and details). These rows stay in the spool, and their slots count as
//! missed.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use probity_proto::v1::ReportRow;

use crate::row;

#[derive(Debug)]
struct Spooled {
    row: Arc<ReportRow>,
    /// When this row got its first outcome. This time is not saved on disk, so after a restart the
    /// prober uses the time of the restart instead.
    opened_at_us: i64,
    /// When this row entered the spool.
    closed_at_us: i64,
    bytes: u64,
}

#[derive(Debug, Default)]
pub(crate) struct Spool {
    rows: VecDeque<Spooled>,
    bytes: u64,
    /// How many of the oldest rows were emptied to keep the spool within its size and age limits.
    /// An emptied row only reports its slots as missed.
    emptied_rows: usize,
    /// The number of rows at the front of the queue that were sent on the current stream.
    sent_rows: usize,
    sent_bytes: u64,
    dropped_slots: u64,
}

impl Spool {
    pub(crate) fn of(rows: Vec<ReportRow>, now_us: i64) -> Spool {
        let mut spool = Spool::default();
        for row in rows {
            spool.push(Arc::new(row), now_us, now_us);
        }
        spool
    }

    pub(crate) fn push(&mut self, row: Arc<ReportRow>, opened_at_us: i64, closed_at_us: i64) {
        let bytes = row::encoded_bytes(&row);
        self.bytes += bytes;
        self.rows.push_back(Spooled { row, opened_at_us, closed_at_us, bytes });
    }

    fn after(&self, sequence: u64) -> impl Iterator<Item = &Spooled> {
        self.rows.range(self.rows.partition_point(|s| s.row.sequence <= sequence)..)
    }

    /// The rows after a sequence number, oldest first.
    pub(crate) fn rows_after(&self, sequence: u64) -> Vec<Arc<ReportRow>> {
        self.after(sequence).map(|s| s.row.clone()).collect()
    }

    /// When the first row after a sequence number entered the spool.
    pub(crate) fn closed_after(&self, sequence: u64) -> Option<i64> {
        self.after(sequence).next().map(|s| s.closed_at_us)
    }

    /// Returns the number of rows, their size in bytes, and the number of slots dropped since the
    /// process started.
    pub(crate) fn totals(&self) -> (u64, u64, u64) {
        (self.rows.len() as u64, self.bytes, self.dropped_slots)
    }

    /// Drops all rows, because the prober has joined another cluster.
    pub(crate) fn drop_all(&mut self) {
        let slots: u64 = self.rows.iter().map(|s| row::slots(&s.row)).sum();
        *self = Spool { dropped_slots: self.dropped_slots + slots, ..Spool::default() };
    }

    /// Gives all rows the new `spool_id`, and the sequence numbers that follow `after`. Returns the
    /// last number that is now taken.
    pub(crate) fn renumber(&mut self, spool_id: &str, after: u64) -> u64 {
        for (spooled, sequence) in self.rows.iter_mut().zip(after + 1..) {
            let row = Arc::make_mut(&mut spooled.row);
            (row.spool_id, row.sequence) = (spool_id.to_owned(), sequence);
            let bytes = row::encoded_bytes(&spooled.row);
            self.bytes = self.bytes - spooled.bytes + bytes;
            spooled.bytes = bytes;
        }
        self.on_connected();
        after + self.rows.len() as u64
    }

    /// Empties the oldest rows until the spool fits in `bytes_max`, or until all rows are empty. An
    /// emptied row stays in the spool, but only reports its slots as missed. Returns the emptied
    /// rows.
    pub(crate) fn shrink(&mut self, bytes_max: u64) -> Vec<Arc<ReportRow>> {
        let mut shrunk = Vec::new();
        while self.bytes > bytes_max && self.emptied_rows < self.rows.len() {
            shrunk.extend(self.drop_content(self.emptied_rows));
            self.emptied_rows += 1;
        }
        shrunk
    }

    /// Empties the rows that got their first outcome before `than_us`. An emptied row stays in the
    /// spool, but only reports its slots as missed. Returns the emptied rows.
    pub(crate) fn drop_older(&mut self, than_us: i64) -> Vec<Arc<ReportRow>> {
        let mut shrunk = Vec::new();
        while self.rows.get(self.emptied_rows).is_some_and(|s| s.opened_at_us < than_us) {
            shrunk.extend(self.drop_content(self.emptied_rows));
            self.emptied_rows += 1;
        }
        shrunk
    }

    /// Empties one row to save space. The row then only reports its slots as missed. Returns the
    /// emptied row, or `None` if the row was empty already.
    fn drop_content(&mut self, at: usize) -> Option<Arc<ReportRow>> {
        let spooled = self.rows.get_mut(at)?;
        let stub = row::without_content(&spooled.row);
        if stub == *spooled.row {
            return None;
        }
        let bytes = row::encoded_bytes(&stub);
        self.bytes = self.bytes - spooled.bytes + bytes;
        self.dropped_slots += row::slots(&spooled.row);
        (spooled.row, spooled.bytes) = (Arc::new(stub), bytes);
        Some(spooled.row.clone())
    }

    /// Call this for each new stream: all rows are sent again.
    pub(crate) fn on_connected(&mut self) {
        self.sent_rows = 0;
        self.sent_bytes = 0;
    }

    /// The next rows to send, at most `count`, with sequence numbers up to `up_to`. The last of
    /// them may exceed `window`, the limit for the bytes without an acknowledgement.
    pub(crate) fn next(&mut self, up_to: u64, count: usize, window: u64) -> Vec<ReportRow> {
        let mut rows = Vec::new();
        for spooled in self.rows.range(self.sent_rows.min(self.rows.len())..).take(count) {
            if spooled.row.sequence > up_to || self.sent_bytes >= window {
                break;
            }
            self.sent_bytes += spooled.bytes;
            rows.push(ReportRow::clone(&spooled.row));
        }
        self.sent_rows += rows.len();
        rows
    }

    /// The bytes that were sent since all sent rows were last acknowledged.
    pub(crate) fn sent_bytes(&self) -> u64 {
        self.sent_bytes
    }

    pub(crate) fn shift_times(&mut self, step_us: i64) {
        for spooled in &mut self.rows {
            spooled.opened_at_us += step_us;
            spooled.closed_at_us += step_us;
        }
    }

    /// Merges the rows of each assignment. If this returns true, the rows need new numbers.
    pub(crate) fn merge(&mut self) -> bool {
        let count = self.rows.len();
        let mut newest: BTreeMap<u64, usize> = BTreeMap::new();
        for next in self.rows.split_off(self.emptied_rows) {
            let place = newest.get(&next.row.assignment).copied();
            match place.filter(|place| row::can_merge(&self.rows[*place].row, &next.row)) {
                Some(place) => {
                    let merged = &mut self.rows[place];
                    row::merge(Arc::make_mut(&mut merged.row), &next.row);
                    // The age limit must not take the newer outcomes with the older ones.
                    merged.opened_at_us = next.opened_at_us;
                    self.bytes -= next.bytes;
                }
                None => {
                    newest.insert(next.row.assignment, self.rows.len());
                    self.rows.push_back(next);
                }
            }
        }
        self.rows.len() < count
    }

    /// The sequence number of the oldest row.
    pub(crate) fn first_sequence(&self) -> Option<u64> {
        self.rows.front().map(|s| s.row.sequence)
    }

    /// Removes the rows up to a sequence number.
    pub(crate) fn on_ack(&mut self, sequence: u64) {
        while let Some(done) = self.rows.front().filter(|s| s.row.sequence <= sequence) {
            self.bytes -= done.bytes;
            self.rows.pop_front();
            self.sent_rows = self.sent_rows.saturating_sub(1);
            self.emptied_rows = self.emptied_rows.saturating_sub(1);
        }
        if self.sent_rows == 0 {
            self.sent_bytes = 0;
        }
    }
}
