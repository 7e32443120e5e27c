//! Defines the kinds of OpenSLO v1: SLO, SLI, DataSource, Service and the three kinds for alerts.
//!
//! Each document is read alone. A reference to another resource is stored as a name, and the core
//! resolves it. The coordinators check time zones, because that needs the files of a host.

pub(crate) mod alert_policy;
pub(crate) mod data_source;
pub(crate) mod group_by;
pub(crate) mod indicator;
pub(crate) mod labels;
pub(crate) mod metric;
pub(crate) mod names;
mod objective;
pub(crate) mod service;
pub(crate) mod slo;
mod window;
