//! Runs the commands of `gameday observe` on this machine, in the place of a prober.
//!
//! One half runs the commands, and the other talks to the leader. The first never waits for the
//! second, so the undo also runs when no coordinator answers.

use std::cell::Cell;
use std::time::{Duration, Instant};

use probity_chaos::command::{Output, Started, shown};
use probity_proto::commands::Commands;
use probity_proto::units::format_duration;
use probity_proto::v1::{FaultReport, FaultState};
use probity_rpc::v1::{ReportObservedReply, ReportObservedRequest};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::follow::{Interrupts, send_abort};
use crate::client::api::Api;
use crate::render::output::print_err;
use crate::{Fail, exit};

/// How often the observer asks whether its fault is wanted.
const POLL: Duration = Duration::from_millis(200);
/// Limit for one call, so that a coordinator that hangs cannot delay the undo.
const CALL_TIMEOUT: Duration = Duration::from_secs(6);
/// Without an answer for this long, the observer undoes its fault, as a prober does.
const LEASE: Duration = Duration::from_micros(probity_core::gameday::LEASE_US as u64);
/// How much longer the observer tries to report that undo.
const REPORT_PATIENCE: Duration = Duration::from_secs(30);

/// A new state of the fault, since when, and in words. One fault has at most three.
type Change = (FaultState, Instant, String);

/// Cluster time at one instant, and how far it can be off.
struct Clock {
    at: Instant,
    cluster_us: i64,
    error_us: u64,
}

pub(super) struct Observer<'a> {
    name: &'a str,
    commands: &'a Commands,
    timeout_us: u64,
    /// Cancelled when the fault must end.
    end: CancellationToken,
    /// Why the game day must be aborted, until the leader is told.
    abort: Cell<Option<String>>,
}

impl<'a> Observer<'a> {
    pub(super) fn new(name: &'a str, commands: &'a Commands, timeout_us: u64) -> Observer<'a> {
        Observer {
            name,
            commands,
            timeout_us,
            end: CancellationToken::new(),
            abort: Cell::new(None),
        }
    }

    /// Returns when the undo has run, or when it is certain that the command will not run.
    pub(super) async fn run(&self, api: &mut Api, mut interrupts: Interrupts) -> Result<(), Fail> {
        let clock = tokio::select! {
            biased;
            reason = interrupts.next() => {
                self.abort_for(reason.to_owned());
                None
            }
            clock = self.wait_for_turn(api) => clock?,
        };
        let Some(clock) = clock else { return self.decline(api).await };
        let (changes, inbox) = unbounded_channel();
        let ((), reported) =
            tokio::join!(self.run_commands(changes, interrupts), self.report(api, &clock, inbox));
        reported
    }

    fn abort_for(&self, reason: String) {
        self.abort.set(Some(reason));
        self.end.cancel();
    }

    async fn call(
        &self,
        api: &mut Api,
        report: Option<FaultReport>,
    ) -> Result<ReportObservedReply, Fail> {
        if let Some(reason) = self.abort.take() {
            // If this fails, the early end of the fault makes the game day inconclusive.
            let _ = timeout(CALL_TIMEOUT, send_abort(api, self.name, reason)).await;
        }
        let (namespace, name) = (api.namespace.clone(), self.name.to_owned());
        let request = ReportObservedRequest { namespace, name, report };
        let call = api.call(async |mut c| c.report_observed(request.clone()).await);
        let silent = |_| Fail::new(exit::UNREACHABLE, "no coordinator responds");
        timeout(CALL_TIMEOUT, call).await.map_err(silent)?
    }

    /// Waits until the game day wants the fault. `None` if it never will.
    async fn wait_for_turn(&self, api: &mut Api) -> Result<Option<Clock>, Fail> {
        loop {
            let sent = Instant::now();
            let reply = self.call(api, None).await.map_err(|fail| {
                Fail::new(fail.code, format!("{}; the command was not run", fail.message))
            })?;
            if !reply.waiting {
                let half = sent.elapsed() / 2;
                let error_us = half.as_micros() as u64;
                let clock = Clock { at: sent + half, cluster_us: reply.now_us, error_us };
                return Ok(reply.wanted.then_some(clock));
            }
            sleep(POLL).await;
        }
    }

    /// Tells the game day that it need not wait for an undo.
    async fn decline(&self, api: &mut Api) -> Result<(), Fail> {
        print_err!("the command was not run");
        let report = FaultReport {
            state: FaultState::Refused.into(),
            at_us: self.call(api, None).await?.now_us,
            detail: "the command was not run".to_owned(),
            ..FaultReport::default()
        };
        self.call(api, Some(report)).await.map(drop)
    }

    async fn run_commands(&self, changes: UnboundedSender<Change>, mut interrupts: Interrupts) {
        let change = |state, at, detail| {
            let _ = changes.send((state, at, detail));
        };
        let (begin, Commands { run, undo_by }) = (Instant::now(), self.commands);
        let mut command = match Started::fault(self.commands, Output::StandardError) {
            Ok(command) => command,
            Err(why) => return change(FaultState::Refused, begin, why.to_string()),
        };
        change(FaultState::Active, begin, format!("`{}`", shown(run)));
        let fails = async {
            match timeout(Duration::from_micros(self.timeout_us), command.wait()).await {
                Ok(Ok(how)) => change(FaultState::Seen, Instant::now(), how),
                Ok(Err(how)) => return how.to_string(),
                Err(_) => {
                    return format!("--timeout {} has passed", format_duration(self.timeout_us));
                }
            }
            std::future::pending().await
        };
        let mut failure = None;
        tokio::select! {
            how = fails => failure = Some(how),
            reason = interrupts.next() => self.abort_for(reason.to_owned()),
            () = self.end.cancelled() => {}
        }
        let undo_at = Instant::now();
        let (state, detail) = match command.end(undo_by, Output::StandardError).await {
            Ok(how) if failure.is_some() => (FaultState::Refused, how),
            Ok(how) => (FaultState::Undone, how),
            Err(why) => (FaultState::Unknown, why.to_string()),
        };
        let failure = failure.map(|how| format!("{how}; ")).unwrap_or_default();
        change(state, undo_at, failure + &detail);
    }

    /// Sends each change until the leader has it, and renews the lease in between.
    async fn report(
        &self,
        api: &mut Api,
        clock: &Clock,
        mut changes: UnboundedReceiver<Change>,
    ) -> Result<(), Fail> {
        let (mut answered, mut unsent) = (Instant::now(), None);
        loop {
            if unsent.is_none()
                && let Ok(next) = timeout(POLL, changes.recv()).await
            {
                let Some((state, at, detail)) = next else { return Ok(()) };
                unsent = Some(FaultReport {
                    state: state.into(),
                    at_us: clock.cluster_us + (at - clock.at).as_micros() as i64,
                    clock_error_us: clock.error_us,
                    detail,
                    ..FaultReport::default()
                });
            }
            match self.call(api, unsent.clone()).await {
                Ok(reply) => {
                    (answered, unsent) = (Instant::now(), None);
                    if !reply.wanted {
                        self.end.cancel();
                    }
                }
                Err(_) if answered.elapsed() < LEASE => sleep(POLL).await,
                Err(_) if answered.elapsed() < LEASE + REPORT_PATIENCE => {
                    self.end.cancel();
                    sleep(POLL).await;
                }
                Err(fail) => {
                    self.end.cancel();
                    let mut last = unsent.map(|report| report.detail).unwrap_or_default();
                    while let Some((.., detail)) = changes.recv().await {
                        last = detail;
                    }
                    let text = format!("{}; {} does not know: {last}", fail.message, self.name);
                    return Err(Fail::new(fail.code, text));
                }
            }
        }
    }
}
