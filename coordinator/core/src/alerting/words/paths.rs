//! Words for the network paths of a check: where its loss begins, and which path has changed.

use std::cmp::Reverse;

use probity_proto::times::{LocalTime, MINUTE_US};
use probity_proto::v1::*;
use probity_proto::zone;

use super::clock;
use super::fact::{Fact, FactKind};
use super::links::group_of;
use crate::alerting::outages::subjects;
use crate::alerting::{AlertSource, HasSource};
use crate::checks::zones::record;
use crate::checks::{links, paths, records_of_probe};
use crate::slo;
use crate::state::State;

/// An earlier change is not mentioned with a problem.
const BEFORE_START_US: i64 = 30 * MINUTE_US;
/// A reroute usually changes both directions of a link.
const CHANGES_SHOWN: usize = 2;

/// Says where the loss of a check's pings from a zone begins, if a recent survey has shown that.
pub fn loss_finding(state: &State, check: &CheckRecord, zone: &str) -> Option<String> {
    let loss = paths::present_loss(state, check, zone)?;
    let lossy = loss.first_lossy.as_ref()?;
    Some(match &loss.last_clean {
        _ if loss.is_exact() => format!("The loss begins at {lossy}."),
        Some(clean) => format!("The loss begins between {clean} and {lossy}."),
        None => format!("The loss begins at or before {lossy}."),
    })
}

/// The path of a check from one zone.
struct Subject<'a> {
    check: &'a CheckRecord,
    zone: &'a str,
    known: &'a ZonePath,
    /// Whether the alert names this check, and not only its mesh.
    is_own: bool,
}

impl Subject<'_> {
    /// `ams`, or `ams to lon` for another link of the alert.
    fn origin(&self) -> String {
        match links::of(self.check).filter(|_| !self.is_own) {
            Some(link) => format!("{} to {}", zone::shown(self.zone), zone::shown(&link.to)),
            None => zone::shown(self.zone).to_owned(),
        }
    }
}

/// The check of an episode, unless it has several. An SLO's probe can have thousands.
fn only_check<'a>(state: &'a State, episode: &EpisodeRecord) -> Option<&'a CheckRecord> {
    let AlertSource::Slo(name) = episode.source() else {
        return subjects::checks_of(state, &episode.namespace, episode.source()).pop();
    };
    let (_, spec) = slo::find(state, &episode.namespace, name)?;
    let mut all = records_of_probe(state, &episode.namespace, &spec.probe);
    let first = all.next()?;
    all.next().is_none().then_some(first)
}

/// The paths that an episode is about, those of its own check first. An alert about several
/// targets has none.
fn subjects_of<'a>(
    state: &'a State,
    episode: &EpisodeRecord,
    observed: Option<&Observed>,
) -> Vec<Subject<'a>> {
    let Some(own) = only_check(state, episode) else { return Vec::new() };
    let mut checks = vec![own];
    let mut zones = observed.map_or(&[][..], |observed| observed.zones.as_slice());
    if let Some(group) = group_of(episode) {
        let members = links::proven(state, own).filter(|(link, _)| group.contains(link));
        checks.extend(members.map(|(_, check)| check).filter(|check| check.check != own.check));
        zones = &[];
    }
    let mut found = Vec::new();
    for check in checks {
        for (zone, known) in paths::all(check) {
            if zones.is_empty() || zones.iter().any(|affected| affected == zone) {
                found.push(Subject { check, zone, known, is_own: check.check == own.check });
            }
        }
    }
    found
}

/// The origin of the loss on one path of an episode. Hops count from a zone, so the sentence names
/// that zone if the alert leaves it open.
pub(super) fn loss_of(state: &State, episode: &EpisodeRecord, seen: &Observed) -> Option<String> {
    let is_of_whole_zone = group_of(episode).is_some_and(|group| group.peer.is_none());
    subjects_of(state, episode, Some(seen)).into_iter().find_map(|subject| {
        let finding = loss_finding(state, subject.check, subject.zone)?;
        let subject = Subject { is_own: subject.is_own && !is_of_whole_zone, ..subject };
        if subject.is_own && record::all(subject.check).len() <= 1 {
            return Some(finding);
        }
        Some(format!("From {}: {finding}", subject.origin()))
    })
}

/// The lines about the paths that have changed around a problem that began at `start_us`.
pub(super) fn changes(
    state: &State,
    episode: &EpisodeRecord,
    observed: Option<&Observed>,
    start_us: i64,
    time_zone: LocalTime<'_>,
) -> Vec<Fact> {
    let end_us = if episode.resolved_at_us == 0 { i64::MAX } else { episode.resolved_at_us };
    let around = start_us.saturating_sub(BEFORE_START_US)..=end_us;
    let mut lines = Vec::new();
    for subject in subjects_of(state, episode, observed) {
        let changes = &subject.known.changes;
        let Some(change) = changes.iter().rfind(|change| around.contains(&change.at_us())) else {
            continue;
        };
        let Some((before, after)) = change.paths() else { continue };
        let holds = episode.resolved_at_us == 0
            && subject.known.path.as_ref().is_some_and(|path| !path.differs_from(after));
        let moment = clock::moment(state, time_zone, after.at_us);
        let added = after
            .hops
            .iter()
            .find(|hop| !before.passes(&hop.address) && before.hop(hop.number).is_some());
        let what = match added.map(PathHop::address_text) {
            Some(router) if holds => format!("has used {router} since {moment}"),
            Some(router) => format!("changed to {router} at {moment}"),
            None => {
                let [from, to] = [before, after].map(|path| path.addresses().len());
                format!("changed from {from} to {to} hops at {moment}")
            }
        };
        lines.push((Reverse(after.at_us), format!("the path from {} {what}", subject.origin())));
    }
    lines.sort();
    lines.into_iter().take(CHANGES_SHOWN).map(|(_, line)| FactKind::Changed.with(line)).collect()
}
