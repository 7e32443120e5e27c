//! The last release withdraws all votes of a prober if its failures suggest a broken network.

pub(crate) mod sickness;
pub(super) mod unanswered;
