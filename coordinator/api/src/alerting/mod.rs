//! Alerts, notifications, receivers and maintenance windows.

pub(crate) mod alerts;
pub(crate) mod broken_receivers;
pub(crate) mod maintenance;
pub(crate) mod waiting;
