//! The lease of a fault (rule R5). A fault ends if its lease is not renewed in time. Renewals
//! cannot extend a fault beyond its maximum duration.
//!
//! All times come from one monotonic clock of the host. The wall clock is not used, because it can
//! be set back.

/// How long a fault may last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lease {
    ends_at_us: u64,
    not_after_us: u64,
}

impl Lease {
    /// Starts a lease of `lease_us`. Renewals cannot extend it beyond `not_after_us` from now.
    pub fn new(now_us: u64, lease_us: u64, not_after_us: u64) -> Lease {
        Lease {
            ends_at_us: now_us.saturating_add(lease_us),
            not_after_us: now_us.saturating_add(not_after_us),
        }
    }

    /// Extends the lease to `lease_us` from now.
    pub fn renew(&mut self, now_us: u64, lease_us: u64) {
        self.ends_at_us = now_us.saturating_add(lease_us);
    }

    /// The time until the lease is over.
    pub fn left_us(&self, now_us: u64) -> u64 {
        self.ends_at_us.min(self.not_after_us).saturating_sub(now_us)
    }

    /// The reason why the lease is over, or `None` while it lasts.
    pub fn end_reason(&self, now_us: u64) -> Option<&'static str> {
        if now_us >= self.not_after_us {
            Some("it reached its maximum duration")
        } else if now_us >= self.ends_at_us {
            Some("its lease expired without renewal")
        } else {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewal_cannot_extend_a_lease_beyond_its_maximum() {
        let mut lease = Lease::new(100, 10, 25);
        assert_eq!(
            (lease.end_reason(109), lease.end_reason(110)),
            (None, Some("its lease expired without renewal"))
        );
        lease.renew(108, 10);
        assert_eq!(lease.end_reason(117), None);
        lease.renew(117, 10);
        assert_eq!(
            (lease.end_reason(124), lease.end_reason(125)),
            (None, Some("it reached its maximum duration"))
        );
    }
}
