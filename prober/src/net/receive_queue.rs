//! Reads how full the receive queue of a socket is. A run that got no answer needs this to tell a
//! silent target from an answer that the prober's own kernel dropped.

#[cfg(target_os = "linux")]
pub(crate) use linux::{read, unread_bytes};

/// The receive queue of a socket.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReceiveQueue {
    /// The number of packets that the kernel dropped because the queue was full.
    pub(crate) dropped: u32,
    /// An upper bound on the number of packets that the queue can hold.
    pub(crate) packets_max: u32,
}

/// The values if the kernel does not report them.
const UNKNOWN: ReceiveQueue = ReceiveQueue { dropped: 0, packets_max: u32::MAX };

/// These systems do not count the packets that one socket drops.
#[cfg(not(target_os = "linux"))]
pub(crate) fn read(_socket: &impl std::os::fd::AsFd) -> ReceiveQueue {
    UNKNOWN
}

#[cfg(target_os = "linux")]
mod linux {
    use std::os::fd::AsFd;

    use nix::sys::socket::getsockopt;
    use nix::{getsockopt_impl, libc, sockopt_impl};

    use super::{ReceiveQueue, UNKNOWN};

    sockopt_impl!(
        /// Memory use of the socket's queues, and the number of packets dropped because they were
        /// full (`linux/sock_diag.h`).
        MemoryInfo,
        GetOnly,
        libc::SOL_SOCKET,
        libc::SO_MEMINFO,
        [u32; 9]
    );
    /// The index in [`MemoryInfo`] that holds the receive queue's size (`SK_MEMINFO_RCVBUF`).
    const QUEUE_BYTES: usize = 1;
    /// The index in [`MemoryInfo`] that holds the number of dropped packets (`SK_MEMINFO_DROPS`).
    const DROPS: usize = 8;
    /// A lower bound for the bytes that one packet takes in a socket's receive queue. It is used to
    /// estimate the most packets that the queue can hold. The bound leaves a margin: Linux counts
    /// 768 bytes even for a datagram of one byte.
    const QUEUED_BYTES_MIN: u32 = 512;

    /// Returns the drop count and the capacity of a socket's receive queue. If the kernel does not
    /// report them, the count is 0 and the capacity is unlimited.
    pub(crate) fn read(socket: &impl AsFd) -> ReceiveQueue {
        getsockopt(&socket.as_fd(), MemoryInfo).map_or(UNKNOWN, |info| ReceiveQueue {
            dropped: info[DROPS],
            packets_max: info[QUEUE_BYTES] / QUEUED_BYTES_MIN,
        })
    }

    /// The bytes of memory that unread packets occupy, or 0 if the kernel does not report it.
    pub(crate) fn unread_bytes(socket: &impl AsFd) -> u32 {
        getsockopt(&socket.as_fd(), MemoryInfo).map_or(0, |info| info[0])
    }
}
