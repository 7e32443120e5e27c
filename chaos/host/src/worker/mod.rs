//! The worker: a child process that injects one fault and keeps it active. The parent process asks
//! for the fault and renews its lease. Both processes run the same program.
//!
//! The fault ends in each of these cases:
//!
//! - The parent orders the end, or renews the lease too late. The worker then undoes the fault.
//! - The parent dies. The kernel then kills the worker.
//! - The worker dies. The kernel then removes the worker's nftables tables. A stopped systemd unit
//!   stays stopped until another process restarts it.
//! - The worker hangs. The kernel also tracks the lease, and ends the fault when the lease expires.

mod follow;
mod names;
pub(crate) mod records;
pub(crate) mod running;
pub(crate) mod supervisor;

use std::io;
use std::process::ExitCode;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigEvent, SigevNotify, Signal};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;
use probity_scenario::Lease;
use serde::{Deserialize, Serialize};

use crate::crash_point::crash_point;
use crate::interface::LEASE;
use crate::lines::{read_line, read_lines, write_line};
use crate::observation::Observation;
use crate::plan::Plan;
use follow::Placed;

/// How long the worker gets to exit by itself after its lease has ended. Then the kernel kills it.
const GRACE: Duration = Duration::from_millis(500);

/// The first message from the parent to the worker. It contains the plan of the fault.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Start {
    pub(crate) plan: Plan,
    pub(crate) parent: u32,
}

/// A message from the parent to the worker, after the initial `Start`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Order {
    Renew,
    End,
}

/// A line that the worker writes. The injector writes the same lines to its clients.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum Report {
    /// The fault is in force.
    Injected,
    /// What the fault has done so far, for example how many packets it has disturbed. The worker
    /// sends this report each time the fault's lease is renewed.
    Observed(Option<Observation>),
    /// The worker or the injector has undone the fault, and has checked the host for leftovers.
    Undone {
        observation: Option<Observation>,
        /// Why the fault ended too early, if it did.
        lost: Option<String>,
    },
    /// The fault could not be injected, renewed or undone.
    Failed(String),
}

fn write(report: &Report) -> io::Result<()> {
    write_line(&mut io::stdout(), report)
}

/// Runs the worker: reads orders from the standard input until the fault ends.
pub fn run_worker() -> ExitCode {
    match hold_fault() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = write(&Report::Failed(error.to_string()));
            ExitCode::FAILURE
        }
    }
}

fn read_start() -> io::Result<Start> {
    // Only the thread that reads the orders may use the buffer of the standard input afterwards.
    let start: Start = read_line(&mut io::stdin().lock())?;
    // Have the kernel kill this process when its parent dies. That works even if it is stopped.
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
    if std::os::unix::process::parent_id() != start.parent {
        return Err(io::Error::other("the process that asked for the fault has ended"));
    }
    Ok(start)
}

pub(crate) fn us(duration: Duration) -> u64 {
    duration.as_micros() as u64
}

/// A kernel timer that kills this process, and so ends the fault. To stay alive, the process must
/// keep resetting the timer. The timer fires even if the process is stopped.
struct Deadline(Timer);

impl Deadline {
    fn new() -> io::Result<Deadline> {
        let kill = SigevNotify::SigevSignal { signal: Signal::SIGKILL, si_value: 0 };
        Ok(Deadline(Timer::new(ClockId::CLOCK_MONOTONIC, SigEvent::new(kill))?))
    }

    fn set(&mut self, lease_ms: u64) -> io::Result<()> {
        let time = Expiration::OneShot((Duration::from_millis(lease_ms) + GRACE).into());
        Ok(self.0.set(time, TimerSetTimeFlags::empty())?)
    }
}

fn hold_fault() -> io::Result<()> {
    let mut deadline = Deadline::new()?;
    deadline.set(LEASE.as_millis() as u64)?;
    let Start { plan, .. } = read_start()?;
    let orders = read_lines(io::stdin());
    let (begin, length_us) = (Instant::now(), plan.length_us);
    let mut lease = Lease::new(0, us(LEASE), length_us);
    // The kernel's lease is as long as ours, or shorter at the end of the fault.
    let left_ms =
        |now_us: u64| (length_us.saturating_sub(now_us) / 1_000).clamp(1, LEASE.as_millis() as u64);

    deadline.set(left_ms(0))?;
    crash_point("worker-started");
    let mut fault = Placed::inject(plan, left_ms(0))?;
    crash_point("worker-applied");
    write(&Report::Injected)?;
    let lost = loop {
        let order = orders.recv_timeout(Duration::from_micros(lease.left_us(us(begin.elapsed()))));
        let now_us = us(begin.elapsed());
        if let Some(reason) = lease.end_reason(now_us) {
            break (now_us < length_us).then(|| reason.to_owned());
        }
        match order {
            Ok(Order::Renew) => {
                lease.renew(now_us, us(LEASE));
                deadline.set(left_ms(now_us))?;
                crash_point("worker-renews");
                if let Some(reason) = fault.renew(left_ms(now_us))? {
                    break Some(reason);
                }
                crash_point("worker-renewed");
                write(&Report::Observed(fault.observe()?))?;
            }
            Ok(Order::End) | Err(RecvTimeoutError::Disconnected) => break None,
            Err(RecvTimeoutError::Timeout) => {}
        }
    };
    crash_point("worker-undoes");
    fault.undo()?;
    crash_point("worker-undone");
    write(&Report::Undone { observation: fault.observe()?, lost })
}
