//! The gRPC services for operators. They let an operator change resources, run game days, end all
//! faults, read the state and manage access. Short handlers are in this file. Longer handlers are
//! in the folder of their subject.

mod access;
mod alerting;
mod fleet;
mod form_writes;
mod gameday;
mod probe;
mod reads;
mod resources;
mod service;

use std::pin::Pin;

use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_rpc::last_release;
use probity_rpc::v1::operator_server::Operator;
use probity_rpc::v1::*;
use tonic::{Request, Response, Status};

use crate::auth::Admitted;
pub(crate) use access::AccessService;
use alerting::annotate;
use fleet::own_zone;
use reads::WatchStream;
pub(crate) use service::OperatorService;

/// Finishes a change of both files and resources, even if its caller does not wait.
pub(crate) async fn to_the_end<T: Send + 'static>(
    change: impl Future<Output = Result<T, Status>> + Send + 'static,
) -> Result<Response<T>, Status> {
    tokio::spawn(change).await.map_err(|e| Status::internal(e.to_string()))?.map(Response::new)
}

#[tonic::async_trait]
impl Operator for OperatorService {
    type WatchStream = WatchStream;

    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyReply>, Status> {
        self.apply_files(request).await.map(Response::new)
    }

    async fn delete(
        &self,
        request: Request<DeleteRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.delete_resource(request).await.map(Response::new)
    }

    async fn start_drill(
        &self,
        request: Request<StartDrillRequest>,
    ) -> Result<Response<StartDrillReply>, Status> {
        self.start_drills(request).await.map(Response::new)
    }

    async fn abort_drill(
        &self,
        request: Request<AbortDrillRequest>,
    ) -> Result<Response<AbortDrillReply>, Status> {
        self.abort_drills(request).await.map(Response::new)
    }

    async fn read(&self, request: Request<ReadRequest>) -> Result<Response<ReadReply>, Status> {
        self.read_path(request).await
    }

    async fn diagnose(
        &self,
        request: Request<DiagnoseRequest>,
    ) -> Result<Response<DiagnoseReply>, Status> {
        self.diagnose_page(request).await.map(Response::new)
    }

    async fn watch(&self, request: Request<ReadRequest>) -> Result<Response<WatchStream>, Status> {
        self.open_watch(request).await
    }

    async fn decide_game_day(
        &self,
        request: Request<DecideGameDayRequest>,
    ) -> Result<Response<DecideGameDayReply>, Status> {
        self.decide_request(request).await.map(Response::new)
    }

    async fn start_game_day(
        &self,
        request: Request<StartGameDayRequest>,
    ) -> Result<Response<StartGameDayReply>, Status> {
        let mut reply = match request.get_ref().observe.clone() {
            Some(observation) => self.start_observed(request, observation).await?,
            None => self.plan_and_start(request).await?,
        };
        reply.external_url.clone_from(&self.config.links.external_url);
        Ok(Response::new(reply))
    }

    async fn report_observed(
        &self,
        request: Request<ReportObservedRequest>,
    ) -> Result<Response<ReportObservedReply>, Status> {
        self.take_observed(request).await.map(Response::new)
    }

    async fn note_game_day(
        &self,
        request: Request<NoteGameDayRequest>,
    ) -> Result<Response<NoteGameDayReply>, Status> {
        self.add_game_day_note(request, false).await
    }

    async fn continue_game_day(
        &self,
        request: Request<NoteGameDayRequest>,
    ) -> Result<Response<NoteGameDayReply>, Status> {
        self.add_game_day_note(request, true).await
    }

    async fn abort_game_day(
        &self,
        request: Request<AbortGameDayRequest>,
    ) -> Result<Response<AbortGameDayReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        admitted.in_namespace(&asked.namespace)?;
        let op = Op::AbortGameDay(AbortGameDay {
            namespace: asked.namespace,
            name: asked.name,
            reason: asked.reason,
        });
        self.node.propose(admitted.command(&asked.request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(AbortGameDayReply {}))
    }

    async fn halt(&self, request: Request<HaltRequest>) -> Result<Response<HaltReply>, Status> {
        self.take_halt(request).await.map(Response::new)
    }

    async fn lift_halt(
        &self,
        request: Request<LiftHaltRequest>,
    ) -> Result<Response<LiftHaltReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let request_id = request.get_ref().request_id.clone();
        let newest = self.node.shared.halt_latch.newest();
        self.node
            .propose(admitted.command(&request_id, Op::LiftHalt(LiftHalt {})))
            .await
            .map_err(Status::from)?;
        // Only after the commit: if the lift fails, the halts must stay in force.
        self.node.lift_halts(newest);
        Ok(Response::new(LiftHaltReply {}))
    }

    async fn init_cluster(
        &self,
        request: Request<InitClusterRequest>,
    ) -> Result<Response<InitClusterReply>, Status> {
        let admitted = Admitted::of(&request)?;
        if let Some(text) = self.node.membership_error() {
            return Err(Status::failed_precondition(text));
        }
        self.form_cluster(&admitted).await.map(Response::new)
    }

    async fn join_member(
        &self,
        request: Request<JoinMemberRequest>,
    ) -> Result<Response<MembershipReply>, Status> {
        self.add(request).await.map(Response::new)
    }

    async fn remove_member(
        &self,
        request: Request<RemoveMemberRequest>,
    ) -> Result<Response<MembershipReply>, Status> {
        self.remove(request).await.map(Response::new)
    }

    type BackupStream =
        Pin<Box<dyn tokio_stream::Stream<Item = Result<BackupPart, Status>> + Send>>;

    async fn backup(
        &self,
        request: Request<BackupRequest>,
    ) -> Result<Response<Self::BackupStream>, Status> {
        self.back_up(request)
            .await
            .map(|stream| Response::new(Box::pin(stream) as Self::BackupStream))
    }

    async fn revoke_grant(
        &self,
        request: Request<RevokeGrantRequest>,
    ) -> Result<Response<RevokeGrantReply>, Status> {
        self.take_secret_back(request).await.map(Response::new)
    }

    async fn accept_targets(
        &self,
        request: Request<AcceptTargetsRequest>,
    ) -> Result<Response<AcceptTargetsReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.get_ref().clone();
        admitted.in_namespace(&asked.namespace)?;
        let op = Op::AcceptTargets(AcceptTargets {
            namespace: asked.namespace,
            probe: asked.probe,
            revision: asked.revision,
        });
        self.node.propose(admitted.command(&asked.request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(AcceptTargetsReply {}))
    }

    async fn test_receiver(
        &self,
        request: Request<TestReceiverRequest>,
    ) -> Result<Response<TestReceiverReply>, Status> {
        self.test(request).await.map(Response::new)
    }

    async fn annotate(
        &self,
        request: Request<AnnotateRequest>,
    ) -> Result<Response<AnnotateReply>, Status> {
        self.take_annotation(request).await.map(Response::new)
    }

    async fn publish_news(
        &self,
        request: Request<PublishNewsRequest>,
    ) -> Result<Response<PublishNewsReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        admitted.in_namespace(&asked.namespace)?;
        let op = Op::PublishNews(PublishNews {
            namespace: asked.namespace,
            incident: asked.incident,
            number: asked.number,
            headline: annotate::one_line(&asked.headline),
            text: asked.text.trim().lines().map(annotate::one_line).collect::<Vec<_>>().join("\n"),
            probe: asked.probe,
            current_for_us: asked.current_for_us,
        });
        self.node.propose(admitted.command(&asked.request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(PublishNewsReply {}))
    }

    async fn silence_alerts(
        &self,
        request: Request<SilenceAlertsRequest>,
    ) -> Result<Response<SilenceAlertsReply>, Status> {
        self.add_silence(request).await.map(Response::new)
    }

    async fn end_silence(
        &self,
        request: Request<EndSilenceRequest>,
    ) -> Result<Response<EndSilenceReply>, Status> {
        self.remove_silence(request).await.map(Response::new)
    }

    async fn acknowledge_alert(
        &self,
        request: Request<AcknowledgeAlertRequest>,
    ) -> Result<Response<AcknowledgeAlertReply>, Status> {
        self.acknowledge(request).await.map(Response::new)
    }

    async fn end_maintenance(
        &self,
        request: Request<EndMaintenanceRequest>,
    ) -> Result<Response<EndMaintenanceReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let EndMaintenanceRequest { request_id, namespace, name } = request.into_inner();
        admitted.in_namespace(&namespace)?;
        let op = Op::EndMaintenance(EndMaintenance { namespace, name });
        self.node.propose(admitted.command(&request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(EndMaintenanceReply {}))
    }

    async fn start_maintenance(
        &self,
        request: Request<StartMaintenanceRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.apply_maintenance(request, None).await.map(Response::new)
    }

    async fn plan_maintenance(
        &self,
        request: Request<PlanMaintenanceRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.apply_planned_maintenance(request).await.map(Response::new)
    }

    async fn add_receiver(
        &self,
        request: Request<AddReceiverRequest>,
    ) -> Result<Response<AddReceiverReply>, Status> {
        let this = self.clone();
        to_the_end(async move { this.add_from_form(request).await }).await
    }

    async fn save_resource(
        &self,
        request: Request<SaveResourceRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        to_the_end(self.clone().save_from_form(request)).await
    }

    async fn remove_resource(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        to_the_end(self.clone().remove_from_form(request)).await
    }

    async fn review_edit(
        &self,
        request: Request<ReviewEditRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.review_form(request).await.map(Response::new)
    }

    async fn propose_probe(
        &self,
        request: Request<ProposeProbeRequest>,
    ) -> Result<Response<ProposedProbe>, Status> {
        self.look_at_target(request).await.map(Response::new)
    }

    async fn try_probe(
        &self,
        request: Request<TryProbeRequest>,
    ) -> Result<Response<TrialReply>, Status> {
        self.try_definition(request).await.map(Response::new)
    }

    async fn run_probe(
        &self,
        request: Request<RunProbeRequest>,
    ) -> Result<Response<TrialReply>, Status> {
        self.run_stored(request).await.map(Response::new)
    }

    async fn get_recording(
        &self,
        request: Request<RecordingRequest>,
    ) -> Result<Response<Recording>, Status> {
        self.fetch_recording(request).await.map(Response::new)
    }

    async fn remove_prober(
        &self,
        request: Request<RemoveProberRequest>,
    ) -> Result<Response<RemoveProberReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let op = Op::RemoveProber(RemoveProber { name: asked.name });
        self.node.propose(admitted.command(&asked.request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(RemoveProberReply {}))
    }

    async fn invite(
        &self,
        request: Request<InviteRequest>,
    ) -> Result<Response<InviteReply>, Status> {
        self.create_invitation(request).await.map(Response::new)
    }

    async fn describe_zone(
        &self,
        request: Request<DescribeZoneRequest>,
    ) -> Result<Response<DescribeZoneReply>, Status> {
        own_zone::describe(&self.node, Admitted::of(&request)?.caller.name).await.map(Response::new)
    }

    async fn describe_host(
        &self,
        request: Request<DescribeHostRequest>,
    ) -> Result<Response<DescribeHostReply>, Status> {
        self.describe_own_host(request.into_inner()).await.map(Response::new)
    }

    async fn install_issuer(
        &self,
        request: Request<InstallIssuerRequest>,
    ) -> Result<Response<InstallIssuerReply>, Status> {
        self.store_issuer(request).map(Response::new)
    }

    async fn announce_stop(
        &self,
        request: Request<AnnounceStopRequest>,
    ) -> Result<Response<AnnounceStopReply>, Status> {
        self.commit_stop(request).await.map(Response::new)
    }

    async fn repair_cluster(
        &self,
        request: Request<RepairClusterRequest>,
    ) -> Result<Response<RepairClusterReply>, Status> {
        self.commit_repair(request).await.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> Result<Response<TransferLeaderReply>, Status> {
        self.transfer(request).await.map(Response::new)
    }

    // The remaining methods serve only the last release.

    async fn save_probe(
        &self,
        request: Request<SaveResourceRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.save_resource(request.map(last_release::from_save_probe)).await
    }

    async fn save_status_page(
        &self,
        request: Request<SaveStatusPageRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.save_resource(request.map(last_release::from_save_status_page)).await
    }

    async fn delete_probe(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.remove_resource(last_release::from_removal(ResourceKind::Probe, request)).await
    }

    async fn delete_status_page(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.remove_resource(last_release::from_removal(ResourceKind::StatusPage, request)).await
    }

    async fn cancel_maintenance(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.remove_resource(last_release::from_removal(ResourceKind::Maintenance, request)).await
    }

    async fn remove_receiver(
        &self,
        request: Request<RemovalRequest>,
    ) -> Result<Response<ApplyReply>, Status> {
        self.remove_resource(last_release::from_removal(ResourceKind::Receiver, request)).await
    }
}
