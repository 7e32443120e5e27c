//! Probity's own alerts. `alerts/catalog.rs` lists them, and `firing.rs` fires and resolves them.
//! The other modules decide when that happens, for the alerts that need more than a call.

pub(crate) mod blind;
mod firing;
pub(crate) mod lost_pages;
pub mod no_quorum;
pub(crate) mod past_tickets;
pub(crate) mod unrouted_pages;
pub(crate) mod warnings;
pub(crate) mod zone_notices;

pub(crate) use crate::alerting::alerts::catalog::BuiltInAlert;
pub(crate) use firing::{namespace_to_page, namespaces_to_page, open, resolve};
