//! Connects to the receivers from time to time, so that a wrong address or a broken TLS setting is
//! noticed before the first alert.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use probity_coordinator_node::Node;
use probity_proto::v1::receiver_spec::Receiver;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::endpoints::{Endpoints, receivers};
use super::reachability::ReceiverName;

/// How often new and changed receivers are looked for.
const ROUND_INTERVAL: Duration = Duration::from_secs(5);
/// How often a receiver is checked again.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// How many receivers are checked in one round, all at the same time.
const PER_ROUND_MAX: usize = 16;

/// The latest connection test of a receiver.
struct Checked {
    receiver: Receiver,
    at: Instant,
}

/// Checks all receivers until `stop`, and publishes those that cannot be reached.
pub(crate) async fn watch_receivers(node: Node, endpoints: Endpoints, stop: CancellationToken) {
    let mut checked: HashMap<ReceiverName, Checked> = HashMap::new();
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = probity_server::beat::wait(ROUND_INTERVAL) => {}
        }
        let Ok(receivers) = receivers(&node).await else { continue };
        let names: HashSet<&ReceiverName> = receivers.iter().map(|(name, _)| name).collect();
        checked.retain(|name, _| names.contains(name));
        let due = due(receivers, &checked, Instant::now());
        let mut checks = JoinSet::new();
        for (name, receiver) in due {
            let endpoints = endpoints.clone();
            checks.spawn(async move {
                let error = endpoints.connect(&name.0, &receiver).await.err();
                (name, Checked { receiver, at: Instant::now() }, error)
            });
        }
        let Some(results) = stop.run_until_cancelled(checks.join_all()).await else { return };
        endpoints.unreachable.send_modify(|unreachable| {
            unreachable.retain(|name, _| checked.contains_key(name));
            for (name, check, error) in results {
                match error {
                    Some(error) => unreachable.insert(name.clone(), error),
                    None => unreachable.remove(&name),
                };
                checked.insert(name, check);
            }
        });
    }
}

/// Chooses the next batch of receivers for a connection test. New and changed receivers come first.
/// The rest follow once their last test is a minute old, oldest first.
fn due(
    mut receivers: Vec<(ReceiverName, Receiver)>,
    checked: &HashMap<ReceiverName, Checked>,
    now: Instant,
) -> Vec<(ReceiverName, Receiver)> {
    let checked_at = |(name, receiver): &(ReceiverName, Receiver)| {
        checked.get(name).filter(|last| last.receiver == *receiver).map(|last| last.at)
    };
    receivers.retain(|receiver| checked_at(receiver).is_none_or(|at| now >= at + CHECK_INTERVAL));
    receivers.sort_by_cached_key(checked_at);
    receivers.truncate(PER_ROUND_MAX);
    receivers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_many_receivers_gets_its_turn() {
        let receiver =
            |n: usize| (("shop".to_owned(), n.to_string()), Receiver::Slack(Default::default()));
        let receivers: Vec<_> = (0..30 * PER_ROUND_MAX).map(receiver).collect();
        let (mut checked, start) = (HashMap::new(), Instant::now());

        for round in 0..30 {
            let at = start + ROUND_INTERVAL * round;
            for (name, receiver) in due(receivers.clone(), &checked, at) {
                checked.insert(name, Checked { receiver, at });
            }
        }

        assert_eq!(checked.len(), receivers.len());
    }
}
