//! Handles `SaveResource` and `RemoveResource`, which are `apply` and `delete` for forms.
//!
//! A form may write only the kinds that are listed here. The core also rejects an edit if a file
//! manages the resource, or if it has changed since the form showed it.

use probity_proto::ResourceKind::{self, Maintenance, Probe, Receiver, StatusPage};
use probity_proto::v1::{BrowserEdit, Resource};
use probity_rpc::v1::{ApplyReply, RemovalRequest, SaveResourceRequest};
use tonic::{Request, Status};

use super::resources::browser_edits::editing;
use super::resources::change_report::key_of;
use super::service::OperatorService;

impl OperatorService {
    pub(super) async fn save_from_form(
        self,
        request: Request<SaveResourceRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        match ResourceKind::from_name(&asked.kind) {
            Some(Probe) => self.save_probe_with_file(admitted, asked).await,
            Some(kind @ StatusPage) => {
                let new =
                    self.parse_one(&admitted, kind, &asked.namespace, &asked.definition).await?;
                let edit =
                    BrowserEdit { key: Some(key_of(&new)), updated_at_us: asked.updated_at_us };
                self.apply_edit(admitted, edit, asked.request_id, asked.definition).await
            }
            _ => Err(Status::invalid_argument("invalid kind: expected Probe or StatusPage")),
        }
    }

    pub(super) async fn remove_from_form(
        self,
        request: Request<RemovalRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let shown = match ResourceKind::from_name(&asked.kind) {
            Some(Probe) => return self.delete_probe_with_file(admitted, asked).await,
            Some(Receiver) => return self.delete_receiver_with_route(admitted, asked).await,
            // No form edits a maintenance, so there is only one version.
            Some(kind @ Maintenance) => self.must_find(kind, &asked.namespace, &asked.name).await?,
            Some(kind @ StatusPage) => {
                let stored = self.must_find(kind, &asked.namespace, &asked.name).await?;
                Resource { updated_at_us: asked.updated_at_us, ..stored }
            }
            _ => {
                let why = "invalid kind: expected Probe, StatusPage, Maintenance or Receiver";
                return Err(Status::invalid_argument(why));
            }
        };
        self.delete_with(editing(admitted, &shown), &asked.request_id, &shown, None).await
    }
}
