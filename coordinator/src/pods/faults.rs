//! The leader's part in faults on pods: it removes pods, and gives each disturbed pod an Event.
//!
//! For a removal, the leader reports as a prober would. It commits "active" before it acts, and
//! "seen" once the pod has stopped. So no later leader removes a second pod (rule R4), and a
//! removal that was cut off in between makes its game day inconclusive.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::State;
use probity_error::Error;
use probity_proto::commands::API_SERVER;
use probity_proto::units::format_duration;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_server::beat;
use tokio_util::sync::CancellationToken;

use super::api_server::ApiServer;
use super::events;
use super::evictions::Victim;
use super::labels::has_api_server;

const LOOK_EVERY: Duration = Duration::from_millis(500);

/// The uids of removed pods, by the ids of their faults. A successor can have the same name.
type Uids = BTreeMap<String, String>;

/// Works while this member leads, if it runs in Kubernetes.
pub(crate) async fn run(node: Node, stop: CancellationToken) {
    let work = async {
        let (mut announced, mut uids) = (BTreeSet::new(), Uids::new());
        loop {
            beat::wait(LOOK_EVERY).await;
            if node.leadership.borrow().leading {
                look(&node, &mut announced, &mut uids).await;
            }
        }
    };
    if has_api_server() {
        stop.run_until_cancelled(work).await;
    }
}

async fn look(node: &Node, announced: &mut BTreeSet<String>, uids: &mut Uids) {
    let open = |state: &State, _: &Live<'_>| {
        let has_pod = |f: &&FaultRecord| f.spec.iter().any(|spec| spec.params.contains_key("pod"));
        state.faults.iter().filter(|f| f.ended_at_us == 0).filter(has_pod).cloned().collect()
    };
    let open: Vec<FaultRecord> = node.query(open).await.unwrap_or_default();
    announced.retain(|id| open.iter().any(|fault| fault.id == *id));
    uids.retain(|id, _| open.iter().any(|fault| fault.id == *id));
    for fault in &open {
        let done = if fault.prober == API_SERVER {
            advance_removal(node, fault, uids).await
        } else if fault.active_at_us != 0 && announced.insert(fault.id.clone()) {
            announce(fault).await
        } else {
            Ok(())
        };
        if let Err(error) = done {
            tracing::warn!(
                fault = fault.id,
                error = error.to_string(),
                "could not attend to the pod of a fault"
            );
        }
    }
}

async fn announce(fault: &FaultRecord) -> Result<(), Error> {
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

async fn advance_removal(node: &Node, fault: &FaultRecord, uids: &mut Uids) -> Result<(), Error> {
    if !fault.wanted {
        return report(node, fault, FaultState::Undone, "a removal has nothing to undo").await;
    }
    if fault.state() == FaultState::Active {
        return watch_removal(node, fault, uids).await;
    }
    if fault.state() == FaultState::Wanted && is_wanted(node, fault).await {
        match remove(node, fault).await {
            Ok(uid) => _ = uids.insert(fault.id.clone(), uid),
            Err(why) => report(node, fault, FaultState::Refused, &why.to_string()).await?,
        }
    }
    Ok(())
}

async fn watch_removal(node: &Node, fault: &FaultRecord, uids: &mut Uids) -> Result<(), Error> {
    let spec = fault.spec.clone().unwrap_or_default();
    let pod = Victim::look_up(&ApiServer::of_this_pod()?, &spec).await?;
    let uid = uids.entry(fault.id.clone()).or_insert_with(|| pod.uid().to_owned());
    if pod.has_stopped() || pod.uid() != uid {
        report(node, fault, FaultState::Seen, "the pod has stopped").await
    } else if pod.is_terminating() {
        Ok(())
    } else {
        let why = "the leader has changed, and cannot determine whether the pod was removed";
        report(node, fault, FaultState::Refused, why).await
    }
}

/// Returns the uid of the pod.
async fn remove(node: &Node, fault: &FaultRecord) -> Result<String, Error> {
    let server = ApiServer::of_this_pod()?;
    let spec = fault.spec.clone().unwrap_or_default();
    let pod = Victim::find(&server, &spec).await?;
    let removal = pod.check(&spec)?;
    pod.remove(&server, removal, true).await?;
    report(node, fault, FaultState::Active, "").await?;
    if !is_wanted(node, fault).await {
        return Err("the game day was stopped".into());
    }
    pod.remove(&server, removal, false).await?;
    write_event(&server, &pod, fault, &spec.kind).await;
    Ok(pod.uid().to_owned())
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
) -> Result<(), Error> {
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
    node.propose(command).await.map(drop).map_err(Error::from_source)
}
