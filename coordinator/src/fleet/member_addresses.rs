//! Tells a prober where the members are, so that it survives the loss of the one that it knows.

use std::time::Duration;

use probity_coordinator_node::Node;
use probity_proto::v1::coordinator_message::Message;
use probity_proto::v1::{CoordinatorMessage, MemberAddresses};
use tokio::sync::mpsc;
use tonic::Status;

/// A prober learns of a new member within this time.
const INTERVAL: Duration = Duration::from_secs(2);

/// Sends the addresses now and after each change, until the stream or the node ends.
pub(super) async fn tell(
    node: &Node,
    stream: &mpsc::Sender<Result<CoordinatorMessage, Status>>,
) -> Result<(), Status> {
    let mut sent = MemberAddresses::default();
    loop {
        let members = node.query(|state, _| MemberAddresses {
            grpc: state.members.iter().map(|member| member.address.clone()).collect(),
            web: state.members.iter().map(|member| member.http_address.clone()).collect(),
        });
        let members = members.await.map_err(|error| Status::unavailable(error.to_string()))?;
        if members != sent {
            sent = members.clone();
            let message = CoordinatorMessage { message: Some(Message::Members(members)) };
            if stream.send(Ok(message)).await.is_err() {
                return Ok(());
            }
        }
        probity_server::beat::wait(INTERVAL).await;
    }
}
