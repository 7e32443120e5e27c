//! Tells which resources came from the files of `up -f` and are no longer in them, or deletes them.
//!
//! A list in the data directory remembers them over restarts. If the files have created a resource,
//! the list has the time of that. So `--prune` spares a resource that the files have only changed,
//! and one that somebody has created again under the same name.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::Timestamp;
use probity_api::List;
use probity_coordinator::OwnResources;
use probity_proto::ResourceKind;
use probity_proto::v1::ResourceKey;
use probity_resources::owned_slo;
use probity_rpc::v1::{ApplyReply, DeleteRequest};
use serde::de::IgnoredAny;

use super::screen::{CommandHints, ROWS_MAX};
use crate::Fail;
use crate::client::api::{Api, encode, request_id};
use crate::cmd::access::ca::write;
use crate::render::output::{print_err, print_out};

/// The kind, the namespace and the name of a resource.
type Key = [String; 3];
/// Resources, each with the time of its creation if that is known.
type Entries = BTreeMap<Key, Option<Timestamp>>;

/// A file with one line `KIND NAMESPACE NAME [CREATED]` for each resource.
pub(super) struct AppliedList {
    path: PathBuf,
    /// Informs the web pages, once the coordinator runs.
    pub(super) shared: OwnResources,
}

impl AppliedList {
    pub(super) fn new(data_dir: &Path) -> AppliedList {
        AppliedList { path: data_dir.join("applied-resources"), shared: OwnResources::default() }
    }

    /// Stores the resources of `reply`. Deletes the earlier ones, or prints the commands for that.
    pub(super) async fn update(
        &self,
        api: &mut Api,
        reply: &ApplyReply,
        prunes: bool,
        hints: &CommandHints,
    ) -> Result<(), Fail> {
        let stored = std::fs::read_to_string(&self.path).unwrap_or_default();
        let mut left: Entries = stored.lines().filter_map(parse_line).collect();
        let mut entries = Entries::new();
        let mut created = Vec::new();
        for change in reply.changes.iter().filter(|change| change.action != "deleted") {
            let ResourceKey { kind, namespace, name } = change.key.clone().unwrap_or_default();
            let key = [kind, namespace, name];
            entries.insert(key.clone(), left.remove(&key).flatten());
            if matches!(change.action.as_str(), "created" | "renamed") {
                created.push(key);
            }
        }
        let existing = existing(api, created.iter().chain(left.keys())).await?;
        entries
            .extend(created.into_iter().filter_map(|key| existing.get(&key).map(|at| (key, *at))));
        left.retain(|key, at| existing.get(key).is_some_and(|now| at.is_none() || now == at));
        if prunes && let Err(fail) = prune(api, &mut left).await {
            print_err!("warning: --prune deleted nothing: {}", fail.message);
        }
        print_kept(&left, hints);
        self.shared.set_gone(left.keys().cloned().collect());
        entries.extend(left);
        let text: String = entries.iter().map(format_line).collect();
        if text == stored { Ok(()) } else { write(&self.path, &text, 0o600) }
    }

    /// The resources that the files have created, and that are not among `present`.
    pub(super) async fn gone(
        &self,
        api: &mut Api,
        present: Vec<ResourceKey>,
    ) -> Result<Vec<ResourceKey>, Fail> {
        let mut left = self.read();
        for key in present {
            left.remove(&[key.kind, key.namespace, key.name]);
        }
        left.retain(|_, created| created.is_some());
        let existing = existing(api, left.keys()).await?;
        left.retain(|key, created| existing.get(key) == Some(&*created));
        let keys = left.into_keys();
        Ok(keys.map(|[kind, namespace, name]| ResourceKey { kind, namespace, name }).collect())
    }

    /// While a folder is missing, only the web pages learn which resources are not `present`.
    pub(super) fn share_missing(&self, present: impl Iterator<Item = ResourceKey>) {
        let mut left = self.read();
        for key in present {
            left.remove(&[key.kind, key.namespace, key.name]);
        }
        self.shared.set_gone(left.into_keys().collect());
    }

    fn read(&self) -> Entries {
        let stored = std::fs::read_to_string(&self.path).unwrap_or_default();
        stored.lines().filter_map(parse_line).collect()
    }

    pub(super) fn names(&self) -> impl Iterator<Item = String> + use<> {
        self.read().into_keys().map(|[_, _, name]| name)
    }

    /// Whether files were applied to this data before.
    pub(super) fn exists(&self) -> bool {
        self.path.exists()
    }
}

fn parse_line(line: &str) -> Option<(Key, Option<Timestamp>)> {
    let mut words = line.split(' ');
    let key = [words.next()?, words.next()?, words.next()?].map(str::to_owned);
    Some((key, words.next().and_then(|time| time.parse().ok())))
}

fn format_line((key, created): (&Key, &Option<Timestamp>)) -> String {
    let created = created.map(|at| format!(" {at}")).unwrap_or_default();
    format!("{}{created}\n", key.join(" "))
}

/// Reads the resources of all kinds and namespaces that `keys` have.
async fn existing(api: &mut Api, keys: impl Iterator<Item = &Key>) -> Result<Entries, Fail> {
    let mut found = Entries::new();
    for (kind, namespace) in
        keys.map(|[kind, namespace, _]| (kind, namespace)).collect::<BTreeSet<_>>()
    {
        let Some(known) = ResourceKind::from_name(kind) else { continue };
        let brief = if known == ResourceKind::Probe { "&checks=false" } else { "" };
        let path = format!("/api/v1/{}?namespace={}{brief}", known.plural(), encode(namespace));
        let list: List<Option<IgnoredAny>> = api.get(&path).await?;
        for metadata in list.items.into_iter().map(|item| item.metadata) {
            // The SLO of a probe is deleted with that probe.
            if metadata.annotations.is_some_and(|all| all.get(owned_slo::ANNOTATION).is_some()) {
                continue;
            }
            found.insert([kind.clone(), namespace.clone(), metadata.name], metadata.created_at);
        }
    }
    Ok(found)
}

/// Deletes, in one change, the resources that the files have created, and removes them from `left`.
async fn prune(api: &mut Api, left: &mut Entries) -> Result<(), Fail> {
    let own = left.iter().filter(|(_, created)| created.is_some()).map(|(key, _)| key.clone());
    let mut keys = own.map(|[kind, namespace, name]| ResourceKey { kind, namespace, name });
    let Some(first) = keys.next() else { return Ok(()) };
    let request = DeleteRequest {
        request_id: request_id(),
        key: Some(first),
        purge: false,
        more: keys.collect(),
    };
    let reply = api.call(async |mut c| c.delete(request.clone()).await).await?;
    if let Some(problem) = reply.problems.first() {
        return Err(Fail::no(format!("{} ({})", problem.message, problem.hint)));
    }
    print_out!("pruned resources that are no longer in the files: {}", reply.changes.len());
    for key in reply.changes.iter().filter_map(|change| change.key.as_ref()).take(ROWS_MAX) {
        print_out!("  {}/{} deleted", key.kind.to_ascii_lowercase(), key.name);
    }
    crate::cmd::shared::apply::print_notes(&reply);
    left.retain(|_, created| created.is_none());
    Ok(())
}

fn print_kept(left: &Entries, hints: &CommandHints) {
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for [kind, namespace, name] in left.keys() {
        groups.entry((kind, namespace)).or_default().push(name);
    }
    // A policy or a receiver cannot be deleted before the resource that uses it.
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|((kind, _), _)| {
        **kind == ResourceKind::BurnRatePolicy || **kind == ResourceKind::Receiver
    });
    for ((kind, namespace), names) in groups {
        let Some(kind) = ResourceKind::from_name(kind) else { continue };
        let words = format!("delete {} {} -n {namespace}", kind.singular(), names.join(" "));
        print_out!("no longer in the files, and kept until you run: {}", hints.of(&words));
    }
}
