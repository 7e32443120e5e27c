//! Lists the files of a Playwright project that a run gets.
//!
//! `.gitignore` names build caches, but also `.env` and generated code, which tests need. So
//! ignored files and folders get the room that the others leave, the smallest first.

use std::fs::{self, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use gix_ignore::Search;
use gix_ignore::glob::pattern::Case;

const ENTRIES_MAX: usize = 5000;
const BYTES_MAX: u64 = 64 << 20;
const IGNORE_BYTES_MAX: u64 = 256 << 10;
const LEFT_OUT: [&str; 4] = [".git", "test-results", "playwright-report", "blob-report"];

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Entry {
    Folder,
    File,
    /// `node_modules`, or a link that leads out of the project or in a circle. It is not read.
    Link,
}

#[derive(Default)]
pub(crate) struct Listing {
    /// Sorted paths, relative to the project.
    pub entries: Vec<(PathBuf, Entry)>,
    bytes: u64,
    ignored: Vec<PathBuf>,
}

impl Listing {
    /// Lists what neither `exclude` nor a `.gitignore` names.
    pub(crate) fn tracked(dir: &Path, exclude: &[String]) -> io::Result<Listing> {
        Walk::new(dir, exclude)?.list(PathBuf::new(), Some(Search::default()))
    }

    /// Also lists each ignored file or folder that can be read and fits.
    pub(super) fn of_run(dir: &Path, exclude: &[String]) -> io::Result<Listing> {
        let mut all = Listing::tracked(dir, exclude)?;
        let walk = Walk::new(dir, exclude)?;
        let mut parts: Vec<_> =
            all.ignored.drain(..).flat_map(|top| walk.list(top, None)).collect();
        parts.sort_by_key(|part| (part.entries.len(), part.bytes));
        for part in parts {
            if fits(all.entries.len() + part.entries.len(), all.bytes + part.bytes) {
                all.bytes += part.bytes;
                all.entries.extend(part.entries);
            }
        }
        all.entries.sort();
        Ok(all)
    }
}

fn fits(entries: usize, bytes: u64) -> bool {
    entries <= ENTRIES_MAX && bytes <= BYTES_MAX
}

fn is_named(patterns: &Search, path: &Path, metadata: &Metadata) -> bool {
    let path = path.as_os_str().as_bytes().into();
    let last =
        patterns.pattern_matching_relative_path(path, Some(metadata.is_dir()), Case::Sensitive);
    last.is_some_and(|found| !found.pattern.is_negative())
}

fn unreadable(path: &Path, error: &io::Error) -> io::Error {
    io::Error::other(format!("cannot read {}: {error}", path.display()))
}

struct Walk {
    dir: PathBuf,
    exclude: Search,
}

impl Walk {
    fn new(dir: &Path, exclude: &[String]) -> io::Result<Walk> {
        Ok(Walk {
            dir: dir.canonicalize().map_err(|error| unreadable(dir, &error))?,
            exclude: Search::from_overrides(exclude, Default::default()),
        })
    }

    /// Lists `top` and all below it. With `ignore`, it follows each `.gitignore` on its way.
    fn list(&self, top: PathBuf, mut ignore: Option<Search>) -> io::Result<Listing> {
        let mut found = Listing::default();
        let mut paths = vec![top];
        while let Some(path) = paths.pop() {
            let whole = self.dir.join(&path);
            let Ok(metadata) = whole.metadata() else { continue };
            if whole != self.dir && is_named(&self.exclude, &path, &metadata) {
                continue;
            }
            if path.ends_with("node_modules") || self.leads_away(&whole) {
                found.entries.push((path, Entry::Link));
            } else if ignore.as_ref().is_some_and(|ignore| is_named(ignore, &path, &metadata)) {
                if found.ignored.len() < ENTRIES_MAX {
                    found.ignored.push(path);
                }
            } else if metadata.is_dir() {
                let inside = self.enter(&path, ignore.as_mut());
                paths.extend(inside.map_err(|error| unreadable(&whole, &error))?);
                found.entries.push((path, Entry::Folder));
            } else if metadata.is_file() {
                if ignore.is_none() {
                    fs::File::open(&whole)?;
                }
                found.bytes += metadata.len();
                found.entries.push((path, Entry::File));
            }
            if !fits(found.entries.len().saturating_sub(1), found.bytes) {
                return Err(io::Error::other(format!(
                    "{} has more than {ENTRIES_MAX} files or {} MiB that are not ignored: list the \
                     folders that the tests do not need under `exclude` in runner.yaml",
                    self.dir.display(),
                    BYTES_MAX >> 20
                )));
            }
        }
        found.entries.sort();
        Ok(found)
    }

    fn leads_away(&self, whole: &Path) -> bool {
        let is_inside = |real: PathBuf| real.starts_with(&self.dir) && !whole.starts_with(real);
        whole.is_symlink() && !whole.canonicalize().is_ok_and(is_inside)
    }

    /// Returns the paths in a folder, and adds its `.gitignore` to `ignore`.
    fn enter(&self, folder: &Path, ignore: Option<&mut Search>) -> io::Result<Vec<PathBuf>> {
        let file = self.dir.join(folder).join(".gitignore");
        if let Some(ignore) = ignore
            && file.symlink_metadata().is_ok_and(|m| m.is_file() && m.len() <= IGNORE_BYTES_MAX)
        {
            ignore.add_patterns_buffer(
                &fs::read(&file)?,
                file,
                Some(&self.dir),
                Default::default(),
            )?;
        }
        let mut paths = Vec::new();
        for entry in self.dir.join(folder).read_dir()? {
            let name = entry?.file_name();
            // Kubernetes keeps the versions of a ConfigMap in folders that start with two dots.
            if !LEFT_OUT.iter().any(|known| name == *known) && !name.as_bytes().starts_with(b"..") {
                paths.push(folder.join(name));
            }
        }
        Ok(paths)
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn files(listing: io::Result<Listing>) -> String {
        let all = listing.expect("a listing").entries;
        let files = all.iter().filter(|(_, entry)| *entry == Entry::File);
        files.map(|(path, _)| path.to_string_lossy()).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn run_gets_small_ignored_files_but_no_cache_and_nothing_from_outside() {
        let top = tempfile::tempdir().expect("a folder");
        let dir = top.path().join("shop");
        for (name, text) in [
            (".gitignore", ".env*\n!.env.ci"),
            (".env", ""),
            (".env.ci", ""),
            ("app/.gitignore", "/build/"),
            ("app/build/cache", ""),
            ("build/a.ts", ""),
            ("docs/a.md", ""),
            ("../private", ""),
        ] {
            fs::create_dir_all(dir.join(name).parent().expect("a parent")).expect("created");
            fs::write(dir.join(name), text).expect("written");
        }
        let cache = fs::File::create(dir.join("app/build/cache")).expect("created");
        cache.set_len(80 << 20).expect("grown");
        symlink("..", dir.join("up")).expect("linked");
        symlink(".", dir.join("again")).expect("linked");
        let exclude = ["docs".to_owned()];

        let tracked = ".env.ci .gitignore app/.gitignore build/a.ts";
        assert_eq!(files(Listing::tracked(&dir, &exclude)), tracked);
        assert_eq!(files(Listing::of_run(&dir, &exclude)), format!(".env {tracked}"));
    }
}
