//! Decides when the alerts of probes and SLOs fire, and gathers their evidence.

pub mod annotations;
pub mod context;
pub mod dependencies;
pub(crate) mod evidence;
pub(crate) mod findings;
pub(crate) mod firing;
pub(crate) mod past_outages;
mod places;
pub mod probe_alerts;
pub(crate) mod rehearsals;
pub(crate) mod renewals;
pub(crate) mod slo_alerts;
pub(crate) mod watched;
