//! Finds the directories of a process's cgroups, and reads the memory limit from them.
//!
//! A container mostly sees only its own part of a hierarchy, mounted where a host has the whole. So
//! the path of a cgroup is compared with the root of each mount.

use std::fs;
use std::path::{Component, Path, PathBuf};

use probity_scenario::host::Usage;

/// The controller name for cgroup v2. It is empty, because the v2 line of `/proc/PID/cgroup` lists
/// no controller.
pub(super) const VERSION_2: &str = "";
/// Cgroup v1 writes "no limit" as a number near 2^63.
const UNLIMITED_BYTES: u64 = 1 << 62;

/// Returns a cgroup from the text of `/proc/PID/cgroup`. With cgroup v1, a process can be in a
/// different cgroup for each controller, such as `cpu`.
pub(super) fn path_in<'c>(cgroups: &'c str, controller: &str) -> Option<&'c str> {
    cgroups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then_some(path)
    })
}

/// The text of `/proc/self/mountinfo`.
pub(super) struct Mounts(String);

impl Mounts {
    pub(super) fn read() -> Mounts {
        let bytes = fs::read("/proc/self/mountinfo").unwrap_or_default();
        Mounts(String::from_utf8_lossy_owned(bytes))
    }

    /// The top cgroup and the mount point of each mount of a controller, the newest first.
    pub(super) fn of(&self, controller: &str) -> impl Iterator<Item = (&str, &str)> {
        self.0.lines().rev().filter_map(move |line| {
            let fields: Vec<&str> = line.split(' ').collect();
            let [_, _, _, root, point, .., kind, _, options] = fields[..] else { return None };
            let is_wanted = match controller {
                VERSION_2 => kind == "cgroup2",
                _ => kind == "cgroup" && options.split(',').any(|option| option == controller),
            };
            is_wanted.then_some((root, point))
        })
    }

    /// The directory of a cgroup, if this process can see it.
    pub(super) fn directory_of(&self, path: &str, controller: &str) -> Option<PathBuf> {
        self.of(controller).find_map(|(root, point)| {
            // The names of systemd have backslashes, which only the list of mounts escapes.
            let below = Path::new(path).strip_prefix(root.replace(r"\134", r"\")).ok()?;
            // The path of a cgroup outside this process's cgroup namespace begins with `..`.
            let is_inside = below.components().all(|part| part != Component::ParentDir);
            Some(Path::new(point).join(below)).filter(|found| is_inside && found.is_dir())
        })
    }

    /// The working set of a cgroup, as the kubelet counts it. `None` without a limit.
    pub(super) fn memory_usage(&self, cgroups: &str) -> Option<Usage> {
        let find = |controller| self.directory_of(path_in(cgroups, controller)?, controller);
        let (directory, file, cache) = match find("memory") {
            Some(version_1) => (version_1, "memory.usage_in_bytes", "total_inactive_file "),
            None => (find(VERSION_2)?, "memory.current", "inactive_file "),
        };
        let read = |name| fs::read_to_string(directory.join(name)).ok();
        let cached =
            read("memory.stat")?.lines().find_map(|l| l.strip_prefix(cache)?.parse().ok())?;
        let used_bytes = read(file)?.trim().parse::<u64>().ok()?.saturating_sub(cached);
        Some(Usage { used_bytes, total_bytes: self.memory_limit_bytes(cgroups)? })
    }

    fn memory_limit_bytes(&self, cgroups: &str) -> Option<u64> {
        let find = |controller| self.directory_of(path_in(cgroups, controller)?, controller);
        if let Some(version_1) = find("memory") {
            let stat = fs::read_to_string(version_1.join("memory.stat")).ok()?;
            let limit = stat.lines().find_map(|l| l.strip_prefix("hierarchical_memory_limit "))?;
            return limit.parse().ok().filter(|bytes| *bytes < UNLIMITED_BYTES);
        }
        let own = find(VERSION_2)?;
        // Above `memory.high`, the kernel slows a process down until it is of no use.
        let files = own.ancestors().flat_map(|d| ["memory.max", "memory.high"].map(|f| d.join(f)));
        files.filter_map(|file| fs::read_to_string(file).ok()?.trim().parse().ok()).min()
    }
}

/// The lowest memory limit of this process's cgroup and of those above it.
pub fn memory_limit_bytes() -> Option<u64> {
    Mounts::read().memory_limit_bytes(&fs::read_to_string("/proc/self/cgroup").ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_found_on_hosts_and_in_containers() {
        const V1: &str = "cgroup cgroup rw,memory";
        const V2: &str = "cgroup2 cgroup2 rw,nsdelegate";
        let top = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(top.path().join("pod/app")).expect("a directory");
        for (file, text) in [
            ("memory.stat", "hierarchical_memory_limit 9223372036854771712\n"),
            ("pod/memory.max", "200\n"),
            ("pod/app/memory.max", "max\n"),
            ("pod/app/memory.high", "300\n"),
            ("pod/app/memory.stat", "rss 5\nhierarchical_memory_limit 100\n"),
        ] {
            fs::write(top.path().join(file), text).expect("a file");
        }
        for (kind, root, point, cgroups, expected) in [
            (V1, "/", "", "4:memory:/pod/app\n0::/", Some(100)),
            (V1, "/pod/app", "pod/app", "4:memory:/pod/app", Some(100)),
            (V1, r"/a\134x2db", "pod/app", r"4:memory:/a\x2db", Some(100)),
            (V1, "/", "", "4:memory:/", None),
            (V2, "/", "", "0::/pod/app", Some(200)),
            (V2, "/", "pod", "0::/", Some(200)),
            (V2, "/", "pod", "0::/../pod", None),
            (V2, "/", "", "0::/", None),
        ] {
            let point = top.path().join(point).display().to_string();
            let mounts = Mounts(format!("40 36 0:36 {root} {point} rw shared:9 - {kind}\n"));

            assert_eq!(mounts.memory_limit_bytes(cgroups), expected, "{cgroups} at {point}");
        }
    }
}
