//! Incidents: what a person deals with. An incident is all alerts of one service or probe that
//! overlap in time, with the alerts of the probes that depend on it.
//!
//! An incident has no record of its own. Each episode names the episode that leads its incident
//! (`joining.rs` decides), and `view.rs` derives the start, the end and the acknowledgement from
//! the episodes. So an incident cannot contradict its alerts.

pub mod dependencies;
pub(crate) mod joining;
mod topics;
mod view;

pub use view::{Incident, all, current_number, find, of_episode, own_number};
