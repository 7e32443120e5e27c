//! Knows what the files of a user have already, and writes new ones beside them.
//!
//! So the same command can run again: it adds only what is missing. It writes all files or none.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use probity_input::{Node, tree};
use probity_resources::chat::Format;
use probity_resources::proposal::Subject;
use probity_resources::{owned_slo, url_keys};
use serde_json::Value;

use super::list::identity;
use super::stored::Stored;
use crate::Fail;
use crate::cmd::shared::{apply, files};

const SECRET_BYTES_MAX: u64 = 64 << 10;

/// A resource and its file. That is empty if only the server has the resource.
#[derive(Clone)]
pub(super) struct Known {
    pub(super) name: String,
    pub(super) file: String,
}

impl Known {
    /// The text of the file, or nothing if it is only planned.
    pub(super) fn text(&self) -> String {
        std::fs::read_to_string(&self.file).unwrap_or_default()
    }

    /// The probe as its file has it, or null.
    pub(super) fn probe_document(&self) -> Value {
        let all = tree::parse(&self.text(), &mut tree::Remaining::default()).unwrap_or_default();
        let is_own = |one: &Value| one["kind"] == "Probe" && one["metadata"]["name"] == self.name;
        all.iter().map(Node::json).find(is_own).unwrap_or_default()
    }
}

/// A receiver, and the name of the secret with its URL or its key.
#[derive(Clone)]
pub(super) struct KnownReceiver {
    pub(super) known: Known,
    pub(super) secret: String,
    pub(super) format: Option<&'static Format>,
}

#[derive(Default)]
pub(super) struct Folder {
    dir: PathBuf,
    /// The names of resources of all kinds.
    names: BTreeSet<String>,
    /// The probes, by the identity of their targets.
    probes: BTreeMap<String, Vec<Known>>,
    /// A probe whose targets are the links between the zones.
    pub(super) mesh: Option<Known>,
    /// Whether the probes need secrets that come from flags or URLs.
    pub(super) has_credentials: bool,
    /// The receivers, by their secret URL.
    pub(super) receivers: BTreeMap<String, KnownReceiver>,
    /// The receivers whose secret is missing.
    pub(super) unfinished: Vec<KnownReceiver>,
    /// The names of the receivers that a route has.
    pub(super) routed: BTreeSet<String>,
    /// The files to write, each with its mode.
    planned: Vec<(PathBuf, String, u32)>,
    /// Planned files that then take the place of others.
    renames: Vec<(PathBuf, PathBuf)>,
}

impl Folder {
    /// Reads `dir` and the `other` places of resources. Fails if they have a mistake, which could
    /// hide a name or a target.
    pub(super) fn read(
        dir: &Path,
        other: &[PathBuf],
        secrets_dir: &Path,
        parameters: &BTreeMap<String, String>,
    ) -> Result<Folder, Fail> {
        if dir.exists() && !dir.is_dir() {
            return Err(Fail::misuse(format!("--dir: {} is not a directory", dir.display())));
        }
        let mut folder = Folder { dir: dir.to_owned(), ..Folder::default() };
        let paths = other.iter().map(PathBuf::as_path).chain([dir]);
        for path in paths.filter(|path| path.is_dir() || path.is_file()) {
            let files = files::read_with_places(path, &mut BTreeSet::new())?;
            let resources = apply::read_names(&files, parameters).map_err(|fail| {
                Fail::no(format!("{} in {}; nothing was written", fail.message, path.display()))
            })?;
            for parsed in resources {
                let resource = parsed.resource;
                let known = Known { name: resource.name.clone(), file: parsed.file };
                let one =
                    Stored::of(&serde_json::from_str(&resource.document_json).unwrap_or_default());
                folder.note_targets(&one, secrets_dir, &known);
                if resource.namespace == "default" {
                    folder.note_receiver(&one, secrets_dir, known);
                    folder.routed.extend(one.receivers);
                }
                folder.names.insert(resource.name);
            }
        }
        Ok(folder)
    }

    /// Adds the resources that only the server has. The files will replace the others.
    pub(super) fn note_stored(&mut self, stored: &[Stored], secrets_dir: &Path) {
        let stored: Vec<_> = stored.iter().filter(|one| !self.names.contains(&one.name)).collect();
        self.routed.extend(stored.iter().flat_map(|one| one.receivers.clone()));
        for one in stored {
            let known = Known { name: one.name.clone(), file: String::new() };
            self.note_targets(one, secrets_dir, &known);
            if self.routed.contains(&one.name) {
                self.note_receiver(one, secrets_dir, known);
            }
            self.names.insert(one.name.clone());
        }
    }

    fn note_targets(&mut self, probe: &Stored, secrets_dir: &Path, known: &Known) {
        if probe.is_mesh {
            self.mesh = Some(known.clone());
        }
        let read = |name: &str| {
            let text = probity_input::text::read_file(&secrets_dir.join(name), SECRET_BYTES_MAX);
            Some(text.ok()?.trim().to_owned())
        };
        let urls = probe.targets.iter().filter_map(|text| url_keys::from_secrets(text, read));
        for subject in urls.flat_map(|url| Subject::parse(&url)) {
            self.probes.entry(identity(&subject)).or_default().push(known.clone());
        }
    }

    fn note_receiver(&mut self, receiver: &Stored, secrets_dir: &Path, known: Known) {
        let Some((secret, format)) = &receiver.chat else { return };
        let path = secrets_dir.join(secret);
        let known = KnownReceiver { known, secret: secret.clone(), format: Format::named(format) };
        if let Ok(url) = probity_input::text::read_file(&path, SECRET_BYTES_MAX) {
            self.receivers.entry(url.trim().to_owned()).or_insert(known);
        } else if !exists(&path) {
            self.unfinished.push(known);
        }
    }

    /// The probe of a target, in any of its readings. With a `name`, only that probe counts.
    pub(super) fn probe_of(&self, subject: &Subject, name: Option<&str>) -> Option<Known> {
        let find = |reading: &Subject| {
            let all = self.probes.get(&identity(reading))?;
            all.iter().find(|known| name.is_none_or(|name| known.name == name)).cloned()
        };
        find(subject).or_else(|| subject.other_readings().iter().find_map(find))
    }

    pub(super) fn is_taken(&self, name: &str) -> bool {
        self.names.contains(name)
            || self.names.contains(&owned_slo::name_for(name))
            || exists(&self.path_of(name))
    }

    fn path_of(&self, name: &str) -> PathBuf {
        self.dir.join(format!("{name}.yaml"))
    }

    /// Plans the file `NAME.yaml`.
    pub(super) fn plan(&mut self, name: &str, yaml: String) -> Known {
        let path = self.path_of(name);
        let known = Known { name: name.to_owned(), file: path.display().to_string() };
        self.names.insert(name.to_owned());
        self.planned.push((path, yaml, 0o666));
        known
    }

    /// Plans a new text for a file that `add` wrote.
    pub(super) fn plan_replacement(&mut self, known: &Known, yaml: String) {
        let next = PathBuf::from(format!("{}.{}.new", known.file, std::process::id()));
        let mode = std::fs::metadata(&known.file).map_or(0o666, |old| old.mode() & 0o777);
        self.planned.push((next.clone(), yaml, mode));
        self.renames.push((next, known.file.clone().into()));
    }

    /// Plans a file that only its owner can read, unless it exists. It is written first, so that a
    /// running `up` finds it.
    pub(super) fn plan_secret(&mut self, path: PathBuf, text: String) {
        if !exists(&path) {
            self.planned.insert(0, (path, text, 0o600));
        }
    }

    pub(super) fn plan_credentials(&mut self, dir: &Path, files: BTreeMap<String, String>) {
        for (name, text) in files {
            self.has_credentials = true;
            self.plan_secret(dir.join(name), text);
        }
    }

    pub(super) fn write(self) -> Result<(), Fail> {
        let mut created = Vec::new();
        for (path, text, mode) in &self.planned {
            let written = create(path, *mode).and_then(|mut file| {
                created.push(path);
                file.write_all(text.as_bytes())
            });
            if let Err(error) = written {
                for path in created {
                    let _ = std::fs::remove_file(path);
                }
                let path = path.display();
                return Err(Fail::no(format!("cannot write {path}: {error}; nothing was written")));
            }
        }
        for (next, path) in &self.renames {
            std::fs::rename(next, path)
                .map_err(|error| Fail::no(format!("cannot replace {}: {error}", path.display())))?;
        }
        Ok(())
    }
}

/// Also true for a link that leads nowhere.
pub(super) fn exists(path: &Path) -> bool {
    path.symlink_metadata().is_ok()
}

fn create(path: &Path, mode: u32) -> std::io::Result<std::fs::File> {
    let is_replacement = path.extension().is_some_and(|ending| ending == "new");
    match path.parent() {
        Some(dir) if mode == 0o600 && !is_replacement => probity_server::private_dir::create(dir)?,
        Some(dir) => std::fs::create_dir_all(dir)?,
        None => {}
    }
    std::fs::File::options().write(true).create_new(true).mode(mode).open(path)
}
