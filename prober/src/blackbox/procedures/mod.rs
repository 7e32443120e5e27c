//! Runs the modules whose rules differ from those of a Probe. They use the prober's connections,
//! and judge answers in the order of blackbox_exporter, so that a failed probe has its metrics.

pub(super) mod dialogue;
pub(super) mod http;
mod http_rules;
pub(super) mod websocket;
