//! The gRPC service for probers. Each prober keeps a stream to the leader. Heartbeats stay in the
//! leader's memory. Result rows and fault reports become commands, and are acknowledged once they
//! are committed.

mod copies;
mod fault_orders;
mod hellos;
mod member_addresses;
mod report_queue;
mod tunnel;
mod turns;

use std::pin::Pin;
use std::time::Duration;

pub(crate) use copies::Copies;
use fault_orders::FaultOrders;
pub(crate) use hellos::HelloBatcher;
use probity_coordinator_api::TimeSlice;
use probity_coordinator_node::pulse::STUCK;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::bounds::{check_hello, truncate};
use probity_core::desired::{WholeSet, desired_since, is_news, knows_changes};
use probity_core::fleet::lineage;
use probity_core::gameday::LEASE_US;
use probity_core::invited;
use probity_proto::v1::command::Op;
use probity_proto::v1::coordinator_message::Message as ToProber;
use probity_proto::v1::prober_message::Message as FromProber;
use probity_proto::v1::*;
use probity_rpc::v1::fleet_server::Fleet;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};
pub(crate) use tunnel::TunnelService;
use turns::Turn;

use crate::auth::{Admitted, invitation};
use crate::pods::config::KubernetesConfig;
use crate::pods::zones;

/// Interval between a prober's heartbeats.
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(1);
/// After this long without a heartbeat, the prober's checks move to other probers.
pub(crate) const SILENT: Duration = Duration::from_secs(3);
/// Maximum number of messages that wait for one prober's stream.
const OUTGOING: usize = 64;

/// The gRPC service for probers.
#[derive(Debug, Clone)]
pub(crate) struct FleetService {
    pub(crate) node: Node,
    pub(crate) member: String,
    pub(crate) flush: Duration,
    pub(crate) trace_ppm: u32,
    pub(crate) kubernetes: Option<KubernetesConfig>,
    pub(crate) joins: HelloBatcher,
    pub(crate) copies: Copies,
    pub(crate) tasks: TaskTracker,
    pub(crate) stop: CancellationToken,
}

/// What to send to a prober about its desired set.
enum DesiredUpdate {
    None,
    Changes(DesiredSet),
    /// The changes since the prober's revision are not known, so the prober needs the whole set.
    Whole,
    /// The prober must drop its set, which it does at the welcome of its next stream.
    FreshStart,
}

type Outgoing = mpsc::Sender<Result<CoordinatorMessage, Status>>;

fn message(message: ToProber) -> Result<CoordinatorMessage, Status> {
    Ok(CoordinatorMessage { message: Some(message) })
}

#[tonic::async_trait]
impl Fleet for FleetService {
    type SessionStream =
        Pin<Box<dyn tokio_stream::Stream<Item = Result<CoordinatorMessage, Status>> + Send>>;

    async fn session(
        &self,
        request: Request<Streaming<ProberMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let admitted = Admitted::of(&request)?;
        if self.node.shared.pulse.is_stuck() {
            return Err(Status::unavailable(STUCK));
        }
        let host = copies::host_of(&request);
        let invitation = invitation::of(&request);
        let incoming = request.into_inner();
        let (tx, rx) = mpsc::channel(OUTGOING);
        let service = self.clone();
        self.tasks.spawn(async move {
            let stop = service.stop.clone();
            tokio::select! {
                () = stop.cancelled() => {}
                () = async {
                    let served = service.serve(incoming, &tx, &admitted, host, invitation);
                    if let Err(status) = served.await {
                        let _ = tx.send(Err(status)).await;
                    }
                } => {}
            }
        });
        Ok(Response::new(Box::pin(ReceiverStream::new(rx))))
    }
}

impl FleetService {
    async fn serve(
        &self,
        mut incoming: Streaming<ProberMessage>,
        tx: &Outgoing,
        admitted: &Admitted,
        host: String,
        invitation: Option<CertifiedInvitation>,
    ) -> Result<(), Status> {
        let Some(ProberMessage { message: Some(FromProber::Hello(mut hello)) }) =
            incoming.message().await?
        else {
            return Err(Status::invalid_argument("a prober must send hello first"));
        };
        if !admitted.is(&hello.name) {
            let message = format!(
                "the certificate is for prober {:?}, not for prober {:?}",
                admitted.caller.name, hello.name
            );
            return Err(Status::permission_denied(message));
        }
        check_hello(&hello).map_err(|refused| Status::invalid_argument(refused.message))?;
        if !self.node.leadership.borrow().leading {
            self.not_leader(tx).await;
            return Ok(());
        }
        if let Some(invitation) = invitation {
            invitation::recover(&self.node, admitted, invitation).await?;
        }
        let name = hello.name.clone();
        if self.node.query(move |state, _| invited::is_pool_full(state, &name)).await? {
            return Err(Status::unavailable("the pool of this prober's invitation is full"));
        }
        if let Some(config) = &self.kubernetes {
            let name = hello.name.clone();
            self.present(&name, zones::add(&self.node, config, &mut hello)).await;
            check_hello(&hello).map_err(|refused| Status::invalid_argument(refused.message))?;
        }
        let turn = self.copies.admit(&hello.name, host, self.node.stretched(SILENT)).await?;
        tokio::select! {
            end = self.serve_spool(hello, incoming, tx, &turn) => end,
            () = turn.is_over() => Err(Status::aborted("a newer stream of this prober took over")),
        }
    }

    async fn serve_spool(
        &self,
        hello: ProberHello,
        mut incoming: Streaming<ProberMessage>,
        tx: &Outgoing,
        turn: &Turn,
    ) -> Result<(), Status> {
        let prober = hello.name.clone();
        let spool_id = hello.spool_id.clone();
        let (follows, of_cluster) = (hello.desired_revision, hello.cluster_id.clone());
        self.node.shared.fleet.record_hello(&prober);
        match self.present(&prober, self.joins.join(hello)).await {
            // The commit may have taken long, and the prober's heartbeats were not read meanwhile.
            Ok(()) => self.node.shared.fleet.mark_alive(&prober),
            Err(ProposeError::Refusal(_)) => {
                self.not_leader(tx).await;
                return Ok(());
            }
            Err(e) => return Err(Status::unavailable(e.to_string())),
        }
        tracing::info!(prober, "prober connected");
        let cluster_id = self
            .node
            .query(|state, _| lineage::id(state))
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?;
        let follows = if of_cluster == cluster_id { follows } else { 0 };
        let welcome = Welcome {
            cluster_id: cluster_id.clone(),
            member: self.member.clone(),
            heartbeat_us: HEARTBEAT.as_micros() as u64,
            flush_us: self.flush.as_micros() as u64,
            unsteady_flush_us: 200_000,
            takes_unwritten_rows: true,
            trace_ppm: Some(self.trace_ppm),
        };
        let _ = tx.send(message(ToProber::Welcome(welcome))).await;
        let (name, spool) = (prober.clone(), spool_id.clone());
        let position = self
            .node
            .query(move |state, _| probity_core::rows::position(state, &name, &spool))
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?;
        let _ = tx.send(message(ToProber::Ack(position))).await;
        let (rows_tx, rows_rx) = report_queue::new();
        tokio::select! {
            end = self.listen(&mut incoming, tx, &prober, rows_tx, turn) => end,
            end = self.commit_rows(rows_rx, tx, &prober, &spool_id) => end,
            end = member_addresses::tell(&self.node, tx) => end,
            end = self.tell_desired(tx, &prober, follows, &cluster_id) => end,
        }
    }

    async fn not_leader(&self, tx: &Outgoing) {
        let leader_address = self
            .node
            .query(|state, live| {
                live.status
                    .leader
                    .and_then(|id| state.members.get(&probity_core::number_key(id)))
                    .map(|m| m.address.clone())
            })
            .await
            .ok()
            .flatten()
            .unwrap_or_default();
        let _ = tx.send(message(ToProber::NotLeader(NotLeader { leader_address }))).await;
    }

    /// Acknowledges all committed rows of this spool.
    async fn ack(&self, prober: &str, spool_id: &str) -> Result<RowsAck, Status> {
        let (prober, spool_id) = (prober.to_owned(), spool_id.to_owned());
        self.node
            .query(move |state, _| {
                let known = state.probers.get(&prober).filter(|p| p.spool_id == spool_id);
                RowsAck { sequence: known.map_or(0, |p| p.last_sequence), spool_id }
            })
            .await
            .map_err(|e| Status::unavailable(e.to_string()))
    }

    async fn listen(
        &self,
        incoming: &mut Streaming<ProberMessage>,
        tx: &Outgoing,
        prober: &str,
        rows: report_queue::Sender,
        turn: &Turn,
    ) -> Result<(), Status> {
        let trials = self.node.shared.fleet.trials.open(prober, tx.clone());
        while let Some(next) = incoming.message().await? {
            turn.on_message();
            match next.message {
                Some(FromProber::Heartbeat(mut heartbeat)) => {
                    let sent_us = heartbeat.sent_us;
                    // The heartbeat stays in the leader's memory, so its text is cut to a maximum
                    // length.
                    truncate(&mut heartbeat.sick_reason);
                    self.node.shared.fleet.record_heartbeat(prober, heartbeat);
                    let name = prober.to_owned();
                    let look =
                        move |state: &probity_core::State,
                              _: &probity_coordinator_node::Live<'_>| {
                            let given_up = state.probers.get(&name).is_none_or(|p| !p.alive);
                            (state.meta().fence, state.meta().halt.is_some(), given_up)
                        };
                    let (fence, committed, given_up) = self
                        .node
                        .query(look)
                        .await
                        .map_err(|e| Status::unavailable(e.to_string()))?;
                    // Only a leader renews leases.
                    if !self.node.leadership.borrow().leading {
                        self.not_leader(tx).await;
                        return Ok(());
                    }
                    // The prober was silent for too long, and is now heard again on its old stream.
                    // Only a new hello marks it as alive again.
                    if given_up {
                        return Err(Status::unavailable(
                            "the prober was silent for too long: it must send hello again",
                        ));
                    }
                    let reply = HeartbeatReply {
                        echo_us: sent_us,
                        cluster_time_us: self.node.now_us(),
                        ahead_us: probity_coordinator_node::dates::ahead_us(),
                        fence,
                        lease_us: LEASE_US as u64,
                        halted: committed || self.node.halt_latched(),
                    };
                    let _ = tx.send(message(ToProber::Heartbeat(reply))).await;
                    if let Some(request) = self.node.shared.leader_signs.request_for(prober) {
                        let _ = tx.send(message(ToProber::AskToVouch(request))).await;
                    }
                }
                // If the queue is full, this stream waits, and the prober buffers its reports in
                // its spool.
                Some(other @ (FromProber::Rows(_) | FromProber::Fault(_))) => {
                    // On a thin uplink, the heartbeats wait behind the reports.
                    self.node.shared.fleet.mark_alive(prober);
                    if self.present(prober, rows.send(other)).await.is_none() {
                        return Ok(());
                    }
                }
                Some(FromProber::Trial(result)) => trials.on_result(result),
                _ => return Err(Status::invalid_argument("unexpected message from the prober")),
            }
        }
        Ok(())
    }

    /// Waits for `waited_for`, and meanwhile keeps marking the prober as alive. This is needed
    /// because the prober's stream, with its heartbeats, is not read during the wait.
    async fn present<T>(&self, prober: &str, waited_for: impl Future<Output = T>) -> T {
        let mut waited_for = std::pin::pin!(waited_for);
        loop {
            tokio::select! {
                done = &mut waited_for => return done,
                () = tokio::time::sleep(HEARTBEAT) => self.node.shared.fleet.mark_alive(prober),
            }
        }
    }

    /// Commits the prober's reports in their order, and acknowledges each once it is committed.
    async fn commit_rows(
        &self,
        mut reports: report_queue::Receiver,
        tx: &Outgoing,
        prober: &str,
        spool_id: &str,
    ) -> Result<(), Status> {
        while let Some(report) = reports.recv().await {
            let (committed, ack) = match report {
                FromProber::Rows(rows) => {
                    // A prober may report only its own rows.
                    if rows.rows.iter().any(|r| r.prober != prober) {
                        return Err(Status::permission_denied("the row belongs to another prober"));
                    }
                    (self.node.report(AcceptRows { rows: rows.rows }).await, None)
                }
                FromProber::Fault(report) => {
                    let ack = FaultAck { fault_id: report.fault_id.clone(), state: report.state };
                    let op = Op::FaultReports(FaultReports {
                        reports: vec![ProberFaultReport {
                            prober: prober.to_owned(),
                            report: Some(report),
                        }],
                    });
                    (self.node.propose_while_leading(Node::command(op)).await, Some(ack))
                }
                _ => continue,
            };
            if let Err(ProposeError::Refused(refused)) = committed {
                return Err(Status::invalid_argument(refused.message));
            }
            if let Err(e) = committed {
                tracing::warn!(prober, error = %e, "a report was not committed; the prober sends \
                    it again");
                self.not_leader(tx).await;
                return Ok(());
            }
            let reply = match ack {
                Some(ack) => ToProber::FaultAck(ack),
                None => ToProber::Ack(self.ack(prober, spool_id).await?),
            };
            let _ = tx.send(message(reply)).await;
        }
        Ok(())
    }

    /// Returns the whole desired set of a prober. Builds the set in several short reads of the
    /// state, so that no single read takes long.
    ///
    /// `latched` is true if this coordinator has accepted an order to halt all faults, but the
    /// order is not committed yet. The set is then marked as halted.
    async fn whole_set(&self, prober: &str, latched: bool) -> Result<DesiredSet, ProposeError> {
        let (mut whole, trace_ppm) = (WholeSet::default(), self.trace_ppm);
        loop {
            let name = prober.to_owned();
            let look = move |state: &State, live: &Live<'_>| {
                let turn = TimeSlice::begin();
                let over = whole.go_on(state, &name, trace_ppm, || turn.has_time());
                (whole, over, live.now_us)
            };
            let (over, now_us);
            (whole, over, now_us) = self.node.query(look).await?;
            if over {
                let set = whole.finish();
                let halted = latched || set.halted;
                return Ok(DesiredSet { cluster_time_us: now_us, halted, ..set });
            }
        }
    }

    /// Keeps a prober's desired set up to date. `follows` is the revision of the set that the
    /// prober already has. Sends the changes after that revision, and then each new change as it
    /// happens.
    ///
    /// If the coordinator does not know those changes, it sends the whole set. This happens, for
    /// example, if the prober has no set yet or is too far behind.
    async fn tell_desired(
        &self,
        tx: &Outgoing,
        prober: &str,
        follows: u64,
        cluster_id: &str,
    ) -> Result<(), Status> {
        let woken = self.node.shared.fleet.listen(prober);
        let mut leadership = self.node.leadership();
        let (mut sent, mut sent_halted) = (follows, None);
        let mut ordered = FaultOrders::default();
        loop {
            let (name, trace_ppm, latched) =
                (prober.to_owned(), self.trace_ppm, self.node.halt_latched());
            let welcomed_to = cluster_id.to_owned();
            let look = move |state: &State, live: &Live<'_>| {
                if lineage::id(state) != welcomed_to {
                    return DesiredUpdate::FreshStart;
                }
                let halted = latched || state.meta().halt.is_some();
                if !knows_changes(state, &name, sent) {
                    return DesiredUpdate::Whole;
                }
                // A halt that this member has accepted, but that is not committed yet, has no
                // revision. So it is compared separately.
                if sent_halted == Some(halted) && !is_news(state, &name, sent) {
                    return DesiredUpdate::None;
                }
                let set = desired_since(state, &name, sent, trace_ppm);
                DesiredUpdate::Changes(DesiredSet { cluster_time_us: live.now_us, halted, ..set })
            };
            let unavailable = |e: ProposeError| Status::unavailable(e.to_string());
            let next = match self.node.query(look).await.map_err(unavailable)? {
                DesiredUpdate::None => None,
                DesiredUpdate::FreshStart => {
                    return Err(Status::aborted("all probers start afresh"));
                }
                DesiredUpdate::Changes(set) => Some(set),
                DesiredUpdate::Whole => {
                    Some(self.whole_set(prober, latched).await.map_err(unavailable)?)
                }
            };
            if !leadership.borrow_and_update().leading {
                self.not_leader(tx).await;
                return Ok(());
            }
            if let Some(mut set) = next {
                (sent, sent_halted) = (set.revision, Some(set.halted));
                let orders = ordered.begin(prober, &mut set.faults);
                if tx.send(message(ToProber::Desired(set))).await.is_err() {
                    return Ok(());
                }
                drop(orders);
            }
            tokio::select! {
                () = woken.notified() => {}
                end = leadership.changed() => if end.is_err() { return Ok(()) },
            }
        }
    }
}
