//! Finds and reads the resource files that the option `-f` names.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use probity_input::text;
use probity_rpc::v1::SourceFile;

use crate::Fail;

/// Limit for the bytes of one file.
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Reads the files at the given paths. A directory stands for all YAML and JSON files below it. The
/// path `-` stands for standard input.
pub(crate) fn read_files(paths: &[PathBuf]) -> Result<Vec<SourceFile>, Fail> {
    let mut files = Vec::new();
    for path in paths {
        if path.as_os_str() == "-" {
            let text = text::read(std::io::stdin(), FILE_BYTES_MAX)
                .map_err(|e| Fail::misuse(format!("cannot read standard input: {e}")))?;
            files.push(SourceFile { name: "<stdin>".to_owned(), text });
        } else if path.is_dir() {
            let mut walk = Walk::default();
            walk.directory(path, false)?;
            if walk.files.is_empty() {
                let message = format!("{} has no *.yaml, *.yml or *.json file", path.display());
                return Err(Fail::misuse(message));
            }
            files.extend(walk.files);
        } else {
            files.push(read_file(path)?);
        }
    }
    Ok(files)
}

/// Reads a file, or a directory that may be empty. Adds to `places` where the files and directories
/// really are, also if a file cannot be read.
pub(crate) fn read_with_places(
    path: &Path,
    places: &mut BTreeSet<PathBuf>,
) -> Result<Vec<SourceFile>, Fail> {
    let mut walk = Walk::default();
    let read = if path.is_dir() { walk.directory(path, false) } else { walk.file(path, false) };
    places.append(&mut walk.seen);
    read.map(|()| walk.files)
}

/// Whether a file in a shared folder is meant to have resources, valid or not.
pub(crate) fn is_for_probity(file: &SourceFile) -> bool {
    ["probity/v", "openslo/v"].iter().any(|own| file.text.contains(own))
        || probity_resources::resembles_resources(&file.text)
}

pub(crate) fn read_file(path: &Path) -> Result<SourceFile, Fail> {
    let text = text::read_file(path, FILE_BYTES_MAX).map_err(|e| unreadable(path, &e))?;
    Ok(SourceFile { name: path.display().to_string(), text })
}

fn unreadable(path: &Path, error: &std::io::Error) -> Fail {
    Fail::misuse(format!("cannot read {}: {error}", path.display()))
}

/// The files below a directory, in the order of their paths.
#[derive(Default)]
struct Walk {
    files: Vec<SourceFile>,
    /// Where the entries so far really are. Symbolic links can lead to an entry twice, or in a
    /// circle.
    seen: BTreeSet<PathBuf>,
}

impl Walk {
    /// Hidden entries mostly belong to other tools, such as `.github`. So a hidden file counts only
    /// if it has resources: without it, `apply --prune` would delete them.
    fn directory(&mut self, dir: &Path, is_hidden: bool) -> Result<(), Fail> {
        if !self.is_new(dir) {
            return Ok(());
        }
        let listed = std::fs::read_dir(dir).and_then(Iterator::collect::<Result<Vec<_>, _>>);
        let mut entries = match listed {
            Ok(entries) => entries,
            Err(_) if is_hidden => return Ok(()),
            Err(e) => return Err(unreadable(dir, &e)),
        };
        entries.sort_by_key(std::fs::DirEntry::file_name);
        for entry in entries {
            let (name, path) = (entry.file_name(), entry.path());
            // Kubernetes keeps the versions of a mounted ConfigMap in such entries.
            if name.as_encoded_bytes().starts_with(b"..") {
                continue;
            }
            let is_hidden = is_hidden || name.as_encoded_bytes().starts_with(b".");
            if path.is_dir() {
                self.directory(&path, is_hidden)?;
            } else if path.extension().is_some_and(|e| e == "yaml" || e == "yml" || e == "json") {
                self.file(&path, is_hidden)?;
            }
        }
        Ok(())
    }

    fn file(&mut self, path: &Path, is_hidden: bool) -> Result<(), Fail> {
        let file = match read_file(path) {
            Ok(file) if !is_hidden || probity_resources::has_resources(&file.text) => file,
            Err(fail) if !is_hidden => return Err(fail),
            Ok(_) | Err(_) => return Ok(()),
        };
        if self.is_new(path) {
            self.files.push(file);
        }
        Ok(())
    }

    fn is_new(&mut self, path: &Path) -> bool {
        self.seen.insert(path.canonicalize().unwrap_or_else(|_| path.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn directory_has_each_file_once_and_none_of_other_tools() {
        let root = tempfile::tempdir().expect("a directory");
        let at = |path: &str| root.path().join(path);
        for (path, text) in [
            ("..v1/web.yaml", "apiVersion: probity/v1"),
            ("..v2/web.yaml", "apiVersion: probity/v1"),
            (".github/ci.yml", "on: push"),
            (".team/slo.yaml", "apiVersion: openslo/v1"),
            ("shop/db.json", "{}"),
            ("shop/notes.txt", ""),
        ] {
            std::fs::create_dir_all(at(path).parent().expect("a parent")).expect("a directory");
            std::fs::write(at(path), text).expect("a file");
        }
        for (link, target) in [
            ("..data", "..v2"),
            ("web.yaml", "..data/web.yaml"),
            (".#web.yaml", "an editor's lock"),
            ("shop/up", ".."),
            ("twice.json", "shop/db.json"),
        ] {
            symlink(target, at(link)).expect("a link");
        }

        let files = read_files(&[root.path().to_owned()]).expect("the files");

        let names: Vec<PathBuf> = files.into_iter().map(|file| file.name.into()).collect();
        assert_eq!(names, [".team/slo.yaml", "shop/db.json", "web.yaml"].map(at));
    }
}
