//! Computes the effect of the toxics on one direction of a connection, without I/O.
//!
//! When data arrives, the chain computes when each part of it leaves. So one queue and one timer
//! are enough for any number of toxics. Times and random numbers come from the caller, so equal
//! seeds give equal results.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;

use bytes::Bytes;
use rand_chacha::ChaCha8Rng;

use super::dice::{Dice, vary};
use super::toxic::{Effect, Stream, Toxic};

/// A time that is never reached.
pub(super) const NEVER: u64 = u64::MAX;
/// The buffer size of a simulated slow link, measured as the time that the link needs to send a
/// full buffer. When the buffer is full, the sender has to wait, as it does with a real router.
const BACKLOG_US: u64 = 100_000;

/// Data or a close signal that travels in one direction of a connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Event {
    Data(Bytes),
    /// The sender has closed its direction.
    End,
    /// A toxic closes the whole connection.
    Close,
}

/// A chunk of data or a close signal, together with the time at which the proxy should forward it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Departure {
    pub(super) arrived_us: u64,
    pub(super) due_us: u64,
    pub(super) event: Event,
}

impl Departure {
    pub(super) fn bytes(&self) -> usize {
        match &self.event {
            Event::Data(data) => data.len(),
            Event::End | Event::Close => 0,
        }
    }
}

/// How a toxic ends a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Cut {
    Close,
    Reset,
}

/// One toxic, and its state for one connection.
#[derive(Debug, Clone)]
struct Stage {
    toxic: Toxic,
    rng: ChaCha8Rng,
    /// When the toxic was first applied to the connection.
    since_us: u64,
    /// When the first event reached this toxic: either data or the end of the connection.
    first_us: Option<u64>,
    /// The number of bytes that a `LimitData` toxic has let through. Other toxics leave it at 0.
    passed: u64,
    /// The time at which a bandwidth or slicer toxic will have sent all data that it has accepted.
    free_us: u64,
    /// How long the newest data has to wait for earlier data.
    backlog_us: u64,
}

/// The toxics of one direction, in the order in which they were added.
#[derive(Debug, Default)]
pub(super) struct Chain {
    stages: Vec<Stage>,
    /// When the last queued event is due. Later events never leave before it, so order is kept.
    last_due_us: u64,
    /// The direction accepts no more data before this time.
    pub(super) accepts_at_us: u64,
}

impl Chain {
    /// Whether data passes unchanged.
    pub(super) fn is_empty(&self) -> bool {
        self.stages.is_empty()
    }

    /// Whether a toxic discards all data.
    pub(super) fn discards_all(&self) -> bool {
        self.stages.iter().any(|s| matches!(s.toxic.effect, Effect::Timeout { .. }))
    }

    /// The earliest time at which a timeout or reset toxic will end the connection, and how: by a
    /// close or a reset.
    pub(super) fn cut(&self) -> Option<(u64, Cut)> {
        self.stages.iter().filter_map(Stage::cut).min_by_key(|(at_us, _)| *at_us)
    }

    /// Applies the toxics to `event`, which is a chunk of data or a close signal. The toxics may
    /// delay, split or discard the data. Appends each resulting piece to `queue`, together with its
    /// send time.
    pub(super) fn push(&mut self, now_us: u64, event: Event, queue: &mut VecDeque<Departure>) {
        self.plan(now_us, event, queue);
        self.set_accepts_at(now_us);
    }

    fn plan(&mut self, arrived_us: u64, event: Event, queue: &mut VecDeque<Departure>) {
        let last_due_us = &mut self.last_due_us;
        let departure = Departure { arrived_us, due_us: arrived_us, event };
        pass(&mut self.stages, departure, &mut |mut departure| {
            departure.due_us = departure.due_us.max(*last_due_us);
            *last_due_us = departure.due_us;
            queue.push_back(departure);
        });
    }

    fn set_accepts_at(&mut self, now_us: u64) {
        let backlog_us = self.stages.iter().map(|stage| stage.backlog_us).max().unwrap_or(0);
        self.accepts_at_us = now_us.saturating_add(backlog_us.saturating_sub(BACKLOG_US));
    }

    /// Replaces the current toxics with `toxics`. Queued data is scheduled again under the new
    /// toxics, starting from its original arrival time.
    ///
    /// Returns false if the connection must be closed. This happens when the change removes a toxic
    /// that may already have discarded data. The stream would otherwise continue with a gap.
    pub(super) fn change(
        &mut self,
        toxics: &[Toxic],
        stream: Stream,
        dice: Dice,
        now_us: u64,
        queue: &mut VecDeque<Departure>,
    ) -> bool {
        let waiting = queue.iter().map(Departure::bytes).sum::<usize>() as u64;
        let mut before = std::mem::take(&mut self.stages);
        for toxic in toxics.iter().filter(|t| t.stream == stream && t.effect != Effect::Noop) {
            let Some(rng) = dice.roll(toxic) else { continue };
            let known = before.iter().position(|stage| stage.toxic.id == toxic.id);
            self.stages.push(match known.map(|at| before.remove(at)) {
                // Queued data passes the toxic again below, so it must not count twice.
                Some(old) => {
                    let passed = old.passed.saturating_sub(waiting);
                    Stage { toxic: *toxic, passed, free_us: now_us, backlog_us: 0, ..old }
                }
                None => Stage::new(*toxic, rng, now_us),
            });
        }
        if before.iter().any(Stage::has_discarded) {
            return false;
        }
        self.last_due_us = 0;
        for departure in std::mem::take(queue) {
            match departure.event {
                Event::Data(_) | Event::End => {
                    self.plan(departure.arrived_us, departure.event, queue);
                }
                // If the toxic that queued this close still exists, it queues a new one.
                Event::Close => {}
            }
        }
        self.set_accepts_at(now_us);
        true
    }
}

/// Passes a chunk of data or a close signal through each toxic in `stages`, in sequence. Calls
/// `leave` for each piece that comes out of the last toxic.
fn pass(stages: &mut [Stage], departure: Departure, leave: &mut dyn FnMut(Departure)) {
    match stages.split_first_mut() {
        Some((stage, rest)) => stage.take(departure, &mut |later| pass(rest, later, leave)),
        None => leave(departure),
    }
}

impl Stage {
    fn new(toxic: Toxic, rng: ChaCha8Rng, now_us: u64) -> Stage {
        Stage {
            toxic,
            rng,
            since_us: now_us,
            first_us: None,
            passed: 0,
            free_us: now_us,
            backlog_us: 0,
        }
    }

    /// Whether the toxic may have discarded data. If so, the stream has a gap, and the connection
    /// must close when the toxic is removed.
    fn has_discarded(&self) -> bool {
        match self.toxic.effect {
            Effect::Timeout { .. } => true,
            Effect::Reset { waits_for_data, .. } => !waits_for_data || self.first_us.is_some(),
            Effect::LimitData { bytes } => self.first_us.is_some() && self.passed >= bytes,
            Effect::Noop
            | Effect::Latency { .. }
            | Effect::Bandwidth { .. }
            | Effect::SlowClose { .. }
            | Effect::Slicer { .. }
            | Effect::Loss { .. }
            | Effect::Duplicate { .. } => false,
        }
    }

    fn cut(&self) -> Option<(u64, Cut)> {
        match self.toxic.effect {
            Effect::Timeout { after_us } => {
                Some((self.since_us.saturating_add(after_us?), Cut::Close))
            }
            Effect::Reset { after_us, waits_for_data } => {
                let from_us = if waits_for_data { self.first_us? } else { self.since_us };
                Some((from_us.saturating_add(after_us), Cut::Reset))
            }
            Effect::Noop
            | Effect::Latency { .. }
            | Effect::Bandwidth { .. }
            | Effect::SlowClose { .. }
            | Effect::Slicer { .. }
            | Effect::LimitData { .. }
            | Effect::Loss { .. }
            | Effect::Duplicate { .. } => None,
        }
    }

    /// Applies this stage's toxic to a chunk of data or a close signal. The toxic may delay, split
    /// or discard the data. Calls `next` for each resulting piece.
    fn take(&mut self, mut departure: Departure, next: &mut dyn FnMut(Departure)) {
        self.first_us.get_or_insert(departure.due_us);
        match self.toxic.effect {
            Effect::Noop | Effect::Duplicate { .. } => next(departure),
            Effect::Loss { .. } | Effect::Bandwidth { rate: 0 } => {
                departure.due_us = NEVER;
                self.backlog_us = NEVER;
                next(departure);
            }
            Effect::Latency { delay_us, jitter_us } => {
                if let Event::Data(_) = departure.event {
                    let delay_us = vary(&mut self.rng, delay_us, jitter_us);
                    departure.due_us = departure.due_us.saturating_add(delay_us);
                }
                next(departure);
            }
            Effect::SlowClose { delay_us } => {
                if !matches!(departure.event, Event::Data(_)) {
                    departure.due_us = departure.due_us.saturating_add(delay_us);
                }
                next(departure);
            }
            Effect::Timeout { .. } => {
                if !matches!(departure.event, Event::Data(_)) {
                    next(departure);
                }
            }
            Effect::Reset { .. } => {}
            Effect::Bandwidth { rate } => {
                // Ten pieces per second look like a slow link, and not like a stuttering one.
                let size = (rate / 10).max(1);
                let time_us = |size| (u128::from(size) * 1_000_000 / u128::from(rate)) as u64;
                self.cut_up(departure, next, |_| size, |size| (time_us(size), 0));
            }
            Effect::Slicer { size, variation, delay_us } => {
                let piece = |rng: &mut ChaCha8Rng| vary(rng, size, variation).max(1);
                self.cut_up(departure, next, piece, |_| (0, delay_us));
            }
            Effect::LimitData { bytes } => self.limit(departure, bytes, next),
        }
    }

    /// Splits data into pieces, and passes each piece to `next` with its own send time. The closure
    /// `size` chooses the length of each piece. The closure `times_us` takes that length and
    /// returns two pauses: one before the piece, and one after the piece.
    fn cut_up(
        &mut self,
        departure: Departure,
        next: &mut dyn FnMut(Departure),
        size: impl Fn(&mut ChaCha8Rng) -> u64,
        times_us: impl Fn(u64) -> (u64, u64),
    ) {
        let Departure { arrived_us, due_us, event } = departure;
        self.free_us = self.free_us.max(due_us);
        let Event::Data(mut data) = event else {
            return next(Departure { arrived_us, due_us: self.free_us, event });
        };
        while !data.is_empty() {
            let size = size(&mut self.rng).min(data.len() as u64);
            let (before_us, after_us) = times_us(size);
            let due_us = self.free_us.saturating_add(before_us);
            self.free_us = due_us.saturating_add(after_us);
            let event = Event::Data(data.split_to(size as usize));
            next(Departure { arrived_us, due_us, event });
        }
        self.backlog_us = self.free_us - due_us;
    }

    fn limit(&mut self, departure: Departure, bytes: u64, next: &mut dyn FnMut(Departure)) {
        let Departure { arrived_us, due_us, event } = departure;
        let Event::Data(mut data) = event else {
            return next(Departure { arrived_us, due_us, event });
        };
        let left = bytes.saturating_sub(self.passed);
        data.truncate(usize::try_from(left).unwrap_or(usize::MAX));
        self.passed += data.len() as u64;
        if !data.is_empty() {
            next(Departure { arrived_us, due_us, event: Event::Data(data) });
        }
        if self.passed >= bytes {
            next(Departure { arrived_us, due_us, event: Event::Close });
        }
    }
}
