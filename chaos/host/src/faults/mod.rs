//! The faults themselves: how each kind is injected, kept active and undone. `held.rs` chooses
//! among them.

mod counts;
pub(crate) mod fill;
pub(crate) mod held;
mod http_proxy;
mod load;
mod network;
mod pause;
mod proxy_path;
mod redirect;
mod slow_disk;
pub(crate) mod support;
mod throttle;
mod tls_proxy;
pub(crate) mod unit;
mod watch;
