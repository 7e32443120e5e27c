//! Decides whether this prober can trust its own network. The prober tests that network with a
//! self-check. While the self-check fails, runs count as missed (reason `prober_sick`), not as bad.
//!
//! If a prober's uplink breaks, every target seems to fail. The prober often cannot reach a
//! coordinator either, so it decides on its own. The outcome of each bad run waits for a new
//! self-check. If that self-check fails, the waiting outcomes count as missed. The prober then
//! assumes that the network has been broken since the earliest of these runs started. Unfinished
//! runs that started later also count as missed.

use std::collections::BTreeSet;

use probity_proto::reason::Class;
use probity_proto::v1::Reason;

use crate::{PendingOutcome, Session};

/// The longest time for which a bad outcome waits for a self-check. If the self-check gives no
/// result within this time, the outcome counts as bad.
const HOLD_BACK_MAX_US: i64 = 6_000_000;

/// Tracks whether the prober can trust its own network, according to its latest network test (the
/// self-check).
#[derive(Debug, Default)]
pub(crate) struct Trust {
    /// Whether self-checks are enabled. A self-check tests the prober's own network.
    checked: bool,
    /// Set while the prober is sick: the time since which its network has been broken, and the
    /// latest error.
    sick: Option<(i64, String)>,
    /// The ids of assignments with a recent bad run. The prober doubts a bad run until it has
    /// tested its own network.
    doubted: BTreeSet<u64>,
}

impl Trust {
    /// Adjusts a finished run's outcome to the state of the prober's own network. If the prober is
    /// sick and the run started during the sickness, the outcome becomes missed. If self-checks are
    /// enabled and the prober is not sick, a bad outcome is marked to wait for the next self-check.
    /// The bad outcome of a copy in a drill says nothing about the network, and does not wait.
    pub(crate) fn classify_run(&self, piece: &mut PendingOutcome, is_copy: bool, now_us: i64) {
        match &self.sick {
            Some((since, _)) if piece.run.started_at_us >= *since => mark_as_prober_sick(piece),
            None if self.checked && !is_copy && piece.run.reason.class() == Class::Bad => {
                piece.held_back = Some((now_us, now_us + HOLD_BACK_MAX_US))
            }
            _ => {}
        }
    }

    pub(crate) fn shift_time(&mut self, step_us: i64) {
        if let Some((since_us, _)) = &mut self.sick {
            *since_us += step_us;
        }
    }

    /// Records that an assignment has a bad outcome, which must wait until the prober has tested
    /// its own network.
    pub(crate) fn hold_back(&mut self, assignment: u64) {
        self.doubted.insert(assignment);
    }
}

/// Changes an outcome to missed, with the reason `prober_sick`. The run's message records the
/// original outcome.
fn mark_as_prober_sick(piece: &mut PendingOutcome) {
    if piece.run.reason.class() == Class::Missed {
        return;
    }
    let found = piece.run.reason.label();
    let message = std::mem::take(&mut piece.run.message);
    piece.run.message = if message.is_empty() {
        format!("ignored because the self-check failed: {found}")
    } else {
        format!("ignored because the self-check failed: {found}: {message}")
    };
    piece.run.reason = Reason::ProberSick;
}

impl Session {
    /// Makes each bad outcome wait for a self-check, which tests the prober's own network. The
    /// caller performs the self-checks, and passes their results to [`Session::on_self_check`].
    pub fn enable_self_checks(&mut self) {
        self.trust.checked = true;
    }

    /// Handles the result of a self-check that began at `began_us`: `failed` is its error, if any.
    pub fn on_self_check(&mut self, began_us: i64, failed: Option<&str>, now_us: i64) {
        let doubted = std::mem::take(&mut self.trust.doubted);
        let mut since = began_us;
        for id in &doubted {
            let Some(running) = self.assignments.get_mut(id) else { continue };
            for piece in running.finished.values_mut() {
                match (piece.held_back, failed) {
                    (Some((ended, _)), None) if ended > began_us => {
                        self.trust.doubted.insert(*id);
                    }
                    (Some(_), None) => piece.held_back = None,
                    (Some(_), Some(_)) => {
                        since = since.min(piece.run.started_at_us);
                        piece.held_back = None;
                        mark_as_prober_sick(piece);
                    }
                    (None, _) => {}
                }
            }
            running.move_outcomes_into_row(now_us);
            self.update_deadlines(*id);
        }
        match failed {
            None => self.trust.sick = None,
            Some(error) => {
                self.trust.sick.get_or_insert((since, String::new())).1 = error.to_owned()
            }
        }
    }

    /// If this prober is sick, returns the time at which it became sick and the error from its
    /// network test. Otherwise returns `None`.
    pub fn self_check_failure(&self) -> Option<(i64, &str)> {
        self.trust.sick.as_ref().map(|(since, error)| (*since, error.as_str()))
    }
}
