//! Groups: a route with `groupBy` sends one message for the incidents that share some labels. A
//! pager gets one key for an outage even without it.
//!
//! The outbox keeps one row for each alert. This module decides when the rows become due, and the
//! leader sends the due rows of one group as one message. `messages.rs` plans the new alerts. A
//! resolve waits until its failure is over.

mod member;
mod messages;

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::key;
use probity_proto::v1::*;

use super::timers::{has_recovered, next_look_us};
use crate::alerting::outbox;
use crate::alerting::pages::timers::Timers;
use crate::alerting::routes::{self, Audience, BY_INCIDENT, BY_OUTAGE, TimedRoute};
use crate::alerting::stage::Transition;
use crate::state::State;
use crate::table::{Key, Record};
use member::{Member, Step};

/// Updates the grouped notifications of a namespace.
pub(super) fn update(state: &mut State, namespace: &str, all: &[TimedRoute], timers: &mut Timers) {
    let mut by_route: BTreeMap<(&str, &str), Vec<Member<'_>>> = BTreeMap::new();
    for row in state.outbox.prefix(&key::prefix(&[namespace])).filter(|r| !r.route.is_empty()) {
        if let Some(episode) = state.episodes.get(&row.episode) {
            by_route.entry((&row.route, &row.receiver)).or_default().push(Member { row, episode });
        }
    }
    let by_outage = RouteSpec { group_by: vec![BY_INCIDENT.to_owned()], ..RouteSpec::default() };
    let mut steps = Vec::new();
    for ((name, receiver), mut members) in by_route {
        members.sort_unstable_by_key(|member| member.episode.number);
        let is_pager = routes::audience(state, namespace, receiver) == Some(Audience::Pager);
        if is_pager {
            plan_pager_resolves(&members, &mut steps);
        } else {
            plan_reader_resolves(state, &members, timers, &mut steps);
        }
        let route = match name {
            BY_OUTAGE => Some(&by_outage),
            name => all.iter().find(|route| route.name == name).map(|route| &route.spec),
        };
        match route.filter(|route| routes::groups_for(state, namespace, route, receiver)) {
            Some(route) => steps.extend(messages::plan(state, &members, route, is_pager, timers)),
            None => {
                let waiting = members.iter().filter(|member| member.is_waiting());
                steps.extend(waiting.map(|member| (member.row.key(), Step::SendAlone)));
            }
        }
    }
    for (key, step) in steps {
        take(state, &key, step);
    }
}

/// A group has only one key at a pager, so a resolve waits for all of it. The key of a replaced
/// alert stays open until its successor is sent.
fn plan_pager_resolves(members: &[Member<'_>], steps: &mut Vec<(Key, Step)>) {
    let waiting: BTreeSet<_> =
        members.iter().filter(|m| m.is_waiting()).map(|m| &m.episode.slo).collect();
    let hands_over =
        |m: &Member<'_>| m.episode.ending() == Ending::Replaced && waiting.contains(&m.episode.slo);
    let open: BTreeSet<u64> =
        members.iter().filter(|m| m.is_open() || hands_over(m)).map(|m| m.row.group).collect();
    let owed = members.iter().filter(|member| member.owes_resolve());
    steps.extend(owed.filter_map(|member| member.resolve(open.contains(&member.row.group))));
}

/// A resolve waits while its subject has an open alert. It also waits for the alerts of its group
/// and incident that have recovered, so that one message ends them all.
fn plan_reader_resolves(
    state: &State,
    members: &[Member<'_>],
    timers: &mut Timers,
    steps: &mut Vec<(Key, Step)>,
) {
    if !members.iter().any(|member| member.owes_resolve()) {
        return;
    }
    timers.has_passed(next_look_us(timers.now), 0);
    let open = || members.iter().filter(|member| member.is_open());
    let subjects: BTreeSet<_> = open().flat_map(|member| member.tells_of(state)).collect();
    let ending = open().filter(|m| m.episode.calming || has_recovered(state, m.episode));
    let ending: BTreeSet<_> = ending.map(|m| (m.row.group, m.incident())).collect();
    for member in members.iter().filter(|member| member.owes_resolve()) {
        let waits = subjects.contains(&member.subject(state))
            || ending.contains(&(member.row.group, member.incident()));
        steps.extend(member.resolve(waits));
    }
}

fn take(state: &mut State, key: &str, step: Step) {
    let own_id = state.meta().cluster_id.clone();
    let Some(row) = state.outbox.get_mut(key) else { return };
    match step {
        Step::Send { group, labels, cluster_id, key_episode } => {
            row.group = group;
            row.group_labels = labels;
            row.group_cluster_id = cluster_id.unwrap_or(own_id);
            row.key_episode = key_episode;
            outbox::release(state, key);
        }
        Step::SendAlone => {
            row.route.clear();
            outbox::release(state, key);
        }
        Step::Cover(by) => outbox::cover(state, key, by),
        Step::DelayResolve => outbox::advance(state, key, Transition::Hold),
        Step::SendResolve => outbox::advance(state, key, Transition::ReleaseResolve),
    }
}
