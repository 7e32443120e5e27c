//! Handles the forms that save and delete a StatusPage. They follow the rules of the forms for
//! probes: an edit is rejected if the page has changed since the form showed it.

use probity_proto::ResourceKind::StatusPage;
use probity_proto::v1::{BrowserEdit, Resource};
use probity_rpc::v1::{ApplyReply, DeleteStatusPageRequest, SaveStatusPageRequest};
use tonic::{Request, Status};

use super::browser_edits::editing;
use super::change_report::key_of;
use super::service::OperatorService;

impl OperatorService {
    pub(super) async fn save_page_from_form(
        &self,
        request: Request<SaveStatusPageRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let SaveStatusPageRequest { request_id, namespace, definition, updated_at_us } =
            request.into_inner();
        let page = self.parse_one(&admitted, StatusPage, &namespace, &definition).await?;
        let edit = BrowserEdit { key: Some(key_of(&page)), updated_at_us };
        self.apply_edit(admitted, edit, request_id, definition).await
    }

    pub(super) async fn delete_page_from_form(
        &self,
        request: Request<DeleteStatusPageRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let asked = request.into_inner();
        let stored = self.must_find(StatusPage, &asked.namespace, &asked.name).await?;
        let shown = Resource { updated_at_us: asked.updated_at_us, ..stored };
        self.delete_with(editing(admitted, &shown), &asked.request_id, &shown, None).await
    }
}
