//! Says when the fault may be on Probity's side. A prober can tell that its own link is gone, but
//! not that the line behind its router is.

use std::collections::BTreeSet;

use probity_proto::v1::*;
use probity_proto::{key, zone};

use super::fact::{Fact, FactKind};
use super::zones;
use crate::alerting::alerts::failure::{HasFailure, TOGETHER_US};
use crate::alerting::outages::subjects;
use crate::alerting::{AlertSource, HasSource};
use crate::checks::{self, assign};
use crate::slo;
use crate::state::State;
use crate::state::hosts::is_one_host;
use crate::table::{pair_key, pair_prefix};

/// With fewer targets, a common failure says little.
const TARGETS_MIN: usize = 3;
/// Each alert examines this many checks of its host or zone.
const SAMPLED_MAX: usize = 100;

/// Whether a check got no answer at all.
fn is_unanswered(state: &State, check: &CheckRecord) -> bool {
    let mut voters = state.voters.prefix(&pair_prefix(&check.check));
    voters.any(|voter| voter.last_reason().is_no_response())
}

/// A line for the alert of a failure, if most targets of one host have stopped answering with it.
/// The others can be on its own side of the uplink.
pub(super) fn hint(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    let own = subjects::checks_of(state, &episode.namespace, episode.source());
    if !own.first().is_some_and(|check| is_unanswered(state, check)) {
        return None;
    }
    if !is_one_host(state) {
        return zone_hint(state, episode);
    }
    let (failing, others): (Vec<_>, Vec<_>) = sample(state).partition(|check| {
        check.verdict() == Verdict::Down
            && (check.failing_since_us - episode.onset()).abs() <= TOGETHER_US
            && is_unanswered(state, check)
    });
    line(state, failing.len(), others.len(), "be")
}

fn sample(state: &State) -> impl Iterator<Item = &CheckRecord> {
    state.checks.sample(SAMPLED_MAX).filter(|check| checks::push_spec(check).is_none())
}

/// A line for the alert about one zone, if most targets have stopped responding there.
fn zone_hint(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    let observed = episode.evidence.as_ref()?.observed.as_ref()?;
    let [name] = observed.failing_zones.as_slice() else { return None };
    let probers = state.probers.iter().filter(|prober| zone::of(prober) == name);
    let assigned = probers.flat_map(|prober| assign::of_prober(state, &prober.name));
    let sample = assigned.take(SAMPLED_MAX).filter(|a| a.until_us == 0);
    let voters = sample.filter_map(|a| state.voters.get(&pair_key(&a.check, &a.prober)));
    let (failing, others): (Vec<_>, Vec<_>) =
        voters.partition(|voter| voter.last_reason().is_no_response());
    let targets = BTreeSet::from_iter(failing.iter().map(|voter| &voter.check)).len();
    if targets < TARGETS_MIN || failing.len() < others.len() {
        return None;
    }
    let name = zones::name(name);
    let text = format!("most targets do not respond from {name}; its network may be the cause");
    Some(FactKind::Meanwhile.with(text))
}

/// The same line for a failure that is over, because a receiver behind the uplink gets its message
/// only then.
pub fn past_uplink_hint(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    if unanswered_target(episode).is_none() || !is_one_host(state) {
        return None;
    }
    let episodes = sample(state).flat_map(|check| {
        let CheckRecord { namespace, probe, target_key, .. } = check;
        let own = AlertSource::Probe { probe, target: target_key }.to_string();
        let slos = slo::of_probe(state, namespace, probe).map(|(slo, _)| slo.name.clone());
        let sources = slos.chain([own]);
        sources.flat_map(move |source| state.episodes.prefix(&key::prefix(&[namespace, &source])))
    });
    let together = episodes.filter(|other| (other.onset() - episode.onset()).abs() <= TOGETHER_US);
    let failed = BTreeSet::from_iter(together.filter_map(unanswered_target)).len();
    line(state, failed, sample(state).count().saturating_sub(failed), "have been")
}

fn unanswered_target(episode: &EpisodeRecord) -> Option<&str> {
    let observed = episode.evidence.as_ref()?.observed.as_ref()?;
    observed.reasons().next()?.is_no_response().then_some(&observed.target)
}

fn line(state: &State, failing: usize, others: usize, verb: &str) -> Option<Fact> {
    if failing < TARGETS_MIN || failing < others {
        return None;
    }
    let which = if others == 0 && state.checks.len() <= SAMPLED_MAX { "all" } else { "most" };
    let text =
        format!("{which} targets stopped responding together, so it may {verb} Probity's uplink");
    Some(FactKind::Meanwhile.with(text))
}
