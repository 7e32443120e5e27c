//! Reads the state in short pieces. The state belongs to the replica's thread, and Raft's ticks
//! wait while a read runs there. Reading 100,000 checks at once would take longer than the election
//! time-out. So a read runs for a few milliseconds, lets Raft work, and then continues. Work that
//! does not need the state, such as building JSON, runs on other threads.
//!
//! The state can change between two pieces. A response's `asOf.index` is the log index at the time
//! of the first piece. Every record in the response includes all changes up to that index, and
//! perhaps later ones. A single record is never split across pieces, so its values are consistent
//! with each other.
//!
//! Reads do not use a copy of the state: tables are changed in place, and copying a large table
//! takes longer than reading it.

use std::time::{Duration, Instant};

use probity_coordinator_node::history_files::HistoryFiles;
use probity_coordinator_node::query_times::function_name;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::{Key, Record, State, Table};
use probity_proto::v1::Resource;
use probity_proto::{ResourceKind, key};

/// How long a read may use the replica's thread before it pauses for Raft. The goal is to pause
/// within 5 ms. The value leaves a margin, because the read looks at the clock only after each
/// record.
const PIECE: Duration = Duration::from_millis(3);
/// A long read pauses for Raft once it has copied this many bytes out of the state. A single
/// resource can be as large as a megabyte, so even a few records can reach this limit.
const PIECE_BYTES: usize = 1 << 20;
/// A source of the state that can be read one piece at a time.
pub trait StateReader: Sync {
    /// Runs `look` on the thread that owns the state. If `look` is slow, `name` identifies it in
    /// the log message and in the metrics.
    fn read_state<T: Send + 'static>(
        &self,
        name: &'static str,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send;

    /// Runs `work` on a thread that is allowed to block. Use this for slow work that does not need
    /// the state.
    fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send;

    /// The files of the history, if this source has any.
    fn history_files(&self) -> Option<HistoryFiles> {
        None
    }
}

impl StateReader for Node {
    fn history_files(&self) -> Option<HistoryFiles> {
        Some(self.shared.history_files.clone())
    }

    fn read_state<T: Send + 'static>(
        &self,
        name: &'static str,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send {
        self.query_as(name, look)
    }

    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ProposeError> {
        probity_coordinator_node::tasks::run_blocking(work)
            .await
            .map_err(|_| ProposeError::Stopping)
    }
}

/// The time and byte limits for one piece (one uninterrupted part) of an incremental read.
pub struct TimeSlice {
    until: Instant,
    bytes: usize,
}

impl TimeSlice {
    /// Starts a slice with its full time.
    pub fn begin() -> TimeSlice {
        TimeSlice { until: Instant::now() + PIECE, bytes: 0 }
    }

    /// Returns a time slice that has already expired, so a read pauses after its first record.
    pub fn short() -> TimeSlice {
        TimeSlice { until: Instant::now(), bytes: 0 }
    }

    /// Records that the read has copied more bytes out of the state. They count towards the byte
    /// limit of this time slice.
    pub fn copied(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the read may continue: this time slice has reached neither its deadline nor its byte
    /// limit.
    pub fn has_time(&self) -> bool {
        self.bytes < PIECE_BYTES && Instant::now() < self.until
    }
}

/// A read that is split into short pieces, so that Raft can work between them.
pub(crate) trait IncrementalRead: Send + Sized + 'static {
    /// Set this to true if the type overrides [`IncrementalRead::digest`]. That method processes
    /// the data after each piece, and is never called if this is false.
    const DIGESTS: bool = false;

    /// The name under which `query_times.rs` reports this read if it is slow.
    fn name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Reads the next records from the state, until the time slice `turn` is used up. Returns
    /// whether the whole read is finished.
    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool;

    /// Processes the records that `read_next` has just read. This method runs outside the replica's
    /// thread, so it does not delay Raft. Returns whether the read can stop early.
    fn digest(&mut self) -> bool {
        false
    }
}

pub(crate) async fn run<P: IncrementalRead>(
    node: &impl StateReader,
    mut pass: P,
) -> Result<P, ProposeError> {
    loop {
        let mut over;
        (pass, over) = node
            .read_state(pass.name(), move |state, live| {
                let over = pass.read_next(state, live, &mut TimeSlice::begin());
                (pass, over)
            })
            .await?;
        if P::DIGESTS {
            let enough;
            (pass, enough) = node
                .run_blocking(move || {
                    let enough = pass.digest();
                    (pass, enough)
                })
                .await?;
            over |= enough;
        }
        if over {
            return Ok(pass);
        }
    }
}

/// Calls `see` for each record of `table`, until the time slice `turn` is used up. Returns whether
/// it reached the end of the table.
///
/// `after` is a cursor: it holds the key of the last record seen, so the next call continues from
/// there.
pub fn walk<R: Record>(
    table: &Table<R>,
    after: &mut Key,
    turn: &TimeSlice,
    mut see: impl FnMut(&R),
) -> bool {
    for row in table.after(after) {
        see(row);
        if !turn.has_time() {
            *after = row.key();
            return false;
        }
    }
    *after = Key::default();
    true
}

struct Fold<R: 'static, S, F> {
    table: fn(&State) -> &Table<R>,
    after: Key,
    sum: S,
    see: F,
}

impl<R, S, F> IncrementalRead for Fold<R, S, F>
where
    R: Record + 'static,
    S: Send + 'static,
    F: FnMut(&mut S, &State, &Live<'_>, &R) + Send + 'static,
{
    fn name(&self) -> &'static str {
        function_name(&self.see)
    }

    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let Fold { table, after, sum, see } = self;
        walk(table(state), after, turn, |row| see(sum, state, live, row))
    }
}

/// Folds all records of a table into one value, and returns that value. The value starts as `sum`,
/// and `see` updates it for each record. The read pauses every few milliseconds to let Raft work.
pub async fn fold<R, S, F>(
    node: &impl StateReader,
    table: fn(&State) -> &Table<R>,
    sum: S,
    see: F,
) -> Result<S, ProposeError>
where
    R: Record + 'static,
    S: Send + 'static,
    F: FnMut(&mut S, &State, &Live<'_>, &R) + Send + 'static,
{
    Ok(run(node, Fold { table, after: Key::default(), sum, see }).await?.sum)
}

struct FoldKind<S, F> {
    kind: ResourceKind,
    after: Key,
    sum: S,
    see: F,
}

impl<S, F> IncrementalRead for FoldKind<S, F>
where
    S: Send + 'static,
    F: FnMut(&mut S, &State, &Live<'_>, &Resource) + Send + 'static,
{
    fn name(&self) -> &'static str {
        function_name(&self.see)
    }

    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let FoldKind { kind, after, sum, see } = self;
        for resource in state.resources.after(after).take_while(|r| r.kind == *kind) {
            see(sum, state, live, resource);
            if !turn.has_time() {
                *after = resource.key();
                return false;
            }
        }
        true
    }
}

/// Folds all resources of one kind into a single value, and returns that value. The argument `sum`
/// is the initial value, and the callback `see` updates the value for each resource.
///
/// This function pauses every few milliseconds to let Raft work.
pub async fn fold_kind<S, F>(
    node: &impl StateReader,
    kind: ResourceKind,
    sum: S,
    see: F,
) -> Result<S, ProposeError>
where
    S: Send + 'static,
    F: FnMut(&mut S, &State, &Live<'_>, &Resource) + Send + 'static,
{
    let after = Key::from(key::prefix(&[kind.name()]));
    Ok(run(node, FoldKind { kind, after, sum, see }).await?.sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serve::fixed_state::{FixedState, follower, with_live};

    fn state() -> State {
        let mut state = State::new();
        for (kind, name) in
            [("Probe", "a"), ("Receiver", "b"), ("Receiver", "c"), ("Route", "d"), ("SLO", "e")]
        {
            state.resources.put(Resource {
                kind: kind.to_owned(),
                namespace: "shop".to_owned(),
                name: name.to_owned(),
                ..Resource::default()
            });
        }
        state
    }

    fn add(names: &mut Vec<String>, _: &State, _: &Live<'_>, resource: &Resource) {
        names.push(resource.name.clone());
    }

    #[test]
    fn resources_of_one_kind_are_read_alone() {
        for (kind, names) in [
            (ResourceKind::Receiver, &["b", "c"][..]),
            (ResourceKind::Slo, &["e"]),
            (ResourceKind::Scenario, &[]),
        ] {
            let node = FixedState::of(state());
            let read = FixedState::done(fold_kind(&node, kind, Vec::new(), add));
            assert_eq!(read, names, "{kind}");
        }
    }

    #[test]
    fn each_piece_continues_after_the_last_one() {
        let (state, status) = (state(), follower());
        let after = Key::from(key::prefix(&["Receiver"]));
        let mut read = FoldKind { kind: ResourceKind::Receiver, after, sum: Vec::new(), see: add };
        let mut next = || {
            with_live(&state, &status, |s, live| read.read_next(s, live, &mut TimeSlice::short()))
        };
        assert_eq!([next(), next(), next()], [false, false, true]);
        assert_eq!(read.sum, ["b", "c"]);
    }
}
