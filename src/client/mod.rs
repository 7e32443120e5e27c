//! Turns the names that users type into objects of the cluster.

pub(crate) mod alert_sources;
pub(crate) mod lookup;
pub(crate) mod names;
