//! Episodes, the stored firings of alerts, with their labels, names and timelines.
//!
//! Only this folder can change an episode (`permit.rs`). `episodes.rs` opens and ends one,
//! `observations.rs` adds what is seen of its failure, and `decisions.rs` stores what the later
//! stages decide about it.

pub(crate) mod catalog;
pub(crate) mod decisions;
pub(crate) mod definitions;
pub(super) mod episodes;
pub mod failure;
pub mod firings;
pub(crate) mod labels;
pub(crate) mod named;
pub(crate) mod observations;
mod permit;
pub(crate) mod regional;
pub(crate) mod renames;
pub(super) mod retention;
pub(crate) mod scope;
pub(crate) mod timeline;

pub(crate) use episodes::{add_labels, record_ended_ticket};
