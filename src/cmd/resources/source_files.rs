//! Finds and changes the files of the `up` in this directory, for `edit` and `delete`.
//!
//! The command writes with its user's rights, so a role in the cluster gives no access to files. A
//! new text replaces its file only after the cluster has accepted the change.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::{Path, PathBuf};

use probity_proto::ResourceKind;
use probity_proto::v1::{Resource, ResourceKey};
use probity_resources::{Parsed, owned_slo};
use probity_rpc::v1::SourceFile;

use crate::Fail;
use crate::client::api::Api;
use crate::client::kind::Kind;
use crate::client::local_up::LocalFiles;
use crate::client::lookup;
use crate::client::names::Name;
use crate::cmd::shared::{apply, files};
use crate::cmd::up::newer_changes::applied_cluster;

/// Files, and how they are applied.
#[derive(Clone, Default)]
pub(super) struct Sources {
    pub(super) files: Vec<SourceFile>,
    pub(super) namespace: String,
    pub(super) parameters: BTreeMap<String, String>,
    /// The paths of `up -f`, without which it cannot start.
    pub(super) required: Vec<PathBuf>,
    /// Whether a reload keeps a stored change of a resource whose document is unchanged.
    pub(super) keeps_newer: bool,
}

pub(super) fn key_of(Resource { kind, namespace, name, .. }: &Resource) -> ResourceKey {
    ResourceKey { kind: kind.clone(), namespace: namespace.clone(), name: name.clone() }
}

/// `None` if the kind is unknown.
pub(super) fn name_of(key: &ResourceKey) -> Option<Name> {
    let kind = Kind::Resource(ResourceKind::from_name(&key.kind)?);
    Some(Name::new(kind, &key.namespace, &key.name))
}

/// Returns the keys of those resources that the cluster has.
pub(super) async fn find_stored(
    api: &mut Api,
    keys: &[ResourceKey],
) -> Result<Vec<ResourceKey>, Fail> {
    let mut stored = Vec::new();
    for key in keys {
        let Some(name) = name_of(key) else { continue };
        if api.has(&lookup::summary_path(&name)).await? {
            stored.push(key.clone());
        }
    }
    Ok(stored)
}

impl Sources {
    /// Has no files unless `api` talks to the cluster of an `up` in this directory.
    pub(super) async fn of_local_up(api: &mut Api) -> Result<Sources, Fail> {
        let Some(up) = LocalFiles::find() else { return Ok(Sources::default()) };
        let cluster = applied_cluster(&up.data_dir);
        if api.read("/api/v1/status").await?["cluster"]["id"].as_str() != cluster.as_deref() {
            return Ok(Sources::default());
        }
        let mut all = Vec::new();
        for path in up.paths.iter().filter(|path| path.exists()) {
            all.extend(files::read_with_places(path, &mut BTreeSet::new())?);
        }
        if up.is_default {
            all.retain(files::is_for_probity);
        }
        let namespace = "default".to_owned();
        Ok(Sources {
            files: all,
            namespace,
            parameters: up.parameters,
            required: up.paths,
            keeps_newer: up.is_default,
        })
    }

    pub(super) fn parse(&self) -> Parsed {
        self.parse_files(&self.files)
    }

    fn parse_files(&self, files: &[SourceFile]) -> Parsed {
        let files = apply::parser_files(files);
        probity_resources::parse_to_store(&files, &self.namespace, &self.parameters)
    }

    /// The files that define one of the resources. An invalid file could hide one, so it fails.
    pub(super) fn defining(&self, keys: &[ResourceKey]) -> Result<Vec<&SourceFile>, Fail> {
        let parsed = self.parse();
        if let Some(problem) = parsed.problems.first() {
            return Err(Fail::no(format!("fix the files of `up` first: {problem}")));
        }
        let found = parsed.resources.iter().filter(|one| keys.contains(&key_of(&one.resource)));
        let names = BTreeSet::from_iter(found.map(|one| one.file.as_str()));
        Ok(self.files.iter().filter(|file| names.contains(file.name.as_str())).collect())
    }

    /// The resources that a text spells out. `None` if it is invalid.
    fn written_keys(&self, text: &str) -> Option<Vec<ResourceKey>> {
        let parsed = self.parse_files(&[SourceFile { name: String::new(), text: text.to_owned() }]);
        let all = parsed.resources.iter().map(|one| &one.resource);
        let keys = all.filter(|one| owned_slo::owner(one).is_none()).map(key_of).collect();
        parsed.problems.is_empty().then_some(keys)
    }

    /// Removes the documents of the resources. `None` if one of them also has another resource.
    fn remove_documents(&self, text: &str, keys: &[ResourceKey]) -> Option<String> {
        let lines = Vec::from_iter(text.split_inclusive('\n'));
        let mut rest = String::new();
        for document in lines.chunk_by(|_, next| !next.starts_with("---")) {
            let document = document.concat();
            let own = self.written_keys(&document)?;
            if !own.iter().any(|key| keys.contains(key)) {
                rest += &document;
            } else if !own.iter().all(|key| keys.contains(key)) {
                return None;
            }
        }
        Some(rest)
    }

    /// Prepares the files without the resources. A file with nothing left is deleted.
    pub(super) fn stage_removal(&self, keys: &[ResourceKey]) -> Result<Vec<Staged>, Fail> {
        let mut all = Vec::new();
        for file in self.defining(keys)? {
            let Some(rest) = self.remove_documents(&file.text, keys) else {
                return Err(Fail::no(format!(
                    "nothing was deleted: the resource does not have its own document in {}; \
                     remove it there with an editor",
                    file.name
                )));
            };
            let mut staged = Staged::write(file, &rest)?;
            staged.deletes = rest.trim().is_empty() && !self.required.contains(&staged.path);
            all.push(staged);
        }
        Ok(all)
    }
}

/// The next text of a file. Dropping it leaves the file as it is.
pub(super) struct Staged {
    path: PathBuf,
    beside: PathBuf,
    deletes: bool,
}

impl Staged {
    /// Fails if the file has changed since it was read as `old`.
    pub(super) fn write(old: &SourceFile, text: &str) -> Result<Staged, Fail> {
        let name = &old.name;
        if files::read_file(Path::new(name))?.text != old.text {
            return Err(Fail::no(format!("{name} has changed meanwhile: repeat the command")));
        }
        // `up` reads no file with this ending.
        let beside = format!("{name}.{}.new", std::process::id()).into();
        let staged = Staged { path: name.into(), beside, deletes: false };
        let failed =
            |error| Fail::no(format!("cannot change {name}: {error}; nothing was changed"));
        staged.fill(text).map_err(failed)?;
        Ok(staged)
    }

    fn fill(&self, text: &str) -> io::Result<()> {
        let old = self.path.symlink_metadata()?;
        if !old.is_file() || old.permissions().readonly() {
            return Err(io::Error::other("it is read-only or a link"));
        }
        let mut file = fs::File::create_new(&self.beside)?;
        // After a change by root, the user of `up` must still be able to read the file.
        let _ = fchown(&file, Some(old.uid()), Some(old.gid()));
        file.set_permissions(old.permissions())?;
        file.write_all(text.as_bytes())?;
        file.sync_all()
    }

    /// Returns a line for the user.
    pub(super) fn commit(self) -> Result<String, Fail> {
        let path = self.path.display();
        let done = if self.deletes {
            fs::remove_file(&self.path).map(|()| format!("deleted {path}"))
        } else {
            fs::rename(&self.beside, &self.path).map(|()| format!("updated {path}"))
        };
        done.map_err(|error| {
            Fail::no(format!("the change is applied, but {path} lacks it: {error}; edit that file"))
        })
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.beside);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_document_of_a_resource_is_removed() {
        let [a, b] = ["a", "b"].map(|name| {
            format!(
                "{{apiVersion: probity/v1, kind: Probe, metadata: {{name: {name}}}, \
                 spec: {{target: 'https://a.test', slo: 99%}}}}\r\n"
            )
        });
        let sources = Sources { namespace: "default".to_owned(), ..Sources::default() };
        let keys = sources.written_keys(&a).expect("a probe");
        for (text, rest) in [
            (format!("# a\n{a}"), Some(String::new())),
            (format!("# all\n---\n{a}--- # b\n{b}"), Some(format!("# all\n--- # b\n{b}"))),
            (format!("- {a}- {b}"), None),
        ] {
            assert_eq!(sources.remove_documents(&text, &keys), rest, "{text}");
        }
    }
}
