//! Handles `apply` and `delete`, and reviews their changes.

pub(crate) mod browser_edits;
pub(crate) mod change_report;
mod changes;
mod discovery_rights;
mod fault_rights;
mod file_problems;
mod legacy_defaults;
mod owned_slos;
pub(crate) mod paging_review;
mod placements;
mod renames;
mod review;
mod takeover;
mod unusable_targets;
