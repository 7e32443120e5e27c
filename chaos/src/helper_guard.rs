//! Ends a load or a check whose prober has died or hangs (rule R5).
//!
//! The guard is this program under another name. The prober writes a byte to it each second. When
//! the pipe closes or stays silent, the guard stops the helper's process group.

use std::io::{self, Read};
use std::path::PathBuf;
use std::process::{ExitCode, Stdio};
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, Command};

use crate::command::STOP_GRACE;

const NAME: &str = "probity-helper-guard";
const RENEW_EVERY: Duration = Duration::from_secs(1);
/// With the grace of the helper, this is as long as the lease of its order.
const LEASE: Duration = Duration::from_secs(12);

/// This program, if it can be a guard.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Does the work of a guard, if this process is one. Only a program that calls this at its start
/// gives its helpers a guard.
pub fn run_if_guard() -> Option<ExitCode> {
    let mut args = std::env::args_os();
    if args.next().is_none_or(|name| name != NAME) {
        // On Linux, this path still works after an upgrade has replaced the file.
        let running = Some(PathBuf::from("/proc/self/exe")).filter(|path| path.exists());
        let _ = PROGRAM.set(running.or_else(|| std::env::current_exe().ok())?);
        return None;
    }
    let group = Pid::from_raw(args.next()?.to_str()?.parse().ok().filter(|id| *id > 1)?);
    let (renewed, renewals) = mpsc::channel();
    std::thread::spawn(move || {
        while io::stdin().read_exact(&mut [0]).is_ok() && renewed.send(()).is_ok() {}
    });
    while renewals.recv_timeout(LEASE).is_ok() {}
    if killpg(group, Signal::SIGTERM).is_ok() {
        std::thread::sleep(STOP_GRACE);
        let _ = killpg(group, Signal::SIGKILL);
    }
    Some(ExitCode::SUCCESS)
}

/// The guard of one helper. Dropping it stops the helper.
pub(crate) struct Guard(Option<Child>);

impl Guard {
    pub(crate) fn start(group: Pid) -> io::Result<Guard> {
        let Some(program) = PROGRAM.get() else { return Ok(Guard(None)) };
        let mut command = Command::new(program);
        command.arg0(NAME).arg(group.to_string()).process_group(0);
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        Ok(Guard(Some(command.spawn()?)))
    }

    /// Renews the lease. Returns only if the guard has ended.
    pub(crate) async fn renew(&mut self) {
        let Some(pipe) = self.0.as_mut().and_then(|child| child.stdin.as_mut()) else {
            return std::future::pending().await;
        };
        while pipe.write_all(&[0]).await.is_ok() {
            tokio::time::sleep(RENEW_EVERY).await;
        }
    }

    /// Ends the guard of a helper that has ended.
    pub(crate) async fn release(self) {
        if let Some(mut child) = self.0 {
            let _ = child.kill().await;
        }
    }
}
