//! The kernel's packet filter and its queue, and what a fault does to the packets in them.
//!
//! Latency applies to packets that arrive. If outgoing packets were delayed, TCP would send less,
//! and the fault would also limit the bandwidth. No fault uses netem, because its qdisc would stay
//! in place if the worker were killed.
//!
//! A fault queries connection tracking only if the host has a NAT chain when the fault begins,
//! because a query turns tracking on.
//!
//! If the host has a firewall, the plan of a fault on HTTP or TLS tests the redirection with one
//! connection for each peer. This connection never leaves the host. The rules of the test match no
//! other socket, have a lease, and end with the process.

mod dns;
pub(crate) mod firewall;
pub(crate) mod hooks;
mod local_queries;
pub(crate) mod marked;
pub(crate) mod matching;
pub(crate) mod netlink;
pub(crate) mod nft;
mod pace;
pub(crate) mod packet;
pub(crate) mod queue;
mod resets;
pub(crate) mod rules;
pub(crate) mod senders;
pub(crate) mod server_sets;
pub(crate) mod treatment;
