//! Pauses processes by attaching a thread to them with ptrace, as a debugger does. If that thread
//! ends, the kernel resumes the processes automatically. So a pause needs no clean-up after a
//! crash.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Error};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use probity_scenario::host::Target;

use crate::lookup::host::is_alive;

/// Limit for the rounds that it takes to pause all threads of one process. Each round pauses the
/// threads that exist at its start. A thread can create new threads before it is paused, and those
/// need another round.
const ROUNDS_MAX: usize = 100;

/// Paused processes. They continue when this value is dropped, or when the thread that paused them
/// ends.
#[derive(Debug, Default)]
pub(crate) struct Paused {
    /// The paused threads by id, each with the signal to deliver when it continues, if any.
    threads: BTreeMap<i32, Option<Signal>>,
    processes: usize,
}

impl Paused {
    /// Pauses all threads of the processes. If any thread cannot be paused, resumes the others and
    /// returns an error.
    pub(crate) fn pause(targets: &[Target]) -> io::Result<Paused> {
        let mut paused = Paused::default();
        for target in targets {
            if !is_alive(target.process) {
                continue;
            }
            paused.pause_process(target.process.pid).map_err(|error| {
                let name = &target.name;
                let hint = "another fault or a debugger may be attached to it";
                Error::other(format!("cannot pause {name}: {error} ({hint})"))
            })?;
            paused.processes += 1;
        }
        Ok(paused)
    }

    fn pause_process(&mut self, pid: i32) -> io::Result<()> {
        for _ in 0..ROUNDS_MAX {
            let ids = threads_of(pid)?;
            let new: Vec<i32> = ids.filter(|id| !self.threads.contains_key(id)).collect();
            if new.is_empty() {
                return Ok(());
            }
            for id in new {
                self.add_thread(id)?;
            }
        }
        Err(Error::other("it creates threads faster than they can be paused"))
    }

    /// Pauses one more thread.
    pub(crate) fn add_thread(&mut self, id: i32) -> io::Result<()> {
        match pause_thread(Pid::from_raw(id)) {
            Ok(signal) => {
                self.threads.insert(id, signal);
            }
            // The thread has ended.
            Err(Errno::ESRCH) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// The number of paused processes.
    pub(crate) fn number(&self) -> usize {
        self.processes
    }
}

/// The ids of the threads of a process.
pub(crate) fn threads_of(pid: i32) -> io::Result<impl Iterator<Item = i32>> {
    let threads = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    Ok(threads.filter_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

/// Pauses a thread. If the thread was about to receive a signal, returns that signal.
fn pause_thread(id: Pid) -> nix::Result<Option<Signal>> {
    ptrace::seize(id, Options::empty())?;
    ptrace::interrupt(id)?;
    match waitpid(id, Some(WaitPidFlag::__WALL))? {
        WaitStatus::Stopped(_, signal) => Ok(Some(signal)),
        _ => Ok(None),
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        for (id, signal) in &self.threads {
            // Detaching fails if the process was killed. Then nothing is left to undo.
            let _ = ptrace::detach(Pid::from_raw(*id), *signal);
        }
    }
}
