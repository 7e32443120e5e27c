//! The command `import gatus`. It finds the files of a directory as Gatus does.

use std::path::{Path, PathBuf};

use probity_resources::import::gatus::import;

use super::files::{print_imported, read_sources};
use crate::{Fail, Outcome};

pub(super) fn run(path: &Path) -> Outcome {
    let mut paths = Vec::new();
    if path.is_dir() {
        find_files(path, &mut paths)
            .map_err(|error| Fail::misuse(format!("cannot read {}: {error}", path.display())))?;
        if paths.is_empty() {
            return Err(Fail::misuse(format!("{} has no *.yaml or *.yml file", path.display())));
        }
    } else {
        paths.push(path.to_owned());
    }
    print_imported(import(&read_sources(&paths)?), "endpoint")
}

/// Gatus also reads hidden files, but no JSON, and follows no link to a directory.
fn find_files(dir: &Path, found: &mut Vec<PathBuf>) -> std::io::Result<()> {
    let mut entries = std::fs::read_dir(dir)?.collect::<Result<Vec<_>, _>>()?;
    // Kubernetes keeps the versions of a mounted ConfigMap in entries such as `..data`.
    entries.retain(|entry| !entry.file_name().to_string_lossy().contains(".."));
    entries.sort_by_key(std::fs::DirEntry::file_name);
    for entry in entries {
        let path = entry.path();
        if entry.file_type()?.is_dir() {
            find_files(&path, found)?;
        } else if path.extension().is_some_and(|end| end == "yaml" || end == "yml") {
            found.push(path);
        }
    }
    Ok(())
}
