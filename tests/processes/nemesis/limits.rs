//! Lowers the limits of running processes for a while: descriptors, memory and processor time.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

/// How much processor time a limited process keeps, in percent of one processor.
const PROCESSOR_PERCENT: u64 = 10;
/// The length of one period of the processor limit. A limited process may run for
/// `PROCESSOR_PERCENT` percent of each period.
const PERIOD: Duration = Duration::from_millis(100);

/// A temporary limit on a process's file descriptors, memory or processor time. [`Limit::lift`]
/// removes it.
pub(crate) enum Limit {
    /// A limit set by `prlimit`: the process, the name of the option, and the old soft limit.
    Resource(u32, &'static str, String),
    /// A Linux cgroup limits the process's processor time. The fields are the process id, the
    /// limiting cgroup, and the process's original cgroup.
    Group(u32, PathBuf, PathBuf),
    /// A thread limits the process's processor time by pausing and resuming the process again and
    /// again. Setting the flag ends the thread.
    Turns(Arc<AtomicBool>, std::thread::JoinHandle<()>),
}

fn prlimit(pid: u32, flag: &str, soft: &str) -> bool {
    let set = format!("--{flag}={soft}:");
    let mut command = Command::new("prlimit");
    command.args(["--pid", &pid.to_string(), &set]).stdout(Stdio::null()).stderr(Stdio::null());
    command.status().is_ok_and(|s| s.success())
}

/// Returns the present soft limit of a process, in the form that `prlimit` accepts.
fn soft_limit(pid: u32, name: &str) -> Option<String> {
    let limits = std::fs::read_to_string(format!("/proc/{pid}/limits")).ok()?;
    let line = limits.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next().map(str::to_owned)
}

fn lower(pid: u32, flag: &'static str, name: &str, to: u64) -> Option<Limit> {
    let before = soft_limit(pid, name)?;
    prlimit(pid, flag, &to.to_string()).then_some(Limit::Resource(pid, flag, before))
}

/// Limits a process to the descriptors that it has now. It cannot accept connections or open files.
pub(crate) fn descriptors(pid: u32) -> Option<Limit> {
    let open = std::fs::read_dir(format!("/proc/{pid}/fd")).ok()?.count() as u64;
    lower(pid, "nofile", "Max open files", open)
}

/// Limits a process to the memory that it has mapped now. It cannot start threads, and it ends when
/// its allocator needs more.
pub(crate) fn memory(pid: u32) -> Option<Limit> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmSize:"))?;
    let kib: u64 = line.split_whitespace().next()?.parse().ok()?;
    lower(pid, "as", "Max address space", kib << 10)
}

/// Limits a process to a tenth of a processor. Uses a control group if the host allows it.
/// Otherwise a thread stops and continues the process.
pub(crate) fn processor(pid: u32) -> Option<Limit> {
    group(pid).or_else(|| {
        let (over, pid) = (Arc::new(AtomicBool::new(false)), Pid::from_raw(pid as i32));
        let stop = over.clone();
        let running = PERIOD * PROCESSOR_PERCENT as u32 / 100;
        let turns = std::thread::spawn(move || {
            while !stop.load(Ordering::Relaxed) && kill(pid, Signal::SIGSTOP).is_ok() {
                std::thread::sleep(PERIOD - running);
                let _ = kill(pid, Signal::SIGCONT);
                std::thread::sleep(running);
            }
        });
        Some(Limit::Turns(over, turns))
    })
}

/// Returns what the caller needs to limit a process's processor time with a cgroup:
///
/// - the directory of the process's current cgroup, in which the caller creates a new cgroup
/// - the name of the new cgroup's limit file
/// - the text to write to that file
fn cpu_group(pid: u32) -> Option<(PathBuf, &'static str, String)> {
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    let (quota, period) = (PERIOD.as_micros() as u64 * PROCESSOR_PERCENT / 100, PERIOD.as_micros());
    let below = |root: &str, path: &str| Path::new(root).join(path.trim_start_matches('/'));
    for line in groups.lines() {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        if controllers.split(',').any(|c| c == "cpu") {
            let root = format!("/sys/fs/cgroup/{controllers}");
            return Some((below(&root, path), "cpu.cfs_quota_us", quota.to_string()));
        }
        if controllers.is_empty() && Path::new("/sys/fs/cgroup/cgroup.controllers").exists() {
            return Some((below("/sys/fs/cgroup", path), "cpu.max", format!("{quota} {period}")));
        }
    }
    None
}

fn group(pid: u32) -> Option<Limit> {
    let (parent, file, limit) = cpu_group(pid)?;
    let dir = parent.join(format!("probity-nemesis-{pid}"));
    std::fs::create_dir(&dir).ok()?;
    let limited = std::fs::write(dir.join(file), limit)
        .and_then(|()| std::fs::write(dir.join("cgroup.procs"), pid.to_string()));
    if limited.is_err() {
        let _ = std::fs::remove_dir(&dir);
        return None;
    }
    Some(Limit::Group(pid, dir, parent))
}

impl Limit {
    /// Restores the old limit. The process may have ended in the meantime.
    pub(crate) fn lift(self) {
        match self {
            Limit::Resource(pid, flag, before) => drop(prlimit(pid, flag, &before)),
            Limit::Group(pid, dir, parent) => {
                let _ = std::fs::write(parent.join("cgroup.procs"), pid.to_string());
                // The control group becomes empty a moment after its process was killed.
                for _ in 0..100 {
                    if std::fs::remove_dir(&dir).is_ok() {
                        return;
                    }
                    std::thread::sleep(Duration::from_millis(20));
                }
                panic!("control group {} is left behind", dir.display());
            }
            Limit::Turns(over, turns) => {
                over.store(true, Ordering::Relaxed);
                turns.join().expect("a thread that only sends signals");
            }
        }
    }
}
