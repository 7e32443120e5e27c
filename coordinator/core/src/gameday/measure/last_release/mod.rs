//! The two tests for rate limits of command version 6, which pause the extra runs in an outage.

mod lockouts;
pub(super) mod rate_limits;
