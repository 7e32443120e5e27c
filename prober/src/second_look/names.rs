//! Makes the DNS queries of a look.
//!
//! Each configured server is asked for the name, and for the root, which tells a broken server from
//! a broken zone. The first one is also asked for the zone's own servers, and they for the name.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures_util::future::join_all;
use probity_dns::{Error, RData, RecordType, ask_server};
use probity_proto::v1::{LookStep, Reason};
use tokio::time::{Instant, timeout};

use super::evidence::Try;
use super::plan::Question;
use super::tries::Tries;
use crate::run::resolve::reason;

/// How long a configured server may take. That is the default of `resolv.conf`.
const RESOLVER_TIME: Duration = Duration::from_secs(5);
/// The time for each of the three steps to the zone's servers.
const ZONE_STEP_TIME: Duration = Duration::from_millis(2_500);
const ZONE_SERVERS_MAX: usize = 4;
const ANCESTORS_MAX: usize = 5;
const ALIASES_MAX: usize = 8;
const PORT: u16 = 53;

type Answer = Result<Vec<RData>, Error>;

async fn ask(server: SocketAddr, name: &str, record_type: RecordType, time: Duration) -> Answer {
    timeout(time, ask_server(server, name, record_type)).await.unwrap_or(Err(Error::Timeout))
}

impl Tries<'_> {
    pub(super) async fn ask_servers(&self, question: &Question) -> Vec<Try> {
        let steps = [LookStep::Resolver, LookStep::OtherName];
        let configured = question.servers.iter().flat_map(|server| steps.map(|s| (s, *server)));
        let configured = configured.map(|(step, server)| self.query(step, server, question));
        let of_zone = async {
            let mut servers = zone_servers(question).await;
            servers.retain(|server| self.context.policy.allows(*server));
            let servers = servers.into_iter().map(|server| SocketAddr::new(server, PORT));
            join_all(servers.map(|server| self.query(LookStep::ZoneServer, server, question))).await
        };
        let (configured, of_zone) = tokio::join!(join_all(configured), of_zone);
        [configured, of_zone].concat()
    }

    async fn query(&self, step: LookStep, server: SocketAddr, question: &Question) -> Try {
        let start = Instant::now();
        let time = if step == LookStep::ZoneServer { ZONE_STEP_TIME } else { RESOLVER_TIME };
        let answer = match step {
            LookStep::OtherName => ask(server, ".", RecordType::NS, time).await,
            _ => ask(server, &question.name, question.record_type, time).await,
        };
        let (reason, message) = match answer {
            Ok(_) => (Reason::Good, String::new()),
            Err(error @ (Error::Timeout | Error::Io(_))) => (reason(&error), error.to_string()),
            Err(_) if step == LookStep::OtherName => (Reason::Good, String::new()),
            // The server has referred the query to another zone, which proves nothing.
            Err(error @ Error::Other(_)) => (Reason::Unsupported, error.to_string()),
            Err(error) => (reason(&error), error.to_string()),
        };
        Try {
            step,
            address: Some(server.ip()),
            reason,
            http_status: 0,
            message,
            offset: start - self.began,
            duration: start.elapsed(),
            span: self.span.child(),
        }
    }
}

/// The name at which the aliases of a name end. `None` if it is not an alias, or that is not known.
pub(super) async fn alias_of(question: &Question) -> Option<String> {
    let resolver = *question.servers.first()?;
    let deadline = Instant::now() + RESOLVER_TIME;
    let mut end: Option<String> = None;
    for _ in 0..ALIASES_MAX {
        let name = end.as_ref().unwrap_or(&question.name);
        let time = deadline.duration_since(Instant::now());
        match ask(resolver, name, RecordType::CNAME, time).await.as_deref() {
            Ok([RData::CNAME(next), ..]) => {
                end = Some(next.0.to_ascii().trim_end_matches('.').to_owned())
            }
            Err(Error::NoRecords | Error::NoSuchName) => return end,
            Ok(_) | Err(_) => return None,
        }
    }
    None
}

/// The addresses of the servers of a name's zone, as the first configured server knows them.
async fn zone_servers(question: &Question) -> Vec<IpAddr> {
    let Some(resolver) = question.servers.first().copied() else { return Vec::new() };
    let lookups =
        ancestors(&question.name).map(|z| ask(resolver, z, RecordType::NS, ZONE_STEP_TIME));
    let answers = join_all(lookups).await;
    // After any other error, a zone further up would be the wrong one.
    let is_no_zone = |answer: &Answer| matches!(answer, Err(Error::NoRecords | Error::NoSuchName));
    let Some(Ok(records)) = answers.into_iter().find(|answer| !is_no_zone(answer)) else {
        return Vec::new();
    };
    let name = |record: &RData| match record {
        RData::NS(server) => Some(server.0.to_ascii()),
        _ => None,
    };
    let names: Vec<String> = records.iter().filter_map(name).take(ZONE_SERVERS_MAX).collect();
    let lookups = names.iter().map(|name| ask(resolver, name, RecordType::A, ZONE_STEP_TIME));
    let answers = join_all(lookups).await.into_iter();
    answers.filter_map(|answer| answer.ok()?.first()?.ip_addr()).collect()
}

/// The zones that a name can lie in, the deepest first. A long name is left out itself: if it is an
/// alias, a resolver gives the servers of the other name.
fn ancestors(name: &str) -> impl Iterator<Item = &str> {
    let name = name.trim_end_matches('.');
    let all = std::iter::successors(Some(name), |name| Some(name.split_once('.')?.1));
    let is_long = name.matches('.').count() > 1;
    all.skip(is_long.into()).take(ANCESTORS_MAX)
}
