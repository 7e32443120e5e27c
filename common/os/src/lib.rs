//! The calls that differ between Linux and other Unix systems, such as macOS.
//!
//! The modules `linux` and `portable` have the same items, so other crates do not ask which system
//! they run on. On Linux, the same tests run against both. Ping and host faults are too large for
//! this crate, and follow the same pattern in their own places.

#[cfg(target_os = "linux")]
mod linux;
pub mod own_addresses;
pub mod own_traffic;
#[cfg(any(test, not(target_os = "linux")))]
#[cfg_attr(target_os = "linux", allow(dead_code, unreachable_pub))]
mod portable;
#[cfg(test)]
mod tests;

#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(not(target_os = "linux"))]
pub use portable::*;

/// The name of this host.
pub fn host_name() -> String {
    let system = nix::sys::utsname::uname();
    system.map_or_else(
        |_| "localhost".to_owned(),
        |system| system.nodename().to_string_lossy().into_owned(),
    )
}
