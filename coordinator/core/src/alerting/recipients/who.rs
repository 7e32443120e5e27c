//! The one function that finds the receivers of an alert.

use probity_proto::severity;
use probity_proto::v1::EpisodeRecord;

use super::routes::{self, Recipient, Recipients};
use super::urgent::UrgentReceivers;
use crate::alerting::alerts::catalog;
use crate::alerting::alerts::labels::Labels;
use crate::state::State;
use crate::state::resource_change::{After, Change};

/// The receivers of an alert with these labels, once a change is applied.
///
/// These are the receivers of the routes that match. If there are none, a page about a coordinator
/// goes to all who rely on it: the receivers that the urgent alerts of its namespace would reach.
pub(crate) fn of(after: &After<'_>, namespace: &str, labels: &Labels) -> Recipients {
    let state = after.state;
    let routed = routes::recipients(state, &routes::matching(after, namespace, labels));
    let is_own_page = labels.get("severity").is_some_and(|text| severity::is_urgent(text))
        && catalog::is_about_member(labels);
    if !routed.is_empty() || !is_own_page {
        return routed;
    }
    let urgent = UrgentReceivers::of(state).0.into_keys();
    let own = urgent.filter(|(of, _)| of == namespace);
    own.map(|(_, receiver)| (receiver, Recipient::default())).collect()
}

/// Like [`of`], for an episode. It need not be stored.
///
/// The alert about a receiver's lost pages goes to all other routed receivers, whatever their
/// routes match: the route for pages may have only the failing one.
pub(crate) fn of_episode(state: &State, episode: &EpisodeRecord) -> Recipients {
    if let Some(failing) = routes::failing_receiver(episode) {
        let others = routes::other_receivers(state, &episode.namespace, failing);
        return others.map(|name| (name.clone(), Recipient::default())).collect();
    }
    match routes::only_receiver(episode) {
        Some(receiver) => [(receiver.clone(), Recipient::default())].into(),
        None => {
            of(&After { state, change: &Change::default() }, &episode.namespace, &episode.labels)
        }
    }
}
