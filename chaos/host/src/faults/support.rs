//! Finds out which faults this kernel supports, by trying them. A thread enters a new network
//! namespace that has only a loopback interface, and injects the fault there. The namespace
//! disappears when the thread ends.

use std::io::{self, Error};
use std::process::{Child, Command, Stdio};

use nix::sched::{CloneFlags, unshare};
use probity_scenario::host::{Effect, Fault, KINDS, KillSignal, Kind, Problem, Space, Target};

use super::held::Held;
use super::proxy_path::{REMEDY, find_blocked_peer};
use super::unit::find_systemd;
use crate::interface::HostFiles;
use crate::lookup::cgroup::files_to_join;
use crate::lookup::container::{in_network_of, running_pods};
use crate::lookup::cri;
use crate::lookup::host::find_process;
use crate::netfilter::nft::QueueForm;
use crate::plan::Plan;

/// The lease of a trial injection. The trial is undone at once.
const ATTEMPT_MS: u64 = 1_000;

/// Whether this host supports a kind of fault.
#[derive(Debug, Clone)]
pub struct Support {
    /// The kind of fault.
    pub kind: &'static Kind,
    /// The mechanism that would inject this kind of fault. An error says why the host cannot inject
    /// the fault, and what would help.
    pub mechanism: Result<&'static str, String>,
}

/// Runs `work` in a network namespace of its own.
fn in_own_namespace<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let thread = std::thread::spawn(move || {
        unshare(CloneFlags::CLONE_NEWNET)?;
        work()
    });
    thread.join().unwrap_or_else(|_| Err(Error::other("the attempt panicked")))
}

/// Advice for the user on how to make the fault work after this error.
fn remedy(fault: &Fault, error: &Error) -> &'static str {
    let is_forbidden = error.kind() == io::ErrorKind::PermissionDenied;
    match fault {
        Fault::Network { .. } if is_forbidden => {
            "run it as root; a container also needs CAP_NET_ADMIN and CAP_SYS_ADMIN"
        }
        Fault::Network { .. } if error.kind() == io::ErrorKind::InvalidData => {
            "put the certificate and key of an authority that clients trust into this file"
        }
        Fault::Network { traffic, .. } if traffic.cgroup.is_some() => {
            "the packets of a process need Linux 5.13 and `modprobe nft_socket`"
        }
        Fault::Network { effect, .. } => match effect {
            Effect::Latency { .. }
            | Effect::Bandwidth { .. }
            | Effect::Reorder { .. }
            | Effect::Corrupt { .. }
            | Effect::Duplicate { .. }
            | Effect::Dns { .. } => "try `modprobe -a nfnetlink_queue nft_queue nft_ct`",
            Effect::Loss { .. } | Effect::Partition => {
                "it needs Linux 5.13; try `modprobe -a nf_tables nft_numgen nft_ct nft_queue`"
            }
            Effect::Watch => "it needs CAP_NET_RAW; try `modprobe nf_tables`",
            Effect::Reject => "try `modprobe -a nft_reject_inet nft_ct`",
            Effect::Proxy(_) => {
                "try `modprobe -a nft_chain_nat nft_redir nft_ct nf_conntrack_netlink`"
            }
        },
        Fault::StopUnit { .. } => "this fault needs systemd as the first process of the host",
        Fault::Pause { .. } | Fault::Throttle { .. } => {
            "run it as root, with CAP_SYS_PTRACE and `sysctl kernel.yama.ptrace_scope=1`"
        }
        Fault::SlowDisk { .. } => {
            "it needs CAP_SYS_PTRACE, and a kernel with CONFIG_TASK_IO_ACCOUNTING"
        }
        Fault::Kill { .. } => "run it as root",
        Fault::Fill { .. } => "use a smaller size, or a file system such as ext4, XFS or tmpfs",
        Fault::Load { .. } => "allow more threads",
    }
}

/// A process that is started only as the target of a trial injection.
struct Victim {
    child: Child,
    target: Target,
}

impl Victim {
    fn start() -> io::Result<Victim> {
        let name = "sleep".to_owned();
        let child = Command::new(&name).arg("10").spawn().or_else(|_| {
            // The container image has no other program. A worker without orders only waits.
            let mut worker = Command::new("/proc/self/exe");
            worker.args(["fault", "worker"]).stdin(Stdio::piped()).stdout(Stdio::null()).spawn()
        })?;
        let process = find_process(child.id() as i32);
        let process = process.ok_or_else(|| Error::other("/proc does not show a new process"))?;
        Ok(Victim { child, target: Target { process, name } })
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Injects the fault as a harmless trial, for example in an empty network namespace, and undoes it.
/// For a fault that stops a unit, only checks that systemd runs. Kill, load and memory faults
/// always pass without a trial.
fn attempt(plan: &Plan) -> io::Result<()> {
    let mut plan = Plan { container: None, ..plan.clone() };
    match &mut plan.fault {
        Fault::Network { traffic, .. } => {
            traffic.interface = None;
            plan.surroundings.interfaces = vec!["lo".to_owned()];
            in_own_namespace(move || Held::inject(&plan, ATTEMPT_MS)?.undo())
        }
        Fault::Pause { processes }
        | Fault::Throttle { processes, .. }
        | Fault::SlowDisk { processes, .. } => {
            let victim = Victim::start()?;
            *processes = vec![victim.target.clone()];
            Held::inject(&plan, ATTEMPT_MS)?.undo()
        }
        Fault::Fill { bytes, space: Space::Disk { .. } } => {
            *bytes = 1;
            Held::inject(&plan, ATTEMPT_MS)?.undo()
        }
        Fault::StopUnit { .. } => find_systemd(),
        Fault::Kill { .. } | Fault::Load { .. } | Fault::Fill { space: Space::Memory, .. } => {
            Ok(())
        }
    }
}

impl Plan {
    /// Checks with a harmless trial that this host can inject the fault. Returns the plan with the
    /// mechanism that worked.
    pub fn check_support(self) -> Result<Plan, Problem> {
        let plan = self.choose_mechanism()?;
        if let (Some(container), Fault::Load { .. } | Fault::Fill { .. }) =
            (&plan.container, &plan.fault)
        {
            files_to_join(container.main).map_err(|message| Problem::new("", message))?;
        }
        let Fault::Network { effect: Effect::Proxy(_), traffic } = &plan.fault else {
            return Ok(plan);
        };
        let trial = || find_blocked_peer(&plan.id, &traffic.peers);
        let message = match in_network_of(plan.container.as_ref(), trial) {
            Ok(None) => return Ok(plan),
            Ok(Some(peer)) => format!(
                "the firewall would block every new connection to {peer}, because the fault \
                 redirects them to a proxy on loopback: {REMEDY}"
            ),
            Err(error) => format!("cannot test the path to the fault's proxy: {error}"),
        };
        Err(Problem::new("", message))
    }

    fn choose_mechanism(mut self) -> Result<Plan, Problem> {
        let rejects = matches!(self.fault, Fault::Network { effect: Effect::Reject, .. });
        let forms: &[Option<QueueForm>] = if rejects {
            &[Some(QueueForm::Native), Some(QueueForm::Iptables), None]
        } else if self.needs_queue() {
            &[Some(QueueForm::Native), Some(QueueForm::Iptables)]
        } else if matches!(&self.fault, Fault::Network { effect, .. } if effect.drops_packets()) {
            // Before Linux 5.16, only a queue can drop a datagram without an error for its sender.
            &[None, Some(QueueForm::Native), Some(QueueForm::Iptables)]
        } else {
            &[None]
        };
        let mut last_error = Error::other("not tried");
        for form in forms {
            self.queue_form = *form;
            match attempt(&self) {
                Ok(()) => return Ok(self),
                Err(error) => last_error = error,
            }
        }
        let remedy = remedy(&self.fault, &last_error);
        let message = format!("this host cannot inject the fault: {last_error}; {remedy}");
        Err(Problem::new("", message))
    }

    /// The mechanism by which the fault is injected.
    pub fn mechanism(&self) -> &'static str {
        match (&self.fault, self.queue_form) {
            (Fault::Network { effect: Effect::Proxy(_), .. }, None) => "nftables and a proxy",
            (Fault::Network { effect: Effect::Reject, .. }, None) => {
                "nftables without a queue, which resets only the end that sends"
            }
            (Fault::Network { .. }, None) => "nftables",
            (Fault::Network { .. }, Some(QueueForm::Native)) => "nftables with a queue",
            (Fault::Network { .. }, Some(QueueForm::Iptables)) => "nftables with NFQUEUE",
            (Fault::Pause { .. }, _) => "ptrace",
            (Fault::Kill { signal: KillSignal::Kill, .. }, _) => "SIGKILL",
            (Fault::Kill { signal: KillSignal::Term, .. }, _) => "SIGTERM",
            (Fault::Throttle { .. } | Fault::SlowDisk { .. }, _) => "ptrace",
            (Fault::StopUnit { .. }, _) => "systemctl",
            (Fault::Fill { space: Space::Memory, .. }, _) => "memory of a process",
            (Fault::Fill { space: Space::Disk { .. }, .. }, _) => "an unnamed file",
            (Fault::Load { .. }, _) => "busy threads",
        }
    }
}

/// Finds out whether this host supports a kind of fault. Most kinds are tested with a harmless
/// trial injection. The trial uses an example value for each required parameter.
pub(crate) fn try_kind(kind: &'static Kind, files: &HostFiles) -> Support {
    let needed = kind.parameters().into_iter().filter(|parameter| parameter.default.is_none());
    let examples = needed.map(|p| (p.name.to_owned(), p.example.to_owned())).collect();
    let plan = Plan::for_attempt(kind.name, kind.parse(&examples, None).fault);
    let plan = Plan { files: files.clone(), ..plan }.choose_mechanism();
    Support {
        kind,
        mechanism: plan.map(|plan| plan.mechanism()).map_err(|problem| problem.message),
    }
}

/// Returns, for each kind of fault, whether this host supports it. Most kinds are tested with a
/// harmless trial injection.
pub fn supported(files: &HostFiles) -> Vec<Support> {
    KINDS.iter().map(|kind| try_kind(kind, files)).collect()
}

/// Tries to list the pods of this host. Returns a text with the number of pods and the path of the
/// container runtime's socket. An error says why the listing failed.
pub fn try_pods(files: &HostFiles) -> Result<String, String> {
    let socket = cri::find_socket(files.runtime_socket.as_deref())?;
    Ok(format!("{} pods at {}", running_pods(Some(&socket))?.len(), socket.display()))
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream, UdpSocket};
    use std::time::Duration;

    use probity_scenario::host::kind;

    use super::*;
    use crate::netfilter::netlink::Netfilter;
    use crate::netfilter::nft::{Family, own_tables};
    use crate::observation::{Deed, Observation};

    const SHORT: Duration = Duration::from_millis(200);

    #[test]
    fn packets_are_lost_silently_without_the_egress_hook() {
        probity_test_support::in_own_network(|| {
            let given = [("to", "127.0.0.1:9"), ("direction", "out")];
            let given = given.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
            let fault = kind("network.partition").expect("a kind").parse(&given, None).fault;
            let plan = Plan::for_attempt("network.partition", fault);
            let inject =
                |form| Held::inject(&Plan { queue_form: Some(form), ..plan.clone() }, 60_000);
            let held = inject(QueueForm::Native).or_else(|_| inject(QueueForm::Iptables));
            let mut held = held.expect("it is injected");
            let socket = UdpSocket::bind("127.0.0.1:9").expect("a free port");
            socket.set_read_timeout(Some(SHORT)).expect("a valid time");
            let server = socket.local_addr().expect("its address");
            let _listener = TcpListener::bind(server).expect("a free port");

            socket.send_to(b"x", server).expect("the sender sees no error");

            socket.recv(&mut [0]).expect_err("the datagram is lost");
            let seen = held.observe().expect("the counters");
            let lost = Observation::Packets {
                matched: 1,
                disturbed: 1,
                deed: Deed::Lost,
                only_probers: false,
                untagged: 1,
                active_ms: seen.active_for().as_millis() as u64,
            };
            assert_eq!(seen, lost);
            let error = TcpStream::connect_timeout(&server, SHORT).expect_err("it is cut off");
            assert_eq!(error.kind(), io::ErrorKind::TimedOut);
            let tables = own_tables(&mut Netfilter::open().expect("a socket")).expect("a list");
            assert!(tables.iter().all(|(family, _)| *family == Family::Inet as u8), "{tables:?}");
            held.undo().expect("it is undone");
            TcpStream::connect(server).expect("the server is back");
        });
    }
}
