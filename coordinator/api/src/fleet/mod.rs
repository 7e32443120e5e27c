//! The members of the cluster, and the zones.

pub(crate) mod as_of;
pub(crate) mod members;
pub(crate) mod span_exports;
pub mod zones;
