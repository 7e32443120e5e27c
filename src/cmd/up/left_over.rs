//! Tells which resources came from the files of `up -f`, and are no longer in them.
//!
//! A list in the data directory remembers them over restarts. Resources that people applied in
//! other ways are not in the list. An entry goes when its resource is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use probity_api::List;
use probity_proto::ResourceKind;
use probity_rpc::v1::ApplyReply;
use serde::de::IgnoredAny;

use super::screen::CommandHints;
use crate::Fail;
use crate::api::{Api, encode};
use crate::cmd::ca::write;
use crate::output::print_out;

/// A file with one line `KIND NAMESPACE NAME` for each resource.
pub(super) struct AppliedList(PathBuf);

impl AppliedList {
    pub(super) fn new(data_dir: &Path) -> AppliedList {
        AppliedList(data_dir.join("applied-resources"))
    }

    /// Stores the resources of `reply`, and prints the commands that delete the earlier ones.
    pub(super) async fn update(
        &self,
        api: &mut Api,
        reply: &ApplyReply,
        hints: &CommandHints,
    ) -> Result<(), Fail> {
        let stored = std::fs::read_to_string(&self.0).unwrap_or_default();
        let keys = reply.changes.iter().filter_map(|change| change.key.as_ref());
        let mut lines: BTreeSet<String> =
            keys.map(|key| format!("{} {} {}", key.kind, key.namespace, key.name)).collect();
        let mut missing: BTreeMap<_, BTreeSet<&str>> = BTreeMap::new();
        for line in stored.lines().filter(|line| !lines.contains(*line)) {
            if let [kind, namespace, name] = line.split(' ').collect::<Vec<_>>()[..] {
                missing.entry((kind, namespace)).or_default().insert(name);
            }
        }
        for ((kind, namespace), wanted) in missing {
            let Some(kind) = ResourceKind::from_name(kind) else { continue };
            let mut names = existing(api, kind, namespace).await?;
            names.retain(|name| wanted.contains(name.as_str()));
            lines.extend(names.iter().map(|name| format!("{} {namespace} {name}", kind.name())));
            if !names.is_empty() {
                let words =
                    format!("delete {} {} -n {namespace}", kind.singular(), names.join(" "));
                print_out!("no longer in the files, and kept until you run: {}", hints.of(&words));
            }
        }
        let text: String = lines.into_iter().map(|line| line + "\n").collect();
        if text == stored { Ok(()) } else { write(&self.0, &text, 0o600) }
    }

    /// Whether files were applied to this data before.
    pub(super) fn exists(&self) -> bool {
        self.0.exists()
    }
}

async fn existing(api: &mut Api, kind: ResourceKind, namespace: &str) -> Result<Vec<String>, Fail> {
    let brief = if kind == ResourceKind::Probe { "&checks=false" } else { "" };
    let path = format!("/api/v1/{}?namespace={}{brief}", kind.plural(), encode(namespace));
    let list: List<Option<IgnoredAny>> = api.get(&path).await?;
    Ok(list.items.into_iter().map(|item| item.metadata.name).collect())
}
