//! How command version 2 forms incidents: from alerts that overlap in time. A cluster needs this
//! while a member runs 0.2.0, and to convert the episodes of 0.1.0.
//!
//! A new episode joins the open incident of its probe or service, or begins one. Then an incident
//! whose probe depends on a probe that is down joins that probe's incident. Last, new episodes take
//! the acknowledgement of their incident, unless a person has to learn of them.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::severity;
use probity_proto::v1::*;

use super::dependencies;
use super::topics::{self, Topic};
use super::view::{self, Incident, current_number};
use crate::alerting::news;
use crate::alerting::outage::{self, Status};
use crate::checks;
use crate::slo::bad_runs;
use crate::state::State;
use crate::table::{Key, Record};

/// How long alerts can join an outage that was reported late. The probers reconnect one by one.
const LATE_JOIN_US: i64 = 120 * 1_000_000;

/// Finds the incidents of the episodes that this command has opened.
pub(super) fn update(state: &mut State) {
    let new = join_by_topic(state);
    join_dependencies(state);
    inherit_acknowledgements(state, &new);
}

/// How an episode relates to an earlier incident with the same topic.
#[derive(PartialEq)]
enum Relation {
    /// The incident had resolved before.
    None,
    SameOutage,
    /// The incident's outage was over, and only alerts that average over a window still fired.
    NextOutage,
}

fn began_us(state: &State, episode: &EpisodeRecord) -> i64 {
    outage::of(state, episode).map_or(episode.fired_at_us, |outage| outage.start_us)
}

fn relation(state: &State, members: &[&EpisodeRecord], episode: &EpisodeRecord) -> Relation {
    let is_open =
        |e: &&&EpisodeRecord| e.resolved_at_us == 0 || e.resolved_at_us > episode.fired_at_us;
    if members.iter().filter(is_open).any(|e| topics::ends_with_its_outage(e)) {
        return Relation::SameOutage;
    }
    let began_us = began_us(state, episode);
    // The alerts about an outage that was reported late fire after its end, in any order.
    if members.iter().any(|e| e.reported_late && e.outage.is_some_and(|o| began_us <= o.last_us)) {
        return Relation::SameOutage;
    }
    if !members.iter().any(|e| is_open(&e)) {
        return Relation::None;
    }
    let repaired_us = members.iter().filter(|e| !is_open(e)).map(|e| e.cooling_since_us).max();
    match repaired_us {
        Some(repaired_us) if repaired_us < began_us => Relation::NextOutage,
        Some(_) | None => Relation::SameOutage,
    }
}

/// The incidents so far, while new episodes are added to them.
#[derive(Default)]
struct Known<'a> {
    members: BTreeMap<u64, Vec<&'a EpisodeRecord>>,
    /// The newest incident of each topic.
    by_topic: BTreeMap<Topic<'a>, u64>,
}

impl<'a> Known<'a> {
    fn of(state: &'a State) -> Known<'a> {
        let mut known = Known::default();
        for episode in state.episodes.iter().filter(|episode| episode.incident != 0) {
            let is_open = episode.resolved_at_us == 0
                || episode.reported_late && state.now() - episode.fired_at_us < LATE_JOIN_US;
            let topics = if is_open { topics::of(state, episode) } else { Vec::new() };
            known.add(current_number(episode), episode, topics);
        }
        known
    }

    fn add(&mut self, incident: u64, episode: &'a EpisodeRecord, topics: Vec<Topic<'a>>) {
        self.members.entry(incident).or_default().push(episode);
        for topic in topics {
            let newest = self.by_topic.entry(topic).or_default();
            *newest = incident.max(*newest);
        }
    }

    /// Finds a resolved episode about the same probe in the incident of `episode`.
    fn heir_of(&self, state: &'a State, episode: &'a EpisodeRecord) -> Option<Key> {
        let probe = |e: &'a EpisodeRecord| (&e.namespace, news::probe_of(state, e));
        let mut members = self.members.get(&current_number(episode))?.iter();
        members.find(|e| e.resolved_at_us != 0 && probe(e) == probe(episode)).map(|e| e.key())
    }

    fn about(&self, topic: &Topic<'a>) -> Option<(u64, &[&'a EpisodeRecord])> {
        let number = *self.by_topic.get(topic)?;
        Some((number, self.members.get(&number)?))
    }
}

/// Gives each episode without an incident one, and returns the numbers of these episodes. The
/// upgrade to command version 2 uses this for all stored episodes.
pub(super) fn join_by_topic(state: &mut State) -> BTreeSet<u64> {
    let mut new: Vec<&EpisodeRecord> = state.episodes.iter().filter(|e| e.incident == 0).collect();
    new.sort_unstable_by_key(|episode| episode.number);
    let numbers = new.iter().map(|episode| episode.number).collect();
    let mut known = Known::of(state);
    let (mut joined, mut continued) = (Vec::new(), Vec::new());
    for episode in new {
        let topics = topics::of(state, episode);
        let (mut incident, mut left_over) = (episode.number, BTreeMap::new());
        for (number, members) in topics.iter().filter_map(|topic| known.about(topic)) {
            match relation(state, members, episode) {
                Relation::None => {}
                Relation::NextOutage => {
                    let is_left = |e: &&&EpisodeRecord| {
                        (e.resolved_at_us == 0 || e.resolved_at_us > episode.fired_at_us)
                            && topics::of(state, e).iter().any(|topic| topics.contains(topic))
                    };
                    left_over.extend(members.iter().filter(is_left).map(|e| (e.key(), *e)));
                }
                Relation::SameOutage => {
                    (incident, left_over) = (number, BTreeMap::new());
                    break;
                }
            }
        }
        for (key, earlier) in left_over {
            let heir = known.heir_of(state, earlier);
            known.add(incident, earlier, topics::of(state, earlier));
            continued.push((key, Takeover { incident, began_us: began_us(state, episode), heir }));
        }
        known.add(incident, episode, topics);
        joined.push((episode.key(), incident));
    }
    change_each(state, joined, |episode, incident| episode.incident = incident);
    for (key, takeover) in continued {
        take_over(state, &key, takeover);
    }
    numbers
}

/// The move of an open episode to the incident of a later outage.
struct Takeover {
    incident: u64,
    /// When that outage began.
    began_us: i64,
    /// The episode that keeps the older outages for the earlier incident.
    heir: Option<Key>,
}

fn take_over(state: &mut State, key: &str, Takeover { incident, began_us, heir }: Takeover) {
    let Some(episode) = state.episodes.get_mut(key) else { return };
    episode.continued_in = incident;
    let is_older = |runs: &BadRuns| runs.last_us < began_us;
    let all = episode.earlier_outages.iter().copied().chain(episode.outage);
    let mut older: Vec<BadRuns> = all.filter(is_older).collect();
    episode.earlier_outages.retain(|runs| !is_older(runs));
    if let Some(heir) = heir.and_then(|key| state.episodes.get_mut(&key)) {
        older.retain(|runs| !heir.left_outages.contains(runs));
        heir.left_outages.extend(older);
        bad_runs::limit(&mut heir.left_outages);
    }
}

fn change_each<T>(state: &mut State, all: Vec<(Key, T)>, change: impl Fn(&mut EpisodeRecord, T)) {
    for (key, value) in all {
        if let Some(episode) = state.episodes.get_mut(&key) {
            change(episode, value);
        }
    }
}

/// Merges each failing incident into the incident of a probe that it depends on and that is down.
/// The order in which their alerts fired does not matter.
fn join_dependencies(state: &mut State) {
    let incidents = view::all(state);
    let needs = incidents.iter().map(|(number, i)| (*number, i, needed_probes(state, i)));
    let needs: Vec<_> = needs.filter(|(.., needed)| !needed.is_empty()).collect();
    if needs.is_empty() {
        return;
    }
    let known = Known::of(state);
    let mut is_down = BTreeMap::new();
    let mut merged: BTreeMap<u64, u64> = BTreeMap::new();
    let follow = |merged: &BTreeMap<u64, u64>, number: u64| {
        std::iter::successors(Some(number), |n| merged.get(n).copied()).last().unwrap_or(number)
    };
    for (number, incident, needed) in needs {
        let cause = needed.into_iter().find_map(|(namespace, name)| {
            let (cause, members) = known.about(&Topic::Probe { namespace, name })?;
            let is_down = *is_down.entry((namespace, name)).or_insert_with(|| {
                checks::records_of_probe(state, namespace, name)
                    .any(|check| check.verdict() == Verdict::Down)
            });
            let is_cause = is_down
                && follow(&merged, cause) != number
                && relation(state, members, incident.lead()) == Relation::SameOutage;
            is_cause.then_some(cause)
        });
        merged.extend(cause.map(|cause| (number, cause)));
    }
    let moved = merged.keys().filter_map(|number| incidents.get(number));
    let moved = moved.flat_map(|incident| incident.episodes()).map(|episode| {
        (episode.key(), (follow(&merged, episode.incident), follow(&merged, episode.continued_in)))
    });
    let moved = moved.collect();
    change_each(state, moved, |episode, (incident, continued_in)| {
        episode.incident = incident;
        episode.continued_in = if continued_in == incident { 0 } else { continued_in };
    });
}

/// The probes that the service of a failing incident depends on. Probes that only joined the
/// incident do not count: their other dependencies did not cause it.
fn needed_probes<'a>(state: &'a State, incident: &Incident<'a>) -> Vec<(&'a str, &'a str)> {
    if incident.open().next().is_none() {
        return Vec::new();
    }
    let of_lead = topics::of(state, incident.lead());
    let (mut seen, mut needed) = (BTreeSet::new(), Vec::new());
    for episode in incident.open() {
        let topics = topics::of(state, episode);
        if let Some(Topic::Probe { namespace, name }) = topics.first()
            && dependencies::has_any(state, namespace, name)
            && topics.iter().any(|topic| of_lead.contains(topic))
            && !seen.contains(name)
            && outage::of(state, episode).is_some_and(|o| matches!(o.status, Status::Failing))
        {
            seen.insert(*name);
            needed.extend(dependencies::of_probe(state, namespace, name));
        }
    }
    needed
}

/// Copies the acknowledgement of an incident to its `new` episodes. Two alerts still need a person:
/// the first urgent one, and one that turns out to be the cause of the others.
fn inherit_acknowledgements(state: &mut State, new: &BTreeSet<u64>) {
    if state.episodes.iter().all(|e| e.acknowledgement.is_none() || e.resolved_at_us != 0) {
        return;
    }
    let is_urgent = |episode: &EpisodeRecord| severity::is_urgent(episode.severity_text());
    let mut inherited = Vec::new();
    for incident in view::all(state).values().filter(|i| !new.contains(&i.lead().number)) {
        let open = incident.own().filter(|episode| episode.resolved_at_us == 0);
        let (joined, earlier): (Vec<_>, Vec<_>) = open.partition(|e| new.contains(&e.number));
        // For each namespace: the acknowledgement of all its alerts, and whether one is urgent.
        let mut handled: BTreeMap<&str, (Option<&Acknowledgement>, bool)> = BTreeMap::new();
        for episode in earlier {
            let own = episode.acknowledgement.as_ref();
            let (all, urgent) = handled.entry(&episode.namespace).or_insert((own, false));
            (*all, *urgent) = (all.and(own), *urgent || is_urgent(episode));
        }
        for episode in joined {
            let namespaces = [&episode.namespace, &incident.lead().namespace];
            if let Some((Some(acknowledgement), urgent)) =
                namespaces.into_iter().find_map(|namespace| handled.get(namespace.as_str()))
                && (*urgent || !is_urgent(episode))
            {
                inherited.push((episode.key(), (*acknowledgement).clone()));
            }
        }
    }
    change_each(state, inherited, |episode, by| episode.acknowledgement = Some(by));
}
