//! Decides when people learn that an alert has ended: when its outages are over.
//!
//! A pager has one key for a whole page, so its resolve waits for all outages of that page. A chat
//! gets a message for those that are over, together with the ones that are about to be. An outage
//! that was over before a chat could get it is reported once, as over.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;

use super::lines::{Channel, Line, PageKey, Step};
use super::messages::group_labels;
use crate::alerting::alerts::definitions;
use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::muting::holds;
use crate::alerting::outages::{ending, subjects};
use crate::alerting::outbox::stage::Stage;
use crate::alerting::recipients::routes::{self, Audience};
use crate::state::State;
use crate::table::{Key, Record};

/// Returns the steps for the rows of a channel whose alerts have ended.
pub(super) fn plan(state: &State, channel: &Channel<'_>) -> Vec<(Key, Step)> {
    let lines = || channel.lines.iter().copied();
    let mut steps = plan_unsent(state, channel);
    if !lines().any(|line| line.stage().owes_resolve()) {
        return steps;
    }
    let holds_back = |line: &Line<'_>| {
        line.is_open() && (channel.is_pager || is_about_to_end(state, line.episode))
    };
    // A chat's group can have several incidents, which end by themselves.
    let page =
        |line: Line<'_>| (line.row.group, if channel.is_pager { 0 } else { line.incident() });
    let mut open: BTreeSet<_> = lines().filter(holds_back).map(page).collect();
    let newest: BTreeMap<_, _> = lines().map(|l| ((&l.episode.slo, &l.episode.rule), l)).collect();
    // The line of the episode that has replaced this one.
    let successor = |line: Line<'_>| {
        let newest = newest.get(&(&line.episode.slo, &line.episode.rule)).copied();
        let is_replaced = line.episode.ending() == Ending::Replaced;
        newest.filter(|new| is_replaced && new.episode.number > line.episode.number)
    };
    // No delivery follows a dropped row, so nothing would plan the resolve again.
    let dropped = dropped_rows(&steps);
    let hands_over = |line: &Line<'_>| {
        successor(*line).is_some_and(|new| {
            !new.stage().has_ended()
                && new.row.delivered_revision == 0
                && !dropped.contains(&new.row.key())
        })
    };
    open.extend(lines().filter(|line| line.stage().owes_resolve()).filter(hands_over).map(page));
    for line in lines().filter(|line| line.stage().owes_resolve()) {
        let waits = line.episode.awaits_outage_end() || open.contains(&page(line));
        let latest = newest.get(&(&line.episode.slo, &line.episode.rule));
        let step = match line.stage() {
            _ if latest.is_some_and(|new| resolves_for(state, *new, line)) => Step::Drop,
            _ if !channel.is_pager && successor(line).is_some_and(|l| l.row.offered) => Step::Drop,
            Stage::Resolving if waits => Step::DelayResolve,
            Stage::ResolveWaits if !waits => Step::SendResolve,
            _ => continue,
        };
        steps.push((line.row.key(), step));
    }
    steps
}

/// Whether a chat has got the same outage again under a later key, whose resolve is enough.
fn resolves_for(state: &State, new: Line<'_>, old: Line<'_>) -> bool {
    old.episode.awaits_outage_end()
        && new.row.group > old.row.group
        && new.row.delivered_revision != 0
        && !new.row.covered
        && new.is_open()
        && subjects::burn(old.episode).is_none()
        && routes::audience(state, &old.episode.namespace, &old.row.receiver)
            == Some(Audience::Readers)
}

/// The rows that these steps end without a message.
fn dropped_rows(steps: &[(Key, Step)]) -> BTreeSet<Key> {
    let dropped = steps.iter().filter(|(_, step)| matches!(step, Step::Drop));
    dropped.map(|(key, _)| key.clone()).collect()
}

/// Whether the outages of an episode recover, and have the shortest recovery period or little of
/// it left.
fn is_about_to_end(state: &State, episode: &EpisodeRecord) -> bool {
    let ends_soon = |outage: &OutageRecord| {
        outage.relapses == 0
            || ending::recovery_left_us(state, outage).is_some_and(|left_us| left_us <= MINUTE_US)
    };
    let mut outages = subjects::outages_of(state, episode);
    outages.all(|outage| outage.state() == OutageState::Recovering && ends_soon(outage))
}

/// Ends the rows whose outages were over before their first message.
fn plan_unsent(state: &State, channel: &Channel<'_>) -> Vec<(Key, Step)> {
    let is_unsent = |line: &&Line<'_>| line.stage() == Stage::Waiting && line.episode.is_over();
    let mut steps = Vec::new();
    if !channel.lines.iter().any(|line| is_unsent(&line)) {
        return steps;
    }
    let subject = |line: &Line<'_>| {
        let name = definitions::probe_of(state, line.episode).unwrap_or(&line.episode.slo);
        (line.incident(), name.to_owned())
    };
    let is_notified = |line: &&Line<'_>| line.row.offered || !line.episode.is_over();
    let mut notified: BTreeSet<_> = channel.lines.iter().filter(is_notified).map(subject).collect();
    let mut keys: BTreeMap<u64, PageKey> = BTreeMap::new();
    for line in channel.lines.iter().rev().filter(is_unsent) {
        let episode = line.episode;
        let is_muted = episode.routed_at_us == 0 || !holds::of_episode(state, episode).is_empty();
        let is_reported = !channel.is_pager
            && !is_muted
            && !episode.is_echo
            && episode.outage.is_some()
            && episode.ending() == Ending::Recovered
            && notified.insert(subject(line));
        let step = if is_reported {
            let new = || PageKey::new(state, *line, &group_labels(channel, *line));
            Step::SendAsOver(keys.entry(line.incident()).or_insert_with(new).clone())
        } else {
            Step::Drop
        };
        steps.push((line.row.key(), step));
    }
    steps
}
