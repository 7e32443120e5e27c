//! The commands that write, run and pause probes, and show their results.

pub(crate) mod add;
pub(crate) mod history;
pub(crate) mod history_args;
mod monthly;
pub(crate) mod pause;
pub(crate) mod probe;
pub(crate) mod probe_args;
pub(crate) mod probe_files;
pub(crate) mod trial;
pub(crate) mod uptime;
pub(crate) mod uptime_args;
pub(crate) mod zones;
pub(crate) mod zones_args;
