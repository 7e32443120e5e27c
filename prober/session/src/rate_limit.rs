//! A token bucket whose whole state is one time.

#[derive(Debug, Clone, Copy)]
pub(crate) struct Limit {
    pub(crate) burst: i64,
    pub(crate) request_us: i64,
}

impl Limit {
    /// A bucket is the time at which it will be full again.
    pub(crate) fn has_requests(self, full_at_us: i64, now_us: i64) -> bool {
        full_at_us - now_us < self.burst * self.request_us
    }

    pub(crate) fn pay(self, full_at_us: &mut i64, requests: i64, now_us: i64) {
        *full_at_us = now_us.max(*full_at_us) + requests * self.request_us;
    }
}
