//! Decides when the alerts of probes and SLOs fire, and gathers their evidence.

pub mod context;
pub(crate) mod evidence;
pub(crate) mod findings;
pub mod probe_alerts;
pub(crate) mod slo_alerts;
