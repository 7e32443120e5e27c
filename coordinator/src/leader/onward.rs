//! Tells drills and game days where an Alertmanager passes an alert on. They store their questions
//! in the state, and the leader commits an answer to each.

use std::collections::BTreeMap;
use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::alerting::forwarding;
use probity_core::bounds::NAME_BYTES_MAX;
use probity_core::{State, resource_key};
use probity_error::Error;
use probity_proto::ResourceKind;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::command::Op;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use tokio::task::{AbortHandle, JoinSet};
use tokio_util::sync::CancellationToken;

use super::alertmanager_routes;
use crate::notify::endpoints::{Endpoint, Endpoints};
use crate::notify::receivers::alertmanager_labels;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Maximum number of questions that are worked on at once.
const AT_ONCE_MAX: usize = 32;

pub(crate) async fn run(node: Node, endpoints: Endpoints, stop: CancellationToken) {
    let mut tasks = JoinSet::new();
    let mut busy: BTreeMap<u64, AbortHandle> = BTreeMap::new();
    while stop.run_until_cancelled(probity_server::beat::wait(LOOK_EVERY)).await.is_some() {
        while tasks.try_join_next().is_some() {}
        busy.retain(|_, task| !task.is_finished());
        if !node.leadership.borrow().leading {
            continue;
        }
        for (question, receiver) in node.query(open).await.unwrap_or_default() {
            busy.entry(question.id).or_insert_with(|| {
                tasks.spawn(answer(node.clone(), endpoints.clone(), question, receiver))
            });
        }
    }
}

fn open(state: &State, _: &Live<'_>) -> Vec<(OnwardQuestion, Receiver)> {
    let with_receiver = |question: &OnwardQuestion| {
        let key =
            resource_key(ResourceKind::Receiver.name(), &question.namespace, &question.receiver);
        let Some(Spec::Receiver(spec)) = &state.resources.get(&key)?.spec else { return None };
        let receiver = spec.receiver.clone().filter(|r| matches!(r, Receiver::Alertmanager(_)))?;
        Some((question.clone(), receiver))
    };
    forwarding::open(state).filter_map(with_receiver).take(AT_ONCE_MAX).collect()
}

async fn answer(node: Node, endpoints: Endpoints, question: OnwardQuestion, receiver: Receiver) {
    let hidden = Redactor::default();
    let id = question.id;
    let found = find(&endpoints, question, &receiver, &hidden).await;
    let mut route = found
        .unwrap_or_else(|error| OnwardRoute { error: error.to_string(), ..OnwardRoute::default() });
    for text in [&mut route.receivers, &mut route.error] {
        *text = shorten(&printable(&hidden.text(text.clone())), NAME_BYTES_MAX);
    }
    // If this is not committed, the question is still open, and is answered again.
    let _ = node
        .propose(Node::command(Op::OnwardAnswer(OnwardAnswer { id, route: Some(route) })))
        .await;
}

/// Asks the replicas in turn, until one answers.
async fn find(
    endpoints: &Endpoints,
    question: OnwardQuestion,
    receiver: &Receiver,
    hidden: &Redactor,
) -> Result<OnwardRoute, Error> {
    let OnwardQuestion { namespace, labels, inherited_labels, .. } = question;
    let alert = EpisodeRecord { labels, inherited_labels, ..EpisodeRecord::default() };
    let mut found = Err("the receiver has no URL".into());
    for replica in endpoints.resolve(&namespace, receiver, hidden).await? {
        if let Endpoint::Http(replica) = replica
            && found.is_err()
        {
            let labels = alertmanager_labels(&alert);
            found = alertmanager_routes::read(&replica, move |routes| routes.route(&labels)).await;
        }
    }
    found
}
