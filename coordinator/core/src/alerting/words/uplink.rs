//! Says when the fault may be on Probity's side. A prober can tell that its own link is gone, but
//! not that the line behind its router is.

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

/// Whether a check got no answer at all. A refusal or a wrong status has passed the uplink.
fn is_unanswered(state: &State, check: &CheckRecord) -> bool {
    use Reason::{
        ConnectTimeout, ConnectUnreachable, DnsError, DnsServfail, DnsTimeout, IcmpNoReply,
    };
    let silent =
        [ConnectTimeout, DnsError, DnsTimeout, IcmpNoReply, ConnectUnreachable, DnsServfail];
    let mut voters = state.voters.prefix(&pair_prefix(&check.check));
    voters.any(|voter| silent.contains(&voter.last_reason()))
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
    if failing.len() < TARGETS_MIN || failing.len() < others.len() {
        return None;
    }
    let which = if others.is_empty() { "all" } else { "most" };
    let text = format!("{which} targets stopped answering at once, so it may be Probity's uplink");
    Some(FactKind::Meanwhile.with(text))
}
