//! Commits the report of a job, here or at the leader.
//!
//! A job usually calls only once. So the coordinator keeps the report during an election, and tries
//! again until there is a leader. The id of the report makes a repeat harmless.

use std::time::Duration;

use probity_coordinator_node::Node;
use probity_core::push::REPORT_WAITS_US;
use probity_proto::v1::PushReport;
use probity_proto::v1::command::Op;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Status};

use crate::auth::forward::Forward;

/// The time-out of one attempt. A leader that hangs is replaced sooner than this.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);
const RETRY_AFTER: Duration = Duration::from_millis(100);

/// Proposes a report on this member.
pub(crate) async fn propose(node: &Node, report: PushReport) -> Result<(), Status> {
    node.propose(Node::command(Op::PushReport(report))).await.map(drop).map_err(Status::from)
}

/// Commits a report through whichever member leads.
pub(crate) async fn commit(
    node: &Node,
    forward: &Forward,
    report: PushReport,
) -> Result<(), Status> {
    let give_up_at = Instant::now() + Duration::from_micros(REPORT_WAITS_US.unsigned_abs());
    loop {
        let attempt = async {
            match forward.leader().await {
                Some(leader) => forward.push_report(&leader, report.clone()).await,
                None => propose(node, report.clone()).await,
            }
        };
        let result = timeout(ATTEMPT_TIMEOUT, attempt).await;
        let result =
            result.unwrap_or_else(|_| Err(Status::unavailable("the leader does not respond")));
        match result {
            Err(status) if status.code() != Code::NotFound && Instant::now() < give_up_at => {
                sleep(RETRY_AFTER).await;
            }
            result => return result,
        }
    }
}
