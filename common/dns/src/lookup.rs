//! One lookup: which names it tries, and which servers it asks for each name.
//!
//! Both orders are those of the GNU C library. Only the waiting differs, because a run has a
//! deadline. The next server may be asked before `timeout` has passed, and the query to the earlier
//! server then stays open.
//!
//! A lookup queries all of this host's servers within the first half of its time. Once it has IPv4
//! addresses that this host can reach, it waits only 50 ms for IPv6 addresses.

use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hickory_resolver::proto::op::Query;
use hickory_resolver::proto::rr::{Name, RData, RecordType};
use tokio::time::{sleep, timeout};

use crate::error::Error;
use crate::exchange::{self, Answer};
use crate::host::query_name;
use crate::named_server::NamedServer;
use crate::resolv_conf::{Options, ResolvConf};

/// How long a lookup that has IPv4 addresses waits for IPv6 addresses. Some servers never answer
/// queries for those.
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);
/// How long a server may be silent before the next one is asked too, if a probe names the server,
/// or if it has already been silent in this lookup.
const SHORT_PATIENCE: Duration = Duration::from_millis(300);

/// Counts the queries with `options rotate`.
static ROTATION: AtomicUsize = AtomicUsize::new(0);

/// The records that a lookup wants.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Wanted {
    One(RecordType),
    /// A and AAAA records of the same name, from the same server.
    Addresses,
}

#[derive(Debug, Clone, Copy)]
enum Servers<'a> {
    OfHost(&'a [SocketAddr]),
    Named(&'a [NamedServer]),
}

/// The state of one lookup.
#[derive(Debug)]
pub(crate) struct Lookup<'a> {
    servers: Servers<'a>,
    search: &'a [String],
    options: Options,
    wanted: Wanted,
    /// How long each server may be silent before the next one is asked too.
    patience: Vec<Duration>,
}

impl<'a> Lookup<'a> {
    /// A lookup at this host's servers. The last server is asked within the first half of `time`.
    pub(crate) fn of_host(conf: &'a ResolvConf, wanted: Wanted, time: Duration) -> Lookup<'a> {
        let count = conf.servers.len();
        Lookup {
            servers: Servers::OfHost(&conf.servers),
            search: &conf.search,
            options: conf.options,
            wanted,
            patience: vec![conf.options.timeout.min(time / (2 * count as u32)); count],
        }
    }

    pub(crate) fn of_servers(servers: &'a [NamedServer], wanted: Wanted) -> Lookup<'a> {
        Lookup {
            servers: Servers::Named(servers),
            search: &[],
            options: Options::DEFAULT,
            wanted,
            patience: vec![SHORT_PATIENCE; servers.len()],
        }
    }

    /// Tries the name itself and the name in each search domain, until one has records.
    pub(crate) async fn search(mut self, name: &str) -> Answer {
        let plain = query_name(name)?;
        let dots = name.matches('.').count();
        let search = if name.ends_with('.') { &[] } else { self.search };
        let is_plain_first = dots >= self.options.ndots || search.is_empty();
        let mut tries_plain_last = !is_plain_first && (dots > 0 || !self.options.no_tld_query);
        let mut failure = None;
        if is_plain_first {
            match self.ask_in_order(&plain).await {
                Ok(found) => return Ok(found),
                Err(e) => failure = Some(e),
            }
        }
        for domain in search {
            tries_plain_last &= !domain.is_empty();
            let Ok(candidate) = query_name(&format!("{name}.{domain}")) else { continue };
            let error = match self.ask_in_order(&candidate).await {
                Ok(found) => return Ok(found),
                Err(error) => error,
            };
            let goes_on = error.is_denial() || matches!(error, Error::ServerFailure);
            if !is_plain_first {
                failure = Some(more_telling(failure, error));
            }
            if !goes_on {
                break;
            }
        }
        if tries_plain_last {
            return self.ask_in_order(&plain).await.map_err(|e| more_telling(failure, e));
        }
        Err(failure.unwrap_or(Error::NoSuchName))
    }

    /// Asks the servers one after the other, until one has the records or denies them.
    async fn ask_in_order(&mut self, name: &Name) -> Answer {
        let (servers, options, wanted) = (self.servers, &self.options, self.wanted);
        let count = self.patience.len();
        let first = if options.rotate { ROTATION.fetch_add(1, Ordering::Relaxed) } else { 0 };
        let mut turns = (0..count * options.attempts).map(|turn| (first % count + turn) % count);
        let mut open = FuturesUnordered::new();
        let mut failure = None;
        loop {
            // Silence starts the next turn only while there are servers that were not asked yet.
            let has_fresh_server = turns.len() > count * (options.attempts - 1) + 1;
            let asked = turns.next();
            let mut patience = Duration::ZERO;
            if let Some(index) = asked {
                patience = self.patience[index];
                open.push(Server { servers, index, options, patience }.ask(name, wanted));
            }
            let ended = tokio::select! {
                biased;
                ended = open.next() => ended,
                () = sleep(patience), if has_fresh_server => {
                    // A dead server must not use up the time again for each search domain.
                    if let Some(index) = asked {
                        self.patience[index] = patience.min(SHORT_PATIENCE);
                    }
                    continue;
                }
            };
            match ended {
                Some(Err(error)) if !error.is_denial() => {
                    failure = Some(more_telling(failure, error));
                }
                Some(answer) => return answer,
                None => return Err(failure.unwrap_or(Error::Timeout)),
            }
        }
    }
}

/// One turn of one server.
#[derive(Debug, Clone, Copy)]
struct Server<'a> {
    servers: Servers<'a>,
    index: usize,
    options: &'a Options,
    patience: Duration,
}

impl Server<'_> {
    async fn ask(self, name: &Name, wanted: Wanted) -> Answer {
        match wanted {
            Wanted::One(record_type) => self.ask_for(name, record_type).await,
            Wanted::Addresses => self.ask_for_addresses(name).await,
        }
    }

    async fn ask_for(self, name: &Name, record_type: RecordType) -> Answer {
        if record_type == RecordType::AAAA && self.options.no_aaaa {
            return Err(Error::NoRecords);
        }
        let question = Query::query(name.clone(), record_type);
        match self.servers {
            Servers::OfHost(servers) => {
                let answer = exchange::ask(servers[self.index], &question, self.options);
                timeout(self.options.timeout, answer).await.unwrap_or(Err(Error::Timeout))
            }
            Servers::Named(servers) => Box::pin(servers[self.index].ask(&question)).await,
        }
    }

    /// Asks for both families. If neither has an address, the error is that of IPv4.
    async fn ask_for_addresses(self, name: &Name) -> Answer {
        let mut v4 = pin!(self.ask_for(name, RecordType::A));
        let mut v6 = pin!(self.ask_for(name, RecordType::AAAA));
        let late = |_| Err(Error::Timeout);
        let (v4, v6) = tokio::select! {
            biased;
            v4 = &mut v4 => {
                let wait = match &v4 {
                    Ok(_) if self.options.single_request => self.patience,
                    Ok(_) | Err(Error::NoSuchName) => RESOLUTION_DELAY,
                    Err(_) => self.options.timeout,
                };
                match timeout(wait, &mut v6).await {
                    Err(_) if v4.as_ref().is_ok_and(|found| !has_route(found)) => (v4, v6.await),
                    v6 => (v4, v6.unwrap_or_else(late)),
                }
            }
            v6 = &mut v6, if !self.options.single_request => match v6 {
                // Many hosts cannot use IPv6 addresses, so those alone are not enough.
                Ok(_) => (timeout(self.patience, v4).await.unwrap_or_else(late), v6),
                Err(_) => (v4.await, v6),
            },
        };
        match (v6, v4) {
            (Ok(v6), Ok(v4)) => Ok([v6, v4].concat()),
            (Ok(found), Err(_)) => Ok(found),
            (Err(_), v4) => v4,
        }
    }
}

/// Whether this host has a route to the first IPv4 address. Connecting a UDP socket sends nothing.
fn has_route(found: &[RData]) -> bool {
    let connect = |ip: IpAddr| std::net::UdpSocket::bind("0.0.0.0:0")?.connect((ip, 9));
    found.first().and_then(RData::ip_addr).is_some_and(|ip| connect(ip).is_ok())
}

/// Chooses which of two failures to report. NXDOMAIN says the least, because most search domains
/// give it.
fn more_telling(earlier: Option<Error>, later: Error) -> Error {
    let rank = |error: &Error| match error {
        Error::NoRecords => 4,
        Error::ServerFailure | Error::Refused => 3,
        Error::Timeout | Error::Busy | Error::Other(_) => 2,
        Error::Io(_) => 1,
        Error::NoSuchName | Error::InvalidName | Error::UnknownZone(_) => 0,
    };
    earlier.filter(|earlier| rank(earlier) >= rank(&later)).unwrap_or(later)
}
