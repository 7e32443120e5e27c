//! Keeps the receivers of urgent alerts in memory, where they are at hand even if the disk hangs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::alerting::urgent::UrgentReceivers;
use probity_proto::v1::Resource;
use probity_server::beat;
use tokio::sync::watch;

const LOOK_EVERY: Duration = Duration::from_secs(2);
/// After a search, the task rests this many times as long. A cluster can have 100,000 probes.
const REST_FACTOR: u32 = 50;
/// The list must be current before a member pages.
const REST_MAX: Duration = Duration::from_secs(30);

pub(crate) type Urgent = watch::Receiver<Arc<UrgentReceivers>>;

/// Searches again after each change of resources. Ends with the replica.
pub(crate) async fn follow(node: Node, found: watch::Sender<Arc<UrgentReceivers>>) {
    let mut searched = None;
    while let Ok(revision) = node.query(|state, _| state.meta().resource_revision).await {
        let began = Instant::now();
        if searched != Some(revision)
            && let Ok(receivers) = search(&node).await
        {
            searched = Some(revision);
            found.send_replace(Arc::new(receivers));
            tokio::time::sleep(REST_MAX.min(began.elapsed() * REST_FACTOR)).await;
        }
        beat::wait(LOOK_EVERY).await;
    }
}

async fn search(node: &Node) -> Result<UrgentReceivers, ProposeError> {
    let add = |found: &mut UrgentReceivers, state: &State, _: &Live<'_>, resource: &Resource| {
        found.add(state, resource);
    };
    let mut found = UrgentReceivers::default();
    for kind in UrgentReceivers::KINDS {
        found = api::fold_kind(node, kind, found, add).await?;
    }
    Ok(found)
}
