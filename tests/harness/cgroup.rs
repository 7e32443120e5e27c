//! A real cgroup with a memory limit, of version 1 or 2. Creating it needs root.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use probity_test_support::skip;

/// Dropping it removes the cgroup, so its processes must end first.
#[derive(Debug)]
pub struct Cgroup(pub PathBuf);

impl Cgroup {
    pub fn create(name: &str, limit: &str) -> Option<Cgroup> {
        let own = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
        let (parent, file) = match own.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, path)) => (format!("/sys/fs/cgroup/memory{path}"), "memory.limit_in_bytes"),
            // In version 2, a cgroup with processes cannot limit those below it.
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let cgroup = Cgroup(Path::new(&parent).join(format!("{name}-{}", std::process::id())));
        let made = fs::create_dir(&cgroup.0).and_then(|()| fs::write(cgroup.0.join(file), limit));
        made.map_err(|error| skip(&format!("cannot create a cgroup: {error}"))).ok()?;
        Some(cgroup)
    }

    /// A shell that runs its further arguments in this cgroup.
    pub fn shell(&self) -> Command {
        let mut shell = Command::new("sh");
        shell.args(["-c", r#"echo $$ > "$0/cgroup.procs" && exec "$@""#]).arg(&self.0);
        shell
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        for _ in (0..100).take_while(|_| self.0.exists() && fs::remove_dir(&self.0).is_err()) {
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}
