//! Lists incidents, game days and audit records, and finds one of them in the archive.
//!
//! The latest records are in the state, and the others in the archive. Each piece of a read takes
//! some from the state, and learns what the archive has at that moment. Another thread merges both,
//! so a record that moves during the read is listed once.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use probity_api::AsOf;
use probity_coordinator_node::history_files::HistoryFiles;
use probity_coordinator_node::{Live, ProposeError, dates};
use probity_core::alerting::incidents::{Incident, all, archive};
use probity_core::history::archive::{Filter, Names, Reader, Successors, decode};
use probity_core::{Key, Record, State, gameday, number_key, path_key};
use probity_proto::v1::*;

use super::items::Picked;
use super::request::Query;
use crate::fleet::as_of::as_of;
use crate::gameday::game_days;
use crate::incident::incidents;
use crate::incident::packer::Packer;
use crate::read::archive::{describe_missing, loader, search};
use crate::read::error::{ViewError, bad_request, not_found};
use crate::read::incremental::{IncrementalRead, StateReader, TimeSlice, run};
use crate::read::kind::Kind;
use crate::read::page::{Content, Page};

/// A list whose older records are in the archive.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Past {
    Incidents,
    GameDays,
    Audit,
}

impl Past {
    pub(crate) fn of(kind: Kind) -> Option<Past> {
        let all = [
            (Kind::Incidents, Past::Incidents),
            (Kind::GameDays, Past::GameDays),
            (Kind::Audit, Past::Audit),
        ];
        all.into_iter().find(|(own, _)| *own == kind).map(|(_, past)| past)
    }

    fn kind(self) -> ArchiveKind {
        match self {
            Past::Incidents => ArchiveKind::Incident,
            Past::GameDays => ArchiveKind::GameDay,
            Past::Audit => ArchiveKind::Audit,
        }
    }

    fn rank(self, order: i64) -> i64 {
        Reader::rank(self.kind(), order)
    }

    /// The position of an item, as a client sends it back. Only game days can share an order.
    fn position(self, rank: i64, key: &str) -> String {
        match self {
            Past::Incidents => self.rank(rank).to_string(),
            Past::GameDays => format!("{} {key}", self.rank(rank)),
            Past::Audit => number_key(rank as u64).into(),
        }
    }
}

/// What the state has of one rank.
enum Recent {
    /// Items with their keys. Only game days can be several.
    Items(Vec<(Key, Picked)>),
    /// The rest of a closed incident that is partly archived.
    Parts(Vec<ArchivedRecord>),
}

/// Decides which records a request gets, in the state and in the archive alike.
struct Selection {
    past: Past,
    query: Query,
    filter: Filter,
    /// For incidents: the subject of the query, with its former names.
    names: Option<Names>,
    /// For incidents: the present names of archived alerts.
    successors: Successors,
}

impl Selection {
    /// Whether a query selects an episode of the state.
    fn has_episode(&self, state: &State, episode: &EpisodeRecord) -> bool {
        self.query.includes(&episode.namespace)
            && self.names.as_ref().is_none_or(|names| archive::is_about(state, episode, names))
    }

    fn incident(
        &self,
        state: &State,
        incident: &Incident<'_>,
        is_wanted: impl Fn(&EpisodeRecord) -> bool,
    ) -> Option<(Key, Picked)> {
        let seen = incident.within(|namespace| self.query.scope.may_read(namespace))?;
        let until_us = seen.resolved_at_us().unwrap_or(i64::MAX);
        if !seen.own().any(is_wanted) || !self.filter.has_time(seen.opened_at_us(), until_us) {
            return None;
        }
        Some((Key::default(), Picked::made(incidents::listed(state, &seen))))
    }

    fn has_game_day(&self, day: &GameDayRecord) -> bool {
        let until_us = if day.ended_at_us == 0 { i64::MAX } else { day.ended_at_us };
        day.plan.as_ref().is_some_and(|plan| self.query.includes(&plan.namespace))
            && self.filter.has_time(day.started_at_us, until_us)
    }

    fn game_day(&self, state: &State, day: &GameDayRecord) -> Option<(Key, Picked)> {
        self.has_game_day(day).then(|| (day.key(), Picked::made(game_days::game_day(state, day))))
    }

    fn has_audit(&self, record: &AuditRecord) -> bool {
        let is_seen = self.may_read(&record.namespace)
            && self.query.namespace.as_ref().is_none_or(|wanted| *wanted == record.namespace);
        is_seen
            && self.query.concerns(&record.subject)
            && self.filter.has_time(record.at_us, record.at_us)
    }

    /// Only a reader of all namespaces sees records without a namespace.
    fn may_read(&self, namespace: &str) -> bool {
        let scope = &self.query.scope;
        if namespace.is_empty() { scope.is_whole() } else { scope.may_read(namespace) }
    }

    /// The items for the archived records of one rank.
    fn open(&self, meta: &MetaRecord, records: &[ArchivedRecord]) -> Vec<(Key, Picked)> {
        match self.past {
            Past::Incidents => {
                let Some(first) = records.first() else { return Vec::new() };
                let state = archive::open(meta, &self.successors, records);
                let found = all(&state).remove(&(first.order as u64));
                let names = self.names.as_ref();
                let named = names
                    .map(|names| archive::open_about(meta, &self.successors, records, Some(names)));
                let is_wanted = |episode: &EpisodeRecord| match &named {
                    Some(named) => named.episodes.get(&episode.id).is_some(),
                    None => self.query.includes(&episode.namespace),
                };
                let item = found.and_then(|incident| self.incident(&state, &incident, is_wanted));
                Vec::from_iter(item)
            }
            Past::GameDays => {
                let states = records.iter().filter_map(|one| gameday::open_archived(meta, one));
                let item =
                    |state: Box<State>| self.game_day(&state, state.game_days.iter().next()?);
                states.filter_map(item).collect()
            }
            Past::Audit => {
                let seen =
                    records.iter().filter_map(decode::<AuditRecord>).filter(|a| self.has_audit(a));
                seen.map(|record| (Key::default(), Picked::Audit(record))).collect()
            }
        }
    }
}

/// Builds one page of a list.
struct List {
    selection: Selection,
    /// The rank and the key of the last item of the previous page.
    from: Option<(i64, Key)>,
    /// The state has been read up to this rank, without it.
    next_rank: i64,
    recent: Vec<(i64, Recent)>,
    packer: Packer,
    reader: Reader,
    files: Option<HistoryFiles>,
    meta: MetaRecord,
    page: Page,
}

pub(crate) async fn list(
    node: &impl StateReader,
    past: Past,
    query: Query,
) -> Result<Result<(Content, AsOf), ViewError>, ProposeError> {
    let mut from = None;
    if let Some(position) = query.from.as_deref().filter(|position| !position.is_empty()) {
        let (order, key) = position.split_once(' ').unwrap_or((position, ""));
        let Ok(order) = order.parse() else {
            return Ok(Err(bad_request(format!(
                "continue={position:?} is not a position in this list: expected the field \
                 `continue` of the previous page"
            ))));
        };
        let key = if past == Past::GameDays { key } else { "" };
        from = Some((past.rank(order), Key::from(key)));
    }
    if let Some(after) = query.after.filter(|_| past == Past::Audit) {
        from = from.max(Some((i64::try_from(after).unwrap_or(i64::MAX), Key::default())));
    }
    let subject = query.subject.clone().filter(|_| past == Past::Incidents);
    let namespace = query.namespace.clone();
    let look = move |state: &State, live: &Live<'_>| {
        let names = subject.map(|subject| Names::of(state, namespace.as_deref(), &subject));
        let successors =
            if past == Past::Incidents { Successors::of(state) } else { Successors::default() };
        (as_of(state, live), live.now_us, state.meta().clone(), names, successors)
    };
    let (fresh, now_us, meta, names, successors) = node.read_state("api::past::list", look).await?;
    let [since_us, until_us] = query.span.dates_us(dates::date_us(now_us));
    let time_us =
        since_us.map_or(i64::MIN, dates::log_us)..until_us.map_or(i64::MAX, dates::log_us);
    let filter = match &names {
        Some(names) => names.filter(past.kind(), time_us),
        None => Filter {
            kind: past.kind(),
            namespaces: query.namespace.iter().flat_map(|of| successors.origins(of)).collect(),
            time_us,
            subjects: Vec::from_iter(query.subject.clone().filter(|_| past == Past::Audit)),
        },
    };
    let next_rank = from.as_ref().map_or(i64::MIN, |(rank, _)| *rank);
    let list = List {
        from,
        next_rank,
        recent: Vec::new(),
        packer: Packer::default(),
        reader: Reader::new(filter.clone(), next_rank),
        files: node.history_files(),
        meta,
        page: Page::new(query.size, query.form),
        selection: Selection { past, query, filter, names, successors },
    };
    let List { page, reader, .. } = run(node, list).await?;
    Ok(Ok((Content::Page(page), AsOf { missing_files: reader.missing_files, ..fresh })))
}

impl IncrementalRead for List {
    const DIGESTS: bool = true;

    fn read_next(&mut self, state: &State, _: &Live<'_>, turn: &mut TimeSlice) -> bool {
        let may_read = |namespace: &str| self.selection.may_read(namespace);
        self.reader.refresh(state, |share| self.selection.successors.leads_to(share, may_read));
        let is_done = match self.selection.past {
            Past::Incidents => self.pick_incidents(state, turn),
            Past::GameDays => self.pick_game_days(state, turn),
            Past::Audit => self.pick_audit(state, turn),
        };
        if is_done {
            self.next_rank = i64::MAX;
        }
        is_done
    }

    fn digest(&mut self) -> bool {
        let mut load = loader(self.files.clone());
        let mut recent = std::mem::take(&mut self.recent).into_iter().peekable();
        loop {
            let next_recent = recent.peek().map(|(rank, _)| *rank);
            let archived = self.reader.peek(next_recent.unwrap_or(self.next_rank), &mut load);
            let Some(rank) = archived.or(next_recent) else { return false };
            let items = match recent.next_if(|(next, _)| *next == rank).map(|(_, found)| found) {
                // An open incident is shown with the alerts that the state has.
                Some(Recent::Items(items)) if self.selection.past == Past::Incidents => {
                    self.reader.skip(rank);
                    items
                }
                Some(Recent::Items(mut items)) => {
                    items.extend(
                        self.selection.open(&self.meta, &self.reader.take(rank, &mut load)),
                    );
                    items
                }
                Some(Recent::Parts(mut parts)) => {
                    parts.extend(self.reader.take(rank, &mut load));
                    self.selection.open(&self.meta, &parts)
                }
                None => self.selection.open(&self.meta, &self.reader.take(rank, &mut load)),
            };
            if !self.add(rank, items) {
                return true;
            }
        }
    }
}

impl List {
    /// Adds the items of a rank to the page. Returns whether they have all fit.
    fn add(&mut self, rank: i64, mut items: Vec<(Key, Picked)>) -> bool {
        items.sort_by_key(|(key, _)| Reverse(key.clone()));
        if let Some((_, last)) = self.from.as_ref().filter(|(from, _)| *from == rank) {
            items.retain(|(key, _)| key < last);
        }
        let past = self.selection.past;
        items.into_iter().all(|(key, one)| self.page.add(past.position(rank, &key), || one.item()))
    }

    /// Notes that the state has been read through `rank`. Returns whether this piece goes on.
    fn pass(&mut self, rank: i64, found: Option<Recent>, turn: &TimeSlice) -> bool {
        self.recent.extend(found.map(|found| (rank, found)));
        self.next_rank = rank.saturating_add(1);
        !self.page.overflows_with(self.recent.len()) && turn.has_time()
    }

    fn pick_incidents(&mut self, state: &State, turn: &TimeSlice) -> bool {
        for (number, incident) in all(state).into_iter().rev() {
            let rank = Past::Incidents.rank(number as i64);
            if rank < self.next_rank {
                continue;
            }
            let is_split = self.reader.has_incident(rank);
            let found = if is_split && incident.resolved_at_us().is_some() {
                let seen = incident.within(|namespace| self.selection.may_read(namespace));
                let parts =
                    seen.map_or(Some(Vec::new()), |seen| self.packer.pack(state, &seen, turn));
                let Some(parts) = parts else {
                    self.next_rank = rank;
                    return false;
                };
                Some(Recent::Parts(parts))
            } else {
                let is_wanted = |one: &EpisodeRecord| self.selection.has_episode(state, one);
                let items = Vec::from_iter(self.selection.incident(state, &incident, is_wanted));
                (is_split || !items.is_empty()).then_some(Recent::Items(items))
            };
            if !self.pass(rank, found, turn) {
                return false;
            }
        }
        true
    }

    fn pick_game_days(&mut self, state: &State, turn: &TimeSlice) -> bool {
        let mut ranks: BTreeMap<i64, Vec<&GameDayRecord>> = BTreeMap::new();
        for day in state.game_days.iter().filter(|day| self.selection.has_game_day(day)) {
            ranks.entry(Past::GameDays.rank(day.started_at_us)).or_default().push(day);
        }
        for (rank, days) in ranks.split_off(&self.next_rank) {
            let items = days.into_iter().filter_map(|day| self.selection.game_day(state, day));
            let found = Recent::Items(items.collect());
            if !self.pass(rank, Some(found), turn) {
                return false;
            }
        }
        true
    }

    fn pick_audit(&mut self, state: &State, turn: &mut TimeSlice) -> bool {
        let last = u64::try_from(self.next_rank.saturating_sub(1)).ok();
        for record in state.audit.after(&last.map(number_key).unwrap_or_default()) {
            let mut found = None;
            if self.selection.has_audit(record) {
                let picked = Picked::Audit(record.clone());
                turn.copied(picked.bytes());
                found = Some(Recent::Items(vec![(Key::default(), picked)]));
            }
            if !self.pass(record.sequence as i64, found, turn) {
                return false;
            }
        }
        true
    }
}

/// Finds a game day that is not in the state. The caller must check access rights.
pub(crate) async fn game_day(
    node: &impl StateReader,
    namespace: &str,
    name: &str,
) -> Result<Result<Picked, ViewError>, ProposeError> {
    let [own, subject] = [namespace.to_owned(), format!("GameDay/{name}")];
    let look = move |state: &State, _: &Live<'_>| {
        let readers = [ArchiveKind::GameDay, ArchiveKind::Note].map(|kind| {
            let filter = Filter { subjects: vec![subject.clone()], ..Filter::all(kind) };
            let mut reader = Reader::new(filter, i64::MIN);
            reader.refresh(state, |of| of == own);
            reader
        });
        let notes = state.annotations.iter().filter(|a| a.namespace == own && a.subject == subject);
        (readers, Vec::from_iter(notes.cloned()), state.meta().clone())
    };
    let ([reader, of_notes], recent, meta) = node.read_state("api::past::game_day", look).await?;
    let subject = format!("GameDay/{name}");
    let own_note = move |records: Vec<ArchivedRecord>| {
        decode::<AnnotationRecord>(records.first()?).filter(|note| note.subject == subject)
    };
    let mut notes = search(node, of_notes, own_note).await?.found;
    notes.extend(recent);
    let key = path_key([namespace, name]);
    let convert = move |records: Vec<ArchivedRecord>| {
        let mut states = records.iter().filter_map(|one| gameday::open_archived(&meta, one));
        states.find_map(|state| {
            let mut day = state.game_days.get(&key)?.clone();
            let ended_at_us = day.ended_at_us;
            for note in notes.iter().filter(|note| note.at_us > ended_at_us) {
                gameday::add_late_note(&mut day, note);
            }
            Some(game_days::with_lanes(&state, &day))
        })
    };
    let matches = search(node, reader, convert).await?;
    let missing = describe_missing(matches.missing_files);
    let latest = matches.found.into_iter().next().map(Picked::made);
    Ok(latest.ok_or_else(|| {
        not_found(format!("no gameday {name:?} in namespace {namespace:?}{missing}"))
    }))
}
