//! Deletes a form's secret once no resource names it, and no delivery needs it.
//!
//! A new secret belongs to an [`Unsaved`] until its resource is stored. From then on, [`remove`]
//! watches it, because a resource can also go by `probity delete`, by a prune or by an edit. That
//! task deletes only a secret that it has seen in use: another file may belong to a form that is
//! being saved, or to a store that is not restored yet. A form does not wait for the task, and
//! calls [`release`].

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use probity_coordinator_api as api;
use probity_coordinator_node::tasks::run_blocking;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::{DeletedReceiverRecord, Resource};
use tonic::{Code, Status};

use super::{DIGITS, NewSecret, PREFIX, SecretsDir, is_own_name};
use crate::config::CoordinatorConfig;

/// A script that deletes a resource and applies it again keeps its secret.
const GRACE: Duration = Duration::from_secs(10);
/// The pause after a search of all resources.
const REST: Duration = Duration::from_secs(1);

/// The files of secrets that no resource names yet. Dropping this deletes them, so a trial, a
/// rejected form and a browser that leaves early leave nothing behind.
#[derive(Default)]
pub(crate) struct Unsaved(Vec<PathBuf>);

impl Unsaved {
    /// Writes the files of a secret.
    pub(crate) async fn add(&mut self, dir: &SecretsDir, secret: &NewSecret) -> Result<(), Status> {
        dir.store(secret).await?;
        self.0.push(dir.0.join(&secret.name));
        Ok(())
    }

    /// Runs the change that names the secrets, and keeps them unless it has certainly failed. After
    /// any other error, or if the caller stops waiting, the change may still be committed.
    pub(crate) async fn save<T>(
        mut self,
        change: impl Future<Output = Result<T, Status>>,
    ) -> Result<T, Status> {
        use Code::{FailedPrecondition, InvalidArgument, NotFound, PermissionDenied};
        let paths = std::mem::take(&mut self.0);
        let saved = change.await;
        let rejections = [InvalidArgument, FailedPrecondition, NotFound, PermissionDenied];
        if saved.as_ref().is_err_and(|error| rejections.contains(&error.code())) {
            self.0 = paths;
        }
        saved
    }
}

impl Drop for Unsaved {
    fn drop(&mut self) {
        for path in &self.0 {
            let _ = delete_files(path);
        }
    }
}

/// Deletes those of `names` that are unused after a form's change. Returns a note for each unused
/// one that stays. The change is already made, so an error only leaves the secret to [`remove`].
pub(crate) async fn release(
    node: &Node,
    config: &CoordinatorConfig,
    names: BTreeSet<String>,
) -> Vec<String> {
    let mut notes = Vec::new();
    if names.is_empty() {
        return notes;
    }
    let Ok(used) = find_used(node, names.clone()).await else { return notes };
    let Ok(dir) = SecretsDir::of(node, config).await else { return notes };
    for name in names.difference(&used.by_resources) {
        if used.by_resolves.contains(name) {
            notes.push(format!(
                "The secret {name} stays in secretsDir until the open alerts are resolved."
            ));
            continue;
        }
        if let Some(dir) = &dir
            && delete(dir, name).await
        {
            continue;
        }
        notes.push(format!("You can delete {name} and {name}.allow in secretsDir."));
    }
    notes
}

/// Never returns.
pub(crate) async fn remove(node: Node, dir: SecretsDir) {
    let mut agenda = node.shared.agenda.subscribe();
    // The secrets that were in use, each with the time since which it is not.
    let mut known: BTreeMap<String, Option<Instant>> = BTreeMap::new();
    let mut searched_at = None;
    loop {
        let seen = node.query(|state, _| {
            let revisions = [state.resources.revision(), state.deleted_receivers.revision()];
            (revisions, state.members.len() == 1, state.deleted_receivers.is_empty())
        });
        let Ok((revisions, is_alone, has_no_resolves)) = seen.await else { return };
        if searched_at != Some(revisions)
            && let Ok(used) = find_used(&node, BTreeSet::new()).await
        {
            searched_at = Some(revisions);
            for unused_since in known.values_mut() {
                unused_since.get_or_insert_with(Instant::now);
            }
            let names = used.by_resources.into_iter().chain(used.by_resolves);
            known.extend(names.map(|name| (name, None)));
        }
        let is_due = |since: &mut Option<Instant>| since.is_some_and(|at| at.elapsed() >= GRACE);
        for (name, _) in Vec::from_iter(known.extract_if(.., |_, since| is_due(since))) {
            if is_alone && delete(&dir, &name).await {
                tracing::info!(secret = name, "deleted a secret of a form that no resource uses");
            }
        }
        tokio::time::sleep(REST).await;
        let is_idle = has_no_resolves && known.values().all(Option::is_none);
        if is_idle && agenda.changed().await.is_err() {
            return;
        }
    }
}

/// Returns whether the secret was deleted.
async fn delete(dir: &SecretsDir, name: &str) -> bool {
    let path = dir.0.join(name);
    run_blocking(move || delete_files(&path)).await.is_ok_and(|deleted| deleted.is_ok())
}

fn delete_files(secret: &Path) -> io::Result<()> {
    std::fs::remove_file(secret)?;
    std::fs::remove_file(secret.with_extension("allow"))
}

/// The secrets of forms that a resource names.
pub(crate) fn find_names(resource: &Resource) -> BTreeSet<String> {
    let text = &resource.document_json;
    let starts = text.match_indices(PREFIX);
    let names = starts.filter_map(|(at, _)| text.get(at..at + PREFIX.len() + DIGITS));
    names.filter(|name| is_own_name(name)).map(str::to_owned).collect()
}

/// The secrets of forms that are in use.
#[derive(Default)]
struct Used {
    /// Names that count whatever their form, because 0.6.0 named a secret after its chat.
    sought: BTreeSet<String>,
    by_resources: BTreeSet<String>,
    /// A deleted receiver still sends the resolves of its open alerts.
    by_resolves: BTreeSet<String>,
}

async fn find_used(node: &Node, sought: BTreeSet<String>) -> Result<Used, ProposeError> {
    let in_resource = |used: &mut Used, _: &State, _: &Live<'_>, one: &Resource| {
        let named = used.sought.iter().filter(|name| one.document_json.contains(name.as_str()));
        used.by_resources.extend(named.cloned().chain(find_names(one)));
    };
    let in_deleted = |used: &mut Used, _: &State, _: &Live<'_>, one: &DeletedReceiverRecord| {
        let receiver = one.spec.as_ref().and_then(|spec| spec.receiver.as_ref());
        let uses = receiver.map(SecretUses::of_receiver).unwrap_or_default();
        for name in uses.0.into_keys() {
            if is_own_name(&name) || used.sought.contains(&name) {
                used.by_resolves.insert(name);
            }
        }
    };
    let used = Used { sought, ..Used::default() };
    let used = api::fold(node, |state| &state.resources, used, in_resource).await?;
    api::fold(node, |state| &state.deleted_receivers, used, in_deleted).await
}

#[cfg(test)]
mod tests {
    use probity_proto::secret_uses::Destinations;

    use super::*;
    use crate::form_secrets::new_name;

    #[tokio::test]
    async fn new_secret_stays_only_if_its_change_may_be_committed() {
        for (result, files) in [
            (None, 0),
            (Some(Err(Status::invalid_argument("rejected"))), 0),
            (Some(Err(Status::unavailable("no leader"))), 2),
            (Some(Ok(())), 2),
        ] {
            let dir = tempfile::tempdir().expect("a directory");
            let secret = NewSecret::new(new_name(), "a".into(), "shop", &Destinations::default());
            let mut unsaved = Unsaved::default();
            unsaved.add(&SecretsDir(dir.path().to_owned()), &secret).await.expect("stored");

            if let Some(result) = result.clone() {
                let _ = unsaved.save(std::future::ready(result)).await;
            } else {
                drop(unsaved);
            }

            let found = std::fs::read_dir(dir.path()).expect("a directory").count();
            assert_eq!(found, files, "{result:?}");
        }
    }
}
