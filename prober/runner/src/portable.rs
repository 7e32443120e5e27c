//! The items of `linux.rs` for other Unix systems. They have no namespaces, and a process that
//! leaves both its parent and its process group cannot be found.

use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};

use rustix::net::RecvFlags;

pub(crate) const RECEIVE: RecvFlags = RecvFlags::empty();
pub(crate) const WEAK_ISOLATION: &str = "none between runs";
pub(crate) const SANDBOX_NEEDS_NAMESPACES: bool = false;

pub(crate) fn own_program() -> io::Result<PathBuf> {
    std::env::current_exe()
}

pub(crate) fn hide_memory() {}

pub(crate) fn supervise_descendants() -> io::Result<()> {
    Ok(())
}

pub(crate) fn forbid_new_privileges() -> io::Result<()> {
    Ok(())
}

pub(crate) enum ListingWatch {}

impl ListingWatch {
    pub(crate) fn start() -> io::Result<ListingWatch> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(crate) fn take_listing(&self) -> bool {
        match *self {}
    }
}

pub(crate) fn enter_namespaces(_has_own_network: bool) -> io::Result<()> {
    Err(io::Error::other("only Linux has them"))
}

pub(crate) fn seal(_folder: &Path, _bytes_max: u64, _socket: Option<&Path>) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

pub(crate) fn watch_exit(_child: &Child) -> Option<OwnedFd> {
    None
}

/// All processes, each with its value in a column of `ps`.
fn read_column(column: &str) -> Vec<(i32, i32)> {
    let output = Command::new("/bin/ps").args(["-A", "-o", "pid=", "-o", column]).output();
    let table = output.map(|output| output.stdout).unwrap_or_default();
    let read_row = |line: &str| {
        let mut numbers = line.split_whitespace().flat_map(str::parse);
        numbers.next().zip(numbers.next())
    };
    String::from_utf8_lossy(&table).lines().filter_map(read_row).collect()
}

pub(crate) fn list_processes() -> Vec<(i32, i32)> {
    read_column("ppid=")
}

pub(crate) fn may_be_descendant(_pid: i32) -> bool {
    false
}

pub(crate) fn memory_bytes(pids: &[i32]) -> u64 {
    let rows = read_column("rss=").into_iter().filter(|(pid, _)| pids.contains(pid));
    rows.map(|(_, kibibytes)| u64::from(kibibytes.unsigned_abs()) << 10).sum()
}

pub(crate) fn count_memory_kills() -> Option<u64> {
    None
}
