//! The prober's state for one assignment. It tracks which slots were started. Each outcome waits
//! until the outcomes of all earlier slots are known, and then moves into the open row.

use std::collections::BTreeMap;
use std::sync::Arc;

use probity_proto::endpoint::rate_limit_key;
use probity_proto::reason::Class;
use probity_proto::slots::{self, FIRST_EXTRA_N, FIRST_GAME_DAY_N, GAME_DAY_RUNS_MAX, Schedule};
use probity_proto::v1::*;
use prost::Message;

use crate::deadlines::Deadline;
use crate::limiter::Limiter;
use crate::row::{self, OpenRow};
use crate::run::{RunDone, SlotStart};

/// How late a slot may start. A slot that is delayed for longer counts as missed. So after a pause,
/// the prober only catches up on runs that are overdue by at most this time.
const LATENESS_MAX_US: i64 = 1_000_000;
/// The coordinators accept the outcomes of slots that are at most this far in the future.
const AHEAD_MAX_US: i64 = 10_000_000;

/// An outcome that is not in a row yet, because it waits for a self-check or for the outcomes of
/// earlier slots. It can cover several consecutive slots.
#[derive(Debug)]
pub(crate) struct PendingOutcome {
    count: u64,
    pub(crate) run: RunDone,
    /// Set while a bad outcome waits for the prober to test its own network (a self-check). If that
    /// network is broken, the outcome counts as missed instead. The pair is the start of the wait
    /// and its deadline.
    pub(crate) held_back: Option<(i64, i64)>,
}

impl PendingOutcome {
    pub(crate) fn new(count: u64, run: RunDone) -> PendingOutcome {
        PendingOutcome { count, run, held_back: None }
    }

    /// Whether this outcome is ready to be added to a row. A bad outcome is not ready while it
    /// waits for the prober to test its own network. That wait ends at a deadline.
    fn is_ready(&self, now_us: i64) -> bool {
        self.held_back.is_none_or(|(_, until)| until <= now_us)
    }
}

/// An encoded [`AssignmentSpec`].
pub(crate) type Packed = Arc<[u8]>;

pub(crate) fn pack(spec: &AssignmentSpec) -> Packed {
    spec.encode_to_vec().into()
}

/// Counts the copies of drills. They have higher ids than all real assignments.
pub(crate) fn count_copies(all: &BTreeMap<u64, Box<Assignment>>) -> usize {
    all.values().rev().take_while(|assignment| assignment.is_copy).count()
}

/// An assignment and its progress.
#[derive(Debug)]
pub(crate) struct Assignment {
    id: u64,
    /// Whether the check is a copy in a drill, even in a mode that this release does not know.
    pub(crate) is_copy: bool,
    schedule: Schedule,
    /// Slots that are due at or after this time are not planned.
    until_us: i64,
    thresholds_us: Box<[u64]>,
    /// Whether a game day waits for the runs, so that good ones are reported as soon as bad ones.
    is_watched: bool,
    /// The encoded assignment, which is decoded only for a run. This saves memory, because a
    /// decoded assignment is six times as large. A prober can have a hundred thousand assignments,
    /// and nearly all are idle at any time.
    packed: Packed,
    /// The first slot of the assignment.
    first_n: u64,
    /// The next slot to start.
    next_n: u64,
    /// Whether an extra run has started, and is not in a row yet.
    has_extra_run: bool,
    /// The numbers of a game day's runs that have started, and are not in a row yet.
    game_day_runs: Vec<u64>,
    /// Whether a guard must hear of each good one, even while an earlier one hangs.
    is_guarded: bool,
    /// The first slot whose outcome has not yet been added to a row.
    pub(crate) row_n: u64,
    /// Outcomes that cannot be added to a row yet. Each waits for earlier outcomes, or for a test
    /// of the prober's own network. An entry can cover several slots, and its key is the first of
    /// them. The map is usually empty.
    pub(crate) finished: BTreeMap<u64, PendingOutcome>,
    pub(crate) row: OpenRow,
    /// A time and a reason. Slots that were due before the time do not run, and count as missed
    /// with that reason.
    not_before: (i64, Reason),
    /// When the assignment's next slot is due. The session keeps a list of all assignments, sorted
    /// by this time.
    pub(crate) slot_at: Deadline,
    /// When the row that collects this assignment's outcomes must be closed.
    pub(crate) row_at: Deadline,
}

/// How a new version of an assignment differs from the known one.
pub(crate) enum Update {
    Unchanged,
    /// Only the order for an extra run differs.
    OnlyOrder,
    /// Has the encoded assignment to write to the store.
    Changed(Packed),
}

impl Assignment {
    pub(crate) fn new(spec: &AssignmentSpec, not_before: (i64, Reason)) -> Assignment {
        Assignment {
            id: spec.id,
            is_copy: spec.spec.as_ref().is_some_and(|check| check.drill_mode != 0),
            schedule: schedule(spec),
            until_us: until_us(spec),
            thresholds_us: spec.thresholds_us.clone().into(),
            packed: pack(spec),
            is_watched: !spec.game_day_trace.is_empty(),
            first_n: spec.next_n,
            next_n: spec.next_n,
            has_extra_run: false,
            game_day_runs: Vec::new(),
            is_guarded: is_guarded(spec),
            row_n: spec.next_n,
            finished: BTreeMap::new(),
            row: OpenRow::default(),
            not_before,
            slot_at: None,
            row_at: None,
        }
    }

    pub(crate) fn packed(&self) -> &Packed {
        &self.packed
    }

    /// Applies a new version of the assignment, but keeps the original first slot.
    pub(crate) fn update(&mut self, spec: AssignmentSpec) -> Update {
        let new = AssignmentSpec { next_n: self.first_n, ..spec };
        let packed = pack(&new);
        if packed == self.packed {
            return Update::Unchanged;
        }
        let is_only_order = AssignmentSpec::decode(&*self.packed)
            .is_ok_and(|old| AssignmentSpec { extra_order: new.extra_order.clone(), ..old } == new);
        (self.schedule, self.until_us, self.thresholds_us, self.packed) =
            (schedule(&new), until_us(&new), new.thresholds_us.clone().into(), packed);
        self.is_watched = !new.game_day_trace.is_empty();
        self.is_guarded = is_guarded(&new);
        if is_only_order { Update::OnlyOrder } else { Update::Changed(self.stored(new)) }
    }

    /// Encodes the assignment for the prober's database, so that a restarted prober can continue
    /// it.
    ///
    /// The encoded assignment names the slot at which reporting resumes. A crash loses any
    /// unfinished row, so reporting resumes at the first slot of that row. The restarted prober
    /// reports the lost slots as missed.
    fn stored(&self, spec: AssignmentSpec) -> Packed {
        pack(&AssignmentSpec { next_n: self.row.first_n().unwrap_or(self.row_n), ..spec })
    }

    /// Encodes the assignment with its current progress.
    pub(crate) fn encode_with_progress(&self) -> Result<Packed, prost::DecodeError> {
        Ok(self.stored(AssignmentSpec::decode(&*self.packed)?))
    }

    /// When the next slot is due, or `None` if no slot is left.
    pub(crate) fn next_slot_at(&self) -> Deadline {
        Some(self.schedule.due(self.next_n)).filter(|due| *due < self.until_us)
    }

    /// Returns when the session must next update or close the assignment's unfinished row. This is
    /// the earlier of two times:
    ///
    /// - The time at which the row is due to be sent.
    /// - The deadline for adding the row's next outcome, if that outcome is held back. The prober
    ///   can hold back a bad outcome while it tests its own network.
    pub(crate) fn next_row_at(&self, flush_us: u64, unsteady_flush_us: u64) -> Deadline {
        let extra = self.finished.range(FIRST_EXTRA_N..FIRST_GAME_DAY_N).map(|(_, piece)| piece);
        let extra = extra.chain(self.game_day_runs.first().and_then(|n| self.finished.get(n)));
        let next = self.finished.get(&self.row_n).into_iter().chain(extra);
        let doubted = next.filter_map(|piece| piece.held_back).map(|(_, until)| until);
        doubted.chain(self.row_due_at(flush_us, unsteady_flush_us)).min()
    }

    /// Whether this is a real check whose runs are far apart.
    pub(crate) fn is_rare(&self) -> bool {
        const INTERVAL_MIN_US: u64 = 10_000_000;
        !self.is_copy && self.schedule.interval_us >= INTERVAL_MIN_US
    }

    /// When the open row is to be sent. A drill waits for good and missed runs too.
    pub(crate) fn row_due_at(&self, flush_us: u64, unsteady_flush_us: u64) -> Deadline {
        let is_awaited = self.is_copy || self.is_watched;
        self.row.due_at(if is_awaited { unsteady_flush_us } else { flush_us }, unsteady_flush_us)
    }

    /// Starts the slot that is due at `now_us`. Slots that can no longer start in time count as
    /// missed.
    pub(crate) fn start_due_slot(&mut self, now_us: i64, starts: &mut Vec<SlotStart>) {
        let (schedule, until) = (self.schedule, self.until_us);
        let (not_before, why) = self.not_before;
        self.miss_slots_before(schedule.first_at_or_after(not_before.min(now_us).min(until)), why);
        self.miss_slots_before(
            schedule.first_at_or_after((now_us - LATENESS_MAX_US).min(until)),
            Reason::Overloaded,
        );
        // If several slots are due, only the newest one runs. The others would only delay it.
        let after = schedule.first_at_or_after((now_us + 1).min(until));
        self.miss_slots_before(after.saturating_sub(1), Reason::Overloaded);
        if self.next_n < after {
            let n = self.next_n;
            self.next_n += 1;
            starts.push(SlotStart {
                assignment: self.id,
                n,
                due_us: schedule.due(n),
                is_copy: self.is_copy,
                packed: self.packed.clone(),
            });
        }
        if !self.finished.is_empty() {
            self.move_outcomes_into_row(now_us);
        }
    }

    /// Starts an extra run, unless a run is under way, whose result will lead to a new order.
    pub(crate) fn start_extra_run(&mut self, now_us: i64) -> Option<SlotStart> {
        if self.has_extra_run || self.row_n < self.next_n {
            return None;
        }
        self.has_extra_run = true;
        Some(SlotStart {
            assignment: self.id,
            n: slots::extra_n(now_us),
            due_us: now_us,
            is_copy: false,
            packed: self.packed.clone(),
        })
    }

    /// Starts a run for a game day. It does not wait for runs that hang, so that it sees the end of
    /// an outage at once.
    pub(crate) fn start_game_day_run(&mut self, due_us: i64) -> Option<SlotStart> {
        let n = FIRST_GAME_DAY_N + due_us.max(0) as u64;
        if self.game_day_runs.len() >= GAME_DAY_RUNS_MAX || self.game_day_runs.contains(&n) {
            return None;
        }
        self.game_day_runs.push(n);
        let packed = self.packed.clone();
        Some(SlotStart { assignment: self.id, n, due_us, is_copy: false, packed })
    }

    /// Passes on the pause that the latest response has requested, or 0. The responses to a drill's
    /// copy are simulated, so they pause nothing.
    pub(crate) fn inform_limiter(&self, limiter: &mut Limiter, pause_us: u64) {
        if pause_us == 0 || self.is_copy {
            limiter.end_pause(self.id);
        } else if let Ok(own) = AssignmentSpec::decode(&*self.packed)
            && let Some(spec) = &own.spec
        {
            limiter.request_pause(rate_limit_key(&own.check, spec), self.id, pause_us);
        }
    }

    /// Converts the times of what waits to a clock that has stepped.
    pub(crate) fn shift_times(&mut self, step_us: i64, now_us: i64) {
        self.not_before.0 = self.not_before.0.saturating_add(step_us).min(now_us);
        self.row.shift_time(step_us);
        for (from_us, until_us) in self.finished.values_mut().filter_map(|p| p.held_back.as_mut()) {
            *from_us += step_us;
            *until_us += step_us;
        }
    }

    /// Whether slots of the future were started or given up.
    pub(crate) fn is_ahead(&self, now_us: i64) -> bool {
        self.next_n > self.schedule.first_at_or_after(now_us.saturating_add(AHEAD_MAX_US))
    }

    /// Goes on with the slots from `now_us`. The earlier slots of this process are reported as
    /// missed, and the coordinators skip those that they have counted.
    pub(crate) fn go_back(&mut self, now_us: i64) {
        self.next_n = self.first_n.min(self.schedule.first_at_or_after(now_us));
        self.row_n = self.next_n;
        self.finished.clear();
        self.game_day_runs.clear();
        self.has_extra_run = false;
        self.not_before = (now_us, Reason::ProberOff);
    }

    /// Records a missed outcome for each slot before `n` that has not started.
    fn miss_slots_before(&mut self, n: u64, why: Reason) {
        if n > self.next_n {
            let run = RunDone { reason: why, ..RunDone::default() };
            self.finished.insert(self.next_n, PendingOutcome::new(n - self.next_n, run));
            self.next_n = n;
        }
    }

    /// Whether slot `n` was started and has no outcome yet.
    pub(crate) fn waits_for(&self, n: u64) -> bool {
        if n >= FIRST_GAME_DAY_N {
            return self.game_day_runs.contains(&n);
        }
        n >= self.row_n && n < self.next_n || n >= FIRST_EXTRA_N && self.has_extra_run
    }

    /// Records the outcome of the run in slot `n`. Returns `true` if the outcome is held back while
    /// the prober tests its own network.
    pub(crate) fn finish(&mut self, n: u64, piece: PendingOutcome, now_us: i64) -> bool {
        let held_back = piece.held_back.is_some();
        if self.is_guarded && n >= FIRST_GAME_DAY_N && piece.run.reason == Reason::Good {
            let ended_us = piece.run.started_at_us.saturating_add_unsigned(piece.run.duration_us);
            self.row.note_good_game_day_run(self.row_n, ended_us, now_us);
        }
        if n == self.row_n && piece.is_ready(now_us) && self.finished.is_empty() {
            self.add_to_row(piece, now_us);
        } else {
            self.finished.insert(n, piece);
            self.move_outcomes_into_row(now_us);
        }
        held_back
    }

    /// Moves waiting outcomes from `finished` into the assignment's current row, in slot order.
    /// Stops at the first slot whose outcome is missing or not ready.
    pub(crate) fn move_outcomes_into_row(&mut self, now_us: i64) {
        while let Some(&n) = self.game_day_runs.first()
            && let Some(run) = self.take_ready(n, now_us)
        {
            self.game_day_runs.remove(0);
            let run = RunDone { phases: Vec::new(), path: String::new(), ..run };
            self.row.add_game_day_run(
                self.row_n,
                row::detail(n - FIRST_GAME_DAY_N + FIRST_EXTRA_N, run),
                now_us,
            );
        }
        if let Some((&n, _)) = self.finished.range(FIRST_EXTRA_N..FIRST_GAME_DAY_N).next()
            && let Some(run) = self.take_ready(n, now_us)
        {
            let slower_than = self.count_exceeded(&run);
            let run = ExtraRun { detail: Some(row::detail(n, run)), slower_than };
            self.row.add_extra_run(self.row_n, run, now_us);
            self.has_extra_run = false;
        }
        while let Some(next) = self
            .finished
            .first_entry()
            .filter(|e| *e.key() == self.row_n && e.get().is_ready(now_us))
        {
            let piece = next.remove();
            self.add_to_row(piece, now_us);
        }
        if self.finished.is_empty() {
            // An emptied map keeps room for eleven outcomes.
            self.finished = BTreeMap::new();
        }
    }

    fn take_ready(&mut self, n: u64, now_us: i64) -> Option<RunDone> {
        self.finished.get(&n).filter(|piece| piece.is_ready(now_us))?;
        self.finished.remove(&n).map(|piece| piece.run)
    }

    /// How many latency thresholds a good run has exceeded.
    fn count_exceeded(&self, run: &RunDone) -> u32 {
        match run.reason.class() {
            Class::Good => {
                self.thresholds_us.iter().filter(|t| run.duration_us > **t).count() as u32
            }
            Class::Bad | Class::Missed => 0,
        }
    }

    fn add_to_row(&mut self, mut piece: PendingOutcome, now_us: i64) {
        if self.is_copy {
            piece.run.packets = None;
        }
        let level = self.count_exceeded(&piece.run);
        self.row.add(self.row_n, piece.count, level, piece.run, now_us);
        self.row_n += piece.count;
    }
}

fn schedule(spec: &AssignmentSpec) -> Schedule {
    Schedule { interval_us: spec.interval_us.max(1), phase_us: spec.phase_us }
}

fn is_guarded(spec: &AssignmentSpec) -> bool {
    spec.game_day_order.as_ref().is_some_and(|order| order.is_guarded)
}

fn until_us(spec: &AssignmentSpec) -> i64 {
    if spec.until_us == 0 { i64::MAX } else { spec.until_us }
}
