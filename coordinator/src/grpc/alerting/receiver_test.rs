//! Handles `receiver test`: sends a test notification to a receiver, and returns the receiver's
//! answer. If the receiver accepts the test, earlier notifications to it that failed are retried.

use probity_coordinator_node::Node;
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::{ReceiverAnswer, ResourceKey, RetryNotifications, TestReceiver};
use probity_rpc::v1::{TestReceiverReply, TestReceiverRequest};
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::OperatorService;
use crate::members::records::mark_usable;

impl OperatorService {
    pub(crate) async fn test(
        &self,
        request: Request<TestReceiverRequest>,
    ) -> Result<TestReceiverReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        admitted.in_namespace(&asked.namespace)?;
        // Commit the audit record first, so that every test appears in the audit log.
        let (namespace, name) = (asked.namespace, asked.name);
        let begin = TestReceiver { namespace: namespace.clone(), name: name.clone(), answer: None };
        let op = Op::TestReceiver(begin.clone());
        self.node.propose(admitted.command(&asked.request_id, op)).await.map_err(Status::from)?;
        let key = ResourceKey { kind: ResourceKind::Receiver.into(), namespace, name };
        let (namespace, receiver) = (key.namespace.clone(), key.name.clone());
        let reply = self.notifier.test(&self.node, key, None, &asked.request_id).await?;
        self.store_answer(begin, &reply).await;
        if reply.accepted {
            // The receiver works again, for example after a correction of its secret.
            let _ = mark_usable(&self.node, &namespace, &receiver).await;
            let op = Op::RetryNotifications(RetryNotifications { namespace, receiver });
            let _ = self.node.propose(Node::command(op)).await;
        }
        Ok(reply)
    }

    /// Stores the answer to a test. `status` and `alert explain` use it until the receiver changes.
    pub(super) async fn store_answer(&self, test: TestReceiver, reply: &TestReceiverReply) {
        let (at_us, status) = (self.node.now_us(), reply.status);
        let answer = Some(ReceiverAnswer { at_us, status, error: reply.error.clone() });
        let op = Op::TestReceiver(TestReceiver { answer, ..test });
        let _ = self.node.propose(Node::command(op)).await;
    }
}
