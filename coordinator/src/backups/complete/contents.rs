//! Lists the files of a complete backup, and reads them.
//!
//! Symbolic links are followed, because their targets do not exist on a new host. A missing file is
//! skipped, but an unreadable one fails the backup.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::error::{ArchiveError, unusable};

/// The paths in the archive, and in a restored directory.
pub mod layout {
    /// The description of the server.
    pub const MANIFEST: &str = "manifest.json";
    /// The state and the history, as `cluster backup` writes them.
    pub const STATE: &str = "state.backup";
    /// The resource files of `up`.
    pub const RESOURCES: &str = "monitoring";
    /// The refresh tokens of mail accounts. A restore moves them beside the store.
    pub const MAIL_TOKENS: &str = "mail-tokens";
    /// The data directory of `up`.
    pub const DATA: &str = "probity-data";
    /// `tls.dir`.
    pub const TLS: &str = "probity-data/tls";
    /// `secretsDir`.
    pub const SECRETS: &str = "probity-data/secrets";
    /// `targetsDir`.
    pub const TARGETS: &str = "probity-data/targets";
    /// `httpCertificate.certFile`.
    pub const HTTP_CERTIFICATE: &str = "probity-data/http.crt";
    /// `httpCertificate.keyFile`.
    pub const HTTP_KEY: &str = "probity-data/http.key";
}

/// The version of the layout and of the manifest.
pub(super) const FORMAT: u64 = 1;
/// Far above the largest state with its history.
const STATE_BYTES_MAX: u64 = 16 << 30;
/// The other files are held in memory.
const FILES_BYTES_MAX: u64 = 256 << 20;
/// Ten times the number of documents in one apply.
const ENTRIES_MAX: usize = 100_000;

/// The command that runs a server.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ServerKind {
    /// `probity up`.
    #[default]
    Up,
    /// `probity coordinator`.
    Coordinator,
}

/// How the server was started.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Manifest {
    /// The command.
    pub server: ServerKind,
    /// The keys of its configuration file, with the values of the flags that override them.
    pub settings: Map<String, Value>,
    /// Its other flags, for a start in the restored directory.
    pub arguments: Vec<String>,
}

/// Which entries of a directory belong in the backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    /// All of them.
    All,
    /// The files that `-f` reads, each once.
    Resources,
    /// Those whose names begin with this text.
    Prefix(String),
    /// Only the directory itself.
    Nothing,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Source {
    path: PathBuf,
    name: PathBuf,
    selection: Selection,
}

/// Everything in a complete backup except the state.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Contents {
    /// How the server was started.
    pub manifest: Manifest,
    /// The public keys. Without any, the user has not asked for complete backups.
    pub encrypt_to: Vec<String>,
    sources: Vec<Source>,
}

impl Contents {
    /// Includes the file or directory `path` under `name`, replacing an earlier one of that name.
    pub fn include(&mut self, path: &Path, name: impl Into<PathBuf>, selection: Selection) {
        let name: PathBuf = name.into();
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        self.sources.retain(|source| source.name != name);
        self.sources.push(Source { path, name, selection });
    }

    pub(super) fn read(&self) -> Result<Files, ArchiveError> {
        let mut manifest = serde_json::json!(self.manifest);
        manifest["format"] = FORMAT.into();
        let mut files = Files::default();
        files.push(Path::new(layout::MANIFEST), Some(format!("{manifest:#}\n").into_bytes()))?;
        for source in &self.sources {
            files.seen.clear();
            files.visit(source, &source.path, &source.name)?;
        }
        Ok(files)
    }
}

/// Applies the same limits to writing and reading, so each written backup can be restored.
#[derive(Default)]
pub(super) struct Usage {
    entries: usize,
    state_bytes: u64,
    files_bytes: u64,
}

impl Usage {
    pub(super) fn count(&mut self, name: &Path, bytes: u64) -> Result<(), ArchiveError> {
        let is_state = name == Path::new(layout::STATE);
        let total = if is_state { &mut self.state_bytes } else { &mut self.files_bytes };
        *total = total.saturating_add(bytes);
        self.entries += 1;
        if self.entries > ENTRIES_MAX
            || self.state_bytes > STATE_BYTES_MAX
            || self.files_bytes > FILES_BYTES_MAX
        {
            return Err(ArchiveError::TooLarge(name.to_owned()));
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Files {
    /// Each name in the archive with its content. A directory has none.
    pub(super) entries: Vec<(PathBuf, Option<Vec<u8>>)>,
    pub(super) usage: Usage,
    /// The real paths that a link must not lead to again.
    seen: BTreeSet<PathBuf>,
}

impl Files {
    fn push(&mut self, name: &Path, content: Option<Vec<u8>>) -> Result<(), ArchiveError> {
        self.usage.count(name, content.as_ref().map_or(0, Vec::len) as u64)?;
        self.entries.push((name.to_owned(), content));
        Ok(())
    }

    fn visit(&mut self, source: &Source, path: &Path, name: &Path) -> Result<(), ArchiveError> {
        let is_resources = source.selection == Selection::Resources;
        let below = path.strip_prefix(&source.path).unwrap_or(path);
        // As for `-f`, a hidden entry such as `.github` counts only if it has resources.
        let is_hidden = is_resources && below.iter().any(|p| p.to_string_lossy().starts_with('.'));
        let skip_or_fail = |error: io::Error| {
            if is_hidden || error.kind() == io::ErrorKind::NotFound {
                return Ok(());
            }
            Err(unusable(path, error))
        };
        let real = match path.canonicalize() {
            Ok(real) => real,
            Err(error) => return skip_or_fail(error),
        };
        if !self.seen.insert(real.clone()) {
            return Ok(());
        }
        if real.is_dir() {
            if !is_hidden {
                self.push(name, None)?;
            }
            let children = match list(path, &source.selection) {
                Ok(children) => children,
                Err(error) => return skip_or_fail(error),
            };
            for child in children {
                self.visit(source, &path.join(&child), &name.join(&child))?;
            }
        } else if real.is_file() {
            match read_file(path) {
                Ok(bytes) if is_hidden && !has_resources(&bytes) => {}
                Ok(bytes) => self.push(name, Some(bytes))?,
                Err(error) => return skip_or_fail(error),
            }
        }
        // A secret can have two names, but a second copy of a resource is a validation error.
        if !is_resources {
            self.seen.remove(&real);
        }
        Ok(())
    }
}

fn has_resources(bytes: &[u8]) -> bool {
    let text = probity_input::text::read(bytes, FILES_BYTES_MAX);
    text.is_ok_and(|text| probity_resources::has_resources(&text))
}

fn read_file(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(FILES_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The names of the selected entries of `dir`.
fn list(dir: &Path, selection: &Selection) -> io::Result<BTreeSet<PathBuf>> {
    let mut names = BTreeSet::new();
    for entry in std::fs::read_dir(dir)? {
        let name = PathBuf::from(entry?.file_name());
        let text = name.to_string_lossy().into_owned();
        let is_selected = match selection {
            Selection::All => text != "lost+found",
            Selection::Resources => {
                dir.join(&name).is_dir()
                    || name.extension().is_some_and(|e| e == "yaml" || e == "yml" || e == "json")
            }
            Selection::Prefix(prefix) => text.starts_with(prefix.as_str()),
            Selection::Nothing => false,
        };
        // Kubernetes keeps the versions of a mounted volume in entries such as `..data`.
        if is_selected && !text.starts_with("..") {
            names.insert(name);
        }
    }
    Ok(names)
}
