//! Isolates and finds processes on Linux. `portable.rs` has the same items.

use std::cell::RefCell;
use std::ffi::CString;
use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::Child;

use nix::libc;
use nix::sched::{CloneFlags, unshare};
use nix::sys::prctl;
use nix::unistd::{SysconfVar, getegid, geteuid, getpid, sysconf};
use rustix::fs::{Dir, inotify};
use rustix::mount::{MountFlags, mount, mount_bind};
use rustix::net::{AddressFamily, RecvFlags, SocketType};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use rustix::thread::{self, CapabilitySet, CapabilitySets};

pub(crate) const RECEIVE: RecvFlags = RecvFlags::CMSG_CLOEXEC;
pub(crate) const WEAK_ISOLATION: &str = "none between runs, and no sandbox in Chromium";
pub(crate) const SANDBOX_NEEDS_NAMESPACES: bool = true;
const NOBODY: u32 = 65534;

/// This path still works after an upgrade has replaced the file.
pub(crate) fn own_program() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

/// Keeps other processes of this user from reading this one's memory.
pub(crate) fn hide_memory() {
    let _ = prctl::set_dumpable(false);
}

/// Makes this process the parent of its orphaned descendants.
pub(crate) fn supervise_descendants() -> io::Result<()> {
    prctl::set_name(c"probity-cell")?;
    Ok(prctl::set_child_subreaper(true)?)
}

/// Keeps all descendants from gaining privileges, as `sudo` and `ping` do.
pub(crate) fn forbid_new_privileges() -> io::Result<()> {
    Ok(prctl::set_no_new_privs()?)
}

/// Enters new namespaces. The next child is the first process in them, and must call [`seal`].
pub(crate) fn enter_namespaces(has_own_network: bool) -> io::Result<()> {
    let maps = [("uid_map", geteuid().as_raw()), ("gid_map", getegid().as_raw())];
    let mut flags = CloneFlags::CLONE_NEWUSER
        | CloneFlags::CLONE_NEWPID
        | CloneFlags::CLONE_NEWNS
        | CloneFlags::CLONE_NEWIPC;
    flags.set(CloneFlags::CLONE_NEWNET, has_own_network);
    unshare(flags).map_err(|error| match error {
        nix::Error::ENOSPC => io::Error::other("raise the sysctls user.max_*_namespaces"),
        other => other.into(),
    })?;
    fs::write("/proc/self/setgroups", "deny")?;
    for (file, outside) in maps {
        // Root would regain its capabilities with each program, and Chromium's sandbox refuses it.
        let inside = if outside == 0 { NOBODY } else { outside };
        fs::write(format!("/proc/self/{file}"), format!("{inside} {outside} 1"))?;
    }
    if has_own_network {
        start_loopback()?;
    }
    let inheritable = CapabilitySet::SYS_ADMIN;
    thread::set_capabilities(None, CapabilitySets { inheritable, ..thread::capabilities(None)? })?;
    Ok(thread::configure_capability_in_ambient_set(inheritable, true)?)
}

/// Does what `ip link set lo up` does.
fn start_loopback() -> io::Result<()> {
    let request: [&[u8]; 7] = [
        &32_u32.to_ne_bytes(),
        &libc::RTM_NEWLINK.to_ne_bytes(),
        &((libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16).to_ne_bytes(),
        // The sequence number, the sender, the family and the type of the device.
        &[0; 12],
        // The index of the device, its flags, and the mask of the flags that change.
        &1_i32.to_ne_bytes(),
        &libc::IFF_UP.to_ne_bytes(),
        &libc::IFF_UP.to_ne_bytes(),
    ];
    let socket = rustix::net::socket(AddressFamily::NETLINK, SocketType::RAW, None)?;
    rustix::io::write(&socket, &request.concat())?;
    let mut answer = [0; 20];
    rustix::io::read(&socket, &mut answer)?;
    let [.., a, b, c, d] = answer;
    match i32::from_ne_bytes([a, b, c, d]) {
        0 => Ok(()),
        code => Err(io::Error::from_raw_os_error(-code)),
    }
}

/// Hides other processes and the socket, covers `folder` with a private one in memory, and gives
/// up the right to undo that.
pub(crate) fn seal(folder: &Path, bytes_max: u64, socket: Option<&Path>) -> io::Result<()> {
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    mount("proc", "/proc", "proc", flags | MountFlags::NOEXEC, None)?;
    let options = CString::new(format!("mode=700,size={bytes_max},nr_inodes=100k"))?;
    mount("tmpfs", folder, "tmpfs", flags, options.as_c_str())?;
    if let Some(socket) = socket.filter(|socket| socket.exists()) {
        mount_bind("/dev/null", socket)?;
    }
    let none = CapabilitySet::empty();
    let sets = CapabilitySets { effective: none, permitted: none, inheritable: none };
    Ok(thread::set_capabilities(None, sets)?)
}

/// A descriptor that becomes readable when the child ends.
pub(crate) fn watch_exit(child: &Child) -> Option<OwnedFd> {
    pidfd_open(Pid::from_child(child), PidfdFlags::empty()).ok()
}

fn parent_of(pid: i32) -> Option<i32> {
    let stat = fs::read(format!("/proc/{pid}/stat")).ok()?;
    String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

thread_local! {
    /// `/proc` stays open, so that [`ListingWatch`] does not see the cell's own listings.
    static PROCESSES: RefCell<Option<Dir>> =
        RefCell::new(fs::File::open("/proc").ok().and_then(|folder| Dir::new(folder).ok()));
}

/// All visible processes, each with its parent.
pub(crate) fn list_processes() -> Vec<(i32, i32)> {
    PROCESSES.with_borrow_mut(|folder| {
        let Some(folder) = folder else { return Vec::new() };
        folder.rewind();
        let pids = folder.flatten().filter_map(|e| e.file_name().to_str().ok()?.parse().ok());
        pids.filter_map(|pid| Some((pid, parent_of(pid)?))).collect()
    })
}

/// Notices when a process opens the folder `/proc` that [`seal`] has mounted.
pub(crate) struct ListingWatch(OwnedFd);

impl ListingWatch {
    pub(crate) fn start() -> io::Result<ListingWatch> {
        list_processes();
        let events = inotify::init(inotify::CreateFlags::CLOEXEC | inotify::CreateFlags::NONBLOCK)?;
        inotify::add_watch(&events, "/proc", inotify::WatchFlags::OPEN)?;
        Ok(ListingWatch(events))
    }

    /// Whether that has happened since the last call.
    pub(crate) fn take_listing(&self) -> bool {
        let mut buffer = [MaybeUninit::uninit(); 4096];
        let mut events = inotify::Reader::new(&self.0, &mut buffer);
        let mut has_listed = false;
        while let Ok(event) = events.next() {
            // An event with a name is about a file, such as /proc/loadavg.
            let is_of_folder = event.file_name().is_none();
            has_listed |= is_of_folder && event.events().contains(inotify::ReadFlags::OPEN);
        }
        has_listed
    }
}

/// Whether a process descends from this one, or has ended and cannot be asked.
pub(crate) fn may_be_descendant(pid: i32) -> bool {
    let own = getpid().as_raw();
    // A process in another container has the number 0.
    if pid == own || pid == 0 {
        return false;
    }
    let Some(parent) = parent_of(pid) else { return true };
    std::iter::successors(Some(parent), |pid| parent_of(*pid)).take(1000).any(|pid| pid == own)
}

/// The resident memory of processes, without the files that they map.
pub(crate) fn memory_bytes(pids: &[i32]) -> u64 {
    let pages = |pid: &i32| {
        let text = fs::read_to_string(format!("/proc/{pid}/statm")).ok()?;
        let mut resident_and_shared = text.split(' ').skip(1).flat_map(str::parse::<u64>);
        resident_and_shared.next()?.checked_sub(resident_and_shared.next()?)
    };
    let page_bytes = sysconf(SysconfVar::PAGE_SIZE).ok().flatten().unwrap_or(4096) as u64;
    pids.iter().filter_map(pages).sum::<u64>() * page_bytes
}

/// How many processes the kernel has killed for lack of memory.
pub(crate) fn count_memory_kills() -> Option<u64> {
    let text = fs::read_to_string("/proc/vmstat").ok()?;
    text.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()
}
