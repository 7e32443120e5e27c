//! Builds the one timeline of an incident from its outage, the timelines of its alerts, and its
//! notes. What happened to several alerts at once, such as an acknowledgement, is one entry.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{IncidentEvent, IncidentEventKind as Kind};
use probity_core::State;
use probity_core::alerting::incidents::archive::PROBERS_BEFORE_US;
use probity_core::alerting::incidents::{Incident, Summary};
use probity_core::alerting::outage::{self, Story};
use probity_core::annotations::is_note;
use probity_proto::times::duration;
use probity_proto::v1::{
    AnnotationRecord, Ending, EpisodeEvent, EpisodeEventKind, EpisodeRecord, Muting, MutingKind,
};
use probity_proto::zone;

use crate::health::evidence::counts_runs;
use crate::read::convert::{text, timestamp};

/// A long timeline keeps this many entries at each end.
const END_MAX: usize = 100;
/// The rollout of a large fleet must not bury the other entries.
const PROBER_ENTRIES_MAX: usize = 20;

/// The namespace and the subject of the notes on any episode of an incident.
pub(super) fn note_subjects(incident: &Incident<'_>) -> BTreeSet<(String, String)> {
    let numbers = incident.own().flat_map(|e| [(e, e.number), (e, incident.number())]);
    let mut subjects = BTreeSet::new();
    for (episode, number) in numbers {
        // A note stays in the namespace in which it was written before a move.
        let former = episode.former_ids.iter().filter_map(|id| id.split('/').next());
        for namespace in former.chain([episode.namespace.as_str()]) {
            subjects.insert((namespace.to_owned(), format!("Incident/{number}")));
        }
    }
    subjects
}

/// The notes in the state that have one of these subjects, oldest first.
pub(super) fn notes<'a>(
    state: &'a State,
    subjects: &BTreeSet<(String, String)>,
) -> Vec<&'a AnnotationRecord> {
    let notes = state.annotations.iter().filter(|annotation| is_note(&annotation.subject));
    notes.filter(|a| subjects.contains(&(a.namespace.clone(), a.subject.clone()))).collect()
}

/// The timeline, oldest first.
pub(crate) fn of(state: &State, summary: &Summary<'_>) -> Vec<IncidentEvent> {
    let (incident, story) = (summary.incident, &summary.story);
    let mut entries = of_runs(incident, story);
    let (from_us, until_us) = (incident.opened_at_us(), incident.resolved_at_us());
    let mut seen = BTreeSet::new();
    let shown = BTreeSet::from_iter(incident.without_doubles().into_iter().map(|e| e.id.as_str()));
    for episode in incident.episodes() {
        // An alert can outlast its incident, and under command version 2 go on in the next.
        let is_within = |event: &&EpisodeEvent| {
            let is_inside = |at_us| at_us >= from_us && until_us.is_none_or(|until| at_us <= until);
            episode.continued_in == 0 && is_inside(episode.resolved_at_us) || is_inside(event.at_us)
        };
        for event in episode.timeline.iter().filter(is_within) {
            // The copy of an episode that a move has left behind has the same start and end.
            if matches!(event.kind(), EpisodeEventKind::Fired | EpisodeEventKind::Resolved)
                && !shown.contains(episode.id.as_str())
            {
                continue;
            }
            let entry = of_event(episode, event);
            // An alert that joins an escalated incident does not escalate it again.
            let at = (entry.kind != Kind::Escalated).then_some(entry.at);
            if entry.alert.is_some() || seen.insert((at, entry.text.clone())) {
                entries.push(entry);
            }
        }
    }
    entries.extend(of_mutings(incident));
    entries.extend(notes(state, &note_subjects(incident)).into_iter().map(of_note));
    let began_us = story.periods().first().map_or(from_us, |period| period.start_us);
    entries.extend(of_probers(state, began_us, until_us));
    sort_and_shorten(&mut entries);
    entries
}

/// When runs began to fail or to be slow, and when they were good again.
fn of_runs(incident: &Incident<'_>, story: &Story) -> Vec<IncidentEvent> {
    let has_runs = incident.own().all(counts_runs);
    let mut entries = Vec::new();
    let mut seen = Vec::new();
    for period in story.periods() {
        let onsets = story.onsets(&period);
        for &(at_us, kind) in &onsets {
            let [first, later, again] = match kind == outage::Kind::Slow {
                true => ["the first run was slow", "runs became slow", "runs were slow again"],
                false if has_runs => {
                    ["the first run failed", "runs began to fail", "runs failed again"]
                }
                false => ["the failures began", "the failures began", "the failures began again"],
            };
            let text = match seen.contains(&kind) {
                true => again,
                false if seen.is_empty() => first,
                false => later,
            };
            seen.push(kind);
            entries.push(entry(at_us, Kind::Began, text.to_owned()));
        }
        let Some(good_us) = period.good_us else { continue };
        let what = match onsets[..] {
            [(_, outage::Kind::Slow)] => "the slow runs",
            [_] if period.is_scattered => "the errors",
            [_] => "the failures",
            _ => "the slow and failed runs",
        };
        let length = duration(period.end_us().abs_diff(period.start_us));
        let text = match period.is_end_seen {
            true => format!("{what} ended after {length}"),
            false => format!("{what} ended in a time without data, after at least {length}"),
        };
        entries.push(entry(good_us, Kind::Recovered, text));
    }
    entries
}

/// The start and the end of each silence and maintenance window, once for all alerts that it muted.
fn of_mutings(incident: &Incident<'_>) -> Vec<IncidentEvent> {
    let closed_us = incident.resolved_at_us().unwrap_or(i64::MAX);
    let mut all = Vec::from_iter(
        incident.own().flat_map(|e| e.mutings.iter().map(move |muting| (&e.namespace, muting))),
    );
    all.sort_by_key(|(_, muting)| muting.from_us);
    let mut joined: BTreeMap<_, Vec<Muting>> = BTreeMap::new();
    for (namespace, next) in all.into_iter().filter(|(_, muting)| muting.from_us <= closed_us) {
        let times = joined.entry((namespace, next.kind, &next.name)).or_default();
        match times.last_mut() {
            Some(last) if last.until_us == 0 || next.from_us <= last.until_us => {
                last.until_us = last.until_us.max(next.until_us);
            }
            Some(_) | None => times.push(next.clone()),
        }
    }
    let mut entries = Vec::new();
    for muting in joined.values().flatten() {
        let Muting { name, actor, reason, .. } = muting;
        let what = match muting.kind() {
            MutingKind::Silence => format!("silence {name}"),
            MutingKind::Maintenance => format!("maintenance window {name}"),
        };
        let whose = if actor.is_empty() { String::new() } else { format!(" of {actor}") };
        let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
        let muted = entry(muting.from_us, Kind::Muted, format!("muted by {what}{whose}{why}"));
        entries.push(IncidentEvent { by: text(actor), ..muted });
        if (1..=closed_us).contains(&muting.until_us) {
            let sentence = format!("no longer muted by {what}");
            entries.push(entry(muting.until_us, Kind::Unmuted, sentence));
        }
    }
    entries
}

/// Adds the notes that have left the state to a timeline.
pub(super) fn add_notes(entries: &mut Vec<IncidentEvent>, notes: &[AnnotationRecord]) {
    entries.extend(notes.iter().map(of_note));
    sort_and_shorten(entries);
}

fn sort_and_shorten(entries: &mut Vec<IncidentEvent>) {
    entries.sort_by_key(|entry| entry.at);
    if entries.len() > 2 * END_MAX {
        entries.drain(END_MAX..entries.len() - END_MAX);
    }
}

fn of_note(note: &AnnotationRecord) -> IncidentEvent {
    let by = if note.author.is_empty() { &note.actor } else { &note.author };
    let text = format!("{by}: {}", note.text);
    IncidentEvent { by: Some(by.clone()), ..entry(note.at_us, Kind::Note, text) }
}

/// What happened to probers shortly before and during an incident.
fn of_probers(state: &State, began_us: i64, until_us: Option<i64>) -> Vec<IncidentEvent> {
    let period = began_us - PROBERS_BEFORE_US..=until_us.unwrap_or(i64::MAX);
    let mut events =
        state.events.iter().filter(|e| e.kind == "prober" && period.contains(&e.at_us));
    let mut entries = Vec::new();
    for event in events.by_ref().take(PROBER_ENTRIES_MAX) {
        let name = event.subject.trim_start_matches("Prober/");
        let zone = state.probers.get(name).map(zone::of).filter(|zone| !zone.is_empty());
        let place = zone.map(|zone| format!(" in zone {zone}")).unwrap_or_default();
        let text = format!("prober {name}{place} {}", event.message);
        entries.push(entry(event.at_us, Kind::Prober, text));
    }
    if let Some(next) = events.next() {
        let text =
            format!("additional prober changes: {}; see `probity events`", 1 + events.count());
        entries.push(entry(next.at_us, Kind::Prober, text));
    }
    entries
}

fn entry(at_us: i64, kind: Kind, text: String) -> IncidentEvent {
    IncidentEvent { at: timestamp(at_us), kind, text, ..IncidentEvent::default() }
}

fn of_event(episode: &EpisodeRecord, event: &EpisodeEvent) -> IncidentEvent {
    let EpisodeEvent { actor, receiver, reason, .. } = event;
    let alert = format!("{}/{}", episode.slo, episode.rule);
    let place = if receiver.is_empty() { String::new() } else { format!(" in {receiver}") };
    let why = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    let (kind, sentence) = match event.kind() {
        EpisodeEventKind::Fired if episode.reported_late => {
            (Kind::Fired, format!("{alert} would have fired, but the runs were reported only now"))
        }
        EpisodeEventKind::Fired => (Kind::Fired, format!("{alert} fired")),
        EpisodeEventKind::FiredAgain => (Kind::Fired, format!("{alert} fired again")),
        EpisodeEventKind::Cooling => (Kind::CoolingDown, format!("{alert} began to cool down")),
        EpisodeEventKind::Resolved => {
            let how = match episode.ending() {
                Ending::Recovered => "resolved",
                Ending::Deleted => "was deleted while it fired",
                Ending::ZoneRemoved => "ended because a failing zone was removed",
                Ending::Replaced => "went on as a new alert",
            };
            (Kind::Resolved, format!("{alert} {how}"))
        }
        EpisodeEventKind::Acknowledged => {
            (Kind::Acknowledged, format!("{actor} acknowledged{place}{why}"))
        }
        EpisodeEventKind::Unacknowledged => {
            (Kind::Unacknowledged, format!("{actor} withdrew the acknowledgement{place}"))
        }
        EpisodeEventKind::Notified => (Kind::Notified, format!("alert delivered to {receiver}")),
        EpisodeEventKind::NotifiedResolved => {
            (Kind::Notified, format!("resolution delivered to {receiver}"))
        }
        EpisodeEventKind::Reminded => (Kind::Reminded, format!("a reminder for {receiver}")),
        EpisodeEventKind::Escalated => (Kind::Escalated, format!("escalated to {receiver}")),
    };
    let is_of_alert = matches!(kind, Kind::Fired | Kind::CoolingDown | Kind::Resolved);
    IncidentEvent {
        alert: is_of_alert.then_some(alert),
        by: text(actor),
        receiver: text(receiver),
        ..entry(event.at_us, kind, sentence)
    }
}

#[cfg(test)]
mod tests {
    use probity_core::Record;
    use probity_core::alerting::incidents;

    use super::*;

    fn of_first(state: &State) -> Vec<IncidentEvent> {
        let all = incidents::all(state);
        of(state, &Summary::of(state, &all[&1]))
    }

    #[test]
    fn recovery_has_the_time_of_the_first_good_run() {
        const S: i64 = 1_000_000;
        // The probe is deleted while it fails; the runs go on; the probers stop for 70 s.
        for (good_s, wanted) in [(0, None), (35, Some(35)), (100, Some(100))] {
            let mut state = State::new();
            let outage = probity_proto::v1::BadRuns {
                first_us: 10 * S,
                last_us: 30 * S,
                bad: 5,
                interval_us: 5 * S as u64,
                good_after: u64::from(good_s > 0),
                first_good_us: good_s * S,
                ..Default::default()
            };
            let episode = EpisodeRecord {
                id: "default/shop/page#1".to_owned(),
                number: 1,
                resolved_at_us: 200 * S,
                outage: Some(outage),
                ..EpisodeRecord::default()
            };
            let stored = prost::Message::encode_to_vec(&episode);
            state.load(EpisodeRecord::TABLE, &episode.id, &stored).expect("an episode");

            let timeline = of_first(&state);

            let recovered = timeline.iter().find(|entry| entry.kind == Kind::Recovered);
            assert_eq!(recovered.map(|entry| entry.at.as_second()), wanted);
        }
    }

    #[test]
    fn silence_of_several_alerts_has_one_start_and_one_end_also_in_the_archive() {
        const S: i64 = 1_000_000;
        let mut state = State::new();
        for number in [1, 2] {
            let muting = Muting {
                name: "s-1".to_owned(),
                actor: "anna".to_owned(),
                reason: "deploy".to_owned(),
                from_us: number as i64 * S,
                until_us: 9 * S,
                ..Muting::default()
            };
            let episode = EpisodeRecord {
                id: format!("default/shop/page#{number}"),
                number,
                incident: 1,
                resolved_at_us: 20 * S,
                mutings: vec![muting],
                ..EpisodeRecord::default()
            };
            let stored = prost::Message::encode_to_vec(&episode);
            state.load(EpisodeRecord::TABLE, &episode.id, &stored).expect("an episode");
        }
        let parts = incidents::archive::pack(&state, state.episodes.iter());
        let archived = incidents::archive::open(state.meta(), &Default::default(), &parts);

        for state in [&state, &*archived] {
            let timeline = of_first(state);

            let said = Vec::from_iter(timeline.iter().map(|e| (e.at.as_second(), e.text.as_str())));
            let start = (1, "muted by silence s-1 of anna: deploy");
            assert_eq!(said, [start, (9, "no longer muted by silence s-1")]);
        }
    }

    #[test]
    fn incident_escalates_to_each_receiver_once() {
        let mut state = State::new();
        for (number, receiver) in [(1, "second"), (2, "second"), (3, "third")] {
            let escalated = EpisodeEvent {
                at_us: number as i64 * 1_000_000,
                kind: EpisodeEventKind::Escalated as i32,
                receiver: receiver.to_owned(),
                ..EpisodeEvent::default()
            };
            let episode = EpisodeRecord {
                id: format!("default/shop/page#{number}"),
                number,
                incident: 1,
                timeline: vec![escalated],
                ..EpisodeRecord::default()
            };
            let stored = prost::Message::encode_to_vec(&episode);
            state.load(EpisodeRecord::TABLE, &episode.id, &stored).expect("an episode");
        }

        let timeline = of_first(&state);

        let said: Vec<_> = timeline.iter().map(|e| (e.at.as_second(), e.text.as_str())).collect();
        assert_eq!(said, [(1, "escalated to second"), (3, "escalated to third")]);
    }
}
