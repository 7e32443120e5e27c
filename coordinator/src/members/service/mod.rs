//! The gRPC service that other coordinators call. It receives their raft messages, and their
//! requests to form or join a cluster. `node/src/peer_line.rs` is the sending side.

use probity_coordinator_node::{DISK_FULL, Event, Live, Node, Peers, packing};
use probity_core::{State, invited};
use probity_proto::v1::{MemberRecord, PeerMessage, SentLate};
use probity_rpc::kept_secrets::NoValue;
use probity_rpc::v1::peer_server::Peer;
use probity_rpc::v1::*;
use tonic::{Request as Rpc, Response, Status, Streaming};

use super::records;
use crate::auth::Admitted;
use crate::notify::endpoints::Endpoints;
use crate::notify::{late_sends, receiver_events, relay};
use crate::pods::team_secrets::is_needed_by;

/// The gRPC service for other members.
#[derive(Debug, Clone)]
pub(crate) struct PeerService {
    pub(crate) node: Node,
    pub(crate) peers: Peers,
    pub(crate) own: MemberRecord,
    pub(crate) cluster_name: String,
    pub(crate) endpoints: Endpoints,
    /// Runs the work that must not delay Raft's messages.
    pub(crate) main_runtime: tokio::runtime::Handle,
}

impl PeerService {
    /// Rejects a message if its sender's name differs from the name in the certificate. A sender
    /// that this member does not know yet is accepted.
    async fn verify_sender(&self, admitted: &Admitted, id: u64) -> Result<(), Status> {
        let known = self
            .node
            .query(move |state, _| {
                state.members.get(&probity_core::number_key(id)).map(|m| m.name.clone())
            })
            .await;
        match known.map_err(|e| Status::unavailable(e.to_string()))? {
            Some(name) if !admitted.is(&name) => Err(Status::permission_denied(format!(
                "the certificate belongs to coordinator {:?}, but the message comes from {name:?}",
                admitted.caller.name
            ))),
            _ => Ok(()),
        }
    }
}

#[tonic::async_trait]
impl Peer for PeerService {
    async fn deliver(
        &self,
        request: Rpc<Streaming<PeerMessage>>,
    ) -> Result<Response<DeliverReply>, Status> {
        let admitted = Admitted::of(&request)?;
        let mut stream = request.into_inner();
        let mut from = None;
        while let Some(message) = stream.message().await? {
            let message = packing::unpack(message).await?;
            if from != Some(message.from) {
                self.verify_sender(&admitted, message.from).await?;
                from = Some(message.from);
            }
            // Back-pressure: while this waits, the sender's queue fills up and drops messages.
            if self.node.messages.send(Event::Peer(message)).await.is_err() {
                break;
            }
        }
        Ok(Response::new(DeliverReply { takes_packed: true }))
    }

    async fn read_secret(
        &self,
        request: Rpc<ReadSecretRequest>,
    ) -> Result<Response<ReadSecretReply>, Status> {
        let admitted = Admitted::of(&request)?;
        let terms = crate::auth::invitation::of(&request).and_then(|invitation| invitation.terms);
        let asked = request.into_inner();
        if !admitted.is(&asked.prober) {
            return Err(Status::permission_denied("the certificate is for another prober"));
        }
        let ReadSecretRequest { prober, namespace, name } = asked.clone();
        let look = move |state: &State, _: &Live<'_>| {
            state.probers.get(&prober).map(|_| is_needed_by(state, &prober, &namespace, &name))
        };
        match self.node.query(look).await? {
            None => return Err(Status::unavailable("this member does not know the prober")),
            Some(false) => return Err(Status::not_found("no stored check of this prober has it")),
            Some(true) => {}
        }
        let prober = asked.prober;
        let is_granted =
            self.node.query(move |state, _| invited::gets_kubernetes_secrets(state, &prober));
        if !is_granted.await? || terms.is_some_and(|terms| !terms.kubernetes_secrets) {
            return Err(Status::not_found("this prober was invited without --kubernetes-secrets"));
        }
        match self.endpoints.secrets.read_in_kubernetes(&asked.name, &asked.namespace).await {
            Ok(value) => Ok(Response::new(ReadSecretReply { value })),
            Err(NoValue::Refused(why)) => Err(Status::not_found(why)),
            Err(NoValue::Unavailable(why)) => Err(Status::unavailable(why)),
        }
    }

    async fn identify(
        &self,
        request: Rpc<IdentifyRequest>,
    ) -> Result<Response<IdentifyReply>, Status> {
        let asker = request.into_inner();
        let query = move |state: &State, live: &Live<'_>| {
            let holder = probity_core::members::by_name(state, &asker.name)
                .filter(|m| asker.id != 0 && m.id != asker.id)
                .cloned();
            let condition = if live.status.disk_full { DISK_FULL } else { "" };
            (
                live.status.identity.cluster_id.clone(),
                live.status.voters.is_empty(),
                live.status.formation.clone(),
                holder,
                condition.to_owned(),
            )
        };
        let (cluster_id, no_voters, formation, holder_of_name, condition) =
            self.node.query(query).await.map_err(|e| Status::unavailable(e.to_string()))?;
        Ok(Response::new(IdentifyReply {
            id: self.own.id,
            name: self.own.name.clone(),
            initialized: !cluster_id.is_empty(),
            joining: !cluster_id.is_empty() && no_voters,
            formation,
            cluster_id,
            cluster_name: self.cluster_name.clone(),
            holder_of_name,
            condition,
            address: self.own.address.clone(),
            http_address: self.own.http_address.clone(),
            max_command_version: self.own.max_command_version,
            software_version: self.own.software_version.clone(),
        }))
    }

    async fn form(&self, request: Rpc<FormRequest>) -> Result<Response<FormReply>, Status> {
        let Some(formation) = request.into_inner().formation else {
            return Err(Status::invalid_argument("the request has no formation"));
        };
        self.node
            .form(formation)
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?
            .map_err(|e| Status::failed_precondition(e.to_string()))?;
        Ok(Response::new(FormReply {}))
    }

    async fn join(&self, request: Rpc<JoinRequest>) -> Result<Response<JoinReply>, Status> {
        let request = request.into_inner();
        if request.id != self.own.id {
            return Err(Status::failed_precondition(format!(
                "the request is for member {:x}, but this is {:x}: its data directory was replaced",
                request.id, self.own.id
            )));
        }
        let can = self.own.max_command_version;
        if request.version > can {
            let text = format!(
                "the cluster runs command version {}, this build understands {can}: upgrade it \
                 first",
                request.version
            );
            return Err(Status::failed_precondition(text));
        }
        self.node
            .join(request.cluster_id)
            .await
            .map_err(|e| Status::unavailable(e.to_string()))?
            .map_err(|e| Status::failed_precondition(e.to_string()))?;
        self.node.set_membership_error(None);
        for member in &request.members {
            self.peers.set_address(member.id, &member.address);
        }
        Ok(Response::new(JoinReply {}))
    }

    async fn announce(
        &self,
        request: Rpc<AnnounceRequest>,
    ) -> Result<Response<AnnounceReply>, Status> {
        let admitted = Admitted::of(&request)?;
        let AnnounceRequest { member: Some(member), span_export } = request.into_inner() else {
            return Err(Status::invalid_argument("the request has no member"));
        };
        if !admitted.is(&member.name) {
            return Err(Status::permission_denied(format!(
                "the certificate does not belong to {:?}",
                member.name
            )));
        }
        // The id must match too: the record decides where the messages for that member go.
        self.verify_sender(&admitted, member.id).await?;
        self.node.shared.span_exports.record(member.id, span_export);
        records::put_record(&self.node, member).await.map_err(Status::from)?;
        Ok(Response::new(AnnounceReply {}))
    }

    async fn relay(&self, request: Rpc<RelayRequest>) -> Result<Response<RelayReply>, Status> {
        let caller = Admitted::of(&request)?;
        let send =
            relay::serve(self.node.clone(), self.endpoints.clone(), caller, request.into_inner());
        // If the leader gives up, a late message could overtake its successor.
        let task = tokio_util::task::AbortOnDropHandle::new(self.main_runtime.spawn(send));
        task.await.map_err(|e| Status::unavailable(e.to_string()))?.map(Response::new)
    }

    async fn report_late_send(
        &self,
        request: Rpc<SentLate>,
    ) -> Result<Response<ReportLateSendReply>, Status> {
        late_sends::commit(&self.node, request.into_inner()).await?;
        Ok(Response::new(ReportLateSendReply {}))
    }

    async fn last_leader(
        &self,
        request: Rpc<LeaderSignRequest>,
    ) -> Result<Response<LastLeaderReply>, Status> {
        let age_us = self.node.shared.leader_signs.own_age_us(&request.get_ref().cluster_id);
        Ok(Response::new(LastLeaderReply { age_us }))
    }

    async fn vouch(&self, request: Rpc<LeaderSignRequest>) -> Result<Response<VouchReply>, Status> {
        self.node.shared.leader_signs.on_vouched(&request.get_ref().cluster_id);
        Ok(Response::new(VouchReply {}))
    }

    async fn forward_push_report(
        &self,
        request: Rpc<ForwardPushReportRequest>,
    ) -> Result<Response<ForwardPushReportReply>, Status> {
        let report = request.into_inner().report.unwrap_or_default();
        crate::push::commit::propose(&self.node, report).await?;
        Ok(Response::new(ForwardPushReportReply {}))
    }

    async fn forward_receiver_event(
        &self,
        request: Rpc<ForwardReceiverEventRequest>,
    ) -> Result<Response<ForwardReceiverEventReply>, Status> {
        receiver_events::commit(&self.node, request.into_inner()).await.map_err(Status::from)?;
        Ok(Response::new(ForwardReceiverEventReply {}))
    }
}
