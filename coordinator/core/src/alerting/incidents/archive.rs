//! Moves the alerts of incidents into the archive, and opens them again for readers.
//!
//! An incident is archived in parts, each with some alerts of one namespace. So a reader loads only
//! the namespaces that it may see, and an open incident can give up its resolved alerts. [`open`]
//! puts the parts into a small state of their own, on which the usual readers work.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;
use prost::Message;

use super::view::own_number;
use crate::alerting::HasSource;
use crate::alerting::alerts::{definitions, renames, retention};
use crate::alerting::outages::closing;
use crate::history::archive::{Names, Successors, decode};
use crate::state::archive::{self, pack_subjects};
use crate::state::{Rule, State};
use crate::table::pair_prefix;

/// A prober that came or went this long before an incident may explain it.
pub const PROBERS_BEFORE_US: i64 = 300_000_000;
/// A part has at most this many alerts, so that it fits into a file.
const PART_EPISODES_MAX: usize = 32;
/// A part keeps this many events of probers. A timeline shows fewer.
const PROBER_EVENTS_MAX: usize = 100;
/// The serial number of a part that has not entered the archive.
const UNARCHIVED: u64 = u64::MAX;

/// Moves these episodes, with their notifications, from the state into the archive.
pub(crate) fn move_out(state: &mut State, ids: &[String]) {
    if !ids.is_empty() && state.follows(Rule::Archive) {
        for part in pack(state, ids.iter().filter_map(|id| state.episodes.get(id))) {
            archive::add(state, part);
        }
    }
    retention::remove(state, ids);
}

/// Converts episodes whose failures are over to the parts of their incidents.
pub fn pack<'a>(
    state: &State,
    episodes: impl Iterator<Item = &'a EpisodeRecord>,
) -> Vec<ArchivedRecord> {
    let mut groups: BTreeMap<(u64, &str), Vec<&EpisodeRecord>> = BTreeMap::new();
    for episode in episodes {
        for number in [own_number(episode), episode.continued_in].into_iter().filter(|n| *n != 0) {
            groups.entry((number, episode.namespace.as_str())).or_default().push(episode);
        }
    }
    let events = Vec::from_iter(state.events.iter().filter(|event| event.kind == "prober"));
    let mut parts = Vec::new();
    for ((number, _), episodes) in groups {
        let chunks = episodes.chunks(PART_EPISODES_MAX);
        parts.extend(chunks.map(|chunk| pack_part(state, number, chunk, &events)));
    }
    parts
}

/// What an episode is about, and the number by which it leads to its incident.
fn subjects(state: &State, episode: &EpisodeRecord) -> Vec<String> {
    let mut subjects = vec![episode.source().subject()];
    subjects.extend(definitions::probe_of(state, episode).map(|probe| format!("Probe/{probe}")));
    subjects.extend([episode.number, own_number(episode)].map(|n| format!("Incident/{n}")));
    subjects
}

/// Whether an episode that is still in the state has one of the names.
pub fn is_about(state: &State, episode: &EpisodeRecord, names: &Names) -> bool {
    has_name(state, episode, names, UNARCHIVED)
}

fn has_name(state: &State, episode: &EpisodeRecord, names: &Names, serial: u64) -> bool {
    let is_named = |subject: &String| names.has_alert(&episode.namespace, subject, serial);
    names.has_namespace(&episode.namespace) && subjects(state, episode).iter().any(is_named)
}

fn pack_part(
    state: &State,
    number: u64,
    episodes: &[&EpisodeRecord],
    prober_events: &[&EventRecord],
) -> ArchivedRecord {
    let mut summary = ArchivedIncident::default();
    let mut detail = ArchivedIncident::default();
    for &episode in episodes {
        let mut stored = episode.clone();
        stored.closed.get_or_insert_with(|| Box::new(closing::build(state, episode)));
        let timeline = std::mem::take(&mut stored.timeline);
        detail.timelines.push(EpisodeRecord {
            id: stored.id.clone(),
            timeline,
            ..Default::default()
        });
        detail.deliveries.extend(state.outbox.prefix(&pair_prefix(&stored.id)).cloned());
        summary.episodes.push(stored);
    }
    let from_us = episodes.iter().map(|e| e.fired_at_us).min().unwrap_or(0);
    let until_us = episodes.iter().map(|e| e.resolved_at_us.max(e.over_at_us)).max().unwrap_or(0);
    let periods = summary.episodes.iter().flat_map(|e| &e.closed).flat_map(|o| &o.periods);
    let began_us = periods.map(|period| period.start_us).fold(from_us, i64::min);
    let time_us = began_us.saturating_sub(PROBERS_BEFORE_US)..=until_us;
    let events = prober_events.iter().copied().filter(|event| time_us.contains(&event.at_us));
    detail.prober_events.extend(events.take(PROBER_EVENTS_MAX).cloned());
    let names = detail.prober_events.iter().map(|e| e.subject.trim_start_matches("Prober/"));
    let probers = BTreeSet::from_iter(names).into_iter().filter_map(|name| state.probers.get(name));
    let outline = |prober: &ProberRecord| ProberRecord {
        name: prober.name.clone(),
        labels: prober.labels.clone(),
        ..ProberRecord::default()
    };
    detail.probers = probers.map(outline).collect();
    let all = episodes.iter().flat_map(|episode| subjects(state, episode));
    ArchivedRecord {
        kind: ArchiveKind::Incident as i32,
        share: episodes.first().map(|e| e.namespace.clone()).unwrap_or_default(),
        serial: UNARCHIVED,
        order: number as i64,
        from_us,
        until_us,
        subjects: pack_subjects(all.chain([format!("Incident/{number}")])).into(),
        summary: summary.encode_to_vec().into(),
        detail: detail.encode_to_vec().into(),
    }
}

/// Returns a state that has only these parts of an incident. `meta` gives it the cluster's time.
/// The alerts have their present names and namespaces, by which the caller must check rights.
pub fn open(meta: &MetaRecord, successors: &Successors, parts: &[ArchivedRecord]) -> Box<State> {
    open_about(meta, successors, parts, None)
}

/// Like [`open`]. With `names`, the state has only the episodes that have one of them.
pub fn open_about(
    meta: &MetaRecord,
    successors: &Successors,
    parts: &[ArchivedRecord],
    names: Option<&Names>,
) -> Box<State> {
    // A state is large, and its copies on the way to the reader would overflow the stack.
    let mut state = Box::new(State::new());
    state.meta_mut().clone_from(meta);
    for record in parts {
        let Some(part) = decode::<ArchivedIncident>(record) else { continue };
        let mut timelines = part.timelines.into_iter();
        // The present id of each alert that is still in the namespace of its receivers.
        let mut ids = BTreeMap::new();
        for old in part.episodes {
            let timeline = timelines.next().unwrap_or_default().timeline;
            if names.is_some_and(|names| !has_name(&state, &old, names, record.serial)) {
                continue;
            }
            let old_id = old.id.clone();
            let episode = renames::follow_archived(successors, record.serial, old);
            // The burn alert of a moved probe stays behind with its SLO.
            if names.is_some_and(|names| !is_about(&state, &episode, names)) {
                continue;
            }
            if episode.namespace == record.share {
                ids.insert(old_id, episode.id.clone());
            }
            retention::restore(&mut state, EpisodeRecord { timeline, ..episode });
        }
        for row in part.deliveries {
            if let Some(episode) = ids.get(&row.episode).cloned() {
                state.outbox.put(OutboxRecord { episode, ..row });
            }
        }
        for event in part.prober_events {
            state.events.put(event);
        }
        for prober in part.probers {
            state.probers.put(prober);
        }
    }
    state
}

#[cfg(test)]
mod tests {
    use probity_proto::times::DAY_US;

    use super::*;
    use crate::history::archive::{Filter, Reader, advance, next_deadline};
    use crate::history::take_sealed;

    const START_US: i64 = 1_780_000_000_000_000;
    const INCIDENTS: u64 = 100_000;
    const APART_US: i64 = 365 * DAY_US / INCIDENTS as i64;

    fn episode(number: u64) -> EpisodeRecord {
        let namespace = ["shop", "search"][number as usize % 2];
        let fired_at_us = START_US + number as i64 * APART_US;
        EpisodeRecord {
            id: format!("{namespace}/probe:web-{}/down#{number}", number % 1_000),
            namespace: namespace.to_owned(),
            slo: format!("probe:web-{}", number % 1_000),
            annotations: [("description".to_owned(), "x".repeat(300))].into(),
            number,
            incident: number,
            fired_at_us,
            resolved_at_us: fired_at_us + 1,
            ..EpisodeRecord::default()
        }
    }

    /// A year of incidents, and its files by their hashes.
    fn year() -> (State, BTreeMap<u64, Vec<u8>>) {
        let mut state = State::new();
        let mut files = BTreeMap::new();
        state.meta_mut().version = u32::MAX;
        for number in 1..=INCIDENTS {
            let before = state.now();
            state.meta_mut().time_us = episode(number).resolved_at_us;
            retention::restore(&mut state, episode(number));
            if number % 250 == 0 {
                let surplus = retention::surplus(&state, &BTreeSet::new());
                move_out(&mut state, &surplus);
            }
            if next_deadline(&state).is_some() {
                advance(&mut state, before);
                files.extend(take_sealed(&mut state).into_iter().map(|s| (s.hash, s.data)));
            }
        }
        (state, files)
    }

    #[test]
    fn year_of_incidents_leaves_the_state_small_and_a_read_opens_few_files() {
        let (state, files) = year();
        let read = |filter: Filter, first: u64, count: usize| {
            let mut opened = 0;
            let mut load = |hash: u64| {
                opened += 1;
                files.get(&hash).cloned()
            };
            let mut reader = Reader::new(filter, -(first as i64));
            reader.refresh(&state, |_| true);
            let mut numbers = Vec::new();
            while numbers.len() < count
                && let Some(rank) = reader.peek(i64::MAX, &mut load)
            {
                let found =
                    open(state.meta(), &Successors::default(), &reader.take(rank, &mut load));
                numbers.extend(found.episodes.iter().map(|episode| episode.number));
            }
            (numbers, opened)
        };
        let all = Filter::all(ArchiveKind::Incident);
        let one = Filter { subjects: vec!["Incident/777".to_owned()], ..all.clone() };
        let time_us = episode(3_000).fired_at_us..episode(3_010).fired_at_us;

        let state_bytes: usize = state.rows().map(|(_, key, value)| key.len() + value.len()).sum();
        let file_bytes: usize = files.values().map(Vec::len).sum();
        assert!(state_bytes < 2 << 20, "{state_bytes} bytes in the state, {file_bytes} in files");
        assert_eq!(read(one, INCIDENTS, 10), (vec![777], 2));
        let (page, opened) = read(all.clone(), 50_000, 50);
        assert_eq!(page, Vec::from_iter((49_951..=50_000).rev()));
        assert!(opened <= 8, "a page opens {opened} of {} files", files.len());
        let (of_time, opened) = read(Filter { time_us, ..all.clone() }, INCIDENTS, 50);
        assert_eq!(of_time, Vec::from_iter((3_000..3_010).rev()));
        assert!(opened <= 8, "a time opens {opened} of {} files", files.len());
        let (whole, _) = read(all, INCIDENTS, usize::MAX);
        assert_eq!(whole.len() + state.episodes.len(), INCIDENTS as usize);
    }
}
