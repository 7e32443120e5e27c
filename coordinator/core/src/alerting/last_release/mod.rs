//! The rules of command version 3, which a cluster follows until all its members are upgraded. That
//! version stores no outages. The next release removes this folder.

mod after_maintenance;
pub(crate) mod closing;
mod groups;
pub(crate) mod pending;
pub(crate) mod renewal;
pub(crate) mod rows;
pub(crate) mod stages;
pub(crate) mod status;
pub(crate) mod timers;
pub(crate) mod warnings;
