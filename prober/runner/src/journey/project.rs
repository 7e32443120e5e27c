//! Lists and copies the files of a Playwright project.
//!
//! Each run gets a copy, because tests write into their project, for example a login's cookies.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

const ENTRIES_MAX: usize = 5000;
const BYTES_MAX: u64 = 64 << 20;
const LEFT_OUT: [&str; 4] = [".git", "test-results", "playwright-report", "blob-report"];

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entry {
    Folder,
    File,
    /// A folder `node_modules`, which is linked and not copied.
    Modules,
}

/// Returns sorted paths relative to `dir`. Follows links.
pub(crate) fn list(dir: &Path) -> Result<Vec<(PathBuf, Entry)>, String> {
    let mut found = Vec::new();
    let mut bytes = 0;
    let mut folders = vec![PathBuf::new()];
    while let Some(folder) = folders.pop() {
        let unreadable = |error| format!("cannot read {}: {error}", dir.join(&folder).display());
        for entry in dir.join(&folder).read_dir().map_err(unreadable)? {
            let name = entry.map_err(unreadable)?.file_name();
            let path = folder.join(&name);
            let name = name.to_string_lossy();
            // Kubernetes keeps the versions of a ConfigMap in folders that start with two dots.
            if LEFT_OUT.contains(&&*name) || name.starts_with("..") {
                continue;
            }
            let Ok(metadata) = dir.join(&path).metadata() else { continue };
            if name == "node_modules" {
                found.push((path, Entry::Modules));
            } else if metadata.is_dir() {
                folders.push(path.clone());
                found.push((path, Entry::Folder));
            } else if metadata.is_file() {
                bytes += metadata.len();
                found.push((path, Entry::File));
            }
            if found.len() > ENTRIES_MAX || bytes > BYTES_MAX {
                return Err(format!(
                    "{} has more than {ENTRIES_MAX} files or {} MiB besides node_modules: give the \
                     tests a folder of their own",
                    dir.display(),
                    BYTES_MAX >> 20
                ));
            }
        }
    }
    found.sort();
    Ok(found)
}

/// Copies the project to a place below `folder`, and returns that place. From there, Node.js finds
/// the project's own packages first, then those of a surrounding project, and then `modules`.
pub(super) fn copy(dir: &Path, modules: &Path, folder: &Path) -> io::Result<PathBuf> {
    let copy = folder.join("outer/project");
    fs::create_dir_all(&copy)?;
    symlink(modules, folder.join("node_modules"))?;
    // Without a project around it, a folder such as /tmp/node_modules could be a stranger's.
    let is_project = |above: &&Path| {
        let is_public = above.metadata().is_ok_and(|m| m.permissions().mode() & 0o002 != 0);
        !is_public && above.join("package.json").exists()
    };
    for name in ["node_modules", "package.json"] {
        let mut outer = dir.ancestors().skip(1).filter(is_project).map(|above| above.join(name));
        if let Some(nearest) = outer.find(|path| path.exists()) {
            symlink(nearest, folder.join("outer").join(name))?;
        }
    }
    for (path, entry) in list(dir).map_err(io::Error::other)? {
        let target = copy.join(&path);
        match entry {
            Entry::Folder => fs::create_dir(target)?,
            Entry::Modules => symlink(dir.join(path), target)?,
            Entry::File => {
                fs::copy(dir.join(path), &target)?;
                fs::set_permissions(target, Permissions::from_mode(0o700))?;
            }
        }
    }
    Ok(copy)
}
