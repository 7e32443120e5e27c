//! Lists where resources send their secrets, and compares that with this host's `.allow` files.
//!
//! `requests` has the lists that this coordinator enforces for its own requests. `unusable`
//! predicts rejections for `apply` and the review, and `gaps` has the warnings of `status`. Both
//! cover a probe's secret only if this coordinator has it too, as under `up`.

pub(crate) mod gaps;
mod of_resource;
pub(crate) mod requests;
pub(crate) mod unusable;
