//! A member without a replica: it leads, answers reads from a state that never changes, and rejects
//! all proposals. With it, a test sees what the real servers say about a simulated past.

use probity_core::State;
use probity_replica::{ClusterClock, Identity, Role, Status};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::assembly::{Parts, Settings, connect};
use crate::commit_trace::ApplyTimes;
use crate::{Leadership, Live, Node, Request};

/// The id of the member.
pub const MEMBER: u64 = 1;

/// Answers reads from `state` until `stop` is cancelled. The clock starts at the state's time.
pub fn assemble(
    state: State,
    settings: Settings<'_>,
    tasks: TaskTracker,
    stop: CancellationToken,
) -> Parts {
    let (node, mut channels) =
        connect((MEMBER, &state), ApplyTimes::default(), settings, tasks, stop.clone());
    node.shared.clock.set(ClusterClock::new(state.now(), 0));
    channels.leadership.send_replace(Leadership { leading: true, term: 1, leader: Some(MEMBER) });
    let (peers, own) = (channels.peers.clone(), node.clone());
    let driver = tokio::spawn(async move {
        // Tasks of the servers end when a channel closes, so all channels stay open.
        let channels = &mut channels;
        while let Some(Some(request)) = stop.run_until_cancelled(channels.requests.recv()).await {
            answer(&own, &state, request);
        }
        Ok(())
    });
    Parts { node, peers, driver }
}

fn answer(node: &Node, state: &State, request: Request) {
    match request {
        Request::Query(query) => {
            let live = Live {
                status: &status(state),
                now_us: state.now(),
                age_us: 0,
                conditions: &Default::default(),
                fleet: &node.shared.fleet.lock(),
                span_exports: &node.shared.span_exports,
                overdue: None,
                violations: 0,
                own_resources: node.own_resources(),
                own_traces: None,
            };
            (query.look)(state, &live);
        }
        Request::Read(reply) => {
            let _ = reply.send(Ok(()));
        }
        Request::Propose(..)
        | Request::Form(..)
        | Request::Join(..)
        | Request::Configure(..)
        | Request::Backup(_)
        | Request::Transfer(..)
        | Request::Campaign => {}
    }
}

fn status(state: &State) -> Status {
    Status {
        identity: Identity { id: MEMBER, cluster_id: state.meta().cluster_id.clone() },
        role: Role::Leader,
        term: 1,
        leader: Some(MEMBER),
        commit: 1,
        applied: 1,
        hashed: 1,
        state_hash: 1,
        clock_off_us: 0,
        comparisons: Default::default(),
        last: 1,
        voters: vec![MEMBER],
        voters_outgoing: Vec::new(),
        learners: Vec::new(),
        disk_full: false,
        progress: Default::default(),
        successor: None,
        formation: None,
    }
}
