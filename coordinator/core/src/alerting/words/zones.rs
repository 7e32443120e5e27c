//! Words about zones and their probers.

use std::borrow::Cow;
use std::collections::BTreeSet;

use probity_proto::text::printable;
use probity_proto::times::duration;
use probity_proto::v1::alert_evidence::{ProberSilent, Problem};
use probity_proto::v1::*;
use probity_proto::zone;

use super::fact::{Fact, FactKind};
use crate::alerting::HasSource;
use crate::alerting::conditions::evidence;
use crate::alerting::outages::subjects;
use crate::checks::zones::record;
use crate::checks::{assign, details};
use crate::history;
use crate::pair_prefix;
use crate::state::State;

/// A list names this many zones.
const NAMED_MAX: usize = 5;

pub(super) fn name(zone: &str) -> String {
    printable(zone::shown(zone)).into_owned()
}

pub(super) fn list(zones: &[String]) -> String {
    let named: Vec<String> = zones.iter().take(NAMED_MAX).map(|zone| name(zone)).collect();
    match zones.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

fn checks(count: u64) -> String {
    format!("{count} {}", if count == 1 { "check" } else { "checks" })
}

pub(super) fn not_counted(notice: &UncountedZone) -> String {
    let examples = notice.examples.iter().map(|example| match example.reason() {
        Reason::Good => format!("{} (always slow there; its failures count)", example.probe),
        reason if reason.is_inability() => {
            format!("{} (cannot run there: {})", example.probe, reason.label())
        }
        reason if notice.is_doubted => format!("{} ({})", example.probe, reason.label()),
        reason => format!("{} (never worked there: {})", example.probe, reason.label()),
    });
    let examples = Vec::from_iter(examples).join(", ");
    let lead = if notice.checks > notice.examples.len() as u64 { ", such as" } else { ":" };
    if notice.is_doubted {
        return format!(
            "zone {} may have an outage of {}{lead} {examples}; Probity has lost data, and does \
             not know which checks have worked there before",
            name(&notice.zone),
            checks(notice.checks)
        );
    }
    format!(
        "zone {} does not count for {}{lead} {examples}",
        name(&notice.zone),
        checks(notice.checks)
    )
}

/// Says what has become of the checks of a silent prober. It keeps those that cannot move.
fn takeover(state: &State, prober: &str) -> String {
    if !state.probers.iter().any(|other| other.alive) {
        return " No other prober is alive.".to_owned();
    }
    match assign::of_prober(state, prober).filter(|a| a.until_us == 0).count() {
        0 => " Other probers are alive.".to_owned(),
        kept => format!(" No other prober has taken over {kept} of its checks."),
    }
}

fn silent_zone(zone: &SilentZone) -> String {
    let mut text = format!(" Nothing is checked from zone {}.", name(&zone.name));
    if zone.moved > 0 {
        text += &format!(" Other zones have taken over {}", checks(zone.moved));
        if !zone.probes.is_empty() {
            text += &format!(", such as {}", zone.probes.join(", "));
        }
        text += ".";
    }
    text
}

pub(super) fn prober_silent(
    prober: &str,
    silent: &ProberSilent,
    now: i64,
    state: Option<&State>,
) -> String {
    if silent.reconnects > 0 {
        return format!(
            "prober {prober} has lost its connection at least {} times; check its host and network",
            silent.reconnects
        );
    }
    let mut others = state.map(|state| takeover(state, prober)).unwrap_or_default();
    if let Some(lost) = &silent.zone
        && state.is_none_or(|s| s.probers.iter().all(|p| !p.alive || zone::of(p) != lost.name))
    {
        others += &silent_zone(lost);
    }
    format!(
        "prober {prober} has been silent for {}: is its host up?{others} If it is gone for good, \
         run `probity delete prober {prober}`",
        duration((now - silent.since_us).max(0) as u64)
    )
}

/// Adds the zones that failed before or after the evidence was stored.
pub(super) fn with_all_failed<'a>(
    stored: &'a AlertEvidence,
    failed: &BTreeSet<String>,
) -> Cow<'a, AlertEvidence> {
    let mut evidence = Cow::Borrowed(stored);
    if stored.observed.as_ref().is_some_and(|o| o.working_zones.iter().any(|z| failed.contains(z)))
        && let Some(observed) = &mut evidence.to_mut().observed
    {
        let moved = observed.working_zones.extract_if(.., |zone| failed.contains(zone));
        observed.failing_zones.extend(moved);
        observed.failing_zones.sort_unstable();
    }
    evidence
}

/// The evidence of an episode as it is now, without the failing zones whose results have stopped.
/// Their votes are not a present failure.
pub(super) fn read_present(state: &State, episode: &EpisodeRecord) -> Option<AlertEvidence> {
    let mut present = evidence::present(state, episode)?;
    let Some(observed) = present.observed.as_mut().filter(|seen| seen.failing_zones.len() > 1)
    else {
        return Some(present);
    };
    let mut failing = BTreeSet::new();
    let mut lost = BTreeSet::new();
    for check in subjects::checks_of(state, &episode.namespace, episode.source()) {
        let own = history::zones_lost_while_failing(state, check);
        let own = BTreeSet::from_iter(own.iter().map(|view| view.zone));
        let voting = record::all(check).iter().filter(|zone| zone.vote() == ZoneVote::Fails);
        failing.extend(voting.map(|zone| zone.name.as_str()).filter(|zone| !own.contains(zone)));
        lost.extend(own);
    }
    let is_lost = |zone: &String| lost.contains(zone.as_str()) && !failing.contains(zone.as_str());
    if !observed.failing_zones.iter().all(is_lost) {
        observed.failing_zones.retain(|zone| !is_lost(zone));
    }
    Some(present)
}

/// Names the target, and the probers that see the problem. For a past problem, `failed` has the
/// zones that failed at any time. If the probers lack one of them, their number is outdated too.
pub(super) fn where_seen(observed: &Observed, failed: Option<&BTreeSet<String>>) -> [Fact; 2] {
    let Observed { probers_bad, probers_assigned, zones, target, .. } = observed;
    let named = failed.into_iter().flatten().filter(|zone| !zone.is_empty());
    let all = Vec::from_iter(BTreeSet::from_iter(zones.iter().chain(named).cloned()));
    let probers = format!("{probers_bad} of {probers_assigned} probers");
    let text = match zones.len() {
        0 if *probers_assigned == 1 => String::new(),
        0 => probers,
        known if known < all.len() => list(&all),
        _ => format!("{probers}, in {}", zones.join(", ")),
    };
    [FactKind::SeenFrom.with(text), FactKind::Target.with(target.clone())]
}

/// Names the failing zones whose last results stand, because they have no prober now.
pub(super) fn disconnected(
    state: &State,
    episode: &EpisodeRecord,
    shown: Option<&Observed>,
) -> Option<Fact> {
    // `read_present` leaves these zones out of what is shown.
    let voted = evidence::present(state, episode).and_then(|present| present.observed);
    let mut zones = voted.as_ref().or(shown)?.failing_zones.clone();
    zones.retain(|name| state.probers.iter().all(|p| !p.alive || zone::of(p) != name));
    if zones.is_empty() {
        return None;
    }
    let zones = list(&zones);
    Some(FactKind::Now.with(format!("no prober is connected in {zones}; its last runs failed")))
}

/// Names the zones and addresses whose certificate expires first, if others have a later one.
pub(super) fn certificate_source(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    let problem = episode.evidence.as_ref()?.problem.as_ref()?;
    let Problem::Certificate(found) = problem else { return None };
    if found.seen.as_ref().is_some_and(|seen| seen.owner() == CertificateOwner::Client) {
        return None;
    }
    let check = &subjects::checks_of(state, &episode.namespace, episode.source()).first()?.check;
    let known = &state.check_alerts.get(check)?.certificates;
    let voters = state.voters.prefix(&pair_prefix(check));
    let seen = Vec::from_iter(voters.filter_map(|voter| Some((voter, *known.get(&voter.prober)?))));
    let first_s = seen.iter().map(|(_, expires_s)| *expires_s).min()?;
    if seen.iter().all(|(_, expires_s)| *expires_s == first_s) {
        return None;
    }
    let sources = seen.iter().filter(|(_, expires_s)| *expires_s == first_s).map(|(voter, _)| {
        let zone = zone::shown(record::zone_of(state, &voter.prober));
        let run = details::of(voter)
            .rfind(|run| run.certificate_expires_s == first_s && !run.peer.is_empty());
        run.map_or(zone.to_owned(), |run| format!("{zone} at {}", run.peer))
    });
    let sources = list(&Vec::from_iter(BTreeSet::from_iter(sources)));
    Some(FactKind::SeenFrom.with(format!("{sources}; other probers get a later certificate")))
}
