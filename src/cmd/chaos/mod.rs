//! The commands for faults, drills and game days.

pub(crate) mod approve;
pub(crate) mod drill;
pub(crate) mod drill_args;
#[cfg_attr(not(target_os = "linux"), path = "fault/portable.rs")]
pub(crate) mod fault;
#[cfg_attr(not(target_os = "linux"), allow(dead_code))]
pub(crate) mod fault_args;
pub(crate) mod gameday;
pub(crate) mod gameday_notes;
pub(crate) mod halt;
pub(crate) mod proxy;
pub(crate) mod proxy_args;
pub(crate) mod shop;
