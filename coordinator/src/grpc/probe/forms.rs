//! Handles the forms that save and delete a probe.
//!
//! A probe of the browser lives only in the store. If `add` has written the probe for this `up`,
//! the form also changes its file, so that the two never disagree.

use probity_coordinator_node::own_resources::Place;
use probity_proto::ResourceKind;
use probity_proto::v1::{BrowserEdit, Resource};
use probity_resources::{owned_slo, proposal};
use probity_rpc::v1::*;
use tonic::{Code, Request, Status};

use crate::auth::Admitted;
use crate::drafts::added_file::AddedFile;
use crate::drafts::parse::{FILE, document_of};
use crate::form_secrets::unused;
use crate::grpc::resources::browser_edits::{editing, request_of};
use crate::grpc::resources::change_report::key_of;
use crate::grpc::resources::paging_review::Edit;
use crate::grpc::service::{OperatorService, run_blocking};
use crate::secret_uses::prospect::may_give;
use crate::secret_uses::unusable;

const KIND: ResourceKind = ResourceKind::Probe;

impl OperatorService {
    pub(crate) async fn save_probe_with_file(
        &self,
        admitted: Admitted,
        asked: SaveResourceRequest,
    ) -> Result<ApplyReply, Status> {
        let old = self.find(KIND, &asked.namespace, &asked.name).await?;
        let mut reply = self.save_definition(admitted, asked).await?;
        let secrets = old.as_ref().map(unused::find_names).unwrap_or_default();
        reply.notes.extend(unused::release(&self.node, &self.config, secrets).await);
        Ok(reply)
    }

    async fn save_definition(
        &self,
        admitted: Admitted,
        asked: SaveResourceRequest,
    ) -> Result<ApplyReply, Status> {
        let SaveResourceRequest { request_id, namespace, definition, name, updated_at_us, .. } =
            asked;
        let probe = self.parse_one(&admitted, KIND, &namespace, &definition).await?;
        if !name.is_empty() && name != probe.name {
            return Err(Status::invalid_argument(format!(
                "metadata.name: expected {name:?}: to rename a probe, add a new one and delete this"
            )));
        }
        let _turn = self.node.own_resources().take_turn().await;
        let policy = self.generated_policy(&probe).await?;
        let ends_line = policy.is_empty() || definition.ends_with('\n');
        let text = [definition.as_str(), if ends_line { "" } else { "\n" }, &policy].concat();
        if let Some(stored) = self.find(KIND, &namespace, &name).await?
            && let Some(Place::Added(path)) = self.place_of(&stored, updated_at_us)?
        {
            self.must_not_gain_secrets(&admitted, &probe).await?;
            let stage = move || AddedFile::read(&path, &stored)?.stage_edit(&probe, &policy);
            let staged = run_blocking(stage).await??;
            let reply = self.apply_text(admitted, namespace, request_id, text).await?;
            run_blocking(move || staged.commit()).await??;
            return Ok(reply);
        }
        let edit = BrowserEdit { key: Some(key_of(&probe)), updated_at_us };
        self.apply_edit(admitted, edit, request_id, text).await
    }

    /// `up` applies its files with rights in the whole cluster. So a user without these rights must
    /// not write a use of a secret into a file, unless the namespace has that secret already.
    async fn must_not_gain_secrets(
        &self,
        admitted: &Admitted,
        probe: &Resource,
    ) -> Result<(), Status> {
        if may_give(&admitted.caller) {
            return Ok(());
        }
        let present = self.node.shared.grants.borrow().clone();
        let secrets = self.notifier.endpoints.secrets.assuming(present);
        let rejected = unusable::find_on_any_host(&self.node, &secrets, probe).await;
        match rejected.into_iter().next() {
            Some(first) => Err(Status::permission_denied(first.message)),
            None => Ok(()),
        }
    }

    /// Reviews the saving of a probe, or the deletion of a receiver.
    pub(crate) async fn review_form(
        &self,
        request: Request<ReviewEditRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let ReviewEditRequest { namespace, definition, receiver } = request.into_inner();
        if !receiver.is_empty() {
            let stored = self.must_find(ResourceKind::Receiver, &namespace, &receiver).await?;
            let route = self.find(ResourceKind::Route, &namespace, &receiver).await?;
            let deletes = route.iter().chain([&stored]).map(key_of).collect();
            let edit = Edit { deletes, ..Edit::default() };
            let review_json =
                self.review_pages(&admitted.caller.name, &namespace, edit, Vec::new()).await?;
            return Ok(ApplyReply { review_json, ..ApplyReply::default() });
        }
        let probe = self.parse_one(&admitted, KIND, &namespace, &definition).await?;
        let text = format!("{definition}\n{}", self.generated_policy(&probe).await?);
        let asked = ApplyRequest {
            files: vec![SourceFile { name: FILE.to_owned(), text }],
            default_namespace: namespace,
            dry_run: true,
            review: true,
            ..ApplyRequest::default()
        };
        self.apply_files(request_of(editing(admitted, &probe), asked)).await
    }

    pub(crate) async fn delete_probe_with_file(
        &self,
        mut admitted: Admitted,
        asked: RemovalRequest,
    ) -> Result<ApplyReply, Status> {
        let RemovalRequest { request_id, namespace, name, updated_at_us, .. } = asked;
        let own = self.node.own_resources();
        let _turn = own.take_turn().await;
        let probe = self.must_find(KIND, &namespace, &name).await?;
        let mut policy = self.own_policy(&probe).await?;
        let mut file = None;
        match self.place_of(&probe, updated_at_us)? {
            Some(Place::Added(path)) => {
                let stored = probe.clone();
                let read = run_blocking(move || AddedFile::read(&path, &stored)).await??;
                policy.take_if(|_| !read.has_policy());
                file = Some(read);
            }
            Some(Place::Gone) => policy = policy.filter(|policy| own.is_gone(&key_of(policy))),
            None => {
                policy = policy.filter(|policy| policy.from_browser);
                admitted = editing(admitted, &Resource { updated_at_us, ..probe.clone() });
            }
        }
        loop {
            let stage = {
                let file = file.clone();
                let file =
                    if policy.is_some() { file.map(AddedFile::without_policy) } else { file };
                move || file.map(AddedFile::stage_deletion).transpose()
            };
            let staged = run_blocking(stage).await??;
            match self.delete_with(admitted.clone(), &request_id, &probe, policy.as_ref()).await {
                // Another SLO uses the policy, so that stays.
                Err(why) if why.code() == Code::InvalidArgument && policy.is_some() => {
                    policy = None
                }
                Err(why) => return Err(why),
                Ok(mut reply) => {
                    run_blocking(move || staged.map_or(Ok(()), |file| file.commit())).await??;
                    let secrets = unused::find_names(&probe);
                    reply.notes.extend(unused::release(&self.node, &self.config, secrets).await);
                    return Ok(reply);
                }
            }
        }
    }

    /// The place of a probe among the files of `up`. Fails if the form has shown another version.
    fn place_of(&self, stored: &Resource, shown_at_us: i64) -> Result<Option<Place>, Status> {
        let Resource { namespace, name, .. } = stored;
        let has_owner =
            document_of(stored)["metadata"]["annotations"][probity_api::OWNER].is_string();
        if stored.from_browser || has_owner {
            return Ok(None);
        }
        let place = self.node.own_resources().place_of(namespace, name);
        if place.is_some() && stored.updated_at_us != shown_at_us {
            return Err(Status::failed_precondition(format!(
                "Probe {name:?} has changed since you opened it: load the page again"
            )));
        }
        Ok(place)
    }

    async fn own_policy(&self, probe: &Resource) -> Result<Option<Resource>, Status> {
        let name = owned_slo::name_for(&probe.name);
        self.find(ResourceKind::BurnRatePolicy, &probe.namespace, &name).await
    }

    /// The alert rules that `add --slo` writes, if the probe names them and no file has them.
    /// They are written at each save, so that they follow the number of probers.
    async fn generated_policy(&self, probe: &Resource) -> Result<String, Status> {
        let spec = &document_of(probe)["spec"];
        let is_named = spec["sloPolicy"] == owned_slo::name_for(&probe.name);
        if !is_named || self.own_policy(probe).await?.is_some_and(|policy| !policy.from_browser) {
            return Ok(String::new());
        }
        let count =
            spec["placement"]["count"].as_u64().map_or(proposal::PROBERS_USUAL, |n| n as u32);
        let probers = if spec["placement"]["zones"].is_null() { count } else { 1 };
        Ok(proposal::slo_policy_yaml(&probe.name, probers))
    }
}
