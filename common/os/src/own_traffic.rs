//! Lets a fault on this host tell a prober's packets from those of other programs.
//!
//! The tag is the priority of a socket, which needs no permission and never leaves the host.
//! The sockets of another program cannot be tagged, so the prober notes when such a program runs.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use tokio::net::{TcpSocket, TcpStream};

/// The default queues treat this priority like none, and few programs use it.
pub const PRIORITY: u32 = 4;

static IS_ON: AtomicBool = AtomicBool::new(false);

/// Makes [`tag`] take effect in this process. Only a prober that allows faults needs that.
pub fn start_tagging() {
    IS_ON.store(true, Ordering::Relaxed);
}

/// Tags the packets of a socket as a prober's own.
pub fn tag(socket: &impl AsFd) {
    if IS_ON.load(Ordering::Relaxed) {
        crate::set_priority(socket, PRIORITY);
    }
}

/// Opens a tagged TCP connection.
pub async fn connect(address: SocketAddr) -> io::Result<TcpStream> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    tag(&socket);
    socket.set_nodelay(true)?;
    socket.connect(address).await
}

struct Programs {
    running: usize,
    last_end: Option<Instant>,
}

fn programs() -> MutexGuard<'static, Programs> {
    static PROGRAMS: Mutex<Programs> = Mutex::new(Programs { running: 0, last_end: None });
    PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Exists while another program makes a run of a probe.
#[derive(Debug)]
pub struct UntaggedRun(());

impl UntaggedRun {
    /// Notes that such a run begins.
    pub fn begin() -> UntaggedRun {
        programs().running += 1;
        UntaggedRun(())
    }

    /// The last time at which such a run was under way.
    pub fn last_seen() -> Option<Instant> {
        let programs = programs();
        if programs.running > 0 { Some(Instant::now()) } else { programs.last_end }
    }
}

impl Drop for UntaggedRun {
    fn drop(&mut self) {
        let mut programs = programs();
        programs.running -= 1;
        programs.last_end = Some(Instant::now());
    }
}
