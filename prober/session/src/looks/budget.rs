//! Limits the requests of all looks of a prober, so that they add little to an overloaded server.
//!
//! Each host has a bucket of requests, and so has the prober as a whole, because many names can
//! lead to one server. A look begins only if both buckets have requests left. It pays a deposit,
//! and the rest when it ends.

use std::collections::BTreeMap;

use probity_proto::times::SECOND_US;

use crate::rate_limit::Limit;

/// A host gets 100 requests at once, and then 90 a minute.
const OF_HOST: Limit = Limit { burst: 100, request_us: 2 * SECOND_US / 3 };
/// A prober makes 300 requests at once, and then 10 a second.
const OF_PROBER: Limit = Limit { burst: 300, request_us: SECOND_US / 10 };
const DEPOSIT: i64 = 8;
/// Longer than the window of most rate limits.
const SPARED_US: i64 = 150 * SECOND_US;
/// Limits memory and sockets.
const LOOKS_MAX: usize = 32;

/// The requests that looks may still make. Its times must come from a monotonic clock.
#[derive(Debug, Default)]
pub struct Budget {
    /// The hosts whose buckets are not full. The prober's own bucket limits their number.
    hosts: BTreeMap<String, i64>,
    prober: i64,
    looks: usize,
}

impl Budget {
    /// Returns whether a look at `host` may begin. If so, the caller must call [`Budget::end`].
    pub fn begin(&mut self, host: &str, now_us: i64) -> bool {
        let of_host = self.hosts.get(host).copied().unwrap_or(0);
        let may_begin = self.looks < LOOKS_MAX
            && OF_PROBER.has_requests(self.prober, now_us)
            && OF_HOST.has_requests(of_host, now_us);
        if may_begin {
            self.looks += 1;
            self.pay(host, DEPOSIT, now_us);
        }
        may_begin
    }

    /// Ends a look that has made this many requests.
    pub fn end(&mut self, host: &str, requests: u32, now_us: i64) {
        self.looks -= 1;
        self.pay(host, (i64::from(requests) - DEPOSIT).max(0), now_us);
    }

    /// Begins no look at `host` for a while, because it seems to limit requests. Otherwise one look
    /// could make the next run fail, which would get a look too.
    pub fn spare(&mut self, host: &str, now_us: i64) {
        self.hosts.insert(host.to_owned(), now_us + OF_HOST.burst * OF_HOST.request_us + SPARED_US);
    }

    fn pay(&mut self, host: &str, requests: i64, now_us: i64) {
        self.hosts.retain(|_, full_at_us| *full_at_us > now_us);
        OF_HOST.pay(self.hosts.entry(host.to_owned()).or_default(), requests, now_us);
        OF_PROBER.pay(&mut self.prober, requests, now_us);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_thousand_failing_checks_get_few_more_requests() {
        const RUNS: i64 = 100_000;
        for (hosts, percent_max) in [(1, 1), (10_000, 4)] {
            let mut budget = Budget::default();
            let mut requests = 0;

            for run in 0..RUNS {
                let (host, now_us) = ((run % hosts).to_string(), run * 3_000);
                if budget.begin(&host, now_us) {
                    budget.end(&host, 17, now_us);
                    requests += 17;
                }
            }

            assert!(requests > 0 && requests * 100 <= RUNS * percent_max, "{requests} requests");
            assert!(budget.hosts.len() < 100, "{} hosts", budget.hosts.len());
        }
    }

    #[test]
    fn host_with_a_rate_limit_is_spared_for_a_while() {
        let mut budget = Budget::default();

        budget.spare("strict", 0);

        assert!(!budget.begin("strict", SPARED_US));
        assert!(budget.begin("strict", SPARED_US + 1));
    }

    #[test]
    fn busy_host_leaves_requests_for_others() {
        let mut budget = Budget::default();

        while budget.begin("busy", 0) {
            budget.end("busy", 20, 0);
        }

        assert!(budget.begin("other", 0));
    }
}
