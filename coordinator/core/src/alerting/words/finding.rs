//! Says in one line what the second looks of all probers have found.

use probity_proto::finding::list;
use probity_proto::v1::{AlertEvidence, EpisodeRecord, Observed, Reason};

use super::{links, paths, zones};
use crate::alerting::conditions::findings;
use crate::checks::zones::record;
use crate::state::State;

/// The finding of an episode whose runs fail now.
pub(super) fn of(state: &State, episode: &EpisodeRecord, observed: &Observed) -> Option<String> {
    let located =
        if is_partial_loss(observed) { paths::loss_of(state, episode, observed) } else { None };
    links::complete_finding(state, episode, located.or_else(|| sentence(state, observed)))
}

/// Whether some packets still arrive, and no look has found a cause of its own.
fn is_partial_loss(observed: &Observed) -> bool {
    match findings::common(&observed.looks) {
        Some((look, _)) => look.finds_share(),
        None => observed.reasons().next().is_none_or(|reason| reason == Reason::IcmpLoss),
    }
}

/// The finding of most probers, with how many have it, and the zones from which the target works.
fn sentence(state: &State, observed: &Observed) -> Option<String> {
    let (look, probers) = findings::common(&observed.looks)?;
    let mut text = look.sentence()?;
    // The other failing zones can have another cause.
    let mut seen_in = observed.zones.clone();
    seen_in.retain(|zone| probers.iter().any(|prober| record::zone_of(state, prober) == zone));
    if (1..observed.zones.len()).contains(&seen_in.len()) {
        text = format!("From {}: {text}", zones::list(&seen_in));
    }
    let probers = probers.len();
    match observed.probers_assigned as usize {
        0 | 1 => {}
        all if all == probers => text += &format!(" All {all} probers see this."),
        all if probers == 1 => text += &format!(" 1 of {all} probers sees this."),
        all => text += &format!(" {probers} of {all} probers see this."),
    }
    if !observed.good_zones.is_empty() {
        text += &format!(" From {}, the target works.", list(&observed.good_zones));
    }
    Some(text)
}

/// Adds the looks that an episode has kept, if there are no newer ones. Each has its time.
pub(super) fn with_stored(mut observed: Observed, stored: &AlertEvidence) -> Observed {
    let kept = stored.observed.as_ref().filter(|kept| kept.target == observed.target);
    if let Some(kept) = kept.filter(|_| observed.looks.is_empty()) {
        observed.looks.clone_from(&kept.looks);
    }
    observed
}
