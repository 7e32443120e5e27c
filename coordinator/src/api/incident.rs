//! Reads one episode for its web page, to which the notifications link.

use probity_core::{State, path_key};
use probity_proto::v1::EpisodeRecord;
use serde_json::Value;

use super::error::{ViewError, not_found};
use super::handled::held_by;
use super::items;
use super::json::compact;
use super::scope::Scope;
use crate::node::{Live, Node, ProposeError};

/// Maximum number of notes in the timeline.
const NOTES_MAX: usize = 100;

/// An episode, and the state of its notifications.
#[derive(Debug, Clone)]
pub(crate) struct Incident {
    pub(crate) episode: EpisodeRecord,
    /// The episode as the read API shows it, with the delivery state for each receiver.
    pub(crate) item: Value,
    /// Why some receivers are not notified, or null.
    pub(crate) held_by: Value,
    /// The newest notes on this episode, at most `NOTES_MAX`, as a JSON array with the newest
    /// first. Each note is an annotation, in the read API's usual format.
    pub(crate) notes: Value,
}

/// Reads the episode with this number, if `scope` may see its namespace.
pub(crate) async fn incident(
    node: &Node,
    scope: &Scope,
    namespace: String,
    number: u64,
) -> Result<Result<Incident, ViewError>, ProposeError> {
    if let Err(refused) = scope.must_see(&namespace) {
        return Ok(Err(refused));
    }
    let missing = not_found(format!(
        "incident {number} of namespace {namespace} does not exist; only the newest 500 are kept"
    ));
    let look = move |state: &State, _: &Live<'_>| find(state, &namespace, number);
    Ok(node.query(look).await?.ok_or(missing))
}

fn find(state: &State, namespace: &str, number: u64) -> Option<Incident> {
    let of_namespace = format!("{}/", path_key([namespace]));
    let episode = state.episodes.prefix(&of_namespace).find(|e| e.number == number)?.clone();
    let item = compact(items::episode(state, &episode));
    let held_by = held_by(state, &episode);
    let subject = format!("Incident/{number}");
    let notes =
        state.annotations.iter().filter(|a| a.subject == subject && a.namespace == namespace);
    let notes = notes.rev().take(NOTES_MAX).map(|note| compact(items::annotation(note))).collect();
    Some(Incident { episode, item, held_by, notes })
}
