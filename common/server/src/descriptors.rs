//! Raises the process's limit on open files as far as the host allows, and decides how many file
//! descriptors go to incoming connections.
//!
//! Every socket and every open file uses a descriptor. Anyone can connect to a server, so incoming
//! connections get only a share. The server needs the rest to send notifications, reach other
//! coordinators, run probes and open its store.

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use probity_os::OPEN_FILES_MAX;

/// The limit of open files that is assumed if the host does not report one. It is the usual soft
/// limit on POSIX systems.
const UNKNOWN_LIMIT: u64 = 1_024;
/// A server logs a warning if its limit of open files is below this value. A low limit can reduce
/// the number of connections that the server accepts.
const LOW_LIMIT: u64 = 16_384;

/// A coordinator reserves this many eighths of its file descriptors (at most `RESERVED_MAX`) for
/// its own work, such as notifications. With the usual 1,024 descriptors, it reserves 384.
const RESERVED_EIGHTHS: u64 = 3;
/// The maximum number of file descriptors that a coordinator reserves for its own work.
const RESERVED_MAX: u64 = 2_048;
/// Limit for the connections of a coordinator. It has room for 8,192 probers, plus 1,024
/// connections of users, members and outsiders.
const COORDINATOR_MAX: u64 = 9_216;
/// Connections to a prober's HTTP server get 1/16 of the descriptors, and the rest is for the
/// prober's runs. The share is small because only one or two scrapers connect.
const SCRAPERS_PART: u64 = 16;
/// Limit for the connections to a prober's HTTP server.
const SCRAPERS_MAX: u64 = 128;
/// A server such as `probity blackbox` runs probes when Prometheus asks for them. It gives 1/4 of
/// its file descriptors to incoming connections. The probes need the rest: each connection starts
/// one run, and a run uses one or two more descriptors.
const EXPORTER_PART: u64 = 4;
/// Limit for the incoming connections of a server that runs probes for Prometheus, such as `probity
/// blackbox`. The limit is high because Prometheus keeps a separate connection open for each probed
/// target.
const EXPORTER_MAX: u64 = 8_192;

/// Limit for the total number of outsiders. An outsider is a connection that has not sent a valid
/// credential yet.
const OUTSIDERS_MAX: usize = 512;
/// Limit for the connections from other coordinators. In a cluster of seven members, there are
/// about ten.
const MEMBERS_MAX: usize = 64;
/// The lower bound for the number of connections that a server accepts. It applies even if the
/// limit of open files is very low.
const CONNECTIONS_MIN: u64 = 16;

/// How many notifications a coordinator sends at once: a third of its reserve, because each needs
/// descriptors for a DNS lookup, and for a connection to each replica of its receiver.
pub fn notifications_max() -> usize {
    let reserve = (limit() / 8 * RESERVED_EIGHTHS).min(RESERVED_MAX);
    (reserve / 3).clamp(128, 512) as usize
}

/// How many connections a server accepts at once. The limits depend on the client's credential.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Limit for the connections that have not sent a valid credential yet.
    pub outsiders: usize,
    /// Limit for the authenticated ("known") connections. Connections from coordinators do not
    /// count towards this limit.
    pub known: usize,
    /// Limit for the authenticated connections of a single client. The name in a certificate or
    /// token identifies the client. Coordinators are exempt.
    pub each_name: usize,
    /// Limit for the connections with the certificate of a coordinator.
    pub members: usize,
}

impl ConnectionLimits {
    /// Returns the connection limits for a coordinator. Its gRPC port and its HTTP port share them.
    /// `limit` is the number of files that the process may open.
    pub fn of_coordinator(limit: u64) -> ConnectionLimits {
        let own = (limit / 8 * RESERVED_EIGHTHS).min(RESERVED_MAX);
        let all = connections((limit - own).min(COORDINATOR_MAX));
        let (outsiders, members) = ((all / 4).min(OUTSIDERS_MAX), (all / 8).min(MEMBERS_MAX));
        let known = all - outsiders - members;
        ConnectionLimits { outsiders, known, each_name: known / 8, members }
    }

    /// The connection limits for a prober's HTTP server. `limit` is the limit of open files.
    pub fn of_prober(limit: u64) -> ConnectionLimits {
        ConnectionLimits::of_scrapers(connections((limit / SCRAPERS_PART).min(SCRAPERS_MAX)))
    }

    /// The connection limits for a server that runs probes for Prometheus. `limit` is the limit of
    /// open files.
    pub fn of_exporter(limit: u64) -> ConnectionLimits {
        ConnectionLimits::of_scrapers(connections((limit / EXPORTER_PART).min(EXPORTER_MAX)))
    }

    /// Returns the connection limits for a server that Prometheus scrapes. The parameter `all` is
    /// the total number of connections.
    ///
    /// A single client may use all authenticated connections, because one Prometheus may be the
    /// only client. Nothing is reserved for coordinators, because they do not connect to this
    /// server.
    fn of_scrapers(all: usize) -> ConnectionLimits {
        let outsiders = (all / 4).min(OUTSIDERS_MAX);
        let known = all - outsiders;
        ConnectionLimits { outsiders, known, each_name: known, members: 0 }
    }

    /// The sum of all limits.
    pub fn sum(&self) -> usize {
        self.outsiders + self.known + self.members
    }
}

fn connections(share: u64) -> usize {
    usize::try_from(share.max(CONNECTIONS_MIN)).unwrap_or(usize::MAX)
}

/// The number of files that this process can open.
pub fn limit() -> u64 {
    getrlimit(Resource::RLIMIT_NOFILE).map_or(UNKNOWN_LIMIT, |(soft, _)| soft)
}

/// Raises the soft limit to the hard limit, and logs the result. Servers call this at their start,
/// before they open any files.
pub fn raise_limit() {
    if let Ok((soft, hard)) = getrlimit(Resource::RLIMIT_NOFILE)
        && let wanted = OPEN_FILES_MAX.map_or(hard, |most| hard.min(most))
        && soft < wanted
        && let Err(error) = setrlimit(Resource::RLIMIT_NOFILE, wanted, hard)
    {
        tracing::warn!(soft, hard, %error, "cannot raise the limit of open files");
    }
    let limit = limit();
    if limit < OPEN_FILES_MAX.unwrap_or(LOW_LIMIT) {
        tracing::warn!(
            limit,
            "the limit of open files is low, so fewer connections are accepted: raise the hard \
             limit (LimitNOFILE= in systemd, ulimit -Hn in a shell)"
        );
    } else {
        tracing::info!(limit, "limit of open files");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_descriptors_for_the_server_itself() {
        for (limit, coordinator, prober, exporter) in [
            (256, 160, 16, 64),
            (1_024, 640, 64, 256),
            (4_096, 2_560, 128, 1_024),
            (1 << 20, 9_216, 128, 8_192),
            (u64::MAX, 9_216, 128, 8_192),
        ] {
            assert_eq!(
                ConnectionLimits::of_coordinator(limit).sum(),
                coordinator,
                "coordinator, {limit}"
            );
            assert_eq!(ConnectionLimits::of_prober(limit).sum(), prober, "prober, {limit}");
            assert_eq!(ConnectionLimits::of_exporter(limit).sum(), exporter, "exporter, {limit}");
        }
    }

    #[test]
    fn outsiders_get_a_quarter_at_most() {
        for limit in [64, 256, 1_024, 1 << 20] {
            let shares = ConnectionLimits::of_coordinator(limit);
            assert!(shares.outsiders * 4 <= shares.sum(), "{limit}: {shares:?}");
            assert!(shares.outsiders > 0 && shares.known > 0 && shares.members > 0, "{shares:?}");
        }
        let full = ConnectionLimits { outsiders: 512, known: 8_640, each_name: 1_080, members: 64 };
        assert_eq!(ConnectionLimits::of_coordinator(1 << 20), full);
    }
}
