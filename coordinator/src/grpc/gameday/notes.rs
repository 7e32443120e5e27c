//! Handles `gameday note` and `gameday continue`. They are two methods, because only a caller who
//! may start faults may open a gate.

use probity_proto::v1::NoteGameDay;
use probity_proto::v1::command::Op;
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
        let op = Op::NoteGameDay(NoteGameDay { namespace, name, text, opens_gate });
        self.node.propose(admitted.command(&request_id, op)).await.map_err(Status::from)?;
        Ok(Response::new(NoteGameDayReply {}))
    }
}
