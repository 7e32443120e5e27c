//! Commits an action that a person took on an alert in a receiver, such as an acknowledgement in
//! PagerDuty. The receiver reports the action by webhook. The coordinator that received the webhook
//! has already verified the request.

use probity_coordinator_node::{Node, ProposeError};
use probity_proto::v1::Command;
use probity_proto::v1::command::Op;
use probity_rpc::v1::ForwardReceiverEventRequest;

pub(crate) async fn commit(
    node: &Node,
    request: ForwardReceiverEventRequest,
) -> Result<(), ProposeError> {
    let ForwardReceiverEventRequest { event, actor, origin } = request;
    let event = event.unwrap_or_default();
    let credential = format!("webhook of Receiver/{}", event.receiver);
    let op = Some(Op::ReceiverEvent(event));
    node.propose(Command { actor, origin, credential, op, ..Command::default() }).await.map(drop)
}
