//! Runs the commands of a fault that another tool makes, for probers and `gameday observe`.
//!
//! A command gets no shell and no input. It has a process group of its own, so Ctrl-C does not hit
//! an undo, and stopping a command also stops its children. The output stays on this host, because
//! it can contain secrets (rule R11).

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::{AccessFlags, Pid, access};
use probity_error::{Context, Error};
use probity_proto::commands::{Commands, UNDO_TIMEOUT_US, join};
use probity_proto::credentials::{Scope, hide_owned};
use probity_proto::units::format_duration;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

/// The time between SIGTERM and SIGKILL for a command that must stop.
pub(crate) const STOP_GRACE: Duration = Duration::from_secs(3);
/// The log gets this much of each output stream of a command, and the size of the rest.
const LOGGED_BYTES_MAX: u64 = 8 << 10;

/// Where the output of a command goes.
#[derive(Debug, Clone, Copy)]
pub enum Output {
    /// To the log of this process.
    Log,
    /// To the standard error of this process.
    StandardError,
}

/// A command that was started.
#[derive(Debug)]
pub struct Started {
    child: Child,
    line: String,
}

impl Started {
    /// Starts the command that makes a fault, unless the program of its undo is missing. After an
    /// error, nothing has run.
    pub fn fault(commands: &Commands, output: Output) -> Result<Started, Error> {
        check_programs(commands)?;
        Started::spawn(&commands.run, output)
    }

    fn spawn(words: &[String], output: Output) -> Result<Started, Error> {
        let (program, arguments) = words.split_first().ok_or("the command is empty")?;
        let line = shown(words);
        let stream = || match output {
            Output::Log => Stdio::piped(),
            Output::StandardError => std::io::stderr().into(),
        };
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(stream()).stderr(stream());
        let spawned = command.process_group(0).spawn();
        let mut child = spawned.context(format_args!("cannot start `{line}`"))?;
        if let (Some(stdout), Some(stderr)) = (child.stdout.take(), child.stderr.take()) {
            tokio::spawn(log_output(program.clone(), stdout));
            tokio::spawn(log_output(program.clone(), stderr));
        }
        Ok(Started { child, line })
    }

    /// The id of the process and of its group, until the command has exited.
    pub(crate) fn pid(&self) -> Option<i32> {
        self.child.id().and_then(|id| i32::try_from(id).ok())
    }

    /// Waits for the command, and says how it ended. Only the exit code 0 gives `Ok`.
    pub async fn wait(&mut self) -> Result<String, Error> {
        let line = &self.line;
        let status = self.child.wait().await.context(format_args!("lost `{line}`"))?;
        match status.code() {
            Some(0) => Ok(format!("`{line}` exited with 0")),
            Some(code) => Err(format!("`{line}` exited with {code}").into()),
            None => Err(format!("`{line}` was killed ({status})").into()),
        }
    }

    /// Stops the command if it still runs, and returns whether it did.
    async fn stop(&mut self) -> bool {
        let Some(group) = self.pid().map(Pid::from_raw) else { return false };
        for signal in [Signal::SIGTERM, Signal::SIGKILL] {
            let _ = killpg(group, signal);
            let _ = timeout(STOP_GRACE, self.child.wait()).await;
        }
        true
    }

    /// Ends the fault of this command, and says what was done. An error means that the fault may
    /// still be in force. A command that failed is undone too, because it can have done a part.
    pub async fn end(mut self, undo_by: &[String], output: Output) -> Result<String, Error> {
        if !self.stop().await {
            return undo(undo_by, output).await;
        }
        let undone = undo(undo_by, output).await?;
        match self.pid() {
            Some(pid) => {
                Err(format!("cannot stop `{}`, process {pid}; {undone}", self.line).into())
            }
            None => Ok(format!("`{}` was stopped before it exited; {undone}", self.line)),
        }
    }
}

/// Writes a command for a report, without its credentials.
pub fn shown(words: &[String]) -> String {
    hide_owned(join(words), Scope::Text)
}

/// Runs the command that undoes a fault, if there is one.
pub(crate) async fn undo(words: &[String], output: Output) -> Result<String, Error> {
    if words.is_empty() {
        return Ok("the command has no undo, so its effect stays".to_owned());
    }
    let mut command = Started::spawn(words, output)?;
    match timeout(Duration::from_micros(UNDO_TIMEOUT_US), command.wait()).await {
        Ok(Ok(how)) => Ok(format!("the undo {how}")),
        Ok(Err(how)) => Err(format!("the undo {how}, so the fault may still be active").into()),
        Err(_) => {
            command.stop().await;
            let limit = format_duration(UNDO_TIMEOUT_US);
            Err(format!("the undo `{}` did not exit within {limit}", command.line).into())
        }
    }
}

/// Fails if the program of one of the commands cannot be found.
pub fn check_programs(commands: &Commands) -> Result<(), String> {
    let can_run = |path: PathBuf| path.is_file() && access(&path, AccessFlags::X_OK).is_ok();
    let search_path = std::env::var_os("PATH").unwrap_or_else(|| "/bin:/usr/bin".into());
    for program in commands.run.first().into_iter().chain(commands.undo_by.first()) {
        if program.contains('/') {
            if !can_run(Path::new(program).to_owned()) {
                return Err(format!("{program:?} is not an executable file"));
            }
        } else if !std::env::split_paths(&search_path).any(|dir| can_run(dir.join(program))) {
            return Err(format!("no program {program:?} in PATH"));
        }
    }
    Ok(())
}

async fn log_output(program: String, mut stream: impl AsyncRead + Unpin) {
    let mut lines = BufReader::new((&mut stream).take(LOGGED_BYTES_MAX)).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = hide_owned(String::from_utf8_lossy(&line).into_owned(), Scope::Text);
        tracing::info!(program, ?line, "a command wrote a line");
    }
    if let Ok(bytes @ 1..) = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await {
        tracing::info!(program, bytes, "dropped additional output of a command");
    }
}
