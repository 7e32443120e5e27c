//! Looks at this host: its interfaces, the ports of ssh, and processes. Reads `/proc`, and changes
//! nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::IpAddr;

use nix::ifaddrs::getifaddrs;
use nix::net::if_::InterfaceFlags;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use probity_os::{TcpEntry, tcp_table};
use probity_scenario::Process;
use probity_scenario::host::Peer;

use super::resolve::name_servers;
use crate::netfilter::firewall::Firewall;

const SSH_PORT: u16 = 22;

/// What a plan needs to know about this host.
#[derive(Debug, Clone, Default)]
pub struct Host {
    /// Whether this process has the rights of root.
    pub is_root: bool,
    /// All interfaces by name. The value is true if the host sends packets through the interface,
    /// that is, if it is up and has an address that is not link-local.
    pub interfaces: BTreeMap<String, bool>,
    /// The TCP ports of ssh servers.
    pub ssh_ports: Vec<u16>,
    /// The name servers that programs on this host ask.
    pub name_servers: Vec<IpAddr>,
    /// The addresses of all interfaces, except link-local ones.
    pub addresses: BTreeSet<IpAddr>,
    /// What other programs do with the host's packets.
    pub firewall: Firewall,
}

impl Host {
    /// The interfaces through which packets of the host leave.
    pub(crate) fn used_interfaces(&self) -> Vec<String> {
        let used = self.interfaces.iter().filter(|(_, is_used)| **is_used);
        used.map(|(name, _)| name.clone()).collect()
    }

    /// Reads this host's network interfaces, ssh ports and name servers. Also finds out whether
    /// this process runs as root.
    pub fn look() -> io::Result<Host> {
        let mut interfaces = BTreeMap::new();
        let mut addresses = BTreeSet::new();
        for found in getifaddrs()? {
            let address = found.address.as_ref().and_then(|address| {
                let v4 = address.as_sockaddr_in().map(|a| IpAddr::V4(a.ip()));
                v4.or_else(|| address.as_sockaddr_in6().map(|a| IpAddr::V6(a.ip())))
            });
            // Link-local addresses do not count: each port of a bridge has one, and the bridge
            // itself already sees the port's packets.
            let is_routed = address.is_some_and(|ip| !is_link_local(ip));
            addresses.extend(address.filter(|_| is_routed));
            let is_used = is_routed && found.flags.contains(InterfaceFlags::IFF_UP);
            *interfaces.entry(found.interface_name).or_insert(false) |= is_used;
        }
        Ok(Host {
            is_root: nix::unistd::geteuid().is_root(),
            interfaces,
            ssh_ports: ssh_ports(),
            name_servers: name_servers(),
            addresses,
            firewall: Firewall::look(),
        })
    }
}

fn is_link_local(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_link_local(),
        IpAddr::V6(address) => address.is_unicast_link_local(),
    }
}

/// Port 22, and any other ports on which this host's ssh servers listen.
fn ssh_ports() -> Vec<u16> {
    let is_ssh = |pid: &i32| {
        let name = fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
        name.starts_with("sshd")
    };
    let sockets: BTreeSet<String> = process_ids().filter(is_ssh).flat_map(sockets_of).collect();
    let own = tcp_sockets()
        .into_iter()
        .filter(|socket| socket.is_listening && sockets.contains(&socket.id));
    let ports: BTreeSet<u16> = own.map(|socket| socket.port).chain([SSH_PORT]).collect();
    ports.into_iter().collect()
}

/// A TCP socket of the host.
pub(crate) struct TcpSocket {
    /// The number of its inode.
    pub(crate) id: String,
    /// The local port.
    pub(crate) port: u16,
    pub(crate) is_listening: bool,
    /// The other end, if the connection is established.
    pub(crate) connected_to: Option<Peer>,
}

const LISTENING: u8 = 10;
const ESTABLISHED: u8 = 1;

/// The TCP sockets in the network namespace of this thread.
pub(crate) fn tcp_sockets() -> Vec<TcpSocket> {
    let convert = |TcpEntry { local, remote, state, inode, .. }: TcpEntry| TcpSocket {
        id: inode.to_string(),
        port: local.port(),
        is_listening: state == LISTENING,
        connected_to: (state == ESTABLISHED).then(|| Peer::host(remote.ip(), Some(remote.port()))),
    };
    tcp_table().map(convert).collect()
}

/// The ids of the sockets that a process holds.
pub(crate) fn sockets_of(pid: i32) -> Vec<String> {
    let files = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let links = files.filter_map(|file| fs::read_link(file.path()).ok());
    let id = |link: std::path::PathBuf| {
        let name = link.to_string_lossy().into_owned();
        Some(name.strip_circumfix("socket:[", ']')?.to_owned())
    };
    links.filter_map(id).collect()
}

/// The processes that listen on one of these TCP ports, in the network namespace of this thread.
pub(crate) fn listeners_on(ports: &[u16]) -> Vec<i32> {
    let listening = tcp_sockets().into_iter().filter(|s| s.is_listening && ports.contains(&s.port));
    let ids: BTreeSet<String> = listening.map(|socket| socket.id).collect();
    process_ids().filter(|pid| sockets_of(*pid).iter().any(|id| ids.contains(id))).collect()
}

/// The ids of all processes.
pub(crate) fn process_ids() -> impl Iterator<Item = i32> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Finds a process by its id.
pub(crate) fn find_process(pid: i32) -> Option<Process> {
    Process::from_stat(&fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
}

/// Whether a process still runs.
pub(crate) fn is_alive(process: Process) -> bool {
    find_process(process.pid) == Some(process)
}

/// Sends a signal to a process, unless it has ended.
pub(crate) fn send_signal(process: Process, signal: Signal) {
    if is_alive(process) {
        let _ = kill(Pid::from_raw(process.pid), signal);
    }
}

/// Identifies the current boot of the host.
pub(crate) fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// The network namespace of this thread.
pub(crate) fn network_namespace() -> String {
    let link = fs::read_link("/proc/thread-self/ns/net").unwrap_or_default();
    link.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn process_with_another_start_time_is_another_one() {
        let myself = find_process(std::process::id() as i32).expect("this process runs");
        assert!(is_alive(myself));
        assert!(!is_alive(Process { started: myself.started + 1, ..myself }));
    }

    #[test]
    fn listener_and_its_client_are_among_the_sockets() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
        let server = listener.local_addr().expect("an address");
        let _client = std::net::TcpStream::connect(server).expect("a connection");

        let peer = Some(Peer::host(server.ip(), Some(server.port())));

        assert!(listeners_on(&[server.port()]).contains(&(std::process::id() as i32)));
        assert!(tcp_sockets().iter().any(|socket| socket.connected_to == peer));
    }

    #[test]
    fn host_has_a_loopback_interface_and_an_ssh_port() {
        let host = Host::look().expect("a view");
        assert!(host.interfaces.contains_key("lo"), "{:?}", host.interfaces);
        assert!(host.ssh_ports.contains(&SSH_PORT));
    }
}
