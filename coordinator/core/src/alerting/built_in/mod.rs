//! Probity's own alerts.

pub(crate) mod blind;
pub mod no_quorum;
pub(crate) mod past_outages;
pub(crate) mod tickets;
pub(crate) mod warnings;
