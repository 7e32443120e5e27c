//! The kernel's packet filter and its queue, and what a fault does to the packets in them.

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
