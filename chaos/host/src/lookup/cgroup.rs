//! Finds the cgroups of processes. Also moves a process into a container's cgroups, so that the
//! container's limits apply to a fault. Probity never creates a cgroup, and never changes a
//! cgroup's limits (rule R7).

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use probity_scenario::Process;
use probity_scenario::host::{Cgroup, Target};

/// The controller name for cgroup v2. It is empty, because the v2 line of `/proc/PID/cgroup` lists
/// no controller.
const VERSION_2: &str = "";

/// The text of `/proc/PID/cgroup`. Empty if the process has ended.
pub(crate) fn cgroups_of(pid: i32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

/// Returns the path of the process's cgroup. `controller` names a cgroup controller, such as `cpu`.
/// With cgroup v1, a process can be in a different cgroup for each controller.
fn path_of(process: Process, controller: &str) -> Option<String> {
    cgroups_of(process.pid).lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        controllers.split(',').any(|name| name == controller).then(|| path.to_owned())
    })
}

/// The directory of a cgroup, if the hierarchy of the controller is mounted.
fn directory_of(path: &str, controller: &str) -> Option<PathBuf> {
    fs::read_to_string("/proc/mounts").ok()?.lines().find_map(|line| {
        let fields: Vec<&str> = line.split(' ').collect();
        let [_, mount, kind, options, ..] = fields[..] else { return None };
        let is_wanted = match controller {
            VERSION_2 => kind == "cgroup2",
            _ => kind == "cgroup" && options.split(',').any(|option| option == controller),
        };
        is_wanted.then(|| PathBuf::from(format!("{mount}{path}")))
    })
}

/// The v2 cgroup that contains all the target processes. At least one target must be directly in
/// that cgroup, not in a cgroup below it.
pub(crate) fn common_cgroup(targets: &[Target]) -> Result<Cgroup, String> {
    let paths: BTreeSet<String> =
        targets.iter().filter_map(|t| path_of(t.process, VERSION_2)).collect();
    let missing = "this host has no cgroups of version 2: select the packets by peer instead";
    let path = paths.first().ok_or(missing)?.clone();
    if path == "/" {
        let hint = "start it as a unit of systemd, or with `systemd-run --scope`";
        return Err(format!("the process has no cgroup of its own: {hint}"));
    }
    if let Some(other) = paths.iter().find(|other| !PathBuf::from(other).starts_with(&path)) {
        return Err(format!("the processes are in {path} and in {other}: choose one of these"));
    }
    let found = fs::metadata(directory_of(&path, VERSION_2).ok_or(missing)?);
    let id = found.map_err(|error| format!("cannot read the cgroup {path}: {error}"))?.ino();
    Ok(Cgroup { path, id })
}

/// Moves this process into the cgroups of another process, so that their limits apply to both.
pub(crate) fn join_cgroups_of(process: Process) -> io::Result<()> {
    let find = |controller| directory_of(&path_of(process, controller)?, controller);
    let directories: Vec<PathBuf> =
        [VERSION_2, "cpu", "cpuacct", "cpuset", "memory"].into_iter().filter_map(find).collect();
    if directories.is_empty() {
        return Err(io::Error::other("cannot find the cgroups of the container"));
    }
    let own = std::process::id().to_string();
    directories.iter().try_for_each(|directory| fs::write(directory.join("cgroup.procs"), &own))
}
