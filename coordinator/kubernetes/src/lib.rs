//! The Kubernetes operator: applies custom resources to the coordinators, and writes their status.
//!
//! The operator stores nothing. Each round compares the objects of Kubernetes with the resources of
//! the coordinators, so it also finds what was deleted while the operator was down. For the same
//! reason it needs no finalizers, and never holds up the deletion of a namespace.

mod cluster;
mod conditions;
mod coordinators;
mod definitions;
mod errands;
mod events;
mod experiments;
mod health;
mod health_checks;
mod model;
mod plan;
mod rounds;
mod status;
#[cfg(test)]
mod tests;
mod wanted;

pub use definitions::definitions;
pub use model::Config;
pub use rounds::{mark_stopped, mark_unreachable, run};
