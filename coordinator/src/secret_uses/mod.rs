//! Lists where resources send their secrets, and compares that with this host's `.allow` files.
//!
//! `unusable` predicts rejections for `apply` and the review, and `gaps` has the warnings of
//! `status`. Both use the lists that probers and coordinators enforce. They cover a probe's secret
//! only if this coordinator has it too, as under `up`.

pub(crate) mod gaps;
mod of_resource;
pub(crate) mod unusable;
