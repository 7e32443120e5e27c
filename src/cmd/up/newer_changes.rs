//! Finds the stored changes that the files of `up` would undo.
//!
//! A file in the data directory has the hash of each resource as the files last had it.
//!
//! | The file | The stored resource | A plain `up` | `up -f` |
//! |---|---|---|---|
//! | has changed | has not | applies it | applies it |
//! | has not changed | was changed or deleted | keeps that | overwrites it, and says so |
//! | has changed | was changed too | overwrites it, and says so | the same |
//!
//! A resource that `add` requests is also applied if it was deleted, or has other targets.
//! Earlier releases wrote no hashes, so at the first start the times decide.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use data_encoding::HEXLOWER;
use probity_coordinator::stored_resources::{fold_resources, resources_revision};
use probity_coordinator::{Node, ProposeError};
use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_resources::{Parsed, current_form, owned_slo};
use serde::{Deserialize, Serialize};

use crate::Fail;
use crate::client::local_up::LocalFiles;
use crate::cmd::access::ca;
use crate::cmd::probes::add;
use crate::render::output::print_err;

const FILE: &str = "applied-hashes.json";
const NAMED_MAX: usize = 10;
/// How soon `status` knows of a difference.
const COMPARE_EVERY: Duration = Duration::from_secs(1);

/// A resource in the files.
pub(super) struct Written {
    pub(super) key: ResourceKey,
    file: String,
    document: String,
    /// The SLO that it makes, and that shares its fate.
    pub(super) slo: Option<ResourceKey>,
}

/// The boxes keep the unused room of the tree small.
type AllWritten = Arc<BTreeMap<String, Box<Written>>>;

/// What the last apply had in its files.
#[derive(Default, Serialize, Deserialize)]
struct Hashes {
    /// A new or restored store has not changed anything.
    cluster: String,
    resources: BTreeMap<String, String>,
}

/// A stored resource that differs from its file.
struct Stored {
    document: String,
    updated_at_us: i64,
}

/// The files of the last reading, beside the store.
pub(super) struct NewerChanges {
    path: PathBuf,
    written: AllWritten,
    /// The names that `add` has requested.
    pub(super) requested: BTreeSet<String>,
}

/// The resources with a change that did not come from the files.
#[derive(Default)]
pub(super) struct Conflicts<'a> {
    pub(super) with_same_file: Vec<&'a Written>,
    pub(super) with_changed_file: Vec<&'a Written>,
}

fn id(kind: &str, namespace: &str, name: &str) -> String {
    format!("{namespace}/{kind}/{name}")
}

fn hash(document: &str) -> String {
    HEXLOWER.encode(&probity_rpc::enrol::secret_hash(document)[..12])
}

fn targets(document: &str) -> Vec<String> {
    add::stored::Stored::of(&serde_json::from_str(document).unwrap_or_default()).targets
}

impl NewerChanges {
    pub(super) fn new(data_dir: &Path) -> NewerChanges {
        NewerChanges {
            path: data_dir.join(FILE),
            written: Arc::default(),
            requested: BTreeSet::new(),
        }
    }

    pub(super) fn set_files(&mut self, parsed: Parsed) {
        let mut all: BTreeMap<String, Box<Written>> = BTreeMap::new();
        for one in parsed.resources {
            let owner = owned_slo::owner(&one.resource).map(str::to_owned);
            let Resource { kind, namespace, name, document_json: document, .. } = one.resource;
            let owner = owner.map(|probe| id(ResourceKind::Probe.name(), &namespace, &probe));
            let own = id(&kind, &namespace, &name);
            let key = ResourceKey { kind, namespace, name };
            if let Some(probe) = owner.and_then(|owner| all.get_mut(&owner)) {
                probe.slo = Some(key);
            } else {
                all.insert(own, Box::new(Written { key, file: one.file, document, slo: None }));
            }
        }
        self.written = Arc::new(all);
    }

    /// The resources of the files that are stored otherwise, or not at all.
    async fn differing(
        &self,
        node: &Node,
    ) -> Result<BTreeMap<String, Option<Stored>>, ProposeError> {
        let missing = BTreeMap::from_iter(self.written.keys().map(|id| (id.clone(), None)));
        let compared =
            fold_resources(node, (self.written.clone(), missing), |(all, found), one| {
                let id = id(&one.kind, &one.namespace, &one.name);
                let Some(written) = all.get(&id) else { return };
                found.remove(&id);
                if written.document != one.document_json {
                    let document = one.document_json.clone();
                    found.insert(id, Some(Stored { document, updated_at_us: one.updated_at_us }));
                }
            });
        let (_, mut found) = compared.await?;
        found.retain(|id, stored| {
            let new = &self.written[id].document;
            stored.as_ref().is_none_or(|old| current_form(old.document.clone(), new) != *new)
        });
        Ok(found)
    }

    pub(super) async fn conflicts(&self, node: &Node) -> Result<Conflicts<'_>, ProposeError> {
        let text = std::fs::read_to_string(&self.path).ok();
        let mut last: Hashes =
            serde_json::from_str(text.as_deref().unwrap_or("")).unwrap_or_default();
        if last.cluster != cluster_id(node).await? {
            last.resources.clear();
        }
        let deleted = if text.is_none() { deletions(node).await? } else { BTreeMap::new() };
        let mut found = Conflicts::default();
        for (id, stored) in self.differing(node).await? {
            let written = &self.written[&id];
            let last = last.resources.get(&id);
            let changed_us = stored.as_ref().map(|s| s.updated_at_us).or(deleted.get(&id).copied());
            let is_older =
                || changed_us.zip(modified_us(&written.file)).is_some_and(|(a, b)| a > b);
            if last == Some(&hash(&written.document)) || text.is_none() && is_older() {
                let is_wanted = self.requested.contains(&written.key.name)
                    && stored
                        .is_none_or(|old| targets(&old.document) != targets(&written.document));
                if is_wanted {
                    found.with_changed_file.push(written);
                } else {
                    found.with_same_file.push(written);
                }
            } else if stored.map(|stored| hash(&stored.document)).as_ref() != last {
                found.with_changed_file.push(written);
            }
        }
        Ok(found)
    }

    /// Remembers the files after they were applied.
    pub(super) async fn save(&self, node: &Node) {
        let Ok(cluster) = cluster_id(node).await else { return };
        let resources = self.written.iter().map(|(id, one)| (id.clone(), hash(&one.document)));
        let text = serde_json::to_string(&Hashes { cluster, resources: resources.collect() });
        if let Err(fail) = ca::write(&self.path, &text.unwrap_or_default(), 0o600) {
            print_err!("warning: cannot remember which files are applied: {}", fail.message);
        }
    }

    /// Keeps `status` informed of the differences, until the coordinator stops.
    pub(super) async fn keep_shared(&self, node: &Node) -> Result<(), ProposeError> {
        loop {
            let revision = resources_revision(node);
            let differing = self.differing(node).await?;
            let all = Vec::from_iter(differing.keys().map(|id| &*self.written[id]));
            let line = |own: &[&Written]| {
                let text = format!("what runs differs from the files: {}", names(own));
                (own[0].key.namespace.clone(), text)
            };
            let by_namespace = all.chunk_by(|a, b| a.key.namespace == b.key.namespace);
            node.own_resources().set_differing(by_namespace.map(line).collect());
            while resources_revision(node) == revision {
                tokio::time::sleep(COMPARE_EVERY).await;
            }
        }
    }
}

/// Transfers the hashes in a complete backup to the restored cluster. Otherwise its first start
/// would overwrite the changes that the old server had kept.
pub(crate) fn keep_after_restore(data_dir: &Path, old_id: &str, new_id: &str) -> Result<(), Fail> {
    let path = data_dir.join(FILE);
    let text = std::fs::read_to_string(&path).unwrap_or_default();
    let mut hashes: Hashes = serde_json::from_str(&text).unwrap_or_default();
    if hashes.cluster != old_id {
        return Ok(());
    }
    new_id.clone_into(&mut hashes.cluster);
    ca::write(&path, &serde_json::to_string(&hashes).unwrap_or_default(), 0o600)
}

/// The cluster to which the `up` with this data has applied its files.
pub(crate) fn applied_cluster(data_dir: &Path) -> Option<String> {
    let text = std::fs::read_to_string(data_dir.join(FILE)).ok()?;
    Some(serde_json::from_str::<Hashes>(&text).ok()?.cluster)
}

/// Waits until `up` has read its files. Its reload would undo a change by the next command.
pub(crate) async fn wait_for_reload() {
    let Some(up) = LocalFiles::find() else { return };
    if let Err(fail) = add::requests::send(&up.data_dir, &[]).await {
        print_err!("warning: {}", fail.message);
    }
}

/// Names the first resources, each with its file.
pub(super) fn names(all: &[&Written]) -> String {
    let name = |Written { key, file, .. }: &&Written| {
        format!("{}/{} ({file})", key.kind.to_ascii_lowercase(), key.name)
    };
    let named = BTreeSet::from_iter(all.iter().take(NAMED_MAX).map(name));
    let mut text = Vec::from_iter(named).join(", ");
    if all.len() > NAMED_MAX {
        text += &format!(" and {} more", all.len() - NAMED_MAX);
    }
    text
}

async fn cluster_id(node: &Node) -> Result<String, ProposeError> {
    node.query(|state, _| state.meta().cluster_id.clone()).await
}

/// When the audit log has last seen each resource deleted.
async fn deletions(node: &Node) -> Result<BTreeMap<String, i64>, ProposeError> {
    let read = node.query(|state, _| {
        let all = state.audit.iter().filter(|record| record.action == "deleted");
        all.map(|one| (format!("{}/{}", one.namespace, one.subject), one.at_us)).collect()
    });
    read.await
}

fn modified_us(file: &str) -> Option<i64> {
    let modified = std::fs::metadata(file).and_then(|facts| facts.modified()).ok()?;
    modified.duration_since(UNIX_EPOCH).ok()?.as_micros().try_into().ok()
}
