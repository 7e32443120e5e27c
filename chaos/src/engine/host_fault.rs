//! Runs a host fault for a game day. The prober asks the injector to inject the fault and keep it
//! active.
//!
//! Each fault has its own thread that talks to the injector, so a slow answer delays no other
//! fault. The thread renews the fault's lease only when the engine says so. If the engine hangs,
//! the lease expires and the fault ends.

use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::{Duration, Instant};

use probity_error::{Context, Error};
use probity_host_faults::{
    EffectSeen, Observation, RemoteFault, Running, Status, Wish, join_problems, verify_undone,
};
use tokio::sync::mpsc;

/// How often the thread renews the fault's lease at the injector. That lease lasts 5 s.
const RENEWAL: Duration = Duration::from_secs(1);
/// How often a fault's lease is renewed until the fault has disturbed something. The injector
/// answers each renewal with what the fault has disturbed so far. So frequent renewals reveal the
/// first disturbance sooner.
const EARLY_RENEWAL: Duration = Duration::from_millis(200);
/// How long a planned host fault waits for the engine to confirm that the fault is still wanted. A
/// healthy engine confirms this every 20 ms. After a timeout, the fault is not injected.
const PERMIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to keep asking the injector whether a fault is undone, after the request to end the
/// fault has failed. The injector may have crashed, and systemd restarts it after 1 s.
const RESTART_WAIT: Duration = Duration::from_secs(10);

/// A message to the engine about one host fault. Each host fault has its own thread, which sends
/// these messages.
#[derive(Debug)]
pub(super) enum News {
    /// The description of the injected fault, or why it was not injected.
    Applied(Result<String, String>),
    Observed(Observation),
    /// The fault has ended by itself, for this reason.
    Lost(String),
    /// The attempt to undo the fault has finished. `Ok` means that nothing is left of the fault. An
    /// error says why that could not be confirmed.
    Undone(Result<(), Error>),
    /// The command of a step with `run` has exited. `Ok` if it succeeded.
    CommandExited(Result<String, Error>),
    /// Like `Undone`, for such a step.
    CommandUndone(Result<String, Error>),
    /// The command of a check or a load has ended.
    HelperEnded(probity_proto::v1::HelperEnd),
}

/// The engine's handle on one host fault, which runs in its own thread. Dropping the handle undoes
/// the fault.
pub(super) struct HostFault(SyncSender<()>);

impl HostFault {
    /// Starts a thread that asks the injector to inject the fault described in `wish`. The thread
    /// reports the fault's progress to the engine through `news`. Each message carries
    /// `wish.label`, which identifies the fault.
    pub(super) fn apply(
        socket: PathBuf,
        wish: Wish,
        news: mpsc::Sender<(String, News)>,
    ) -> Result<HostFault, Error> {
        let (sender, permits) = sync_channel(1);
        let thread = Thread { socket, wish, permits, news };
        let started = std::thread::Builder::new().spawn(move || thread.run());
        started.map(|_| HostFault(sender)).context("cannot start a thread")
    }

    /// Permits the fault to start, or to continue.
    pub(super) fn permit(&self) {
        let _ = self.0.try_send(());
    }
}

/// Asks the injector repeatedly to verify that the fault `id` is undone. Gives up after `limit`.
pub(super) fn wait_until_undone(socket: &Path, id: &str, limit: Duration) -> Result<(), Error> {
    let begin = Instant::now();
    loop {
        let result = verify_undone(socket, id);
        if result.is_ok() || begin.elapsed() >= limit {
            return result;
        }
        std::thread::sleep(EARLY_RENEWAL);
    }
}

struct Thread {
    socket: PathBuf,
    wish: Wish,
    permits: Receiver<()>,
    news: mpsc::Sender<(String, News)>,
}

impl Thread {
    fn report(&self, news: News) {
        let _ = self.news.blocking_send((self.wish.label.clone(), news));
    }

    fn run(self) {
        let mut fault = self.plan();
        match &mut fault {
            Ok(fault) => self.hold(fault),
            Err(reason) => self.report(News::Applied(Err(reason.clone()))),
        }
        // The engine drops its handle when this undo may start.
        while self.permits.recv().is_ok() {}
        self.report(News::Undone(fault.map_or(Ok(()), |fault| self.undo(fault))));
    }

    fn plan(&self) -> Result<RemoteFault, String> {
        let fault = RemoteFault::plan(&self.socket, &self.wish).map_err(|p| join_problems(&p))?;
        // The game day can have ended during the planning, so only a new permit counts.
        let _ = self.permits.try_recv();
        self.permits.recv_timeout(PERMIT_TIMEOUT).map_err(|_| "it was ended before it started")?;
        Ok(fault)
    }

    /// Injects the fault, and then keeps renewing its lease. Returns when the injection fails, when
    /// the engine wants to end the fault, or when the fault has ended by itself.
    fn hold(&self, fault: &mut RemoteFault) {
        if let Err(error) = fault.inject() {
            return self.report(News::Applied(Err(error.to_string())));
        }
        self.report(News::Applied(Ok(fault.text())));
        let mut renewed_at = Instant::now();
        while self.permits.recv().is_ok() {
            let is_seen = fault.observation().is_some_and(|o| o.effect() == EffectSeen::Seen);
            if renewed_at.elapsed() < if is_seen { RENEWAL } else { EARLY_RENEWAL } {
                continue;
            }
            renewed_at = Instant::now();
            match fault.renew() {
                Status::Active => self.report_observation(fault),
                Status::Undone => {
                    return self.report(News::Lost("it reached its maximum duration".to_owned()));
                }
                Status::Lost(reason) => return self.report(News::Lost(reason)),
            }
        }
    }

    fn report_observation(&self, fault: &RemoteFault) {
        if let Some(observation) = fault.observation() {
            self.report(News::Observed(observation));
        }
    }

    fn undo(&self, mut fault: RemoteFault) -> Result<(), Error> {
        let ended = fault.end();
        self.report_observation(&fault);
        drop(fault);
        ended.or_else(|_| wait_until_undone(&self.socket, &self.wish.label, RESTART_WAIT))
    }
}
