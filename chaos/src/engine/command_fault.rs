//! Runs a step with `run` and `undoBy` on a prober.
//!
//! Such a fault does not end with the prober's process. So the journal has the undo before the
//! command starts, and the next process runs the undos that are still open (rules R5 and R6).

use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use probity_proto::v1::FaultState;
use probity_scenario::undo_class;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use super::host_fault::News;
use super::interface::FaultEvent;
use crate::command::{self, Output, Started};
use crate::journal::{Entry, Journal, Step};

/// How long a starting prober waits for the undos of its predecessor. Slower undos go on while the
/// prober runs its probes, and are reported as not verified.
const LEFTOVER_WAIT: Duration = Duration::from_secs(10);

/// The engine's handle on a command. Dropping the handle starts the undo.
pub(super) struct CommandFault {
    _end: oneshot::Sender<()>,
}

impl CommandFault {
    /// Follows a command in a task of its own, which reports through `news`.
    pub(super) fn follow(
        id: String,
        mut command: Started,
        undo_by: Vec<String>,
        news: mpsc::Sender<(String, News)>,
    ) -> CommandFault {
        let (_end, mut ended) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                result = command.wait() => {
                    let _ = news.send((id.clone(), News::CommandExited(result))).await;
                    let _ = ended.await;
                }
                _ = &mut ended => {}
            }
            let result = command.end(&undo_by, Output::Log).await;
            let _ = news.send((id, News::CommandUndone(result))).await;
        });
        CommandFault { _end }
    }
}

/// Runs the undos that an earlier process left, and returns an event for each. Each undo gets one
/// whole attempt: repeating it at a restart weeks later could undo somebody else's work.
pub(super) async fn undo_leftovers(
    left: Vec<Entry>,
    journal: &Journal,
) -> std::io::Result<Vec<FaultEvent>> {
    let begin = Instant::now();
    let mut undos = Vec::new();
    for entry in left {
        // A command that goes on could make the fault again after the undo.
        if let Some(process) = journal.holder(&entry) {
            let _ = killpg(Pid::from_raw(process.pid), Signal::SIGKILL);
        }
        let mut journal = journal.try_clone()?;
        let (fault_id, undo) = (entry.fault.clone(), undo_class(&entry.kind));
        let task = tokio::spawn(async move {
            let result = command::undo(&entry.undo_by, Output::Log).await;
            tracing::info!(fault = entry.fault, ?result, "ran the undo of an earlier process");
            // If this fails, the next process runs the undo again.
            let _ = journal.write(&entry.fault, &entry.kind, Step::Undone);
            result
        });
        undos.push((fault_id, undo, task));
    }
    let mut events = Vec::new();
    for (fault_id, undo, task) in undos {
        let (state, detail) = match timeout_at(begin + LEFTOVER_WAIT, task).await {
            Ok(Ok(Ok(how))) => (FaultState::Undone, how),
            Ok(Ok(Err(why))) => (FaultState::Unknown, why.to_string()),
            Ok(Err(_)) | Err(_) => {
                (FaultState::Unknown, "the undo had not exited: see the prober's log".to_owned())
            }
        };
        let detail = format!("{detail} (the prober was restarted)");
        events.push(FaultEvent {
            fault_id,
            state,
            detail,
            undo,
            ago: begin.elapsed(),
            contacts: Vec::new(),
            met_only_prober: false,
            helper_end: None,
        });
    }
    Ok(events)
}
