//! Finds the cgroups of processes. Also moves a process into a container's cgroups, so that the
//! container's limits apply to a fault. Probity never creates a cgroup, and never changes a
//! cgroup's limits (rule R7).

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

use nix::unistd::{AccessFlags, access};
use probity_scenario::Process;
use probity_scenario::host::{Cgroup, Target};

use super::cgroup_files::{Mounts, VERSION_2, path_in};

/// The text of `/proc/PID/cgroup`. Empty if the process has ended.
pub(crate) fn cgroups_of(pid: i32) -> String {
    fs::read_to_string(format!("/proc/{pid}/cgroup")).unwrap_or_default()
}

fn path_of(process: Process, controller: &str) -> Option<String> {
    path_in(&cgroups_of(process.pid), controller).map(str::to_owned)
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
    let found = fs::metadata(Mounts::read().directory_of(&path, VERSION_2).ok_or(missing)?);
    let id = found.map_err(|error| format!("cannot read the cgroup {path}: {error}"))?.ino();
    Ok(Cgroup { path, id })
}

/// The files by which this process can join the cgroups of another one.
pub(crate) fn files_to_join(process: Process) -> Result<Vec<PathBuf>, String> {
    let refusal = |what: &str| {
        format!(
            "the fault must join the container's cgroups, but {what}: in a container, Probity \
             needs the host's /sys/fs/cgroup, mounted writable, and the host's cgroup namespace"
        )
    };
    let (mounts, mut files) = (Mounts::read(), Vec::new());
    for controller in [VERSION_2, "cpu", "cpuacct", "cpuset", "memory"] {
        let is_mounted = mounts.of(controller).next().is_some();
        let Some(path) = path_of(process, controller).filter(|_| is_mounted) else { continue };
        let directory = mounts.directory_of(&path, controller);
        let directory = directory.ok_or_else(|| refusal(&format!("{path} is not visible here")))?;
        let file = directory.join("cgroup.procs");
        access(&file, AccessFlags::W_OK)
            .map_err(|e| refusal(&format!("it cannot write {} ({})", file.display(), e.desc())))?;
        files.push(file);
    }
    if files.is_empty() { Err(refusal("none of them is mounted here")) } else { Ok(files) }
}

/// Moves this process into the cgroups of another process, so that their limits apply to both.
pub(crate) fn join_cgroups_of(process: Process) -> io::Result<()> {
    let own = std::process::id().to_string();
    let files = files_to_join(process).map_err(io::Error::other)?;
    files.iter().try_for_each(|file| fs::write(file, &own))
}
