//! Says when the fault may be on Probity's side. A prober can tell that its own link is gone, but
//! not that the line behind its router is.

use std::collections::BTreeSet;

use probity_proto::v1::*;

use super::fact::{Fact, FactKind};
use crate::alerting::HasSource;
use crate::alerting::alerts::failure::{HasFailure, TOGETHER_US};
use crate::alerting::outages::subjects;
use crate::checks;
use crate::state::State;
use crate::state::hosts::is_one_host;
use crate::table::pair_prefix;

/// With fewer targets, a common failure says little.
const TARGETS_MIN: usize = 3;
/// One host runs no more checks than this.
const EXAMINED_MAX: usize = 10_000;

/// A refusal or a wrong status has passed the uplink, and these have not.
const SILENCES: [Reason; 6] = [
    Reason::ConnectTimeout,
    Reason::ConnectUnreachable,
    Reason::DnsError,
    Reason::DnsServfail,
    Reason::DnsTimeout,
    Reason::IcmpNoReply,
];

/// Whether a check got no answer at all.
fn is_unanswered(state: &State, check: &CheckRecord) -> bool {
    let mut voters = state.voters.prefix(&pair_prefix(&check.check));
    voters.any(|voter| SILENCES.contains(&voter.last_reason()))
}

/// A line for the alert of a failure, if most targets of one host have stopped answering with it.
/// The others can be on its own side of the uplink.
pub(super) fn hint(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    let own = subjects::checks_of(state, &episode.namespace, episode.source());
    if !own.first().is_some_and(|check| is_unanswered(state, check)) || !is_one_host(state) {
        return None;
    }
    let probed = state.checks.iter().filter(|check| checks::push_spec(check).is_none());
    let (failing, others): (Vec<_>, Vec<_>) = probed.take(EXAMINED_MAX).partition(|check| {
        check.verdict() == Verdict::Down
            && (check.failing_since_us - episode.onset()).abs() <= TOGETHER_US
            && is_unanswered(state, check)
    });
    line(failing.len(), others.len(), "be")
}

/// The same line for a failure that is over, because a receiver behind the uplink gets its message
/// only then. This reads all episodes, so lists leave it out.
pub fn past_uplink_hint(state: &State, episode: &EpisodeRecord) -> Option<Fact> {
    if unanswered_target(episode).is_none() || !is_one_host(state) {
        return None;
    }
    let probed = state.checks.iter().filter(|check| checks::push_spec(check).is_none());
    let together = state
        .episodes
        .iter()
        .filter(|other| (other.onset() - episode.onset()).abs() <= TOGETHER_US);
    let failed = BTreeSet::from_iter(together.filter_map(unanswered_target)).len();
    line(failed, probed.take(EXAMINED_MAX).count().saturating_sub(failed), "have been")
}

fn unanswered_target(episode: &EpisodeRecord) -> Option<&str> {
    let observed = episode.evidence.as_ref()?.observed.as_ref()?;
    SILENCES.contains(&observed.reasons().next()?).then_some(&observed.target)
}

fn line(failing: usize, others: usize, verb: &str) -> Option<Fact> {
    if failing < TARGETS_MIN || failing < others {
        return None;
    }
    let which = if others == 0 { "all" } else { "most" };
    let text =
        format!("{which} targets stopped answering at once, so it may {verb} Probity's uplink");
    Some(FactKind::Meanwhile.with(text))
}
