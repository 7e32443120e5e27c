//! Handles the forms that save and delete a StatusPage.
//!
//! They reach the leader by the methods for probes, whose roles and rules they share. The prefix of
//! the name tells them apart. A leader of an earlier release rejects such a request.

use probity_proto::ResourceKind::StatusPage;
use probity_proto::v1::{BrowserEdit, Resource};
use probity_rpc::v1::{ApplyReply, DeleteProbeRequest, SaveProbeRequest};
use tonic::Status;

use super::browser_edits::editing;
use super::change_report::key_of;
use super::service::OperatorService;
use crate::auth::Admitted;

/// Stands before the name of a StatusPage. No probe has a slash in its name.
pub(crate) const STATUS_PAGE_PREFIX: &str = "StatusPage/";

impl OperatorService {
    pub(super) async fn save_status_page(
        &self,
        admitted: Admitted,
        asked: SaveProbeRequest,
    ) -> Result<ApplyReply, Status> {
        let SaveProbeRequest { request_id, namespace, definition, updated_at_us, .. } = asked;
        let page = self.parse_one(&admitted, StatusPage, &namespace, &definition).await?;
        let edit = BrowserEdit { key: Some(key_of(&page)), updated_at_us };
        self.apply_edit(admitted, edit, request_id, definition).await
    }

    pub(super) async fn delete_status_page(
        &self,
        admitted: Admitted,
        asked: DeleteProbeRequest,
    ) -> Result<ApplyReply, Status> {
        let name = asked.name.trim_start_matches(STATUS_PAGE_PREFIX);
        let stored = self.must_find(StatusPage, &asked.namespace, name).await?;
        let shown = Resource { updated_at_us: asked.updated_at_us, ..stored };
        self.delete_with(editing(admitted, &shown), &asked.request_id, &shown, None).await
    }
}
