//! Starts the program of a run inside a cell, and enforces the limits on output and memory.
//!
//! Memory is sampled, because few hosts give a cgroup to an ordinary user, and Node.js and Chromium
//! do not start under a limit on their address space.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::signal::{Signal, kill, killpg};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, getpid};
use probity_error::{Context, Error};

use crate::job::{Job, Task};
use crate::messages::End;
use crate::output::Output;
use crate::{system, tools};

const PROCESSES_MAX: usize = 256;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
const KILL_TIME_MAX: Duration = Duration::from_secs(2);

/// A job in its cell. It ends early if one of the sockets closes.
pub(crate) struct Run<'c> {
    pub job: &'c Job,
    pub folder: PathBuf,
    pub client: &'c UnixStream,
    pub control: &'c UnixStream,
}

impl Run<'_> {
    pub(crate) fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", tools::search_path()).env("LANG", "C.UTF-8");
        command.env("HOME", &self.folder).env("TMPDIR", &self.folder).current_dir(&self.folder);
        if !self.job.traceparent.is_empty() {
            command.env("TRACEPARENT", &self.job.traceparent);
        }
        command.envs(&self.job.env).envs(&self.job.secrets);
        command
    }
}

pub(crate) struct Process<'c> {
    run: &'c Run<'c>,
    child: Child,
    exit: Option<OwnedFd>,
    outputs: [Output; 2],
    next_sample: Instant,
}

impl<'c> Process<'c> {
    pub(crate) fn start(run: &'c Run, command: &mut Command) -> Result<Process<'c>, Error> {
        Process::spawn(run, command)
            .context(format_args!("cannot start {:?}", command.get_program()))
    }

    fn spawn(run: &'c Run, command: &mut Command) -> io::Result<Process<'c>> {
        command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.process_group(0).spawn()?;
        let outputs = [Output::new(child.stdout.take())?, Output::new(child.stderr.take())?];
        let exit = system::watch_exit(&child);
        Ok(Process { run, child, exit, outputs, next_sample: Instant::now() + SAMPLE_INTERVAL })
    }

    /// Returns `None` if the program still runs at that time.
    pub(crate) fn wait_until(&mut self, time: Instant) -> Result<Option<End>, Error> {
        loop {
            if let Ok(Some(status)) = self.child.try_wait() {
                return Ok(status.code().map(End::Exit).or(status.signal().map(End::Signal)));
            }
            let now = Instant::now();
            if now >= time {
                return Ok(None);
            }
            if now >= self.next_sample {
                self.check_limits()?;
                self.next_sample = now + SAMPLE_INTERVAL;
            }
            self.wait_for_news(time.min(self.next_sample) - now)?;
            self.outputs.iter_mut().for_each(Output::read);
        }
    }

    fn wait_for_news(&self, time_max: Duration) -> Result<(), Error> {
        let sockets = [self.run.client.as_fd(), self.run.control.as_fd()];
        let pipes = self.outputs.iter().flat_map(|output| &output.pipe).map(AsFd::as_fd);
        let all = sockets.into_iter().chain(pipes).chain(self.exit.as_ref().map(AsFd::as_fd));
        let mut watched: Vec<_> = all.map(|fd| PollFd::new(fd, PollFlags::POLLIN)).collect();
        let wait_ms = if self.exit.is_some() { time_max.as_millis() as u16 + 1 } else { 5 };
        poll(&mut watched, wait_ms).context("cannot watch the run")?;
        if watched[..sockets.len()].iter().any(|socket| socket.any() != Some(false)) {
            return Err("the runner has stopped during the run: see its log".into());
        }
        Ok(())
    }

    fn check_limits(&self) -> Result<(), String> {
        let mut pids = list_descendants();
        // Orphans that have ended do not count.
        pids.retain(|pid| *pid == self.pid().as_raw() || !reap(*pid));
        if pids.len() > PROCESSES_MAX {
            return Err(format!("the run has more than {PROCESSES_MAX} processes"));
        }
        let job = self.run.job;
        if system::memory_bytes(&pids) > job.memory_bytes_max {
            let key = match job.task {
                Task::Command { .. } => "commandMemory",
                Task::Journey(_) => "journeyMemory",
            };
            let mebibytes = job.memory_bytes_max >> 20;
            return Err(format!(
                "the run needs more than {mebibytes} MiB: raise limits.{key} in runner.yaml"
            ));
        }
        Ok(())
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.child.id() as i32)
    }

    /// Ends all processes of the run. Returns the standard output and the standard error.
    pub(crate) fn finish(self) -> [String; 2] {
        end_descendants();
        // Outside Linux, orphans can only be found by their group.
        let _ = killpg(self.pid(), Signal::SIGKILL);
        self.outputs.map(|output| output.finish(&self.run.job.secrets))
    }
}

fn list_descendants() -> Vec<i32> {
    let processes = system::list_processes();
    let mut found = BTreeSet::new();
    let mut parents = vec![getpid().as_raw()];
    while let Some(next) = parents.pop() {
        for (pid, parent) in &processes {
            if *parent == next && found.insert(*pid) {
                parents.push(*pid);
            }
        }
    }
    found.into_iter().collect()
}

/// Whether the process was a child that has ended.
fn reap(pid: i32) -> bool {
    let status = waitpid(Pid::from_raw(pid), Some(WaitPidFlag::WNOHANG));
    status.is_ok_and(|status| status != WaitStatus::StillAlive)
}

/// Kills and reaps all descendants of this process. Returns whether they are gone.
pub(crate) fn end_descendants() -> bool {
    let start = Instant::now();
    while start.elapsed() < KILL_TIME_MAX {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Err(Errno::ECHILD) => return true,
            Ok(WaitStatus::StillAlive) => {
                for pid in list_descendants() {
                    let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
                }
                std::thread::sleep(Duration::from_millis(5));
            }
            Ok(_) | Err(_) => {}
        }
    }
    false
}
