//! Handles `apply` and `delete`: parses the files, reviews the change against the leader's state,
//! and proposes it.

use std::collections::BTreeSet;

use jiff::Timestamp;
use probity_coordinator_api::TimeSlice;
use probity_coordinator_node::ProposeError;
use probity_core::State;
use probity_otel::work::WORK;
use probity_proto::ResourceKind;
use probity_proto::v1::command::Op;
use probity_proto::v1::*;
use probity_resources::Parsed;
use probity_rpc::v1::*;
use tonic::{Request, Status};
use tracing::{Instrument, info_span, instrument};

use super::legacy_defaults;
use super::paging_review::Edit;
use super::review::Review;
use crate::auth::Admitted;
use crate::calendar::maintenance;
use crate::grpc::service::{OperatorService, run_blocking};
use crate::leader::prometheus::review::{Findings, Questions};
use crate::secret_uses::prospect::{self, Prospect};
use crate::secret_uses::unusable::Candidates;

/// Number of tries for a change of resources that conflicts with concurrent changes.
const CONFLICT_TRIES: usize = 5;
/// Additional status pages of one change are only counted.
const PUBLICATIONS_MAX: usize = 5;

impl OperatorService {
    /// Handles `apply`.
    pub(crate) async fn apply_files(
        &self,
        mut request: Request<ApplyRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = Admitted::take(&mut request)?;
        self.must_lead_or_hint().await?;
        self.must_know_what_members_store().await?;
        let asked = request.into_inner();
        let caller = admitted.caller.name.clone();
        let namespace = asked.default_namespace.clone();
        let accepted = asked.accept.clone();
        let handover = prospect::handover(&admitted);
        // The review of pages has its own notes about secrets.
        let has_review = asked.dry_run && asked.review;
        let (files, bytes) = (asked.files.len(), asked.files.iter().map(|f| f.text.len()).sum());
        let parse = info_span!(target: WORK, "parse", probity.files = files, probity.bytes = bytes);
        let place = self.parsing.begin(&caller, bytes)?;
        let parsing = self.parse_change(&caller, asked, admitted);
        let (mut review, questions, candidates) = parsing.instrument(parse).await?;
        drop(place);
        let prospect = candidates.prospect(&self.node, handover).await?;
        let secrets = self.notifier.endpoints.secrets.assuming(prospect.grants.clone());
        if !has_review {
            review.file_warnings.extend(candidates.warnings(&self.node, &secrets).await);
        }
        let reviewed = self.ask_and_decide(review, questions).await?;
        if !reviewed.missing().is_empty() {
            return Err(Status::not_found(unknown_keys(reviewed.missing())));
        }
        let answer = info_span!(target: WORK, "answer");
        if reviewed.has_quick_reply() {
            return Ok(self.add_notes(answer.in_scope(|| reviewed.reply()), &prospect));
        }
        let finish = move || (reviewed.edit(), reviewed.reply());
        let (edit, mut reply) = run_blocking(finish).instrument(answer).await?;
        if let Some(edit) = edit {
            let edit = Edit { secrets: Some(secrets), ..edit };
            reply.review_json = self.review_pages(&caller, &namespace, edit, accepted).await?;
        }
        Ok(self.add_notes(reply, &prospect))
    }

    fn add_notes(&self, mut reply: ApplyReply, prospect: &Prospect) -> ApplyReply {
        if reply.problems.is_empty() {
            reply.new_grants = prospect.notes();
            reply.notes.extend(reply.new_grants.clone());
        }
        self.note_publications(reply)
    }

    /// Parses a change, and begins its review. Stored probes keep their legacy defaults.
    async fn parse_change(
        &self,
        caller: &str,
        mut asked: ApplyRequest,
        admitted: Admitted,
    ) -> Result<(Box<Review>, Questions, Candidates), Status> {
        let parse = move || (parse_request(&mut asked, &admitted), asked, admitted);
        let (parsed, asked, admitted) =
            self.parsing.run(caller, parse).await.map_err(Status::internal)?;
        let mut parsed = parsed?;
        legacy_defaults::keep(&self.node, &mut parsed.resources).await?;
        let begin = move || begin_review(parsed, asked, &admitted);
        self.parsing.run(caller, begin).await.map_err(Status::internal)?
    }

    /// Adds a note for each StatusPage of a change: whether it is public, or how to publish it.
    fn note_publications(&self, mut reply: ApplyReply) -> ApplyReply {
        let kept = reply.changes.iter().filter(|change| change.action != "deleted");
        let keys = kept.flat_map(|change| &change.key);
        // The demo starts without advice about its own page, whose preview has that.
        let is_of_demo = |key: &ResourceKey| self.config.is_demo && key.name == "demo";
        let mut pages = keys.filter(|key| key.kind == ResourceKind::StatusPage && !is_of_demo(key));
        for ResourceKey { namespace, name, .. } in pages.by_ref().take(PUBLICATIONS_MAX) {
            let state = self.config.publication(namespace, name).describe(namespace, name);
            reply.notes.push(format!("status page {name} {state}"));
        }
        let more = pages.count();
        if more > 0 {
            reply.notes.push(format!("and {more} more status pages; only one can be public"));
        }
        reply
    }

    /// A member from before the last release may return, and drop fields of a resource. This build
    /// cannot tell which, so it applies nothing until that member is upgraded or removed.
    async fn must_know_what_members_store(&self) -> Result<(), Status> {
        let too_old = self.node.query(|state, _| {
            let earlier = 1..probity_core::LAST_RELEASE_VERSION;
            let old = state.members.iter().filter(|m| earlier.contains(&m.max_command_version));
            old.map(|m| m.name.clone()).collect::<Vec<_>>().join(", ")
        });
        let names = too_old.await?;
        if names.is_empty() {
            return Ok(());
        }
        let message = format!("finish the upgrade first: upgrade or remove {names}");
        Err(Status::failed_precondition(message))
    }

    /// Handles `delete`.
    pub(crate) async fn delete_resource(
        &self,
        request: Request<DeleteRequest>,
    ) -> Result<ApplyReply, Status> {
        let admitted = Admitted::of(&request)?;
        self.must_lead_or_hint().await?;
        let asked = request.into_inner();
        let mut keys = vec![asked.key.clone().unwrap_or_default()];
        keys.extend(asked.more.iter().cloned());
        keys.iter().try_for_each(|key| admitted.in_namespace(&key.namespace))?;
        let review = Review::of_delete(&asked, keys, &admitted).map_err(Status::from)?;
        let reviewed = self.decide(review).await?;
        if !reviewed.missing().is_empty() {
            return Err(Status::not_found(unknown_keys(reviewed.missing())));
        }
        Ok(reviewed.reply())
    }

    /// Handles `delete grant`.
    pub(crate) async fn take_secret_back(
        &self,
        request: Request<RevokeGrantRequest>,
    ) -> Result<RevokeGrantReply, Status> {
        let admitted = self.admit_to(&request, &request.get_ref().namespace).await?;
        let RevokeGrantRequest { request_id, namespace, secret, server } = request.into_inner();
        let op = Op::RevokeGrants(RevokeGrants { namespace, secret, server });
        self.node.propose(admitted.command(&request_id, op)).await?;
        Ok(RevokeGrantReply {})
    }

    /// Like `decide`, and also tries the change's queries against their sources.
    async fn ask_and_decide(
        &self,
        mut review: Box<Review>,
        questions: Questions,
    ) -> Result<Box<Review>, Status> {
        if questions.is_empty() {
            return self.decide(review).await;
        }
        let client = &self.clients.prometheus;
        let [before, after] = self.node.query(|state, _| questions.trials(state)).await?;
        let Findings { errors, warnings } = before.run(client).await;
        review.file_problems.extend(errors);
        review.file_warnings.extend(warnings);
        let mut reviewed = self.decide(review).await?;
        if reviewed.applied {
            let Findings { errors, warnings } = after.run(client).await;
            reviewed.file_warnings.extend(errors.into_iter().chain(warnings));
        }
        Ok(reviewed)
    }

    /// Validates a change of resources, and proposes it to the cluster if it has no problems.
    /// Returns `review` with the results filled in. Validation runs on the replica's thread, so it
    /// is split into short time slices.
    #[instrument(target = WORK, name = "review", skip_all)]
    async fn decide(&self, mut review: Box<Review>) -> Result<Box<Review>, Status> {
        for _ in 0..CONFLICT_TRIES {
            loop {
                let look = move |state: &State| {
                    let draft = review.continue_review(state, &mut TimeSlice::begin());
                    (review, draft)
                };
                let outcome;
                (review, outcome) =
                    self.node.propose_from_state(look).await.map_err(Status::from)?;
                match outcome {
                    Some(Ok(applied)) => {
                        review.applied(applied.changes);
                        return Ok(review);
                    }
                    // Other changes were committed in between.
                    Some(Err(ProposeError::Refused(r))) if r.code() == RefusalCode::Conflict => {
                        break;
                    }
                    Some(Err(e)) => return Err(e.into()),
                    None if review.is_torn() => break,
                    None if review.is_over() => return Ok(review),
                    None => {}
                }
            }
            review.start_again();
        }
        Err(Status::aborted("other requests keep changing the resources; try again"))
    }
}

/// Parses the files of a `probity apply` request, and checks that the caller may change the
/// affected namespaces. Parsing can take seconds.
fn parse_request(asked: &mut ApplyRequest, admitted: &Admitted) -> Result<Parsed, Status> {
    let files: Vec<_> = std::mem::take(&mut asked.files)
        .into_iter()
        .map(|f| probity_resources::SourceFile { name: f.name, text: f.text })
        .collect();
    let mut parsed =
        probity_resources::parse_to_store(&files, &asked.default_namespace, &asked.parameters);
    if asked.prune && !asked.keep.is_empty() {
        return Err(Status::invalid_argument("prune would delete the resources to keep"));
    }
    if !asked.removed.is_empty() && (asked.prune || !asked.dry_run) {
        return Err(Status::invalid_argument("removed needs dry_run, and excludes prune"));
    }
    let kept: BTreeSet<_> = asked.keep.iter().map(|k| [&k.kind, &k.namespace, &k.name]).collect();
    parsed.resources.retain(|one| {
        let Resource { kind, namespace, name, .. } = &one.resource;
        !kept.contains(&[kind, namespace, name])
    });
    maintenance::resolve_all(&mut parsed, Timestamp::now());
    crate::push::resolve_all(&mut parsed, Timestamp::now());
    crate::game_days::schedules::check_all(&mut parsed, Timestamp::now());
    crate::calendar::route_hours::check_time_zones(&mut parsed);
    crate::status_page::check_time_zones(&mut parsed);
    crate::calendar::slos::check_time_zones(&mut parsed);
    crate::calendar::receivers::check_time_zones(&mut parsed);
    let mut namespaces: BTreeSet<&str> =
        parsed.resources.iter().map(|p| p.resource.namespace.as_str()).collect();
    namespaces.extend(asked.removed.iter().chain(&asked.gone).map(|key| key.namespace.as_str()));
    if asked.prune {
        namespaces.insert(&asked.default_namespace);
    }
    namespaces.into_iter().try_for_each(|namespace| admitted.in_namespace(namespace))?;
    if asked.prune {
        parsed.check_prune().map_err(Status::invalid_argument)?;
    }
    Ok(parsed)
}

/// Returns a `Review`, which later validates the resources against the cluster's state.
fn begin_review(
    parsed: Parsed,
    asked: ApplyRequest,
    admitted: &Admitted,
) -> Result<(Box<Review>, Questions, Candidates), Status> {
    let questions = Questions::of(&parsed);
    let candidates = Candidates::of(&parsed.resources);
    Ok((Review::of_apply(parsed, asked, admitted)?, questions, candidates))
}

/// Builds the error text for resources that do not exist. It stays short enough for a gRPC header.
fn unknown_keys(keys: &[ResourceKey]) -> String {
    const NAMED_MAX: usize = 10;
    let name = |key: &ResourceKey| {
        format!("no {} {:?} in namespace {:?}", key.kind, key.name, key.namespace)
    };
    let mut lines: Vec<String> = keys.iter().take(NAMED_MAX).map(name).collect();
    if keys.len() > NAMED_MAX {
        lines.push(format!("and {} more", keys.len() - NAMED_MAX));
    }
    format!("{}; nothing was deleted", lines.join(", "))
}
