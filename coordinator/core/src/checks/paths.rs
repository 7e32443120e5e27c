//! Keeps the network path of a check from each zone, its changes, and the origin of its loss.
//!
//! A prober decides whether its own path has changed, because only it sees each trace. So the first
//! path of another prober, or to another address, replaces the stored one without an event. The
//! paths are part of the check's record, and so follow its renames and end with it.

use probity_proto::path;
use probity_proto::times::MINUTE_US;
use probity_proto::v1::*;
use probity_proto::zone::{self, ZONES_MAX};

use super::zones::record;
use crate::state::{Rule, State, events};

/// How many changes each zone keeps. The events have older ones.
const CHANGES_KEPT: usize = 4;
/// Within this time, the probers of one zone that report the same new path have seen one change.
const SAME_CHANGE_US: i64 = 15 * MINUTE_US;
/// While the loss lasts, a prober renews its result within about 10 minutes.
const LOSS_AGE_MAX_US: i64 = 15 * MINUTE_US;

/// The zones of a check with their paths, sorted by name.
pub fn all(check: &CheckRecord) -> impl Iterator<Item = (&str, &ZonePath)> {
    let zones = check.paths.iter().flat_map(|paths| &paths.zones);
    zones.map(|(zone, known)| (zone.as_str(), known))
}

/// Where the loss from a zone begins, if a survey has shown that lately (rule R15).
pub fn present_loss<'a>(
    state: &State,
    check: &'a CheckRecord,
    zone: &str,
) -> Option<&'a LossOrigin> {
    let loss = check.paths.as_ref()?.zones.get(zone)?.loss.as_ref()?;
    Some(loss).filter(|loss| state.now() - loss.at_us <= LOSS_AGE_MAX_US)
}

fn is_watched(check: &CheckRecord) -> bool {
    check.spec.as_ref().and_then(CheckSpec::watched_ping).is_some()
}

/// What an edited check keeps. Its packets may go elsewhere now, so only the changes stay true.
pub(crate) fn inherit(new: &CheckRecord, old: &CheckRecord) -> Option<Box<CheckPaths>> {
    let mut paths = old.paths.clone().filter(|_| is_watched(new))?;
    if new.spec != old.spec {
        for known in paths.zones.values_mut() {
            known.path = None;
            known.loss = None;
        }
    }
    Some(paths)
}

/// Stores what a row reports about the path. An invalid report is ignored, and its runs count.
pub(crate) fn keep(state: &mut State, a: &AssignmentRecord, row: &ReportRow) {
    let Some(report) = row.path.as_deref() else { return };
    if !state.follows(Rule::Paths) || !report.is_valid(state.now() + MINUTE_US) {
        return;
    }
    let zone = record::zone_of(state, &a.prober).to_owned();
    let is_current = |check: &&mut CheckRecord| is_watched(check) && a.until_us == 0;
    let Some(check) = state.checks.get_mut(&a.check).filter(is_current) else { return };
    let known = entry(check.paths.get_or_insert_default(), &zone);
    let change = update(known, report, &a.prober);
    let Some((before, after)) = change.and_then(PathChange::paths) else { return };
    let message = format!(
        "{}: the path from {} has changed to {}; before: {}",
        check.check,
        zone::shown(&zone),
        path::text(&after.addresses()),
        path::text(&before.addresses())
    );
    let namespace = check.namespace.clone();
    let subject = format!("Probe/{}", check.probe);
    events::record(state, "path", &namespace, &subject, message);
}

/// Finds or adds a zone. An additional zone replaces the one with the oldest trace.
fn entry<'a>(paths: &'a mut CheckPaths, zone: &str) -> &'a mut ZonePath {
    if !paths.zones.contains_key(zone) && paths.zones.len() >= ZONES_MAX {
        let oldest = paths.zones.iter().min_by_key(|(_, known)| traced_at_us(known));
        if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
            paths.zones.remove(&oldest);
        }
    }
    paths.zones.entry(zone.to_owned()).or_default()
}

fn traced_at_us(known: &ZonePath) -> i64 {
    known.path.as_ref().map_or(0, |path| path.at_us)
}

/// Returns the report's change, if it is news. A late report does not replace a later one.
fn update<'a>(
    known: &mut ZonePath,
    report: &'a PathReport,
    prober: &str,
) -> Option<&'a PathChange> {
    if report.path.as_ref().is_some_and(|path| path.at_us >= traced_at_us(known)) {
        known.path.clone_from(&report.path);
    }
    if let Some(loss) = &report.loss
        && known.loss.as_ref().is_none_or(|stored| stored.at_us <= loss.at_us)
    {
        known.loss = loss.first_lossy.is_some().then(|| loss.clone());
    }
    let change = report.change.as_ref()?;
    let (_, after) = change.paths()?;
    let is_same = |stored: &PathChange| {
        stored.prober != prober
            && (stored.at_us() - after.at_us).abs() <= SAME_CHANGE_US
            && stored.after.as_ref().is_some_and(|path| !path.differs_from(after))
    };
    if known.changes.iter().any(is_same) {
        return None;
    }
    // The origin must name hops of the new path.
    known.loss.take_if(|loss| {
        let mut hops = loss.last_clean.iter().chain(&loss.first_lossy);
        hops.any(|hop| after.hop(hop.number) != Some(hop))
    });
    known.changes.push(PathChange { prober: prober.to_owned(), ..change.clone() });
    known.changes.sort_by_key(PathChange::at_us);
    let surplus = known.changes.len().saturating_sub(CHANGES_KEPT);
    known.changes.drain(..surplus);
    Some(change)
}
