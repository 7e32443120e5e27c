//! Incidents: what a person deals with. An incident is one outage of a service or a probe, with the
//! failures of the probes that depend on it. docs/how-to/incidents.md has the rules.
//!
//! An incident has no record of its own, so it cannot contradict its alerts. Each episode names its
//! incident (`joining.rs`), and learns when its failure is over (`closing.rs`). `coverage.rs` says
//! how far an acknowledgement reaches, and `view.rs` derives the rest.

pub(crate) mod acknowledgements;
pub mod annotations;
pub(crate) mod closing;
pub(super) mod coverage;
pub mod dependencies;
pub(crate) mod joining;
pub(crate) mod migration;
pub mod news;
pub(super) mod topics;
mod view;

pub use view::{Incident, all, current_number, find, of_episode, own_number};
