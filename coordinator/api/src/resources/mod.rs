//! What a change of resources would do.

pub mod change_review;
pub(crate) mod diff;
