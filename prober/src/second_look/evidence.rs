//! What came of the tries of a look, and its summary as a table.

use std::cmp::Reverse;
use std::net::IpAddr;
use std::time::Duration;

use probity_otel::SpanIds;
use probity_proto::reason::Class;
use probity_proto::v1::{LookStep, LookTry, Reason};

use crate::run::Hop;

/// The table has one row for the repeats, and up to this many for the other tries.
const ROWS_MAX: usize = 16;

/// One request, connection or query.
#[derive(Debug, Clone)]
pub(super) struct Try {
    pub(super) step: LookStep,
    /// The address that was asked, if the try got that far.
    pub(super) address: Option<IpAddr>,
    pub(super) reason: Reason,
    pub(super) http_status: u16,
    pub(super) message: String,
    /// When the try began, measured from the start of the look.
    pub(super) offset: Duration,
    pub(super) duration: Duration,
    pub(super) span: SpanIds,
}

impl Try {
    pub(super) fn is_good(&self) -> bool {
        self.reason == Reason::Good
    }

    pub(super) fn has_failed(&self) -> bool {
        self.reason.class() == Class::Bad
    }
}

/// All that a look has seen.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// The repeats are in the order in which they began.
    pub(super) tries: Vec<Try>,
    /// The addresses of the name that this prober has a route to.
    pub(super) addresses: Vec<IpAddr>,
    pub(super) path: Vec<Hop>,
    /// The size above which pings vanish without an error.
    pub(super) largest_packet_bytes: Option<u32>,
    /// The try at the address of the last good run, if the name no longer has it.
    pub(super) former: Option<Try>,
    /// The name at which the aliases of a name without a record end.
    pub(super) alias_of: Option<String>,
}

impl Evidence {
    pub(super) fn of_step(&self, step: LookStep) -> impl Iterator<Item = &Try> + Clone {
        self.tries.iter().filter(move |tried| tried.step == step)
    }

    /// The requests and connections that went to one address of the target.
    pub(super) fn at(&self, address: IpAddr) -> LookTry {
        let steps = [LookStep::Request, LookStep::Address, LookStep::Connection];
        let own = |tried: &&Try| steps.contains(&tried.step) && tried.address == Some(address);
        summary(self.tries.iter().filter(own))
    }

    /// The last hop of the path that has answered.
    pub(super) fn last_hop(&self) -> Option<&Hop> {
        self.path.iter().rfind(|hop| hop.received > 0)
    }

    /// One row for each step and address.
    pub(super) fn table(&self) -> Vec<LookTry> {
        let key =
            |tried: &Try| (tried.step, tried.address.filter(|_| tried.step != LookStep::Request));
        let all = || self.tries.iter().chain(&self.former);
        let mut keys: Vec<_> = all().map(key).collect();
        keys.sort_unstable();
        keys.dedup();
        let row = |(step, address): (LookStep, Option<IpAddr>)| LookTry {
            step: step as i32,
            subject: address.map(|address| address.to_string()).unwrap_or_default(),
            ..summary(all().filter(|tried| key(tried) == (step, address)))
        };
        let mut rows: Vec<LookTry> = keys.into_iter().take(ROWS_MAX).map(row).collect();
        rows.retain(|row| row.good + row.failed > 0);
        rows.extend(self.last_hop().and_then(|hop| {
            Some(LookTry {
                step: LookStep::Path as i32,
                subject: format!("{} (hop {})", hop.hosts.first()?, hop.ttl),
                good: hop.received,
                duration_us: hop.rtt_mean_ns / 1_000,
                ..LookTry::default()
            })
        }));
        rows
    }
}

/// Counts tries. The result lacks its step and its subject.
pub(super) fn summary<'a>(tries: impl Iterator<Item = &'a Try>) -> LookTry {
    let mut tries: Vec<&Try> = tries.filter(|t| t.is_good() || t.has_failed()).collect();
    tries.sort_by_key(|tried| tried.duration);
    let failed: Vec<_> =
        tries.iter().filter(|t| t.has_failed()).map(|t| (t.reason, t.http_status)).collect();
    let count = |how: &(Reason, u16)| failed.iter().filter(|other| *other == how).count();
    let common = failed.iter().min_by_key(|how| Reverse(count(how)));
    let (reason, http_status) = common.copied().unwrap_or_default();
    LookTry {
        good: (tries.len() - failed.len()) as u32,
        failed: failed.len() as u32,
        reason: reason as i32,
        http_status: http_status.into(),
        duration_us: tries.get(tries.len() / 2).map_or(0, |t| t.duration.as_micros() as u64),
        ..LookTry::default()
    }
}
