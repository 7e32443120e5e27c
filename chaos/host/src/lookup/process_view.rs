//! Shows files and the network as another process sees them. A process in a container has its own
//! root directory and its own network.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{OFlag, OpenHow, ResolveFlag, openat2};
use nix::sched::{CloneFlags, setns};

use super::small_file::{read_found_file, read_small_file};

/// The view of the process with this directory in `/proc`.
#[derive(Debug)]
pub struct ProcessView(pub PathBuf);

impl ProcessView {
    /// Returns the text of a regular file that has between 1 and `bytes_max` bytes.
    pub fn read(&self, path: &str, bytes_max: u64) -> Option<String> {
        let Ok(below_root) = Path::new(path).strip_prefix("/") else {
            return read_small_file(&self.0.join("cwd").join(path), bytes_max);
        };
        let Ok(root) = File::open(self.0.join("root")) else {
            // A user cannot look into the processes of other users, but mostly shares their files.
            return read_small_file(path.as_ref(), bytes_max);
        };
        // A symbolic link to an absolute path must stay within the process's root.
        let how = OpenHow::new().flags(OFlag::O_PATH | OFlag::O_CLOEXEC);
        match openat2(&root, path, how.resolve(ResolveFlag::RESOLVE_IN_ROOT)) {
            Ok(found) => read_found_file(&found.into(), bytes_max),
            Err(Errno::ENOENT) => None,
            // Linux has this call since 5.6.
            Err(_) => read_small_file(&self.0.join("root").join(below_root), bytes_max),
        }
    }

    /// Whether the process has another file at an absolute path than this process.
    pub fn has_own(&self, path: &str) -> bool {
        let identity = |path: &Path| fs::symlink_metadata(path).ok().map(|f| (f.dev(), f.ino()));
        let theirs = identity(&self.0.join(format!("root{path}")));
        theirs.is_some() && theirs != identity(path.as_ref())
    }

    /// Runs `work` on a thread in the process's network. Without the right to enter that network,
    /// the thread stays in the present one.
    pub fn in_network<T: Send>(&self, work: impl FnOnce() -> Option<T> + Send) -> Option<T> {
        let enter_and_work = || {
            if let Ok(namespace) = File::open(self.0.join("ns/net")) {
                let _ = setns(namespace, CloneFlags::CLONE_NEWNET);
            }
            work()
        };
        std::thread::scope(|scope| scope.spawn(enter_and_work).join()).ok()?
    }
}
