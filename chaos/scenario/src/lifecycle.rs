//! The rules of the fault engine, without I/O: leases, conflicts, the steps of the journal, and the
//! order of undos (rules R5 and R6).
//!
//! The prober, the injector, `probity fault run` and the simulator are drivers: each has a
//! [`Lifecycle`], takes a [`Step`] from it, carries the step out, and reports the result. So every
//! fault is recorded before it is applied, is undone even if it was applied only in part, and keeps
//! its record until its undo is verified.

use crate::claim::{Claim, check_conflict};
use crate::lease::Lease;

/// The longest time that a fault waits for its turn to be undone. Faults that end together are
/// undone from the newest to the oldest. Without this limit, one slow undo could keep an older
/// fault active for longer than its lease plus 1 s.
const TURN_WAIT_US: u64 = 300_000;

/// What a driver must do for a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// Save a record of the fault on disk, so that the fault can be undone later.
    Record,
    /// Change the host.
    Apply,
    /// Undo as much as was applied, which can be nothing, and verify the result.
    Undo,
    /// Remove the fault's record from the disk, or mark it as undone.
    Forget,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// The fault waits for this step to start. For example, an active fault stays in
    /// `Before(Step::Undo)` until it is time to undo the fault.
    Before(Step),
    /// This step is in progress: it has started, and its result is not yet known.
    In(Step),
}

#[derive(Debug)]
struct Ending {
    reason: String,
    since_us: u64,
}

#[derive(Debug)]
struct Entry {
    id: String,
    claims: Vec<Claim>,
    lease: Lease,
    stage: Stage,
    ending: Option<Ending>,
}

impl Entry {
    /// Marks the fault as ending. If it is already ending, the first reason is kept.
    fn end(&mut self, reason: &str, now_us: u64) {
        self.ending.get_or_insert_with(|| Ending { reason: reason.to_owned(), since_us: now_us });
    }
}

/// The faults of one process, from their admission to their undo.
#[derive(Debug)]
pub struct Lifecycle {
    /// One entry for each current fault, sorted from the oldest to the newest.
    entries: Vec<Entry>,
    faults_max: usize,
}

impl Lifecycle {
    /// Creates an empty `Lifecycle` that admits at most `faults_max` faults at a time.
    pub fn new(faults_max: usize) -> Lifecycle {
        Lifecycle { entries: Vec::new(), faults_max }
    }

    /// Whether all faults are over.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether this lifecycle tracks the fault `id`. A fault is tracked from its admission until
    /// its undo and clean-up are over.
    pub fn contains(&self, id: &str) -> bool {
        self.position(id).is_some()
    }

    fn position(&self, id: &str) -> Option<usize> {
        self.entries.iter().position(|entry| entry.id == id)
    }

    /// Admits a fault, or says why it is refused.
    pub fn admit(&mut self, id: &str, claims: Vec<Claim>, lease: Lease) -> Result<(), String> {
        if self.contains(id) {
            return Err(format!("fault {id} is already active"));
        }
        if self.entries.len() >= self.faults_max {
            return Err(format!("{} faults are active, which is the limit", self.faults_max));
        }
        for entry in &self.entries {
            check_conflict(&claims, &entry.id, &entry.claims)?;
        }
        let stage = Stage::Before(Step::Record);
        self.entries.push(Entry { id: id.to_owned(), claims, lease, stage, ending: None });
        Ok(())
    }

    /// Renews a lease. If the lease has already expired, the renewal is too late and the fault
    /// ends.
    pub fn renew(&mut self, id: &str, lease_us: u64, now_us: u64) {
        self.end_expired(now_us);
        if let Some(at) = self.position(id) {
            self.entries[at].lease.renew(now_us, lease_us);
        }
    }

    /// Ends a fault.
    pub fn end(&mut self, id: &str, reason: &str, now_us: u64) {
        if let Some(at) = self.position(id) {
            self.entries[at].end(reason, now_us);
        }
    }

    /// Ends all faults.
    pub fn end_all(&mut self, reason: &str, now_us: u64) {
        self.entries.iter_mut().for_each(|entry| entry.end(reason, now_us));
    }

    fn end_expired(&mut self, now_us: u64) {
        for entry in &mut self.entries {
            if let Some(reason) = entry.lease.end_reason(now_us) {
                entry.end(reason, now_us);
            }
        }
    }

    /// Why a fault ends, or `None` while it may last.
    pub fn end_reason(&self, id: &str, now_us: u64) -> Option<&str> {
        let entry = &self.entries[self.position(id)?];
        let asked = entry.ending.as_ref().map(|ending| ending.reason.as_str());
        asked.or(entry.lease.end_reason(now_us))
    }

    /// Returns a step that is due, with the id of its fault, and marks the step as in progress.
    pub fn take_step(&mut self, now_us: u64) -> Option<(String, Step)> {
        self.end_expired(now_us);
        (0..self.entries.len()).find_map(|at| {
            let step = self.take_step_at(at, now_us)?;
            Some((self.entries[at].id.clone(), step))
        })
    }

    /// Like `take_step`, but only for the fault `id`. For a driver that has a thread for each
    /// fault.
    pub fn take_step_of(&mut self, id: &str, now_us: u64) -> Option<Step> {
        self.end_expired(now_us);
        self.take_step_at(self.position(id)?, now_us)
    }

    fn take_step_at(&mut self, at: usize, now_us: u64) -> Option<Step> {
        let Stage::Before(next) = self.entries[at].stage else { return None };
        let step = match (next, &self.entries[at].ending) {
            (Step::Record | Step::Apply, None) | (Step::Forget, _) => next,
            (Step::Undo, None) => return None,
            (Step::Record | Step::Apply | Step::Undo, Some(ending)) => {
                let newer_ends = self.entries[at + 1..].iter().any(|newer| newer.ending.is_some());
                if newer_ends && now_us.saturating_sub(ending.since_us) < TURN_WAIT_US {
                    return None;
                }
                Step::Undo
            }
        };
        self.entries[at].stage = Stage::In(step);
        Some(step)
    }

    /// Records the result of the step that the driver has carried out, and selects the next step.
    pub fn finish_step(&mut self, id: &str, result: Result<(), String>, now_us: u64) {
        let Some(at) = self.position(id) else { return };
        let entry = &mut self.entries[at];
        let Stage::In(step) = entry.stage else { return };
        entry.stage = Stage::Before(match (step, result) {
            (Step::Record, Ok(())) => Step::Apply,
            (Step::Apply, Ok(())) => Step::Undo,
            (Step::Record | Step::Apply, Err(reason)) => {
                entry.end(&reason, now_us);
                Step::Undo
            }
            (Step::Undo, Ok(())) => Step::Forget,
            // After a failed undo, the record stays for the next process.
            (Step::Undo, Err(_)) | (Step::Forget, _) => {
                self.entries.remove(at);
                return;
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEASE_US: u64 = 5_000_000;

    fn admit(rules: &mut Lifecycle, id: &str, proxy: &str) -> Result<(), String> {
        rules.admit(id, vec![Claim::Proxy(proxy.to_owned())], Lease::new(0, LEASE_US, u64::MAX))
    }

    fn with_faults(ids: &[&str]) -> Lifecycle {
        let mut rules = Lifecycle::new(2);
        ids.iter().for_each(|id| admit(&mut rules, id, id).expect("admitted"));
        rules
    }

    /// Carries out all steps that are due, and lists them.
    fn drive(rules: &mut Lifecycle, now_us: u64, failing: Option<Step>) -> String {
        let mut steps = Vec::new();
        while let Some((id, step)) = rules.take_step(now_us) {
            let result = if Some(step) == failing { Err("failed".to_owned()) } else { Ok(()) };
            rules.finish_step(&id, result, now_us);
            steps.push(format!("{step:?} {id}"));
        }
        steps.join(", ")
    }

    #[test]
    fn record_comes_first_and_stays_until_the_undo_is_verified() {
        for (failing, at_start, at_end) in [
            (None, "Record a, Apply a", "Undo a, Forget a"),
            (Some(Step::Record), "Record a, Undo a, Forget a", ""),
            (Some(Step::Apply), "Record a, Apply a, Undo a, Forget a", ""),
            (Some(Step::Undo), "Record a, Apply a", "Undo a"),
        ] {
            let mut rules = with_faults(&["a"]);
            assert_eq!(drive(&mut rules, 0, failing), at_start, "{failing:?}");
            assert_eq!(drive(&mut rules, LEASE_US, failing), at_end, "{failing:?}");
            assert!(rules.is_empty(), "{failing:?}");
        }
    }

    #[test]
    fn newest_fault_is_undone_first() {
        let mut rules = with_faults(&["a", "b"]);
        drive(&mut rules, 0, None);
        rules.end_all("halted", 1);
        assert_eq!(drive(&mut rules, 1, None), "Undo b, Forget b, Undo a, Forget a");
    }

    #[test]
    fn undo_that_hangs_does_not_keep_an_older_fault() {
        let mut rules = with_faults(&["a", "b"]);
        drive(&mut rules, 0, None);
        rules.end_all("halted", 0);
        assert_eq!(rules.take_step_of("b", 0), Some(Step::Undo));
        assert_eq!(rules.take_step_of("a", TURN_WAIT_US - 1), None);
        assert_eq!(rules.take_step_of("a", TURN_WAIT_US), Some(Step::Undo));
    }

    #[test]
    fn late_renewal_does_not_start_an_expired_fault() {
        let mut rules = with_faults(&["a"]);
        rules.renew("a", LEASE_US, LEASE_US);
        assert_eq!(drive(&mut rules, LEASE_US, None), "Undo a, Forget a");
    }

    #[test]
    fn conflicts_and_too_many_faults_are_refused() {
        let mut rules = with_faults(&["a"]);
        let conflict = admit(&mut rules, "b", "a").expect_err("the same proxy");
        assert_eq!(conflict, "fault a already disturbs fault proxy \"a\": end that fault first");
        assert_eq!(admit(&mut rules, "b", "b"), Ok(()));
        let limit = admit(&mut rules, "c", "c").expect_err("too many");
        assert_eq!(limit, "2 faults are active, which is the limit");
    }
}
