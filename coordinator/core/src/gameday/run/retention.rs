//! Moves old game days to the archive. A scenario that runs often must not push the results of the
//! others out of the state. The namespace with the most results gives way first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use probity_proto::v1::*;
use prost::Message;

use crate::gameday::faults;
use crate::gameday::measure::lanes;
use crate::gameday::record::key;
use crate::gameday::timeline::{self, Event};
use crate::history::archive::decode;
use crate::state::facts::Moment;
use crate::state::{State, archive, shares};

/// How many game days are usually kept.
const KEPT: usize = 100;
/// A scenario keeps this many even beyond that number.
const OF_SCENARIO: usize = 5;
/// Beyond this number, the scenarios with the most results lose their oldest too.
const KEPT_MAX: usize = 500;

/// Archives the ended game days that exceed the limits, with their faults.
pub(in crate::gameday) fn trim(state: &mut State) {
    let ended = state.game_days.iter().filter(|day| day.phase() == GameDayPhase::Ended);
    let mut ended = Vec::from_iter(ended);
    ended.sort_by_key(|day| day.ended_at_us);
    let mut counts = BTreeMap::new();
    let mut ranked = Vec::new();
    for day in ended.into_iter().rev() {
        let count =
            counts.entry(day.plan.as_ref().map(|p| (&p.namespace, &p.scenario))).or_insert(0);
        let namespace = day.plan.as_ref().map_or("", |plan| plan.namespace.as_str());
        ranked.push((Reverse(*count), day.ended_at_us, key(day), namespace));
        *count += 1;
    }
    ranked.sort();
    let ranked = ranked.into_iter().map(|(Reverse(newer), _, old, share)| (share, (newer, old)));
    for (newer, old) in shares::surplus(ranked, 0) {
        if state.game_days.len() <= if newer < OF_SCENARIO { KEPT_MAX } else { KEPT } {
            return;
        }
        if let Some(record) = state.game_days.get(&old).and_then(|day| pack(state, day)) {
            archive::add(state, record);
        }
        let faults: Vec<String> = faults::of_game_day(state, &old).map(|f| f.id.clone()).collect();
        for fault in faults {
            state.faults.remove(&fault);
        }
        if let Some(plan) = state.game_days.remove(&old).and_then(|day| day.plan) {
            lanes::remove(state, &plan);
        }
    }
}

/// The lanes of the chart are the details of a game day.
fn pack(state: &State, day: &GameDayRecord) -> Option<ArchivedRecord> {
    let plan = day.plan.as_ref()?;
    let faults = faults::of_game_day(state, &key(day)).cloned().collect();
    let summary = ArchivedGameDay { day: Some(day.clone()), faults, lanes: Vec::new() };
    let lanes = lanes::of_game_day(state, plan).cloned().collect();
    let detail = ArchivedGameDay { lanes, ..ArchivedGameDay::default() };
    let probes = day.accounts.iter().map(|account| format!("Probe/{}", account.probe));
    let slos = day.budgets.iter().map(|budget| format!("SLO/{}", budget.slo));
    let subjects = probes.chain(slos).chain([format!("GameDay/{}", plan.name)]);
    Some(ArchivedRecord {
        kind: ArchiveKind::GameDay as i32,
        share: plan.namespace.clone(),
        serial: 0,
        order: day.started_at_us,
        from_us: day.started_at_us,
        until_us: day.ended_at_us,
        subjects: archive::pack_subjects(subjects).into(),
        summary: summary.encode_to_vec().into(),
        detail: detail.encode_to_vec().into(),
    })
}

/// Returns a state that has only this archived game day. `meta` gives it the cluster's name.
pub fn open_archived(meta: &MetaRecord, record: &ArchivedRecord) -> Option<Box<State>> {
    let ArchivedGameDay { day, faults, lanes } = decode(record)?;
    let mut state = Box::new(State::new());
    state.meta_mut().clone_from(meta);
    state.game_days.put(day?);
    for fault in faults {
        state.faults.put(fault);
    }
    for lane in lanes {
        state.game_day_lanes.put(lane);
    }
    Some(state)
}

/// Adds a note that was written after the game day was archived.
pub fn add_late_note(day: &mut GameDayRecord, note: &AnnotationRecord) {
    let detail = format!("by {}: {}", note.actor, note.text);
    timeline::note(day, note.at_us, Event::Note, Moment::exact(note.at_us), detail);
}
