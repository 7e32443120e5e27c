//! The metrics and traces that a prober exports. `health` and `readings` serve `/metrics`; `trace`
//! and `run_metrics` describe runs for OpenTelemetry.

pub(crate) mod health;
pub(crate) mod readings;
pub(crate) mod run_metrics;
pub(crate) mod trace;
