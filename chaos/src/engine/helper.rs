//! Runs the command of a check or a load, and reports its exit code and its last lines.
//!
//! A helper has no undo. It ends when its command exits, or when the engine drops its handle. In
//! both cases, the processes that it has started end too.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use probity_proto::v1::HelperEnd;
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio::process::{Child, Command};
use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

use super::host_fault::News;
use super::last_lines;
use crate::command::STOP_GRACE;
use crate::helper_guard::Guard;

/// How much of the newest output is kept.
const TAIL_BYTES_MAX: usize = 8 << 10;
/// A process that has left the group can keep the output open.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The end of what a command has written to both of its streams.
struct Tail {
    stream: pipe::Receiver,
    bytes: Vec<u8>,
}

impl Tail {
    async fn read_to_end(&mut self) {
        let mut chunk = vec![0; TAIL_BYTES_MAX];
        while let Ok(count @ 1..) = self.stream.read(&mut chunk).await {
            self.bytes.extend(&chunk[..count]);
            if let surplus @ 1.. = self.bytes.len().saturating_sub(TAIL_BYTES_MAX) {
                // The rest of a line could be a secret without its name.
                let rest = self.bytes[surplus..].iter().position(|byte| *byte == b'\n');
                self.bytes.drain(..surplus + rest.unwrap_or(0));
            }
        }
    }

    /// Reads while `work` is under way, so that a full pipe does not block the command.
    async fn read_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        tokio::pin!(work);
        tokio::select! {
            result = &mut work => result,
            () = self.read_to_end() => work.await,
        }
    }
}

pub(super) struct Helper {
    child: Child,
    pub(super) group: Pid,
    tail: Tail,
    guard: Guard,
}

impl Helper {
    pub(super) fn start(words: &[String]) -> io::Result<Helper> {
        let (program, arguments) = words.split_first().ok_or(io::ErrorKind::InvalidInput)?;
        let (reader, writer) = io::pipe()?;
        let stream = pipe::Receiver::from_owned_fd(reader.into())?;
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let child = command.process_group(0).spawn()?;
        let group = Pid::from_raw(child.id().ok_or(io::ErrorKind::NotFound)? as i32);
        let guard = Guard::start(group).inspect_err(|_| _ = killpg(group, Signal::SIGKILL))?;
        Ok(Helper { child, group, guard, tail: Tail { stream, bytes: Vec::new() } })
    }

    /// Follows the command in a task of its own. Dropping the returned handle stops the command.
    pub(super) fn follow(
        self,
        id: String,
        secrets_dir: Option<PathBuf>,
        news: mpsc::Sender<(String, News)>,
    ) -> oneshot::Sender<()> {
        let Helper { mut child, group, mut tail, mut guard } = self;
        let (handle, mut dropped) = oneshot::channel();
        tokio::spawn(async move {
            let (status, is_dropped) = tokio::select! {
                biased;
                () = guard.renew() => (None, false),
                status = tail.read_during(child.wait()) => (status.ok(), false),
                _ = &mut dropped => (None, true),
            };
            for signal in [Signal::SIGTERM, Signal::SIGKILL] {
                let _ = killpg(group, signal);
                let _ = timeout(STOP_GRACE, tail.read_during(child.wait())).await;
                let _ = timeout(DRAIN_TIMEOUT, tail.read_to_end()).await;
            }
            guard.release().await;
            let stop_code = child.try_wait().ok().flatten().and_then(|status| status.code());
            // A shell reports the signal that has stopped it as a code.
            let stop_code =
                stop_code.filter(|code| is_dropped && *code != 128 + Signal::SIGTERM as i32);
            let clean = move || last_lines::of(&tail.bytes, secrets_dir.as_deref());
            let last_lines = tokio::task::spawn_blocking(clean).await.unwrap_or_default();
            let exit_code = status.and_then(|s| s.code().or(s.signal().map(|n| 128 + n)));
            let end = HelperEnd { exit_code, last_lines, stop_code: stop_code.unwrap_or(0) };
            let _ = news.send((id.clone(), News::HelperEnded(end))).await;
            if !is_dropped {
                let _ = dropped.await;
            }
            let result = match (exit_code, child.id()) {
                (Some(code), _) => Ok(format!("exited with {code}")),
                (None, None) => Ok("was stopped".to_owned()),
                (None, Some(pid)) => Err(format!("cannot stop process {pid}").into()),
            };
            let _ = news.send((id, News::CommandUndone(result))).await;
        });
        handle
    }
}
