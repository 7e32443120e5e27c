//! Plans the messages about the new alerts of one route and receiver.
//!
//! An alert that tells nothing new is *covered* by an earlier message. Any other waits `groupWait`,
//! and is sent in a group. At a pager, a group is one key, and only a new key wakes a person. So a
//! group takes only the failures that began with it, and their relapses, until a person acts on it.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use super::member::{Member, Step, Subject, group_labels};
use crate::alerting::course::{self, Course, TOGETHER_US};
use crate::alerting::labels::Labels;
use crate::alerting::pages::timers::Timers;
use crate::alerting::routes::BY_OUTAGE;
use crate::alerting::silences;
use crate::state::State;
use crate::table::{Key, Record};

/// A group that the receiver has open.
struct Group<'a> {
    /// An open alert of the group, a delivered one if there is one.
    sample: Member<'a>,
    opened_at_us: i64,
    /// Whether a person has acknowledged or closed any of its alerts.
    is_touched: bool,
    /// Whether a person has silenced any of its alerts, and so no longer looks at it.
    is_silenced: bool,
    incidents: BTreeSet<u64>,
    /// What its open alerts are about.
    subjects: BTreeSet<Subject<'a>>,
}

/// What a receiver has been told, and still believes.
struct Told<'a> {
    state: &'a State,
    is_pager: bool,
    groups: BTreeMap<u64, Group<'a>>,
    delivered: BTreeMap<Subject<'a>, Vec<Member<'a>>>,
}

fn is_acknowledged(member: Member<'_>) -> bool {
    member.episode.acknowledgement.is_some()
}

impl<'a> Told<'a> {
    fn of(state: &'a State, members: &[Member<'a>], is_pager: bool) -> Told<'a> {
        let mut told =
            Told { state, is_pager, groups: BTreeMap::new(), delivered: BTreeMap::new() };
        for member in members.iter().copied().filter(|m| m.is_open() && !m.episode.is_over()) {
            let group = told.groups.entry(member.row.group).or_insert_with(|| Group {
                sample: member,
                opened_at_us: i64::MAX,
                is_touched: false,
                is_silenced: false,
                incidents: BTreeSet::new(),
                subjects: BTreeSet::new(),
            });
            group.is_silenced |= silences::matching(state, member.episode).next().is_some();
            group.incidents.insert(member.incident());
            group.subjects.insert(member.subject(state));
            if member.row.delivered_revision != 0 {
                group.sample = member;
                for subject in member.tells_of(state) {
                    told.delivered.entry(subject).or_default().push(member);
                }
            }
        }
        for member in members {
            if let Some(group) = told.groups.get_mut(&member.row.group) {
                group.opened_at_us = group.opened_at_us.min(member.episode.routed_at_us);
                group.is_touched |= is_acknowledged(*member) || member.row.event_at_us != 0;
            }
        }
        told
    }

    /// Whether `new` would get the attention that it needs beside `old`. At a pager, a ticket must
    /// not keep the key of a page open either.
    fn fits(&self, old: Member<'_>, new: Member<'_>) -> bool {
        let is_touched = self.groups.get(&old.row.group).is_some_and(|group| group.is_touched);
        (old.is_urgent() == new.is_urgent() || old.is_urgent() && !self.is_pager)
            && is_touched == is_acknowledged(new)
    }

    /// Finds the alert whose message has told the receiver all that `new` would.
    fn covering(&self, new: Member<'a>) -> Option<Member<'a>> {
        // A pager gets each relapse, because a person may have closed the key there unnoticed.
        let tells_all = |old: &Member<'_>| {
            new.episode.onset() <= old.episode.fired_at_us.min(old.row.first_delivered_at_us)
                || !self.is_pager && old.episode.calming && old.episode.slo == new.episode.slo
        };
        let same = self.delivered.get(&new.subject(self.state)).into_iter().flatten().copied();
        let same = same.filter(|old| tells_all(old) && self.fits(*old, new));
        let found = same.max_by_key(|old| old.row.delivered_at_us);
        if found.is_some() || !self.is_pager || !is_acknowledged(new) {
            return found;
        }
        let own = self.groups.values().filter(|group| group.incidents.contains(&new.incident()));
        own.map(|group| group.sample)
            .rfind(|old| old.row.delivered_revision != 0 && self.fits(*old, new))
    }

    /// Finds the open group that takes `new`.
    fn taking(&self, new: Member<'a>, labels: &Labels) -> Option<&Group<'a>> {
        let subject = new.subject(self.state);
        self.groups.values().rfind(|group| {
            let is_related = group.sample.row.group_labels == *labels
                || group.incidents.contains(&new.incident());
            let is_same_news = new.episode.onset() <= group.opened_at_us + TOGETHER_US
                || group.subjects.contains(&subject) && !course::has_spread(new.episode);
            is_related && is_same_news && !group.is_silenced && self.fits(group.sample, new)
        })
    }
}

/// Returns the steps for the waiting rows among `members`, which are sorted by age.
pub(super) fn plan<'a>(
    state: &'a State,
    members: &[Member<'a>],
    route: &RouteSpec,
    is_pager: bool,
    timers: &mut Timers,
) -> Vec<(Key, Step)> {
    let mut steps = Vec::new();
    if !members.iter().any(|member| member.is_waiting()) {
        return steps;
    }
    let told = Told::of(state, members, is_pager);
    // All alerts of an incident go where its first one went, whatever their own labels are.
    let mut labels: BTreeMap<u64, Labels> = BTreeMap::new();
    // An alert that flaps does not begin its wait again, or it might never be sent.
    let mut since_us: BTreeMap<&str, i64> = BTreeMap::new();
    let mut messages: BTreeMap<(Labels, bool), Vec<Member<'_>>> = BTreeMap::new();
    let present = members.iter().filter(|m| !m.episode.is_over() && m.episode.routed_at_us != 0);
    for member in present.copied() {
        let labels = labels.entry(member.incident()).or_insert_with(|| group_labels(route, member));
        if member.row.group == 0 {
            since_us.entry(&member.episode.slo).or_insert(member.episode.routed_at_us);
        }
        if !member.is_waiting() {
            continue;
        }
        match told.covering(member) {
            Some(by) => steps.push((member.row.key(), Step::Cover(Box::new(by.row.clone())))),
            None => {
                let apart = is_pager && member.is_urgent();
                messages.entry((labels.clone(), apart)).or_default().push(member);
            }
        }
    }
    for ((labels, _), waiting) in messages {
        let is_due = waiting.iter().any(|m| {
            let wait_us = if m.row.escalated_after_us == 0 { route.group_wait_us } else { 0 };
            let since_us = since_us.get(m.episode.slo.as_str()).unwrap_or(&m.episode.routed_at_us);
            timers.has_passed(*since_us, wait_us)
        });
        if is_due {
            steps.extend(send(&told, &waiting, &labels));
        }
    }
    steps
}

/// Sends each alert in the group that takes it, and the others together in a new one.
fn send<'a>(told: &Told<'a>, waiting: &[Member<'a>], labels: &Labels) -> Vec<(Key, Step)> {
    let mut founder = None;
    let step = |member: &Member<'a>| {
        let step = match told.taking(*member, labels).map(|group| group.sample.row) {
            Some(row) => Step::Send {
                group: row.group,
                labels: row.group_labels.clone(),
                cluster_id: Some(row.group_cluster_id.clone()),
                key_episode: row.key_episode.clone(),
            },
            None => {
                let founder = *founder.get_or_insert(member.episode);
                let has_route = member.row.route != BY_OUTAGE;
                Step::Send {
                    group: founder.number,
                    labels: if has_route { labels.clone() } else { Labels::new() },
                    cluster_id: None,
                    key_episode: if has_route { String::new() } else { founder.id.clone() },
                }
            }
        };
        (member.row.key(), step)
    };
    waiting.iter().map(step).collect()
}
