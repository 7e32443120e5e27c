//! Handles `silence`, `delete silence` and `ack`.

use probity_coordinator_api::with_real_key;
use probity_core::admission::Change;
use probity_core::alerting::matchable;
use probity_core::path_key;
use probity_proto::credentials::{LABEL_MARKER_START, hide_in_label};
use probity_proto::v1::command::Op;
use probity_proto::v1::{Acknowledge, AddSilence, Applied, EndSilence};
use probity_rpc::v1::*;
use tonic::{Request, Status};

use crate::auth::Admitted;
use crate::grpc::OperatorService;

impl OperatorService {
    pub(crate) async fn add_silence(
        &self,
        request: Request<SilenceAlertsRequest>,
    ) -> Result<SilenceAlertsReply, Status> {
        let admitted = Admitted::of(&request)?;
        let mut asked = request.into_inner();
        let names = asked.r#match.values_mut().chain([&mut asked.alert]);
        for name in Vec::from_iter(names) {
            self.restore_key(&admitted, &asked.namespace, name).await?;
        }
        let op = Op::AddSilence(AddSilence {
            namespace: asked.namespace.clone(),
            alert: asked.alert,
            r#match: asked.r#match,
            duration_us: asked.duration_us,
            incident: asked.incident,
            reason: asked.reason,
        });
        let applied = self.change_alerts(&admitted, &asked.namespace, &asked.request_id, op);
        let id = applied.await?.name;
        let key = path_key([&asked.namespace, &id]);
        let unmatched = self.node.query(move |state, _| {
            let silence = state.silences.get(&key).filter(|silence| silence.incident.is_none())?;
            matchable::unmatched(state, &Change::default(), &silence.namespace, &silence.r#match)
        });
        // The silence is in force, so a failed query must not turn the reply into an error.
        let warning = unmatched.await.ok().flatten();
        let warning = warning.map(|why| format!("silence {id} matches no alert: {why}"));
        let warning = hide_in_label(&warning.unwrap_or_default()).into_owned();
        Ok(SilenceAlertsReply { id, warning })
    }

    pub(crate) async fn remove_silence(
        &self,
        request: Request<EndSilenceRequest>,
    ) -> Result<EndSilenceReply, Status> {
        let admitted = Admitted::of(&request)?;
        let asked = request.into_inner();
        let op = Op::EndSilence(EndSilence { namespace: asked.namespace.clone(), id: asked.id });
        self.change_alerts(&admitted, &asked.namespace, &asked.request_id, op).await?;
        Ok(EndSilenceReply {})
    }

    pub(crate) async fn acknowledge(
        &self,
        request: Request<AcknowledgeAlertRequest>,
    ) -> Result<AcknowledgeAlertReply, Status> {
        let admitted = Admitted::of(&request)?;
        let mut asked = request.into_inner();
        self.restore_key(&admitted, &asked.namespace, &mut asked.alert).await?;
        let op = Op::Acknowledge(Acknowledge {
            namespace: asked.namespace.clone(),
            alert: asked.alert,
            reason: asked.reason,
            undo: asked.undo,
            incident: asked.incident,
        });
        self.change_alerts(&admitted, &asked.namespace, &asked.request_id, op).await?;
        Ok(AcknowledgeAlertReply {})
    }

    /// Replaces the hidden form of a target's key in `name`, which the read API has shown.
    pub(super) async fn restore_key(
        &self,
        admitted: &Admitted,
        namespace: &str,
        name: &mut String,
    ) -> Result<(), Status> {
        if !name.contains(LABEL_MARKER_START) {
            return Ok(());
        }
        admitted.in_namespace(namespace)?;
        let namespace = namespace.to_owned();
        let shown = name.clone();
        let real =
            self.node.query(move |state, _| with_real_key(state, &[namespace.as_str()], &shown));
        *name = real.await?;
        Ok(())
    }

    /// Commits a change to the alerts of a namespace, if the caller has the right to do so in that
    /// namespace.
    async fn change_alerts(
        &self,
        admitted: &Admitted,
        namespace: &str,
        request_id: &str,
        op: Op,
    ) -> Result<Applied, Status> {
        self.must_lead_or_hint().await?;
        admitted.in_namespace(namespace)?;
        self.node.propose(admitted.command(request_id, op)).await.map_err(Status::from)
    }
}
