//! Reads one episode for its web page, to which the notifications link.

use probity_api::{Annotation, Episode, Hold, Object};
use probity_core::alerting::incidents::of_episode;
use probity_core::{State, path_key};
use probity_proto::v1::EpisodeRecord;

use super::error::{ViewError, not_found};
use super::scope::Scope;
use super::{alerts, incident_timeline, incidents, items};
use crate::node::{Live, Node, ProposeError};

/// Maximum number of notes in the timeline.
const NOTES_MAX: usize = 100;

/// An episode, and the state of its notifications.
#[derive(Debug, Clone)]
pub(crate) struct Incident {
    pub(crate) episode: EpisodeRecord,
    /// The episode as the read API shows it, with the delivery state for each receiver.
    pub(crate) item: Object<Episode>,
    /// Why some receivers are not notified.
    pub(crate) held_by: Vec<Hold>,
    /// The whole incident that the episode began in.
    #[allow(dead_code)]
    pub(crate) whole: Object<probity_api::Incident>,
    /// The newest notes on the incident, at most `NOTES_MAX`, with the newest first.
    pub(crate) notes: Vec<Object<Annotation>>,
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
    let scope = scope.clone();
    let look = move |state: &State, _: &Live<'_>| find(state, &namespace, number, &scope);
    Ok(node.query(look).await?.ok_or(missing))
}

fn find(state: &State, namespace: &str, number: u64, scope: &Scope) -> Option<Incident> {
    let of_namespace = format!("{}/", path_key([namespace]));
    let episode = state.episodes.prefix(&of_namespace).find(|e| e.number == number)?.clone();
    let item = alerts::episode(state, &episode);
    let held_by = alerts::held_by(state, &episode);
    let incident = of_episode(state, &episode).within(|namespace| scope.may_read(namespace))?;
    let notes = incident_timeline::notes(state, &incident);
    let notes = notes.into_iter().rev().take(NOTES_MAX).map(items::annotation).collect();
    let whole = incidents::in_full(state, &incident);
    Some(Incident { episode, item, held_by, whole, notes })
}
