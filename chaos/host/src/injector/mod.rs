//! The injector: a service with the rights of root that injects faults for other processes. It
//! checks the user of each client, and whether the owner of the host allows the fault.
//!
//! Each client has a connection, a thread and at most one fault. The fault ends when the client
//! says so, closes the connection, or does not renew the lease. When the injector starts, it undoes
//! the leftovers of an earlier injector.

pub(crate) mod client;
pub(crate) mod config;
pub(crate) mod questions;

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, BufReader};
use std::net::Shutdown;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use probity_error::Error;
use probity_proto::v1::Pod;
use probity_scenario::host::{KINDS, Problem};

use crate::faults::support::try_kind;
use crate::injector_file::InjectorConfig;
use crate::interface::{LEASE, Offer, OfferedPod, Running, Status, Wish};
use crate::lines::{read_line, read_lines, write_line};
use crate::lookup::container::{RunningPod, in_network_of, running_pods};
use crate::lookup::host::Host;
use crate::plan::{LENGTH_MAX_US, Plan};
use crate::wait::wait_until;
use crate::worker::records::{Owner, Record, State};
use crate::worker::supervisor::{Supervised, Supervisor};
use crate::worker::{Order, Report, us};
use questions::{Answer, Question};

/// How often the injector checks whether an active fault must end, for example because the fault's
/// lease has expired.
const LOOK: Duration = Duration::from_millis(100);
/// Timeout for each read from a client and each write to it. A client sends its request right after
/// it connects.
const QUESTION_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum number of clients that can be connected at once. The injector refuses further
/// clients. Every client counts, even a client without an active fault.
const CLIENTS_MAX: usize = 64;
/// How long the injector waits at shutdown for its faults to be undone. Most undos are quick. But
/// if a fault stopped a systemd unit, the undo must restart the unit, which can be slow.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);
const STOPS: &str = "the injector is stopping";

/// The injector of a host.
pub struct Injector {
    /// What the owner of the host allows.
    pub config: InjectorConfig,
    /// The directory in which the injector records each fault, so that its leftovers can be undone
    /// after a crash.
    pub records: PathBuf,
    /// Adds the coordinators and OTLP collectors to a request. This host must be able to reach them
    /// even during a fault.
    pub add_control_path: Box<dyn Fn(&mut Wish) + Send + Sync>,
    /// Becomes true when the injector should end all faults and stop.
    pub stop: Arc<AtomicBool>,
}

struct Service {
    injector: Injector,
    clients: AtomicUsize,
    supervisor: Supervisor,
    /// For each kind of fault: the mechanism that worked in a trial at startup, or why the kind is
    /// not allowed or not supported.
    mechanisms: BTreeMap<String, Result<String, String>>,
}

/// Binds the socket. A socket file that a dead injector has left is replaced.
fn listen(socket: &Path) -> io::Result<UnixListener> {
    if let Some(directory) = socket.parent() {
        fs::create_dir_all(directory)?;
    }
    if UnixStream::connect(socket).is_ok() {
        let message = format!("an injector already listens on {}", socket.display());
        return Err(io::Error::other(message));
    }
    match fs::remove_file(socket) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let listener = UnixListener::bind(socket)?;
    // Any user may connect, and the injector checks the user of each connection.
    fs::set_permissions(socket, fs::Permissions::from_mode(0o666))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Tells a new client why it is refused. The write never blocks, because one line fits into the
/// empty buffer of a new socket.
fn refuse(client: &mut UnixStream, message: String) {
    let _ = write_line(client, &Answer::Refused(vec![Problem::new("", message)]));
}

impl Injector {
    /// Undoes what an earlier injector has left, then serves clients until `stop` is true.
    pub fn run(self) -> io::Result<()> {
        for record in Record::sweep(&self.records)? {
            tracing::warn!(id = record.id, fault = record.text, "undid a leftover fault");
        }
        let mut mechanisms = BTreeMap::new();
        for kind in KINDS {
            let allowed = self.config.check_kind(kind.name);
            let mechanism = allowed.and_then(|()| try_kind(kind, &self.config.files()).mechanism);
            mechanisms.insert(kind.name.to_owned(), mechanism.map(str::to_owned));
        }
        let listener = listen(&self.config.socket)?;
        tracing::info!(socket = %self.config.socket.display(), "injector started");
        let supervisor = Supervisor::new(Owner::Injector, &self.records, self.config.max_faults);
        let clients = AtomicUsize::new(0);
        let service = Arc::new(Service { injector: self, clients, supervisor, mechanisms });
        while !service.stops() {
            match listener.accept() {
                Ok((client, _)) => service.admit(client),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    std::thread::sleep(LOOK / 10);
                }
                Err(error) => {
                    tracing::warn!(%error, "could not accept a client");
                    std::thread::sleep(LOOK);
                }
            }
        }
        service.supervisor.decide(|rules, now_us| rules.end_all(STOPS, now_us));
        wait_until(STOP_TIMEOUT, || service.clients.load(Ordering::Relaxed) == 0);
        tracing::info!("injector stopped");
        fs::remove_file(&service.injector.config.socket)
    }
}

impl Service {
    fn stops(&self) -> bool {
        self.injector.stop.load(Ordering::Relaxed)
    }

    /// Serves a client in a new thread. When that thread ends, the worker process that holds the
    /// client's fault dies too.
    fn admit(self: &Arc<Self>, mut client: UnixStream) {
        // The user is checked first, so that rejected users do not count towards `CLIENTS_MAX`.
        let Some(uid) = self.check_user(&mut client) else { return };
        if self.clients.fetch_add(1, Ordering::Relaxed) >= CLIENTS_MAX {
            tracing::warn!("rejected a client: {CLIENTS_MAX} are connected");
            self.clients.fetch_sub(1, Ordering::Relaxed);
            let message = format!(
                "the injector already serves {CLIENTS_MAX} clients, which is its limit: try again \
                 later, or find them with `ss -xp`"
            );
            return refuse(&mut client, message);
        }
        let service = Arc::clone(self);
        std::thread::spawn(move || {
            if let Err(error) = service.serve(&mut client, uid) {
                tracing::info!(%error, "lost a client");
            }
            // This also ends the thread that reads the orders.
            let _ = client.shutdown(Shutdown::Both);
            service.clients.fetch_sub(1, Ordering::Relaxed);
        });
    }

    /// Returns the uid of a client. Refuses the client if this user is not allowed.
    fn check_user(&self, client: &mut UnixStream) -> Option<u32> {
        let uid = getsockopt(client, PeerCredentials).ok()?.uid();
        if self.injector.config.admits(uid) {
            return Some(uid);
        }
        tracing::warn!(uid, "rejected a user");
        refuse(client, format!("user {uid} may not ask the injector: add the user to `users`"));
        None
    }

    fn serve(&self, client: &mut UnixStream, uid: u32) -> io::Result<()> {
        client.set_nonblocking(false)?;
        client.set_read_timeout(Some(QUESTION_TIMEOUT))?;
        client.set_write_timeout(Some(QUESTION_TIMEOUT))?;
        // The client writes the next line only after an answer, so nothing is lost in this buffer.
        let answer = match read_line(&mut BufReader::new(&*client))? {
            Question::Offer => Answer::Offer(self.offer()),
            Question::IsLeft(label) => Answer::IsLeft(self.is_left(&label)?),
            Question::Plan(wish) => match self.plan(*wish) {
                Ok(plan) => return self.serve_fault(&plan, uid, client),
                Err(problems) => Answer::Refused(problems),
            },
        };
        write_line(client, &answer)
    }

    fn duration_max_us(&self) -> u64 {
        us(self.injector.config.max_duration.0).min(LENGTH_MAX_US)
    }

    fn offer(&self) -> Offer {
        let config = &self.injector.config;
        let describe = |found: RunningPod| {
            let Pod { namespace, name, labels, host_network, .. } = found.pod;
            let addresses =
                in_network_of(Some(&found.container), || Ok(probity_os::own_addresses::list()));
            OfferedPod {
                namespace,
                name,
                labels,
                host_network,
                addresses: addresses.unwrap_or_default(),
            }
        };
        let pods = running_pods(config.runtime_socket.as_deref());
        Offer {
            mechanisms: self.mechanisms.clone(),
            duration_max_us: self.duration_max_us(),
            pods: pods.map(|pods| pods.into_iter().map(describe).collect()),
        }
    }

    /// Whether the fault with this label is still active or has left changes on the host. The
    /// injector records each fault on disk before injecting it, and deletes the record only after
    /// verifying the undo. So if a fault has no record, nothing of it is left.
    fn is_left(&self, label: &str) -> io::Result<bool> {
        for record in Record::all(&self.injector.records)? {
            if record.label == label && record.state()? != State::Gone {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn plan(&self, mut wish: Wish) -> Result<Plan, Vec<Problem>> {
        let config = &self.injector.config;
        if !wish.label.is_empty() {
            // A game day asks for extra time in case its orders are late. Cap it, do not refuse.
            wish.length_us = wish.length_us.min(self.duration_max_us());
        }
        let mut problems = config.problems(&wish);
        (self.injector.add_control_path)(&mut wish);
        wish.protected_peers = config.protected_peers.clone();
        wish.files = config.files();
        let host = Host::look().map_err(|error| vec![Problem::new("", error.to_string())])?;
        let plan = match Plan::make(&wish, &host) {
            Ok(plan) => plan,
            Err(found) => {
                problems.extend(found);
                return Err(problems);
            }
        };
        problems.extend(config.protected(&plan));
        if let Err(conflict) = Record::check_conflicts(&plan, &self.injector.records) {
            problems.push(Problem::new("", conflict.to_string()));
        }
        if problems.is_empty() {
            return plan.check_support().map_err(|problem| vec![problem]);
        }
        Err(problems)
    }

    /// Sends the plan to the client. If the client then asks for the injection, holds the fault
    /// until the client ends it or stops renewing it.
    fn serve_fault(&self, plan: &Plan, uid: u32, client: &mut UnixStream) -> io::Result<()> {
        let planned_at = Instant::now();
        client.set_read_timeout(None)?;
        let orders: Receiver<Order> = read_lines(client.try_clone()?);
        write_line(client, &Answer::Planned(Box::new(plan.clone())))?;
        if orders.recv_timeout(LEASE) != Ok(Order::Renew) {
            return Ok(());
        }
        if planned_at.elapsed() > LEASE || self.stops() {
            return write_line(client, &Report::Failed("its plan has expired".to_owned()));
        }
        let mut fault = match self.supervisor.inject(plan) {
            Ok(fault) => fault,
            Err(error) => return write_line(client, &Report::Failed(error.to_string())),
        };
        tracing::info!(id = plan.id, fault = plan.text(), uid, plan.label, "injected a fault");
        let lost = relay(&mut fault, &orders, client).err().map(|error| error.to_string());
        let report = match fault.end() {
            Ok(()) => {
                tracing::info!(id = plan.id, early = lost, "undid a fault");
                Report::Undone { observation: fault.observation(), lost }
            }
            Err(error) => {
                tracing::error!(id = plan.id, %error, "could not undo a fault");
                Report::Failed(format!("cannot undo {}: {error}", plan.id))
            }
        };
        write_line(client, &report)
    }
}

/// Renews the fault's lease each time the client sends a renewal. An error says why the fault ended
/// too early.
fn relay(
    fault: &mut Supervised,
    orders: &Receiver<Order>,
    client: &mut UnixStream,
) -> Result<(), Error> {
    let lost = |error: io::Error| format!("the client is gone: {error}");
    write_line(client, &Report::Injected).map_err(lost)?;
    // The client's first renewal, which asked for the injection, still needs an answer.
    let mut order = Ok(Order::Renew);
    loop {
        match order {
            Ok(Order::Renew) => match fault.renew() {
                Status::Active => {
                    write_line(client, &Report::Observed(fault.observation())).map_err(lost)?
                }
                Status::Undone => return Ok(()),
                Status::Lost(reason) => return Err(reason.into()),
            },
            Ok(Order::End) | Err(RecvTimeoutError::Disconnected) => return Ok(()),
            Err(RecvTimeoutError::Timeout) => fault.end_reason().map_or(Ok(()), Err)?,
        }
        order = orders.recv_timeout(LOOK);
    }
}
