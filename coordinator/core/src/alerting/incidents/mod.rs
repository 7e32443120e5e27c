//! Incidents: what a person deals with. An incident is the outages of one trouble.
//! docs/reference/evaluation.md has the rules.
//!
//! An incident has no record of its own, so it cannot contradict its alerts. Each episode names its
//! incident (`joining.rs`, `together.rs`). `coverage.rs` says how far an acknowledgement reaches,
//! and `view.rs` and `summary.rs` derive the rest. `archive.rs` keeps the episodes that leave the
//! state.

pub mod archive;
pub(super) mod coverage;
pub(crate) mod joining;
pub mod news;
mod open;
mod summary;
mod together;
pub(crate) mod topics;
mod view;

pub use crate::alerting::conditions::dependencies;
pub use summary::Summary;
pub use view::{Incident, all, current_number, find, find_moved, of_episode, own_number};
