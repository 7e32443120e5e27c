//! How a prober reaches the coordinators: their addresses, and the stream to the leader. The driver
//! handles the messages.

mod address_order;
pub(crate) mod known_members;
pub(crate) mod own_address;
pub(crate) mod stream;
mod tunnels;
mod vouch;
