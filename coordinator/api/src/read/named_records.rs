//! Reads the archived incidents and game days of some probes and SLOs, also under former names.
//!
//! A search is made on the replica's thread, and reads its files on another one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::sync::Arc;

use probity_coordinator_node::ProposeError;
use probity_core::State;
use probity_core::alerting::incidents::{self, Incident, archive};
use probity_core::history::archive::{Names, Reader, Successors};
use probity_proto::v1::{ArchiveKind, ArchivedGameDay, ArchivedRecord, GameDayRecord, MetaRecord};
use prost::Message;

use super::archive::loader;
use super::incremental::StateReader;

fn reader(state: &State, names: &Names, kind: ArchiveKind, time_us: Range<i64>) -> Reader {
    let mut reader = Reader::new(names.filter(kind, time_us), i64::MIN);
    reader.refresh(state, |namespace| names.has_namespace(namespace));
    reader
}

/// A search for the incidents that have an archived alert with one of some names.
pub(crate) struct IncidentSearch {
    names: Arc<Names>,
    reader: Reader,
    meta: MetaRecord,
    successors: Successors,
    /// The wanted alerts that the state has of closed incidents, by the incident's number.
    recent_parts: BTreeMap<u64, Vec<ArchivedRecord>>,
    /// An open incident is shown with the alerts that the state has.
    open: BTreeSet<u64>,
}

impl IncidentSearch {
    pub(crate) fn new(state: &State, names: Arc<Names>, time_us: Range<i64>) -> IncidentSearch {
        let reader = reader(state, &names, ArchiveKind::Incident, time_us);
        let mut recent_parts = BTreeMap::new();
        let mut open = BTreeSet::new();
        let recent = if reader.is_empty() { BTreeMap::new() } else { incidents::all(state) };
        for (number, whole) in recent {
            if !reader.has_incident(Reader::rank(ArchiveKind::Incident, number as i64)) {
                continue;
            }
            let Some(own) = whole.part(|one| archive::is_about(state, one, &names)) else {
                continue;
            };
            if own.resolved_at_us().is_some() {
                recent_parts.insert(number, archive::pack(state, own.episodes().iter().copied()));
            } else {
                open.insert(number);
            }
        }
        let meta = state.meta().clone();
        let successors =
            if reader.is_empty() { Successors::default() } else { Successors::of(state) };
        IncidentSearch { names, reader, meta, successors, recent_parts, open }
    }

    /// Calls `see` with the wanted alerts of each incident, the latest first. They include those
    /// that are still in the state. Returns `sum`, and how many files this coordinator lacks.
    pub(crate) async fn fold<S: Send + 'static>(
        mut self,
        node: &impl StateReader,
        mut sum: S,
        see: impl Fn(&mut S, &State, &Incident<'_>) -> ControlFlow<()> + Send + 'static,
    ) -> Result<(S, usize), ProposeError> {
        if self.reader.is_empty() {
            return Ok((sum, 0));
        }
        let files = node.history_files();
        node.run_blocking(move || {
            let mut load = loader(files);
            while let Some(rank) = self.reader.peek(i64::MAX, &mut load) {
                let number = rank.unsigned_abs();
                let mut parts = self.reader.take_wanted(rank, &mut load);
                if self.open.contains(&number) {
                    continue;
                }
                parts.extend(self.recent_parts.remove(&number).unwrap_or_default());
                let state =
                    archive::open_about(&self.meta, &self.successors, &parts, Some(&*self.names));
                let Some(incident) = incidents::all(&state).remove(&number) else { continue };
                if see(&mut sum, &state, &incident).is_break() {
                    break;
                }
            }
            (sum, self.reader.missing_files)
        })
        .await
    }
}

/// A search for the archived game days that have watched a probe or an SLO with one of some names.
#[derive(Debug)]
pub struct GameDaySearch(Reader);

impl GameDaySearch {
    /// Limits the search to the game days that reach into `time_us`.
    pub fn new(state: &State, names: &Names, time_us: Range<i64>) -> GameDaySearch {
        GameDaySearch(reader(state, names, ArchiveKind::GameDay, time_us))
    }

    /// Returns the latest `limit` results of `convert`, which must verify the names.
    pub async fn find<T: Send + 'static>(
        self,
        node: &impl StateReader,
        limit: usize,
        convert: impl Fn(&GameDayRecord) -> Option<T> + Send + 'static,
    ) -> Result<Vec<T>, ProposeError> {
        let GameDaySearch(mut reader) = self;
        if reader.is_empty() {
            return Ok(Vec::new());
        }
        let files = node.history_files();
        node.run_blocking(move || {
            let mut load = loader(files);
            let mut found = Vec::new();
            while found.len() < limit
                && let Some(rank) = reader.peek(i64::MAX, &mut load)
            {
                for record in reader.take_wanted(rank, &mut load) {
                    let summary = ArchivedGameDay::decode(&record.summary[..]).unwrap_or_default();
                    found.extend(summary.day.as_ref().and_then(&convert));
                }
            }
            found
        })
        .await
    }
}
