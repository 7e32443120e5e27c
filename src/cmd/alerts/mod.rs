//! The commands for alerts, incidents, silences and maintenance.

pub(crate) mod alert;
pub(crate) mod alert_args;
pub(crate) mod annotate;
pub(crate) mod incident;
pub(crate) mod incident_args;
pub(crate) mod maintenance;
pub(crate) mod maintenance_args;
pub(crate) mod on_call;
pub(crate) mod receiver;
pub(crate) mod silence;
