//! The calls as Linux has them.

mod changes;
mod precise_timer;
mod socket_owner;
mod tcp_table;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{self as unix, UnixListener};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::fcntl::{self, FcntlArg, OFlag, PosixFadviseAdvice, SpliceFFlags};
use nix::sys::socket::{MsgFlags, SockFlag, setsockopt, sockopt};
use nix::unistd::{self, AccessFlags};
pub use precise_timer::Alarm;
pub use socket_owner::socket_owner;
use socket2::{Domain, Socket, Type};
pub use tcp_table::{TcpEntry, tcp_table};

/// The most open files to ask for, if the hard limit does not tell.
pub const OPEN_FILES_MAX: Option<u64> = None;

/// Keeps huge pages from this process. A kernel that refuses only leaves the process larger.
pub fn avoid_huge_pages() {
    let _ = nix::sys::prctl::set_thp_disable(true);
}

/// Advises the kernel not to read ahead in a file.
pub fn avoid_read_ahead(file: &File) {
    let _ = fcntl::posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM);
}

/// Checks that this process may create files in a directory.
pub fn check_writable(dir: &Path) -> io::Result<()> {
    Ok(unistd::eaccess(dir, AccessFlags::W_OK | AccessFlags::X_OK)?)
}

/// Begins to watch files and directories at once. The future ends when one may have changed.
pub fn next_change(places: BTreeSet<PathBuf>) -> impl Future<Output = io::Result<()>> {
    let changes = changes::Changes::watch(places);
    async { changes?.next().await }
}

/// Identifies the period in which the values of [`process_start`] can be compared.
pub fn boot_id() -> String {
    fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned()
}

/// A number that tells a process from a later one with the same id. `None` if it has ended.
pub fn process_start(pid: i32) -> Option<u64> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name can contain blanks and brackets. The state follows it, and Z is a zombie.
    let (_, fields) = stat.rsplit_once(") ").filter(|(_, fields)| !fields.starts_with('Z'))?;
    fields.split(' ').nth(19)?.parse().ok()
}

/// Keeps other processes of this network from reserving a port number, until the result is dropped.
pub fn reserve_port(port: u16) -> io::Result<OwnedFd> {
    let name = unix::SocketAddr::from_abstract_name(format!("probity-port-{port}"))?;
    Ok(UnixListener::bind_addr(&name)?.into())
}

/// Lets a socket that will talk to `_peer` use only one interface.
pub fn bind_interface(socket: &Socket, name: &str, _peer: IpAddr) -> io::Result<()> {
    socket.bind_device(Some(name.as_bytes()))
}

/// Sets the priority of a socket's packets. Up to 6, that needs no permission.
pub fn set_priority(socket: &impl AsFd, priority: u32) {
    let _ = setsockopt(socket, sockopt::Priority, &(priority as i32));
}

/// Opens a non-blocking TCP socket for an address, with options that add no delay.
pub fn open_tcp(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM.nonblocking(), None)?;
    socket.set_tcp_nodelay(true)?;
    if address.ip().to_canonical().is_loopback() {
        // Many hosts use BBR congestion control, which paces packets with timers. Loopback needs no
        // pacing. Switch to Reno before the handshake, in which BBR turns the pacing on.
        let _ = socket.set_tcp_congestion(b"reno");
    }
    Ok(socket)
}

/// Accepts a client of a socket from [`open_tcp`]. Its socket has the same options.
pub fn accept(listener: &Socket) -> io::Result<Socket> {
    Ok(listener.accept4((SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC).bits())?.0)
}

/// Starts to connect without waiting, and sends as much of `first` as is possible now. Returns the
/// number of bytes.
pub fn connect_and_send(socket: &Socket, address: SocketAddr, first: &[u8]) -> io::Result<usize> {
    if !first.is_empty() {
        // Delay the last ACK of the handshake, so that it travels with the data. If there were no
        // data, this would delay a server that speaks first by 200 ms.
        socket.set_tcp_quickack(false)?;
    }
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(Errno::EINPROGRESS as i32) => return Err(error),
        _ => {}
    }
    // If the upstream is on this host, the handshake has usually ended by now.
    let sent = match first {
        [] => 0,
        _ => match socket.send_with_flags(first, MsgFlags::MSG_NOSIGNAL.bits()) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => 0,
            sent => sent?,
        },
    };
    Ok(sent)
}

/// Opens a non-blocking pipe for [`splice`] with `bytes`, or else `bytes_min`. Returns the ends for
/// reading and for writing.
pub fn open_pipe(bytes: i32, bytes_min: i32) -> io::Result<(OwnedFd, OwnedFd)> {
    let (read, write) = unistd::pipe2(OFlag::O_NONBLOCK | OFlag::O_CLOEXEC)?;
    let resize = |bytes| fcntl::fcntl(&write, FcntlArg::F_SETPIPE_SZ(bytes));
    resize(bytes).or_else(|_| resize(bytes_min))?;
    Ok((read, write))
}

/// Moves bytes into or out of a pipe without copying them.
pub fn splice(from: impl AsFd, to: impl AsFd, bytes_max: usize) -> io::Result<usize> {
    let flags = SpliceFFlags::SPLICE_F_MOVE | SpliceFFlags::SPLICE_F_NONBLOCK;
    Ok(fcntl::splice(from, None, to, None, bytes_max, flags)?)
}
