//! Runs the comparison of who is told before and after a change.
//!
//! The replica's thread only copies, in short slices. The forecasts run on the threads of the
//! parser, on which callers take turns.

use std::time::{Duration, Instant};

use probity_api::ChangeReview;
use probity_coordinator_api::{self as api, TimeSlice, change_review};
use probity_core::review::{Comparison, Difference, Findings, Gap, Parsers, SecretUse, Subject};
use probity_core::{Key, State};
use probity_proto::ResourceKind;
use probity_proto::secret_uses::Destinations;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::ParsedResource;
use probity_rpc::allow_file;
use tonic::Status;

use super::change_report::key_of;
use crate::calendar::maintenance::windows_in;
use crate::grpc::service::OperatorService;
use crate::notify::endpoints::Endpoints;
use crate::secret_uses::unusable;
use crate::secrets::Secrets;

const REVIEW_TIME_MAX: Duration = Duration::from_secs(60);
/// How long the forecasts keep a thread before other callers get their turn.
const TURN: Duration = Duration::from_millis(50);
const SECRET_NOTES_MAX: usize = 100;
const PARSERS: Parsers = Parsers { has_page_within, windows_in };

/// What would change. Unchanged resources are left out.
#[derive(Default)]
pub(crate) struct Edit {
    pub(crate) puts: Vec<Resource>,
    pub(crate) deletes: Vec<ResourceKey>,
    pub(crate) renames: Vec<Rename>,
    /// Where each of `puts` is written, if it comes from a file.
    pub(crate) sources: Vec<ParsedResource>,
    /// The secrets with the grants that `puts` would add. `None`: they add none.
    pub(crate) secrets: Option<Secrets>,
}

impl OperatorService {
    /// Returns the review as JSON. `accepted` has the values of `--accept`.
    pub(crate) async fn review_pages(
        &self,
        caller: &str,
        namespace: &str,
        Edit { puts, deletes, renames, sources, secrets }: Edit,
        accepted: Vec<String>,
    ) -> Result<String, Status> {
        let places: Vec<_> = puts.iter().map(key_of).zip(sources).collect();
        let own = &self.notifier.endpoints;
        let endpoints = own.with_secrets(secrets.unwrap_or_else(|| own.secrets.clone()));
        let mut notes = Vec::new();
        let compare = async {
            let forbidden;
            (forbidden, notes) = self.find_forbidden(&endpoints.secrets, &puts).await;
            let sides =
                self.prepare(caller, &endpoints, puts, deletes, &renames, forbidden).await?;
            self.compare(caller, sides).await
        };
        let mut review = match tokio::time::timeout(REVIEW_TIME_MAX, compare).await {
            Ok(findings) => {
                let findings = findings?;
                let namespace = namespace.to_owned();
                let describe = move || {
                    change_review::describe(findings, &namespace, &accepted, |all, of, found| {
                        place(&places, all, of, found)
                    })
                };
                self.parsing.run(caller, describe).await.map_err(Status::internal)?
            }
            Err(_) => ChangeReview {
                summary: "The review took over a minute: change fewer probes at a time.".to_owned(),
                ..ChangeReview::default()
            },
        };
        review.notes.splice(..0, notes);
        serde_json::to_string(&review).map_err(|error| Status::internal(error.to_string()))
    }

    /// Builds both sides. It reads secrets, and sends nothing.
    async fn prepare(
        &self,
        caller: &str,
        endpoints: &Endpoints,
        puts: Vec<Resource>,
        deletes: Vec<ResourceKey>,
        renames: &[Rename],
        forbidden: Vec<SecretUse>,
    ) -> Result<Box<Comparison>, Status> {
        let node = &self.node;
        let mut sides = node.query(|state, _| Box::new(Comparison::new(state, PARSERS))).await?;
        sides.set_renames(renames);
        for Resource { namespace, name, spec, .. } in &puts {
            if let Some(Spec::Receiver(ReceiverSpec { receiver: Some(receiver), .. })) = spec
                && let Err(error) = endpoints.check(namespace, receiver).await
            {
                sides.break_receiver(namespace, name, error);
            }
        }
        sides = self.in_turn(caller, sides, |sides| sides.set_change(puts, deletes)).await?.0;
        sides =
            api::fold(node, |s| &s.resources, sides, |to, s, _, r| to.see_resource(s, r)).await?;
        sides =
            api::fold(node, |s| &s.objectives, sides, |to, _, _, o| to.see_objective(o)).await?;
        // The probers of `up` share the coordinator's secrets. Elsewhere this proves the spelling.
        for (namespace, name) in sides.new_secrets() {
            if endpoints.secrets.read_for(&name, &namespace, &Destinations::default()).await.is_ok()
            {
                sides.know_secret(&namespace, &name);
            }
        }
        forbidden.into_iter().for_each(|one| sides.forbid_secret(one));
        Ok(self.in_turn(caller, sides, |sides| sides.apply_change()).await?.0)
    }

    /// Returns the uses of secrets that this coordinator's files reject, and notes about them.
    async fn find_forbidden(
        &self,
        secrets: &Secrets,
        puts: &[Resource],
    ) -> (Vec<SecretUse>, Vec<String>) {
        let mut forbidden = Vec::new();
        let mut notes = Vec::new();
        for resource in puts {
            let Resource { kind, namespace, name, .. } = resource;
            for found in unusable::find(&self.node, secrets, resource).await {
                notes.push(format!("{kind} {name}: {}.", found.message));
                for to in found.destinations {
                    let (name, standing) = (&found.secret, found.standing);
                    let asked = allow_file::SecretUse { name, namespace, to: &to, standing };
                    if secrets.check_use(&asked).await.is_some() {
                        let secret = found.secret.clone();
                        forbidden.push(SecretUse { namespace: namespace.clone(), secret, to });
                    }
                }
            }
        }
        if notes.len() > SECRET_NOTES_MAX {
            let more = notes.drain(SECRET_NOTES_MAX..).count();
            notes.push(format!("{more} more unusable secrets are not shown."));
        }
        (forbidden, notes)
    }

    async fn compare(&self, caller: &str, mut sides: Box<Comparison>) -> Result<Findings, Status> {
        let mut next = Some(Key::default());
        while let Some(mut after) = next {
            let copy = move |state: &State| {
                let mut batch = Vec::new();
                let see = |one: &Resource| batch.extend(sides.copy_probe(state, one));
                let is_last = api::walk(&state.resources, &mut after, &TimeSlice::begin(), see);
                ((sides, batch), (!is_last).then_some(after))
            };
            let work;
            (work, next) = self.node.query(|state, _| copy(state)).await?;
            let compared = self.repeat(caller, work, |(sides, batch)| {
                batch.pop().inspect(|probe| sides.compare_probe(probe)).is_some()
            });
            (sides, _) = compared.await?;
        }
        let sides = self.repeat(caller, sides, |sides| sides.compare_next_new_probe()).await?;
        self.parsing.run(caller, || sides.finish()).await.map_err(Status::internal)
    }

    /// Calls `step` until it returns false.
    async fn repeat<T: Send + 'static>(
        &self,
        caller: &str,
        mut work: T,
        step: fn(&mut T) -> bool,
    ) -> Result<T, Status> {
        let for_one_turn = move |work: &mut T| {
            let began = Instant::now();
            while step(work) {
                if began.elapsed() > TURN {
                    return true;
                }
            }
            false
        };
        let mut goes_on = true;
        while goes_on {
            (work, goes_on) = self.in_turn(caller, work, for_one_turn).await?;
        }
        Ok(work)
    }

    async fn in_turn<T: Send + 'static, R: Send + 'static>(
        &self,
        caller: &str,
        mut work: T,
        step: impl FnOnce(&mut T) -> R + Send + 'static,
    ) -> Result<(T, R), Status> {
        let run = move || {
            let result = step(&mut work);
            (work, result)
        };
        self.parsing.run(caller, run).await.map_err(Status::internal)
    }
}

fn has_page_within(probe: &Resource) -> bool {
    let document = serde_json::from_str::<serde_json::Value>(&probe.document_json);
    document.is_ok_and(|document| !document["spec"]["drill"]["pageWithin"].is_null())
}

/// The line that has most likely caused a loss: in its receiver, its maintenance window, its own
/// resource, or the only changed route.
fn place(
    places: &[(ResourceKey, ParsedResource)],
    findings: &Findings,
    subject: &Subject,
    found: &Difference,
) -> Option<String> {
    let edited = change_review::first_changed_field(findings, subject);
    let own = |path| (subject.kind, &subject.name, path);
    let (kind, name, path) = match &found.after.gap {
        Some(Gap::NotWatched) => own("spec.targets"),
        Some(Gap::BrokenReceiver(name, _)) => (ResourceKind::Receiver.name(), name, "spec"),
        Some(Gap::NoProber(_) | Gap::NotInZone) => own("spec.placement"),
        Some(Gap::Muted(name)) => (ResourceKind::Maintenance.name(), name, "spec.schedule"),
        Some(Gap::NoAlert) => own("spec.alerts"),
        Some(Gap::NoRoute(_) | Gap::Unseen) | None => own(edited.as_deref().unwrap_or("metadata")),
    };
    let near = || places.iter().filter(|(key, _)| key.namespace == subject.namespace);
    let only_route = || {
        let mut routes = near().filter(|(key, _)| key.kind == ResourceKind::Route);
        let first = routes.next()?;
        (path == "metadata" && routes.next().is_none()).then_some(first)
    };
    let (_, source) =
        near().find(|(k, _)| k.kind == kind && k.name == *name).or_else(only_route)?;
    let at = source.problem(path, "", "");
    Some(format!("{}:{}", at.file, at.line))
}
