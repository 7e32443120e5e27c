//! Handles `gameday note` and `gameday continue`. They are two methods, because only a caller who
//! may start faults may open a gate.

use probity_coordinator_api::find_archived_game_day;
use probity_core::path_key;
use probity_proto::v1::command::Op;
use probity_proto::v1::{Annotate, NoteGameDay};
use probity_rpc::v1::{NoteGameDayReply, NoteGameDayRequest};
use tonic::{Request, Response, Status};

use crate::auth::Admitted;
use crate::grpc::service::OperatorService;

impl OperatorService {
    pub(crate) async fn add_game_day_note(
        &self,
        request: Request<NoteGameDayRequest>,
        opens_gate: bool,
    ) -> Result<Response<NoteGameDayReply>, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let NoteGameDayRequest { request_id, namespace, name, text } = request.get_ref().clone();
        admitted.in_namespace(&namespace)?;
        let is_note = !opens_gate && !text.trim().is_empty();
        let op = if is_note && self.is_archived(&namespace, &name).await? {
            let subject = format!("GameDay/{name}");
            let text = text.trim().to_owned();
            Op::Annotate(Annotate { namespace, subject, text, ..Annotate::default() })
        } else {
            Op::NoteGameDay(NoteGameDay { namespace, name, text, opens_gate })
        };
        self.node.propose(admitted.command(&request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(NoteGameDayReply {}))
    }

    /// An archived game day cannot change, so its notes are stored like those of an incident.
    async fn is_archived(&self, namespace: &str, name: &str) -> Result<bool, Status> {
        let key = path_key([namespace, name]);
        if self.node.query(move |state, _| state.game_days.get(&key).is_some()).await? {
            return Ok(false);
        }
        Ok(find_archived_game_day(&self.node, namespace, name).await?.is_ok())
    }
}
