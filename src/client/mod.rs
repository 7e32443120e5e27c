//! Connects to the coordinators, and turns the names that users type into objects of the cluster.

pub(crate) mod alert_sources;
pub(crate) mod api;
pub(crate) mod approval_request;
pub(crate) mod kind;
pub(crate) mod local_up;
pub(crate) mod lookup;
pub(crate) mod names;
pub(crate) mod renewal;
pub(crate) mod settings;
pub(crate) mod trace;
