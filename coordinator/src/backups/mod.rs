//! Backups of the replicated state: their files, their names, and the task that writes them.
//! `start/restore.rs` restores one.

pub mod complete;
pub mod file;
pub(crate) mod open_alerts;
pub(crate) mod regular;
pub mod rotation;
mod space;
