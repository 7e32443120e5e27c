//! The desired set of a prober (its assignments and faults), and how it changes.
//!
//! One counter, the revision, goes up whenever any desired set changes. The counter is replicated,
//! so a revision means the same on every member. A prober can therefore reconnect to another
//! member, and get only the changes since its last revision.
//!
//! The list of recent changes is not replicated. Each member builds its own while it applies
//! commands (`desired_log.rs`).

use probity_proto::v1::*;
use prost::Message;

use crate::checks::{assign, pace};
use crate::state::State;
use crate::state::desired_changes::changes;
pub use crate::state::desired_changes::{Touched, is_news, knows_changes, touched_since};
pub use crate::state::desired_log::CHANGES_KEPT;
use crate::{drills, gameday, number_key};

/// The default share of good runs that are traced, in parts per million.
pub const TRACE_PPM: u32 = 10_000;

/// Builds the message that brings a prober's desired set up to date. `revision` is the version of
/// the set that the prober has now. The message contains only the later changes if they are known,
/// and otherwise the whole set.
pub fn desired_since(state: &State, prober: &str, revision: u64, trace_ppm: u32) -> DesiredSet {
    let meta = state.meta();
    let mut set = DesiredSet {
        revision: meta.desired_revision,
        fence: meta.fence,
        halted: meta.halt.is_some(),
        ..DesiredSet::default()
    };
    set.lease_us = gameday::LEASE_US as u64;
    let Some(changed) = changes(state, prober, revision) else {
        (set.assignments, set.faults) = desired_set(state, prober, trace_ppm);
        return set;
    };
    set.base_revision = revision;
    let disturbed = !gameday::running(state).is_empty();
    for id in changed {
        match state.assignments.get(&number_key(id)) {
            Some(a) => set.assignments.push(assignment(state, a, trace_ppm, disturbed)),
            None => match drills::desired(state, id) {
                Some(copy) => set.assignments.push(copy),
                None => set.removed.push(id),
            },
        }
    }
    set.faults = faults(state, prober);
    set
}

/// Builds the whole desired set of a prober in batches, because the set may have tens of thousands
/// of assignments.
///
/// Assignments may change between two batches. So the finished set carries the revision (version
/// number) from the time of the first batch. The prober later gets all changes after that revision,
/// and misses nothing.
#[derive(Debug, Default)]
pub struct WholeSet {
    set: DesiredSet,
    /// The id of the last assignment that was added.
    after: u64,
}

impl WholeSet {
    /// Continues to build the prober's desired set where the previous call stopped. Calls `more`
    /// after each assignment, and pauses if the answer is false. Returns true once the whole set is
    /// built.
    pub fn go_on(
        &mut self,
        state: &State,
        prober: &str,
        trace_ppm: u32,
        mut more: impl FnMut() -> bool,
    ) -> bool {
        let meta = state.meta();
        if self.set.revision == 0 {
            self.set.revision = meta.desired_revision;
        }
        let disturbed = !gameday::running(state).is_empty();
        for a in assign::of_prober_after(state, prober, self.after) {
            self.set.assignments.push(assignment(state, a, trace_ppm, disturbed));
            self.after = a.id;
            if !more() {
                return false;
            }
        }
        self.set.assignments.extend(drills::desired_of(state, prober));
        self.set.fence = meta.fence;
        self.set.halted = meta.halt.is_some();
        self.set.lease_us = gameday::LEASE_US as u64;
        self.set.faults = faults(state, prober);
        true
    }

    /// Returns the set. Call this only when the set is complete.
    pub fn finish(self) -> DesiredSet {
        self.set
    }
}

/// The assignments and faults of a prober, in a fixed order.
pub fn desired_set(
    state: &State,
    prober: &str,
    trace_ppm: u32,
) -> (Vec<AssignmentSpec>, Vec<FaultWish>) {
    let disturbed = !gameday::running(state).is_empty();
    let assignments = assign::of_prober(state, prober)
        .map(|a| assignment(state, a, trace_ppm, disturbed))
        .chain(drills::desired_of(state, prober))
        .collect();
    (assignments, faults(state, prober))
}

/// The faults of a prober that have not ended. There are few, so all of them are always sent.
fn faults(state: &State, prober: &str) -> Vec<FaultWish> {
    let fence = state.meta().fence;
    let of_prober = state.faults.iter().filter(|f| f.prober == prober && f.ended_at_us == 0);
    of_prober
        .map(|f| FaultWish {
            fault_id: f.id.clone(),
            fence: f.fence.max(fence),
            spec: f.spec.clone(),
            not_after_us: f.not_after_us,
            wanted: f.wanted,
            game_day: f.game_day.clone(),
            traceparent: gameday::traceparent(state, &f.game_day),
            started: matches!(f.state(), FaultState::Active | FaultState::Seen),
        })
        .collect()
}

fn assignment(
    state: &State,
    a: &AssignmentRecord,
    trace_ppm: u32,
    disturbed: bool,
) -> AssignmentSpec {
    AssignmentSpec {
        id: a.id,
        check: a.check.clone(),
        generation: a.generation,
        spec: CheckSpec::decode(&a.spec[..]).ok(),
        interval_us: a.interval_us,
        phase_us: a.phase_us,
        from_us: a.from_us,
        until_us: a.until_us,
        next_n: a.next_n,
        thresholds_us: a.thresholds_us.clone(),
        extra_order: pace::order_of(a).cloned(),
        game_day_order: if disturbed { gameday::extra_runs::order_of(state, a) } else { None },
        game_day_trace: if disturbed {
            gameday::trace_of_check(state, &a.check)
        } else {
            String::new()
        },
        trace_ppm,
    }
}
