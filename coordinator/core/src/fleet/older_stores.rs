//! Placement as in 0.4.0: a fixed number of probers, spread over the values of one label.
//! It serves the end of an older log, whose rows name the assignments that it has made.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use probity_proto::v1::*;

use crate::ranking::{self, Candidate, Presence};

/// Chooses among the probers that are ready, or else among those that have just come back. As a
/// last resort, silent probers keep the check.
pub(super) fn choose<'a>(
    fleet: &'a [Candidate],
    check: &CheckRecord,
    holders: &[&str],
) -> Vec<&'a Candidate> {
    let placement = check.placement.clone().unwrap_or_default();
    let group = |prober: &Candidate| match prober.presence {
        Presence::Ready | Presence::Kept => 0,
        Presence::Waiting => 1,
        Presence::Awaited | Presence::Silent => 2,
    };
    let mut all: Vec<&Candidate> = fleet.iter().filter(|prober| prober.fits(&placement)).collect();
    all.retain(|prober| prober.presence.is_connected() || holders.contains(&prober.name.as_str()));
    let best = all.iter().map(|prober| group(prober)).min();
    all.retain(|prober| Some(group(prober)) == best);

    let hash = ranking::hash(&check.check);
    all.sort_unstable_by_key(|prober| (Reverse(prober.score(hash)), &prober.name));
    let mut seen: BTreeMap<&str, usize> = BTreeMap::new();
    let mut in_turn = Vec::new();
    for prober in all {
        let better = seen.entry(prober.label(ranking::spread_by(&placement))).or_default();
        in_turn.push((*better, prober));
        *better += 1;
    }
    in_turn.sort_by_key(|(better, _)| *better);
    in_turn.into_iter().take(ranking::prober_count(&placement)).map(|(_, prober)| prober).collect()
}
