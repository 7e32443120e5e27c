//! Controls an active fault from the process that asked for it. Another process holds the fault: a
//! worker or the injector. Both kinds of holder take the same orders, and send the same reports.

use std::io::{self, Read, Write};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use super::{Order, Report};
use crate::interface::Status;
use crate::lines::{read_lines, write_line};
use crate::observation::Observation;

/// How long to wait for an answer after asking another process to renew a fault's lease. After this
/// time, that process is considered hung.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// A connection for controlling a fault that runs in another process. That process is called the
/// holder. It is either the injector or a worker (a child process that runs one fault).
pub(crate) struct Holder {
    /// The holder's name in error messages: `its worker` or `the injector`.
    name: &'static str,
    orders: Box<dyn Write + Send>,
    reports: Receiver<Report>,
    /// When the oldest renewal without an answer was sent.
    unanswered_since: Option<Instant>,
    pub(crate) observation: Option<Observation>,
    /// Whether the other process has reported that it undid the fault and found no leftover changes
    /// on the host.
    pub(crate) is_undone: bool,
}

impl Holder {
    pub(crate) fn new(
        name: &'static str,
        orders: impl Write + Send + 'static,
        reports: impl Read + Send + 'static,
    ) -> Holder {
        let (orders, reports) = (Box::new(orders), read_lines(reports));
        Holder {
            name,
            orders,
            reports,
            unanswered_since: None,
            observation: None,
            is_undone: false,
        }
    }

    /// Sends a message to the holder. A failed send is ignored: it means that the holder has ended,
    /// and the holder's last report says why.
    pub(crate) fn send(&mut self, message: &impl serde::Serialize) {
        let _ = write_line(&mut self.orders, message);
    }

    /// Reads one report. `None` if none arrives in time.
    fn read_report(&mut self, timeout: Duration) -> Option<Status> {
        Some(match self.reports.recv_timeout(timeout) {
            Ok(Report::Injected) => Status::Active,
            Ok(Report::Observed(observation)) => {
                self.observation = observation;
                self.unanswered_since = None;
                Status::Active
            }
            Ok(Report::Undone { observation, lost }) => {
                self.observation = observation.or(self.observation.take());
                self.is_undone = true;
                lost.map_or(Status::Undone, Status::Lost)
            }
            Ok(Report::Failed(reason)) => Status::Lost(reason),
            Err(RecvTimeoutError::Disconnected) => {
                Status::Lost(format!("{} was killed", self.name))
            }
            Err(RecvTimeoutError::Timeout) => return None,
        })
    }

    /// Reads reports until the fault is over, or until none has arrived for `timeout`.
    fn read_status(&mut self, timeout: Duration) -> Status {
        let mut reports = std::iter::from_fn(|| self.read_report(timeout));
        reports.find(|status| *status != Status::Active).unwrap_or(Status::Active)
    }

    /// Waits until the fault is in force.
    pub(crate) fn wait_for_injection(&mut self, timeout: Duration) -> io::Result<()> {
        match self.read_report(timeout) {
            Some(Status::Active) => Ok(()),
            Some(Status::Lost(reason)) => Err(io::Error::other(reason)),
            Some(Status::Undone) | None => Err(io::Error::other(format!("{} hangs", self.name))),
        }
    }

    /// Asks the other process to renew the fault's lease, and returns the fault's status. Does not
    /// wait for the answer: each call first reads the answers to earlier calls.
    pub(crate) fn renew(&mut self) -> Status {
        let status = self.read_status(Duration::ZERO);
        if status != Status::Active {
            return status;
        }
        if self.unanswered_since.get_or_insert_with(Instant::now).elapsed() > ANSWER_TIMEOUT {
            return Status::Lost(format!("{} hangs", self.name));
        }
        self.send(&Order::Renew);
        Status::Active
    }

    /// Asks for the end of the fault, and waits for the last report.
    pub(crate) fn end(&mut self, timeout: Duration) -> io::Result<()> {
        if self.is_undone {
            return Ok(());
        }
        self.send(&Order::End);
        match self.read_status(timeout) {
            Status::Lost(reason) if !self.is_undone => Err(io::Error::other(reason)),
            Status::Lost(_) | Status::Undone => Ok(()),
            Status::Active => Err(io::Error::other(format!("{} hangs", self.name))),
        }
    }
}
