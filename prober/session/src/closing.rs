//! Decides when the open rows move into the spool, from which they are sent.
//!
//! Each message costs every coordinator a sync of its disk. So a row that is due takes other rows
//! along, until they fill a message. Urgent rows take only urgent ones: a bad run must not wait for
//! good ones.

use std::sync::Arc;

use probity_proto::v1::ReportRow;

use crate::delivery::ROWS_PER_MESSAGE;
use crate::store::Change;
use crate::{Session, row};

impl Session {
    /// Finishes each row that has collected outcomes for long enough, and moves it into the spool
    /// to be sent. Returns the number of rows moved.
    pub fn close_rows(&mut self, now_us: i64) -> usize {
        let (flush_us, unsteady_us) = (self.config.flush_us, self.config.unsteady_flush_us);
        let due: Vec<u64> = self.rows.due(now_us).collect();
        let (mut closed, mut wait_max_us) = (0, 0);
        for id in due {
            let Some(running) = self.assignments.get_mut(&id) else { continue };
            running.move_outcomes_into_row(now_us);
            if let Some(at) = running.row_due_at(flush_us, unsteady_us).filter(|at| *at <= now_us) {
                wait_max_us = wait_max_us.max(at - running.row.opened_at_us());
                self.close_row(id, now_us);
                closed += 1;
            }
            self.update_deadlines(id);
        }
        if closed > 0 {
            for id in self.fellow_rows(now_us, wait_max_us, ROWS_PER_MESSAGE.saturating_sub(closed))
            {
                self.close_row(id, now_us);
                self.update_deadlines(id);
                closed += 1;
            }
        }
        self.shrink_spool();
        let expired = self.spool.drop_older(now_us.saturating_sub(self.spool_age_us));
        self.save_shrunk_rows(expired);
        self.delivery.reserve(self.assignments.len());
        closed
    }

    /// Returns the assignments whose rows travel with a row that has waited for `wait_us`. A row
    /// that can still collect more runs goes only in the second half of its own wait, because
    /// closing it early makes more rows.
    fn fellow_rows(&self, now_us: i64, wait_us: i64, count_max: usize) -> Vec<u64> {
        let (flush_us, unsteady_us) = (self.config.flush_us, self.config.unsteady_flush_us);
        let joins = |id: &u64| {
            let Some(running) = self.assignments.get(id) else { return false };
            let Some(at) = running.row_due_at(flush_us, unsteady_us) else { return false };
            let own_wait_us = at - running.row.opened_at_us();
            let is_complete = running.next_slot_at().is_none_or(|slot| slot >= at);
            own_wait_us <= wait_us && (is_complete || at - now_us <= own_wait_us / 2)
        };
        self.rows.due(now_us.saturating_add(wait_us)).take(count_max).filter(joins).collect()
    }

    /// Closes all open rows.
    pub fn close_everything(&mut self, now_us: i64) {
        let all: Vec<u64> = self.assignments.keys().copied().collect();
        for id in all {
            if let Some(running) = self.assignments.get_mut(&id) {
                running.move_outcomes_into_row(now_us);
            }
            self.close_row(id, now_us);
            self.update_deadlines(id);
        }
        self.shrink_spool();
    }

    /// Prepares the last write before the prober stops. After it, the store lacks nothing.
    pub fn stop(&mut self, now_us: i64) {
        self.close_everything(now_us);
        self.delivery.release();
    }

    /// Moves the open row of an assignment into the spool.
    pub(crate) fn close_row(&mut self, id: u64, now_us: i64) {
        let Some(running) = self.assignments.get_mut(&id) else { return };
        let begun_at = running.row.opened_at_us();
        let Some(mut row) = running.row.take() else { return };
        row.prober.clone_from(&self.config.prober);
        row.spool_id.clone_from(&self.spool_id);
        row.sequence = self.delivery.next_sequence();
        row.assignment = id;
        row.clock_error_us = self.faults.clock_error_us();
        self.writes.positions.insert(id, row.first_n + row::slots(&row));
        self.spool.push(Arc::new(row), begun_at, now_us);
    }

    /// Keeps the spool within its maximum size.
    pub(crate) fn shrink_spool(&mut self) {
        let shrunk = self.spool.shrink(self.config.spool_bytes_max);
        self.save_shrunk_rows(shrunk);
    }

    fn save_shrunk_rows(&mut self, shrunk: Vec<Arc<ReportRow>>) {
        if !shrunk.is_empty() {
            self.writes.push(Change::ReplaceRows(shrunk));
        }
    }
}
