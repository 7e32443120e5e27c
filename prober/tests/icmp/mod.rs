//! Ping and trace probes over loopback and over the test's own network namespaces. A test that
//! lacks the required permissions is skipped and prints a message.

mod findings;
mod options;
mod paths;
mod replies;

use probity_test_support::skip;
use socket2::{Domain, Protocol, Socket, Type};

use crate::common::fact;

/// Whether this process may send pings, and, if `raw` is set, open raw sockets.
pub(crate) fn may_ping(raw: bool) -> bool {
    let open = |ty| Socket::new(Domain::IPV4, ty, Some(Protocol::ICMPV4)).is_ok();
    let may = open(Type::RAW) || !raw && open(Type::DGRAM);
    if !may {
        skip(&format!("no permission for {} sockets", if raw { "raw" } else { "ICMP" }));
    }
    may
}

pub(crate) fn numeric_fact(result: &probity_prober::RunResult, name: &str) -> u64 {
    fact(result, name).parse().unwrap_or_else(|_| panic!("{name}: {result:#?}"))
}
