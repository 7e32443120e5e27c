//! The calls for systems other than Linux. They give the same results, with less tuning.

use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::num::NonZeroU32;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::unistd::{self, AccessFlags};
use socket2::{Domain, Socket, Type};

/// The most open files to ask for. macOS reports no hard limit, but can refuse more than this.
pub const OPEN_FILES_MAX: Option<u64> = Some(10_240);

/// Does nothing: only Linux has priorities of sockets.
pub fn set_priority(_socket: &impl AsFd, _priority: u32) {}
/// How often files are read again.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A timer that counts whole milliseconds.
#[derive(Debug)]
pub struct Alarm;

impl Alarm {
    /// Creates the timer.
    pub fn new() -> io::Result<Alarm> {
        Ok(Alarm)
    }

    /// Sleeps until `end`.
    pub async fn sleep_until(&self, end: Instant) {
        tokio::time::sleep_until(end.into()).await;
    }
}

/// Does nothing: transparent huge pages are a feature of Linux.
pub fn avoid_huge_pages() {}

/// Does nothing: the advice is for the page cache of Linux.
pub fn avoid_read_ahead(_file: &File) {}

/// Checks that this process may create files in a directory.
pub fn check_writable(dir: &Path) -> io::Result<()> {
    Ok(unistd::access(dir, AccessFlags::W_OK | AccessFlags::X_OK)?)
}

/// Ends after a pause, in which any file may have changed.
pub async fn next_change(_places: BTreeSet<PathBuf>) -> io::Result<()> {
    tokio::time::sleep(POLL_INTERVAL).await;
    Ok(())
}

/// Empty, because [`process_start`] is made from a date, which no later boot repeats.
pub fn boot_id() -> String {
    String::new()
}

/// A number that tells a process from a later one with the same id. `None` if it has ended.
pub fn process_start(pid: i32) -> Option<u64> {
    let mut ps = Command::new("/bin/ps");
    ps.args(["-o", "stat=", "-o", "lstart=", "-p", &pid.to_string()]);
    let line = String::from_utf8(ps.env_clear().env("TZ", "UTC").output().ok()?.stdout).ok()?;
    let (_, date) = line.trim().split_once(' ').filter(|(state, _)| !state.starts_with('Z'))?;
    // A journal stores the number, so each release must use this same hash.
    Some(
        date.trim()
            .bytes()
            .fold(0, |sum: u64, byte| sum.wrapping_mul(131).wrapping_add(byte.into())),
    )
}

/// The user id of the socket at `client` that is connected to `server`. This call blocks. Unless it
/// runs as root, `lsof` finds only the sockets of this user.
pub fn socket_owner(client: SocketAddr, server: SocketAddr) -> Option<u32> {
    let mut lsof = Command::new("lsof");
    lsof.args(["-w", "-n", "-P", "-Fun", &format!("-iTCP:{}", client.port())]);
    let output =
        lsof.env_clear().env("PATH", "/usr/sbin:/usr/bin:/usr/local/sbin").output().ok()?;
    let wanted = format!("n{client}->{server}");
    let text = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<&str> = text.lines().collect();
    // The line with the user precedes the sockets of each process.
    let before = &lines[..lines.iter().position(|line| *line == wanted)?];
    before.iter().rev().find_map(|line| line.strip_prefix('u'))?.parse().ok()
}

/// Keeps other processes of this user from reserving a port number, until the result is dropped.
pub fn reserve_port(port: u16) -> io::Result<OwnedFd> {
    let path = std::env::temp_dir().join(format!("probity-{}-port-{port}", unistd::geteuid()));
    let file = File::options()
        .append(true)
        .create(true)
        .custom_flags(OFlag::O_NOFOLLOW.bits())
        .open(path)?;
    file.try_lock()?;
    Ok(file.into())
}

/// Lets a socket that will talk to `peer` use only one interface.
pub fn bind_interface(socket: &Socket, name: &str, peer: IpAddr) -> io::Result<()> {
    let index = NonZeroU32::new(nix::net::if_::if_nametoindex(name).or(Err(Errno::ENODEV))?);
    match peer {
        IpAddr::V4(_) => socket.bind_device_by_index_v4(index),
        IpAddr::V6(_) => socket.bind_device_by_index_v6(index),
    }
}

/// Opens a non-blocking TCP socket for an address, with options that add no delay.
pub fn open_tcp(address: SocketAddr) -> io::Result<Socket> {
    without_waiting(Socket::new(Domain::for_address(address), Type::STREAM, None)?)
}

/// Accepts a client of a socket from [`open_tcp`]. Its socket has the same options.
pub fn accept(listener: &Socket) -> io::Result<Socket> {
    without_waiting(listener.accept()?.0)
}

fn without_waiting(socket: Socket) -> io::Result<Socket> {
    socket.set_nonblocking(true)?;
    socket.set_tcp_nodelay(true)?;
    Ok(socket)
}

/// Starts to connect without waiting. Returns 0, because macOS sends nothing during a handshake.
pub fn connect_and_send(socket: &Socket, address: SocketAddr, _first: &[u8]) -> io::Result<usize> {
    match socket.connect(&address.into()) {
        Err(error) if error.raw_os_error() != Some(Errno::EINPROGRESS as i32) => Err(error),
        _ => Ok(0),
    }
}

/// Always fails, so the caller copies its bytes.
pub fn open_pipe(_bytes: i32, _bytes_min: i32) -> io::Result<(OwnedFd, OwnedFd)> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Always fails, like [`open_pipe`].
pub fn splice(_from: impl AsFd, _to: impl AsFd, _bytes_max: usize) -> io::Result<usize> {
    Err(io::ErrorKind::Unsupported.into())
}
