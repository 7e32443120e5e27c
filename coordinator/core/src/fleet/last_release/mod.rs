//! The rules of 0.4.0, for which all probers see the same world, and the step from them to zones.

pub(crate) mod migration;
pub(super) mod placement;
pub(crate) mod sickness;
