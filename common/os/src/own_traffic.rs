//! Lets a fault on this host tell a prober's packets from those of other programs.
//!
//! The tag is the priority of a socket, which needs no permission and never leaves the host.

use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};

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
