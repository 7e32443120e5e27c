//! How command version 2 sends groups. A cluster needs this while a member runs 0.2.0.
//!
//! - A new alert waits `groupWait` for others. If it resolves meanwhile, nothing is sent.
//! - A later alert of an incident that the receiver knows is *covered*, and needs no message,
//!   unless it is the first urgent one.
//! - A resolved alert waits until the rest of its incident has recovered. That message also covers
//!   the resolves of the covered alerts, which can come hours later. If such an alert then
//!   fails again for a minute, it gets a message of its own.
//! - At a pager, a resolved alert waits for the whole group, which has only one key there.

use std::collections::BTreeMap;

use probity_proto::v1::*;

use super::member::{Member, Step, group_labels};
use crate::alerting::incidents;
use crate::alerting::labels::Labels;
use crate::alerting::routing::timers::{Timers, has_recovered};
use crate::state::State;
use crate::table::{Key, Record};

/// How long a relapse must last to be announced. Most fire a new alert before then.
const RELAPSE_US: i64 = 60 * 1_000_000;

/// Whether no message has named the alert.
fn is_untold(member: &Member<'_>) -> bool {
    member.row.covered && member.row.reminders == 0
}

pub(super) fn plan_reader_resolves(
    state: &State,
    members: &[Member<'_>],
    timers: &mut Timers,
    steps: &mut Vec<(Key, Step)>,
) {
    let mut by_incident: BTreeMap<u64, Vec<Member<'_>>> = BTreeMap::new();
    for member in members {
        by_incident.entry(incidents::current_number(member.episode)).or_default().push(*member);
    }
    steps.extend(by_incident.values().filter_map(|members| plan_relapse(state, members, timers)));
    for members in by_incident.values().filter(|all| all.iter().any(|m| m.owes_resolve())) {
        let live = || members.iter().filter(|member| member.is_live());
        let goes_on = live().any(|member| !has_recovered(state, member.episode));
        if goes_on {
            timers.look_again();
        }
        let told = members.iter().filter(|m| m.row.resolved && m.row.offered && !m.owes_resolve());
        let told = told.max_by_key(|member| member.row.delivered_at_us);
        for member in members.iter().filter(|member| member.owes_resolve()) {
            // The readers know of the end, unless runs have failed since that message.
            let last_bad_us = member.episode.outage.map_or(i64::MAX, |runs| runs.last_us);
            match told.filter(|told| is_untold(member) && last_bad_us < told.row.delivered_at_us) {
                Some(told) => {
                    steps.push((member.row.key(), Step::Cover(Box::new(told.row.clone()))));
                }
                None => steps.extend(member.resolve(goes_on)),
            }
        }
    }
}

/// Announces that an incident fails again, if the newest message about it was a resolve.
fn plan_relapse(state: &State, members: &[Member<'_>], timers: &mut Timers) -> Option<(Key, Step)> {
    let newest = members.iter().max_by_key(|member| member.row.delivered_at_us)?.row;
    let is_due = |m: &Member<'_>| m.is_live() && m.row.delivered_revision != m.row.revision;
    let is_resolve = newest.resolved && newest.delivered_revision == newest.revision;
    if !is_resolve || members.iter().any(is_due) {
        return None;
    }
    let mut live = members.iter().filter(|m| m.is_live() && !m.episode.held).peekable();
    live.peek()?;
    timers.look_again();
    let untold_us = |runs: BadRuns| runs.last_us - runs.first_us.max(newest.delivered_at_us);
    let failing = live.filter(|member| {
        member.episode.outage.map_or(0, untold_us) >= RELAPSE_US
            && !has_recovered(state, member.episode)
    });
    Some((failing.min_by_key(|member| !member.is_urgent())?.row.key(), Step::SendAgain))
}

pub(super) fn plan_messages(
    members: &[Member<'_>],
    route: &RouteSpec,
    timers: &mut Timers,
    steps: &mut Vec<(Key, Step)>,
) {
    // For each incident: the live alert that tells the receiver most.
    let mut told: BTreeMap<u64, Member<'_>> = BTreeMap::new();
    // The groups that take further incidents, by labels and urgency. A group that is acknowledged,
    // or that could wait, would not page for a new urgent alert.
    let mut unhandled: BTreeMap<(&Labels, bool), u64> = BTreeMap::new();
    for member in members.iter().copied().filter(|member| member.is_live()) {
        let weight = |m: Member<'_>| (m.row.delivered_revision != 0, m.is_urgent());
        let best = told.entry(member.incident()).or_insert(member);
        if weight(member) > weight(*best) {
            *best = member;
        }
        if member.episode.acknowledgement.is_none() {
            unhandled.insert((&member.row.group_labels, member.is_urgent()), member.row.group);
        }
    }
    // All alerts of an incident go where its first one went, whatever their own labels are.
    let mut labels: BTreeMap<u64, Labels> = BTreeMap::new();
    let mut messages: BTreeMap<Labels, Vec<Member<'_>>> = BTreeMap::new();
    for member in members.iter().copied().filter(|member| member.is_waiting()) {
        let earlier = told.get(&member.incident());
        if let Some(earlier) = earlier.filter(|earlier| earlier.row.delivered_revision != 0)
            && (earlier.is_urgent() || !member.is_urgent())
        {
            steps.push((member.row.key(), Step::Cover(Box::new(earlier.row.clone()))));
            continue;
        }
        let labels = labels.entry(member.incident()).or_insert_with(|| {
            earlier.map_or_else(|| group_labels(route, member), |e| e.row.group_labels.clone())
        });
        messages.entry(labels.clone()).or_default().push(member);
    }
    let clusters: BTreeMap<u64, &String> =
        members.iter().map(|member| (member.row.group, &member.row.group_cluster_id)).collect();
    for (labels, waiting) in messages {
        let is_due = waiting.iter().any(|m| {
            let wait_us = if m.row.escalated_after_us == 0 { route.group_wait_us } else { 0 };
            timers.has_passed(m.episode.routed_at_us, wait_us)
        });
        let is_urgent = waiting.iter().any(|member| member.is_urgent());
        let mut shared = unhandled.get(&(&labels, is_urgent)).copied();
        for member in waiting.into_iter().filter(|_| is_due) {
            let group = match told.get(&member.incident()) {
                Some(earlier) if earlier.is_urgent() || !member.is_urgent() => earlier.row.group,
                Some(_) | None => *shared.get_or_insert(member.episode.number),
            };
            let cluster_id = clusters.get(&group).map(|id| (*id).clone());
            steps.push((
                member.row.key(),
                Step::Send {
                    group,
                    labels: labels.clone(),
                    cluster_id,
                    key_episode: String::new(),
                },
            ));
        }
    }
}
