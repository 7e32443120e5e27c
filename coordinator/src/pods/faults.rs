//! The leader's part in faults on pods: it removes pods, and gives each disturbed pod an Event.
//!
//! For a removal, the leader reports as a prober would. It commits "active" before it acts, and
//! "seen" afterwards. So no later leader removes a second pod (rule R4), and a removal that was
//! cut off in between makes its game day inconclusive.

use std::collections::BTreeSet;
use std::time::Duration;

use probity_core::State;
use probity_proto::units::format_duration;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_scenario::API_SERVER;
use probity_server::beat;
use tokio_util::sync::CancellationToken;

use super::api_server::ApiServer;
use super::events;
use super::evictions::Victim;
use super::labels::has_api_server;
use crate::node::{Live, Node};

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// Works while this member leads, if it runs in Kubernetes.
pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let work = async {
        let mut announced = BTreeSet::new();
        loop {
            beat::wait(LOOK_EVERY).await;
            if node.leadership.borrow().leading {
                look(&node, &mut announced).await;
            }
        }
    };
    if has_api_server() {
        stop.run_until_cancelled(work).await;
    }
}

async fn look(node: &Node, announced: &mut BTreeSet<String>) {
    let open = |state: &State, _: &Live<'_>| {
        let has_pod = |f: &&FaultRecord| f.spec.iter().any(|spec| spec.params.contains_key("pod"));
        state.faults.iter().filter(|f| f.ended_at_us == 0).filter(has_pod).cloned().collect()
    };
    let open: Vec<FaultRecord> = node.query(open).await.unwrap_or_default();
    announced.retain(|id| open.iter().any(|fault| fault.id == *id));
    for fault in &open {
        let done = if fault.prober == API_SERVER {
            advance_removal(node, fault).await
        } else if fault.active_at_us != 0 && announced.insert(fault.id.clone()) {
            announce(fault).await
        } else {
            Ok(())
        };
        if let Err(error) = done {
            tracing::warn!(fault = fault.id, error, "could not attend to the pod of a fault");
        }
    }
}

async fn announce(fault: &FaultRecord) -> Result<(), String> {
    let server = ApiServer::of_this_pod()?;
    let spec = fault.spec.clone().unwrap_or_default();
    let pod = Victim::find(&server, &spec).await?;
    let what = format!("{} for {}", spec.kind, format_duration(fault.hold_us));
    write_event(&server, &pod, fault, &what).await;
    Ok(())
}

async fn write_event(server: &ApiServer, pod: &Victim, fault: &FaultRecord, what: &str) {
    let message = format!("game day {} injected {what}", fault.game_day);
    let occasion = (&fault.id, fault.created_at_us);
    events::warn(server, &pod.object, "FaultInjected", &message, occasion).await;
}

async fn advance_removal(node: &Node, fault: &FaultRecord) -> Result<(), String> {
    if !fault.wanted {
        return report(node, fault, FaultState::Undone, "a removal has nothing to undo").await;
    }
    if fault.state() != FaultState::Wanted || !is_wanted(node, fault).await {
        return Ok(());
    }
    match remove(node, fault).await {
        Ok(()) => report(node, fault, FaultState::Seen, "Kubernetes removes the pod").await,
        Err(why) => report(node, fault, FaultState::Refused, &why).await,
    }
}

async fn remove(node: &Node, fault: &FaultRecord) -> Result<(), String> {
    let server = ApiServer::of_this_pod()?;
    let spec = fault.spec.clone().unwrap_or_default();
    let pod = Victim::find(&server, &spec).await?;
    let removal = pod.check(&spec)?;
    pod.remove(&server, removal, true).await?;
    report(node, fault, FaultState::Active, "").await?;
    if !is_wanted(node, fault).await {
        return Err("the game day was stopped".to_owned());
    }
    pod.remove(&server, removal, false).await?;
    write_event(&server, &pod, fault, &spec.kind).await;
    Ok(())
}

/// Reads the state anew: the refusal of one pod, an abort or a halt spares the others.
async fn is_wanted(node: &Node, fault: &FaultRecord) -> bool {
    let id = fault.id.clone();
    let wanted = node.query(move |state, _| state.faults.get(&id).is_some_and(|f| f.wanted)).await;
    wanted.unwrap_or(false) && !node.halt_latched()
}

async fn report(
    node: &Node,
    fault: &FaultRecord,
    state: FaultState,
    detail: &str,
) -> Result<(), String> {
    let mut detail = detail.to_owned();
    probity_core::bounds::truncate(&mut detail);
    let report = Some(FaultReport {
        fault_id: fault.id.clone(),
        state: state.into(),
        at_us: node.now_us(),
        detail,
        undo: UndoClass::Permanent.into(),
        ..FaultReport::default()
    });
    let reports = vec![ProberFaultReport { prober: API_SERVER.to_owned(), report }];
    let command = Node::command(Op::FaultReports(FaultReports { reports }));
    node.propose(command).await.map(drop).map_err(|e| e.to_string())
}
