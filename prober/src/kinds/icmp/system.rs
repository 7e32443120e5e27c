//! Chooses the sockets of this operating system.

#[cfg(target_os = "linux")]
pub(crate) use super::linux::*;
#[cfg(not(target_os = "linux"))]
pub(crate) use super::portable::*;
