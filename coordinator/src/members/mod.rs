//! Cluster membership: how coordinators form a group, how new members join it, and how the members'
//! records stay up to date.

use std::time::Duration;

pub(crate) mod allow_files;
pub(crate) mod find;
pub(crate) mod form;
pub(crate) mod own_clock;
pub(crate) mod own_disk;
pub(crate) mod own_files;
pub(crate) mod records;
pub(crate) mod service;
pub(crate) mod upkeep;

/// The time limit for a call to another member.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(3);
