//! The client of this host's injector. With it, a prober or a person without root rights can inject
//! the faults that the owner of the host allows.

use std::io::{self, BufReader};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use probity_error::Error;
use probity_scenario::host::Problem;
use socket2::{Domain, SockAddr, Socket, Type};

use super::questions::{Answer, Question};
use crate::interface::{Offer, Running, Status, Wish, join_problems};
use crate::lines::{read_line, write_line};
use crate::observation::Observation;
use crate::plan::Plan;
use crate::worker::Order;
use crate::worker::running::Holder;

/// How long to wait for a plan or an injection. Both can be slow: planning resolves names and tests
/// whether the host supports the fault, and an injection can wait for a systemd unit to stop.
const PLAN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long to wait when asking the injector which faults it supports, or whether a fault is fully
/// undone. Both answers come quickly: at worst, the injector has to ask the container runtime.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait for the injector to undo a fault. An undo can be slow: if the fault stopped a
/// systemd unit, the injector answers only after restarting the unit.
const END_TIMEOUT: Duration = Duration::from_secs(25);

fn ask(path: &Path, question: &Question, timeout: Duration) -> Result<(Answer, UnixStream), Error> {
    let exchange = || {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
        // This also limits the wait for a connection to an injector that hangs.
        socket.set_write_timeout(Some(timeout))?;
        socket.set_read_timeout(Some(timeout))?;
        socket.connect(&SockAddr::unix(path)?)?;
        let mut stream = UnixStream::from(socket);
        // The write can fail: the injector refuses an unknown user without reading the question.
        let _ = write_line(&mut stream, question);
        let answer = read_line(&mut BufReader::new(&stream))?;
        stream.set_read_timeout(None)?;
        io::Result::Ok((answer, stream))
    };
    let describe = |error: &io::Error| match error.kind() {
        io::ErrorKind::WouldBlock => format!("the injector at {} hangs", path.display()),
        io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
            format!("no injector listens on {}: start `probity injector`", path.display())
        }
        _ => format!("cannot ask the injector at {}: {error}", path.display()),
    };
    exchange().map_err(|error| Error::new(describe(&error), error))
}

/// The problems to report when the injector refuses, or sends an unexpected answer.
fn problems_in(answer: Answer) -> Vec<Problem> {
    match answer {
        Answer::Refused(problems) => problems,
        Answer::Planned(_) | Answer::Offer(_) | Answer::IsLeft(_) => {
            vec![Problem::new("", "unexpected type of response from the injector")]
        }
    }
}

/// Asks what the host supports and allows.
pub fn ask_offer(socket: &Path) -> Result<Offer, Error> {
    match ask(socket, &Question::Offer, ANSWER_TIMEOUT)?.0 {
        Answer::Offer(offer) => Ok(offer),
        other => Err(join_problems(&problems_in(other)).into()),
    }
}

/// Asks the injector to check the host. Succeeds if nothing is left of the fault with this label.
pub fn verify_undone(socket: &Path, label: &str) -> Result<(), Error> {
    match ask(socket, &Question::IsLeft(label.to_owned()), ANSWER_TIMEOUT)?.0 {
        Answer::IsLeft(false) => Ok(()),
        Answer::IsLeft(true) => Err("leftovers remain: see `probity fault list`".into()),
        other => Err(join_problems(&problems_in(other)).into()),
    }
}

/// A fault that this process has requested from the injector. The injector plans the fault first,
/// and injects it when this process calls `inject`.
pub struct RemoteFault {
    /// The injector's plan.
    pub plan: Plan,
    injector: Holder,
    stream: UnixStream,
}

impl RemoteFault {
    /// Asks the injector for a plan. If it refuses, returns all its reasons.
    pub fn plan(socket: &Path, wish: &Wish) -> Result<RemoteFault, Vec<Problem>> {
        let problem = |message: String| vec![Problem::new("", message)];
        let question = Question::Plan(Box::new(wish.clone()));
        let (answer, stream) =
            ask(socket, &question, PLAN_TIMEOUT).map_err(|error| problem(error.to_string()))?;
        let Answer::Planned(plan) = answer else { return Err(problems_in(answer)) };
        let clone = || stream.try_clone().map_err(|error| problem(error.to_string()));
        let injector = Holder::new("the injector", clone()?, clone()?);
        Ok(RemoteFault { plan: *plan, injector, stream })
    }

    /// Describes the planned fault.
    pub fn text(&self) -> String {
        self.plan.text()
    }

    /// Asks the injector to inject the planned fault. Call it soon after planning, because the
    /// injector keeps a plan only for as long as one lease lasts.
    pub fn inject(&mut self) -> io::Result<()> {
        self.injector.send(&Order::Renew);
        self.injector.wait_for_injection(PLAN_TIMEOUT)
    }
}

impl Running for RemoteFault {
    fn id(&self) -> &str {
        &self.plan.id
    }

    fn observation(&self) -> Option<Observation> {
        self.injector.observation.clone()
    }

    fn renew(&mut self) -> Status {
        self.injector.renew()
    }

    fn end(&mut self) -> io::Result<()> {
        self.injector.end(END_TIMEOUT)
    }
}

impl Drop for RemoteFault {
    /// Ends the thread that reads the reports. Otherwise it would keep the connection open.
    fn drop(&mut self) {
        let _ = self.stream.shutdown(Shutdown::Both);
    }
}
