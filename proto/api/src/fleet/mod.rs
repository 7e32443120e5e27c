//! The cluster, its probers and its zones.

pub(crate) mod cluster;
pub(crate) mod mesh;
pub(crate) mod zones;
