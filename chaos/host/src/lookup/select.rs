//! Chooses the processes that a fault disturbs, by name, id, port or cgroup. It refuses to choose
//! more than the given maximum, and never chooses a process that keeps the host reachable.

use std::fs;
use std::os::unix::process::parent_id;

use probity_scenario::host::{Container, PROCESSES_MAX, Target};

use super::cgroup::cgroups_of;
use super::container::{has_id, in_network_of};
use super::host::{find_process, process_ids, sockets_of, tcp_sockets};
use super::small_file::read_small_file;

/// Programs that no fault may disturb. Without them, people or Probity could not end the fault. A
/// name that starts with one of these names and a dash, such as `sshd-session`, is protected too.
const PROTECTED: [&str; 5] = ["init", "systemd", "sshd", "dbus-daemon", "probity"];
/// Limit for the size of a pid file. It allows for more than the pid, because PostgreSQL adds
/// several lines.
const PID_FILE_BYTES_MAX: u64 = 1_024;

/// The two names of a process: that of its program, and the one that the process gave itself.
fn names(pid: i32) -> Option<[String; 2]> {
    let own = fs::read_to_string(format!("/proc/{pid}/comm")).ok()?.trim_end().to_owned();
    // A thread of the kernel has no program.
    let program = fs::read_link(format!("/proc/{pid}/exe")).ok()?;
    let program = program.file_name()?.to_string_lossy().into_owned();
    Some([program.trim_end_matches(" (deleted)").to_owned(), own])
}

/// This process and all its ancestors, such as the shell and its terminal.
fn own_line() -> Vec<i32> {
    let mut line = vec![std::process::id() as i32];
    let mut next = parent_id() as i32;
    while next > 0 && !line.contains(&next) {
        line.push(next);
        let status = fs::read_to_string(format!("/proc/{next}/status")).unwrap_or_default();
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"));
        next = parent.and_then(|parent| parent.trim().parse().ok()).unwrap_or(0);
    }
    line
}

fn is_protected(names: &[String; 2]) -> bool {
    let matches = |name: &String, protected: &str| {
        name.strip_prefix(protected).is_some_and(|rest| rest.is_empty() || rest.starts_with('-'))
    };
    names.iter().any(|name| PROTECTED.iter().any(|protected| matches(name, protected)))
}

/// The processes that the `process` parameter of a fault selects.
enum Wanted<'w> {
    /// Processes that have this name, either as their program's name or as the name they gave
    /// themselves.
    Name(&'w str),
    Id(i32),
    /// Processes that have one of these sockets open.
    Sockets(Vec<String>),
    /// Processes in this cgroup, or in a cgroup below it.
    Cgroup(&'w str),
    /// Each process of the container.
    All,
}

/// Whether a cgroup is the wanted one or below it. `cgroup` is the text of `/proc/PID/cgroup`.
fn is_in_cgroup(cgroup: &str, wanted: &str) -> bool {
    let paths = cgroup.lines().filter_map(|line| line.splitn(3, ':').nth(2));
    paths.into_iter().any(|path| match wanted.starts_with('/') {
        true => path.strip_prefix(wanted).is_some_and(|r| r.is_empty() || r.starts_with('/')),
        // A unit of systemd is a cgroup with the same name.
        false => path.split('/').any(|part| part == wanted),
    })
}

/// The ids of the processes in a cgroup or a systemd unit, including the cgroups below it.
pub(crate) fn processes_in(cgroup: &str) -> Vec<i32> {
    process_ids().filter(|pid| is_in_cgroup(&cgroups_of(*pid), cgroup)).collect()
}

/// The program name of a protected process, or `None` for any other process. A process is protected
/// if one of its names matches `PROTECTED`: people or Probity need these programs to end a fault.
pub(crate) fn protected_name(pid: i32) -> Option<String> {
    names(pid).filter(is_protected).map(|[program, _]| program)
}

/// The names of a process and of the systemd services that contain it. The host's owner can protect
/// the process by any of these names.
pub(crate) fn names_with_units(pid: i32) -> Vec<String> {
    let cgroups = cgroups_of(pid);
    let units = cgroups.split(['/', '\n']).filter(|part| part.ends_with(".service"));
    names(pid).into_iter().flatten().chain(units.flat_map(short_names)).collect()
}

/// The names by which people know a unit: `db@16.service`, `db@16` and `db`.
pub(crate) fn short_names(unit: &str) -> [String; 3] {
    let name = unit.trim_end_matches(".service");
    [unit, name, name.split('@').next().unwrap_or(name)].map(str::to_owned)
}

fn read_pid_file(path: &str) -> Option<i32> {
    read_small_file(path.as_ref(), PID_FILE_BYTES_MAX)?.lines().next()?.trim().parse().ok()
}

impl<'w> Wanted<'w> {
    fn parse(text: &'w str) -> Wanted<'w> {
        if let Ok(pid) = text.parse() {
            return Wanted::Id(pid);
        }
        if let Some(port) = text.strip_prefix(':').and_then(|port| port.parse::<u16>().ok()) {
            let listening = tcp_sockets().into_iter().filter(|s| s.is_listening && s.port == port);
            return Wanted::Sockets(listening.map(|socket| socket.id).collect());
        }
        if text.starts_with('/') {
            return read_pid_file(text).map_or(Wanted::Cgroup(text), Wanted::Id);
        }
        let is_unit = [".service", ".scope", ".slice"].iter().any(|end| text.ends_with(end));
        if is_unit { Wanted::Cgroup(text) } else { Wanted::Name(text) }
    }

    fn matches(&self, pid: i32, names: Option<&[String; 2]>) -> bool {
        match self {
            Wanted::Name(wanted) => names.into_iter().flatten().any(|name| name == wanted),
            Wanted::Id(wanted) => pid == *wanted,
            Wanted::Sockets(ids) => {
                !ids.is_empty() && sockets_of(pid).iter().any(|id| ids.contains(id))
            }
            Wanted::Cgroup(wanted) => is_in_cgroup(&cgroups_of(pid), wanted),
            Wanted::All => true,
        }
    }
}

/// Finds the processes that `wanted` selects. `wanted` is a name, a pid, a listening port
/// (`:PORT`), a pid file, a cgroup or a systemd unit. `None` selects a whole container.
pub(crate) fn select(
    wanted: Option<&str>,
    max: usize,
    container: Option<&Container>,
) -> Result<Vec<Target>, String> {
    let own_line = own_line();
    let (meant, wanted) = match (wanted, container) {
        // A port must be looked up in the network namespace of the container.
        (Some(text), _) => {
            let meant = in_network_of(container, || Ok(Wanted::parse(text)));
            (meant.map_err(|e| e.to_string())?, text)
        }
        (None, Some(container)) => (Wanted::All, container.name.as_str()),
        (None, None) => return Err("expected a process, a container or a pod".to_owned()),
    };
    let is_inside =
        |pid: &i32| container.is_none_or(|c| c.ids.iter().any(|id| has_id(&cgroups_of(*pid), id)));
    let (mut found, mut protected) = (Vec::new(), None);
    for pid in process_ids().filter(is_inside) {
        let names = names(pid);
        if !meant.matches(pid, names.as_ref()) {
            continue;
        }
        match (names, find_process(pid)) {
            (Some(names), Some(process)) if !is_protected(&names) && !own_line.contains(&pid) => {
                // A program can be a link to another, and the kernel shortens the own name.
                let [program, own] = names;
                let name =
                    if program.starts_with(&own) || program == wanted { program } else { own };
                found.push(Target { process, name });
            }
            // The process is protected, or is a kernel thread, which has no names.
            _ => protected = Some(pid),
        }
    }
    found.sort_by_key(|target| target.process.pid);
    match (found.len(), protected) {
        (0, Some(process)) => {
            Err(format!("{process} is protected: users and Probity need it to end the fault"))
        }
        (0, None) if matches!(meant, Wanted::All) => Err(format!("no process runs in {wanted}")),
        (0, None) => Err(format!(
            "no process matches {wanted:?}: expected a name, an id, :PORT on which it listens, a \
             file with its id, or its cgroup or unit"
        )),
        (number, _) if number > max => {
            let ids: Vec<String> = found.iter().map(|t| t.process.pid.to_string()).collect();
            Err(format!(
                "{number} processes match now: {}. Choose the main one by its pid file or id, or \
                 raise max, up to {PROCESSES_MAX}",
                ids.join(", ")
            ))
        }
        _ => Ok(found),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_are_found_by_name_and_never_too_many() {
        // The program gets a unique name, because other tests also start `sleep`.
        let directory = tempfile::tempdir().expect("a directory");
        let program = directory.path().join("nap-for-a-test");
        // Another process copies it. A child of this one could inherit the open file, and Linux
        // does not run a program that is open for writing.
        let copy = std::process::Command::new("cp").arg("/bin/sleep").arg(&program).status();
        assert!(copy.expect("cp runs").success());
        let start = || std::process::Command::new(&program).arg("60").spawn().expect("it runs");
        let mut children = [start(), start()];
        let ids = children.each_ref().map(|child| child.id() as i32);
        let wait_for_names =
            || ids.iter().all(|pid| names(*pid).is_some_and(|names| names[0] == "nap-for-a-test"));
        while !wait_for_names() {
            std::thread::yield_now();
        }
        let refused = select(Some("nap-for-a-test"), 1, None).expect_err("two match");
        assert!(refused.starts_with("2 processes match"), "{refused}");
        assert_eq!(select(Some("nap-for-a-test"), 2, None).map(|found| found.len()), Ok(2));
        let one = select(Some(&ids[0].to_string()), 1, None).expect("one");
        assert_eq!(one[0].process.pid, ids[0]);
        for child in &mut children {
            child.kill().expect("it runs");
            child.wait().expect("it has ended");
        }
    }

    #[test]
    fn cgroups_and_units_contain_those_below() {
        let cgroup = "4:cpu,cpuacct:/shop/web\n0::/system.slice/nginx.service\n";
        for (wanted, expected) in [
            ("/shop", true),
            ("/shop/web", true),
            ("/shop/we", false),
            ("/system.slice", true),
            ("nginx.service", true),
            ("inx.service", false),
        ] {
            assert_eq!(is_in_cgroup(cgroup, wanted), expected, "{wanted}");
        }
    }

    #[test]
    fn unit_is_known_without_its_ending_and_its_instance() {
        assert_eq!(short_names("db@16.service"), ["db@16.service", "db@16", "db"]);
    }

    #[test]
    fn file_can_have_the_id_of_a_process() {
        let mut child = std::process::Command::new("sleep").arg("60").spawn().expect("it runs");
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(file.path(), format!("{}\n", child.id())).expect("it is written");
        let found = select(Some(&file.path().display().to_string()), 1, None).expect("one process");
        assert_eq!(found[0].process.pid, child.id() as i32);
        child.kill().expect("it runs");
        child.wait().expect("it has ended");
    }

    #[test]
    fn processes_that_end_faults_are_protected() {
        let own = std::process::id().to_string();
        for wanted in ["1", own.as_str()] {
            let refused = select(Some(wanted), 1, None).expect_err(wanted);
            assert!(refused.contains("is protected"), "{refused}");
        }
        assert!(select(Some("no-such-program"), 1, None).is_err());
    }
}
