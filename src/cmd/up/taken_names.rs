//! Keeps the files of `add` from replacing stored resources.
//!
//! `add` chooses free names from a list that `up` keeps. If it has not found that list, `up` leaves
//! out a file that would replace the work of a form, of which no copy exists.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use probity_coordinator::Node;
use probity_coordinator::stored_resources::{resources_in, resources_revision};
use probity_proto::v1::Resource;
use probity_resources::proposal;
use probity_rpc::v1::SourceFile;

use crate::Fail;
use crate::args::UpArgs;
use crate::cmd::access::ca;
use crate::cmd::probes::add::stored::{KINDS, LIST, Stored};
use crate::cmd::shared::apply;

async fn read_resources(node: &Node) -> Result<Vec<Resource>, Fail> {
    let mut all = Vec::new();
    for kind in KINDS {
        let found = resources_in(node, kind, "default").await;
        all.extend(found.map_err(|error| Fail::of(crate::exit::UNREACHABLE, &error))?);
    }
    Ok(all)
}

/// Writes the list after each change of a resource, until the coordinator stops.
pub(super) fn keep_listed(node: Node, args: &UpArgs, data_dir: PathBuf) {
    let prunes = args.prune;
    let entry = move |one: &Resource| {
        let mut stored = Stored::of(&serde_json::from_str(&one.document_json).unwrap_or_default());
        stored.from_browser = one.from_browser;
        if prunes { stored.after_pruning() } else { stored }
    };
    tokio::spawn(async move {
        let mut changes = node.changed();
        let mut listed = None;
        loop {
            let revision = Some(resources_revision(&node));
            if listed != revision
                && let Ok(all) = read_resources(&node).await
            {
                listed = revision;
                let path = data_dir.join(LIST);
                let _ =
                    tokio::task::spawn_blocking(move || write(&path, all.iter().map(entry))).await;
            }
            if changes.changed().await.is_err() {
                return;
            }
        }
    });
}

fn write(path: &Path, entries: impl Iterator<Item = Stored>) {
    let text = serde_json::to_string(&Vec::from_iter(entries)).unwrap_or_default();
    // A deleted store must not seem to be back.
    if path.parent().is_some_and(Path::is_dir)
        && let Err(fail) = ca::write(path, &text, 0o600)
    {
        tracing::warn!(error = fail.message, "could not list the stored names for `add`");
        let _ = std::fs::remove_file(path);
    }
}

/// Removes the files of `add` that would replace a resource of the browser. Returns a warning for
/// each.
pub(super) async fn hold_back(
    node: &Node,
    files: &mut Vec<SourceFile>,
) -> Result<Vec<String>, Fail> {
    let is_added = |file: &SourceFile| {
        [proposal::FIRST_LINE, "# Sends all alerts to "]
            .iter()
            .any(|line| file.text.starts_with(line))
    };
    let mut warnings = Vec::new();
    if !files.iter().any(is_added) {
        return Ok(warnings);
    }
    let key = |one: Resource| [one.kind, one.namespace, one.name];
    let stored = read_resources(node).await?.into_iter();
    let taken: BTreeSet<_> = stored.filter(|one| one.from_browser).map(key).collect();
    files.retain(|file| {
        if taken.is_empty() || !is_added(file) {
            return true;
        }
        let parsed =
            probity_resources::parse(&apply::parser_files(std::slice::from_ref(file)), "default");
        let mut keys = parsed.resources.into_iter().map(|one| key(one.resource));
        let Some([kind, _, name]) = keys.find(|key| taken.contains(key)) else { return true };
        warnings.push(format!(
            "{} is not applied, because {kind} {name:?} was made in the browser: change the name \
             in the file, or delete the file",
            file.name
        ));
        false
    });
    Ok(warnings)
}
