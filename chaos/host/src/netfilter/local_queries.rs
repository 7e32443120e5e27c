//! Remembers when programs asked a resolver on this host, such as dnsmasq or systemd-resolved.
//!
//! Such a lookup has two answers: one to the resolver, and one from it. `dns.latency` delays the
//! first in full. The delay of the second counts from its query, so the program waits once, whether
//! or not the resolver has the name in its cache.

use std::collections::HashMap;

/// Limit for the queries of one generation. The answer to a forgotten query waits in full.
const QUERIES_MAX: usize = 10_000;

/// What a query and its answer have in common.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Exchange {
    pub(crate) client_port: u16,
    pub(crate) id: u16,
    pub(crate) name: String,
}

/// The times of the unanswered queries, in two generations. A full one replaces the older one.
#[derive(Debug, Clone, Default)]
pub(crate) struct LocalQueries {
    newer: HashMap<Exchange, u64>,
    older: HashMap<Exchange, u64>,
}

impl LocalQueries {
    /// Records a query. A repeated query keeps the time of the first.
    pub(crate) fn record(&mut self, exchange: Exchange, now_us: u64) {
        if self.newer.len() >= QUERIES_MAX {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.entry(exchange).or_insert(now_us);
    }

    /// Returns when the query of an answer was sent, and forgets the query.
    pub(crate) fn take(&mut self, exchange: &Exchange) -> Option<u64> {
        self.older.remove(exchange).or(self.newer.remove(exchange))
    }
}
