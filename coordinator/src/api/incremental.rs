//! Reads the state in short pieces. The state belongs to the replica's thread, and Raft's ticks
//! wait while a read runs there. Reading 100,000 checks at once would take longer than the election
//! time-out. So a read runs for a few milliseconds, lets Raft work, and then continues. Work that
//! does not need the state, such as building JSON, runs on other threads.
//!
//! An answer's `asOf.index` is the log index at which its first piece was read. No row in the
//! answer is older than that index, but rows may include later changes. Each row is read at one
//! moment, so the run counts of a check still add up.
//!
//! Reads do not use a copy of the state: tables are changed in place, and copying a large table
//! takes longer than reading it.

use std::time::{Duration, Instant};

use probity_core::{Key, Record, State, Table};
use probity_proto::key;
use probity_proto::v1::Resource;

use crate::node::history_files::HistoryFiles;
use crate::node::query_times::function_name;
use crate::node::{Live, Node, ProposeError};

/// Time limit for one piece of a read, after which Raft gets the thread back. A piece should end
/// within 5 ms. This limit is lower because the read checks the time only after each row.
const PIECE: Duration = Duration::from_millis(3);
/// Maximum number of bytes that one piece copies. One document can have up to a megabyte.
const PIECE_BYTES: usize = 1 << 20;
/// A source of the state that can be read one piece at a time.
pub(crate) trait StateReader: Sync {
    /// Runs `look` on the thread that owns the state. `query_times.rs` reports a slow read under
    /// `name`.
    fn read_state<T: Send + 'static>(
        &self,
        name: &'static str,
        look: impl FnOnce(&State, &Live<'_>) -> T + Send + 'static,
    ) -> impl Future<Output = Result<T, ProposeError>> + Send;

    /// Runs work that does not need the state and may take long, on a thread for blocking work.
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
        crate::tasks::run_blocking(work).await.map_err(|_| ProposeError::Stopping)
    }
}

/// The time and byte limits for one piece (one uninterrupted part) of an incremental read.
pub(crate) struct TimeSlice {
    until: Instant,
    bytes: usize,
}

impl TimeSlice {
    pub(crate) fn begin() -> TimeSlice {
        TimeSlice { until: Instant::now() + PIECE, bytes: 0 }
    }

    /// Returns a time slice so short that a read handles only one row in it.
    #[cfg(test)]
    pub(crate) fn short() -> TimeSlice {
        TimeSlice { until: Instant::now(), bytes: 0 }
    }

    /// Counts bytes that were copied.
    pub(crate) fn copied(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    /// Whether the limits allow another row in this piece.
    pub(crate) fn has_time(&self) -> bool {
        self.bytes < PIECE_BYTES && Instant::now() < self.until
    }
}

/// A read that is split into short pieces, so that Raft can work between them.
pub(crate) trait IncrementalRead: Send + Sized + 'static {
    /// Whether [`IncrementalRead::digest`] has work to do.
    const DIGESTS: bool = false;

    /// The name under which `query_times.rs` reports this read if it is slow.
    fn name(&self) -> &'static str {
        std::any::type_name::<Self>()
    }

    /// Reads the next rows. Returns whether all rows have been read.
    fn read_next(&mut self, state: &State, live: &Live<'_>, turn: &mut TimeSlice) -> bool;

    /// Processes the rows of the last piece on another thread, without delaying the replica.
    /// Returns whether the read can stop early.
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

/// Calls `see` for the rows of a table after the key `after`, until the piece ends. Returns whether
/// the end of the table was reached.
pub(crate) fn walk<R: Record>(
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

/// Calls `see` for every row of a table, in pieces. Returns the final `sum`.
pub(crate) async fn fold<R, S, F>(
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
    kind: &'static str,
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

/// Calls `see` for every resource of a kind, in pieces, without reading the other kinds. Returns
/// the final `sum`.
pub(crate) async fn fold_kind<S, F>(
    node: &impl StateReader,
    kind: &'static str,
    sum: S,
    see: F,
) -> Result<S, ProposeError>
where
    S: Send + 'static,
    F: FnMut(&mut S, &State, &Live<'_>, &Resource) + Send + 'static,
{
    let after = Key::from(key::prefix(&[kind]));
    Ok(run(node, FoldKind { kind, after, sum, see }).await?.sum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::fixed_state::{FixedState, follower, with_live};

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
        for (kind, names) in [("Receiver", &["b", "c"][..]), ("SLO", &["e"]), ("Scenario", &[])] {
            let node = FixedState::of(state());
            let read = FixedState::done(fold_kind(&node, kind, Vec::new(), add));
            assert_eq!(read, names, "{kind}");
        }
    }

    #[test]
    fn each_piece_continues_after_the_last_one() {
        let (state, status) = (state(), follower());
        let after = Key::from(key::prefix(&["Receiver"]));
        let mut read = FoldKind { kind: "Receiver", after, sum: Vec::new(), see: add };
        let mut next = || {
            with_live(&state, &status, |s, live| read.read_next(s, live, &mut TimeSlice::short()))
        };
        assert_eq!([next(), next(), next()], [false, false, true]);
        assert_eq!(read.sum, ["b", "c"]);
    }
}
