//! Follows the cluster's time when it turns out to differ from the prober's.
//!
//! A prober starts with the clock of its host. If that is ahead, the prober uses up slots of the
//! future, and the coordinators reject their rows. It must then go back, or it would run nothing
//! until that future has come.

use probity_proto::bugs::{self, Bug};

use crate::Session;

impl Session {
    /// Call this when [`crate::Clock`] has stepped by `step_us`, and now shows `now_us`. Returns
    /// whether some assignments have gone back to the present.
    pub fn on_clock_step(&mut self, step_us: i64, now_us: i64) -> bool {
        if bugs::is_active(Bug::HostClockKept) {
            return false;
        }
        self.spool.shift_times(step_us);
        self.trust.shift_time(step_us);
        self.limiter.lock().shift_times(step_us);
        self.extra_runs.shift_times(step_us);
        self.game_day_runs.shift_times(step_us);
        let mut changed = Vec::new();
        for id in self.assignments.keys().copied().collect::<Vec<_>>() {
            let Some(running) = self.assignments.get_mut(&id) else { continue };
            running.shift_times(step_us, now_us);
            if running.is_ahead(now_us) {
                self.close_row(id, now_us);
                let Some(running) = self.assignments.get_mut(&id) else { continue };
                running.go_back(now_us);
                self.writes.positions.insert(id, running.row_n);
                changed.extend(running.encode_with_progress().map(|packed| (id, packed)));
            }
            self.update_deadlines(id);
        }
        if changed.is_empty() {
            return false;
        }
        let revision = self.revision;
        self.save_assignments(revision, changed, Vec::new());
        true
    }
}
