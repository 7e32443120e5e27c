//! Reads what 0.7.0 stores and sends, while the cluster still has its command version or its
//! probers. The core's migration to command version 8 uses the same conversions, so they move to
//! the core's `migrations/` when this folder is emptied.

pub mod loose_cron;
pub mod sentences;
mod severity;
