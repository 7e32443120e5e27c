//! Resolves host names. If a lookup fails, the run is bad, and its reason starts with `dns_`, as in
//! `dns_timeout`. An operator can then tell a DNS problem from a failure of the target itself. If
//! the lookup fails because this host lacks resources, the run counts as missed instead.
//!
//! Answers are never cached, so that a probe sees the current addresses. Connections for DNS over
//! TLS and DNS over HTTPS stay open between runs.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use probity_dns::{Options, RData, RecordType, Resolver};
use probity_proto::reason::Class;
use probity_proto::v1::{NetOptions, Reason, ResolverServer, ResolverTransport};

use crate::cache::Cache;

/// Limits the cache of resolvers for probes that name their own DNS servers. The cache has two
/// generations, each with up to this many resolvers. An evicted resolver is created again when a
/// run needs it.
const RESOLVERS_MAX: usize = 256;
/// How many times a failed query is retried within a run.
const RETRIES: usize = 1;
/// How long a DNS lookup waits for its second answer, once the first has arrived (RFC 8305, section
/// 3). A lookup expects two answers when it asks for both IPv4 and IPv6 addresses.
const RESOLUTION_DELAY: Duration = Duration::from_millis(50);

/// The wanted address family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wanted {
    V4,
    V6,
    Any,
}

type Servers = (Vec<ResolverServer>, String);

/// The DNS resolvers: one for this host, and a cache of resolvers for probes that name their own
/// DNS servers.
#[derive(Debug)]
pub(crate) struct Resolvers {
    system: Result<Resolver, String>,
    named: Cache<Servers, Arc<Resolver>>,
}

impl Resolvers {
    /// Creates the resolver from the configuration of the host.
    pub(crate) fn system() -> Resolvers {
        let system = Resolver::of_host(Options { retries: Some(RETRIES), ..Options::default() });
        Resolvers { system, named: Cache::new(RESOLVERS_MAX) }
    }

    /// Returns the addresses of a host. An IP address is returned as it is. A name is looked up in
    /// the probe's `hosts` option first, then in DNS.
    pub(crate) async fn lookup(
        &self,
        host: &str,
        wanted: Wanted,
        options: &NetOptions,
        roots: &rustls::RootCertStore,
    ) -> Result<Vec<IpAddr>, (Reason, String)> {
        let literal = host.trim_start_matches('[').trim_end_matches(']');
        if let Ok(ip) = literal.parse() {
            return keep_family(vec![ip], host, wanted);
        }
        if let Some(given) = options.hosts.get(&literal.to_ascii_lowercase()) {
            let ip = given.parse().map_err(|_| {
                (Reason::DnsError, format!("invalid IP address {given:?} for the host {host}"))
            })?;
            return keep_family(vec![ip], host, wanted);
        }
        if literal.eq_ignore_ascii_case("localhost") {
            return keep_family(
                vec![Ipv6Addr::LOCALHOST.into(), Ipv4Addr::LOCALHOST.into()],
                host,
                wanted,
            );
        }
        if options.resolver_servers.is_empty() {
            let resolver = self.system.as_ref().map_err(|e| {
                (Reason::DnsError, format!("this host has no usable resolver configuration: {e}"))
            })?;
            return query(resolver, host, wanted).await;
        }
        let key = (options.resolver_servers.clone(), options.resolver_ca_pem.clone());
        let resolver = self
            .named
            .get_or_insert_with(&key, || named(&key, roots))
            .map_err(|e| (Reason::DnsError, e))?;
        query(&resolver, host, wanted).await
    }
}

/// Creates a resolver that asks only the servers that the probe names.
fn named(
    (servers, ca_pem): &Servers,
    roots: &rustls::RootCertStore,
) -> Result<Arc<Resolver>, String> {
    // The probe wants the answers of its servers, even for names in the hosts file.
    let mut options = Options { retries: Some(RETRIES), ignores_hosts_file: true, tls: None };
    let secure = |s: &ResolverServer| {
        matches!(s.transport(), ResolverTransport::Tls | ResolverTransport::Https)
    };
    if servers.iter().any(secure) {
        let mut roots = roots.clone();
        crate::tls::add_pem(&mut roots, ca_pem).map_err(|e| format!("resolver.ca: {e}"))?;
        let tls = rustls::ClientConfig::builder_with_provider(Arc::new(
            rustls::crypto::ring::default_provider(),
        ))
        .with_safe_default_protocol_versions()
        .map_err(|e| e.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
        options.tls = Some(tls);
    }
    Resolver::of_servers(servers, options).map(Arc::new)
}

/// Queries IPv4 and IPv6 addresses at the same time. After the first successful answer, it waits at
/// most [`RESOLUTION_DELAY`] for the other.
async fn query(
    resolver: &Resolver,
    host: &str,
    wanted: Wanted,
) -> Result<Vec<IpAddr>, (Reason, String)> {
    let failed = |e: NetError| (reason(&e), format!("{host}: {e}"));
    match wanted {
        Wanted::V4 => return lookup_type(resolver, host, RecordType::A).await.map_err(failed),
        Wanted::V6 => return lookup_type(resolver, host, RecordType::AAAA).await.map_err(failed),
        Wanted::Any => {}
    }
    let v4 = lookup_type(resolver, host, RecordType::A);
    let v6 = lookup_type(resolver, host, RecordType::AAAA);
    tokio::pin!(v4);
    tokio::pin!(v6);
    let (v6, v4) = tokio::select! {
        found = &mut v6 => match found {
            Ok(found) => {
                let other = tokio::time::timeout(RESOLUTION_DELAY, v4).await;
                (Ok(found), other.unwrap_or(Ok(Vec::new())))
            }
            Err(e) => (Err(e), v4.await),
        },
        found = &mut v4 => match found {
            Ok(found) => {
                let other = tokio::time::timeout(RESOLUTION_DELAY, v6).await;
                (other.unwrap_or(Ok(Vec::new())), Ok(found))
            }
            Err(e) => (v6.await, Err(e)),
        },
    };
    match (v6, v4) {
        (Ok(mut v6), Ok(v4)) => {
            v6.extend(v4);
            if v6.is_empty() {
                Err((Reason::DnsNoAddress, format!("{host} has no address")))
            } else {
                Ok(v6)
            }
        }
        (Ok(found), Err(_)) | (Err(_), Ok(found)) if !found.is_empty() => Ok(found),
        (_, Err(e)) | (Err(e), _) => Err(failed(e)),
    }
}

async fn lookup_type(
    resolver: &Resolver,
    host: &str,
    record_type: RecordType,
) -> Result<Vec<IpAddr>, NetError> {
    let found = resolver.query(host, record_type).await?;
    let ip = |data: &RData| match data {
        RData::A(a) => Some(IpAddr::V4(a.0)),
        RData::AAAA(aaaa) => Some(IpAddr::V6(aaaa.0)),
        _ => None,
    };
    Ok(found.answers().iter().filter_map(|r| ip(&r.data)).collect())
}

fn keep_family(
    addresses: Vec<IpAddr>,
    host: &str,
    wanted: Wanted,
) -> Result<Vec<IpAddr>, (Reason, String)> {
    let fits = |ip: &IpAddr| match wanted {
        Wanted::V4 => ip.is_ipv4(),
        Wanted::V6 => ip.is_ipv6(),
        Wanted::Any => true,
    };
    let found: Vec<IpAddr> = addresses.into_iter().filter(fits).collect();
    let family = if wanted == Wanted::V4 { "IPv4" } else { "IPv6" };
    if found.is_empty() {
        Err((Reason::DnsNoAddress, format!("{host} has no {family} address")))
    } else {
        Ok(found)
    }
}

fn reason(error: &NetError) -> Reason {
    match error {
        NetError::Timeout => Reason::DnsTimeout,
        e if e.is_nx_domain() => Reason::DnsNxdomain,
        e if e.is_no_records_found() => match e {
            NetError::Dns(DnsError::NoRecordsFound(none)) => {
                code_reason(none.response_code).unwrap_or(Reason::DnsNoAddress)
            }
            _ => Reason::DnsNoAddress,
        },
        NetError::Dns(DnsError::ResponseCode(found)) => {
            code_reason(*found).unwrap_or(Reason::DnsError)
        }
        // This host has no free descriptor, port or buffer. The DNS server did not fail.
        NetError::Io(e) => match crate::run::failure::io_reason(e, Reason::DnsError) {
            reason if reason.class() == Class::Missed => reason,
            _ => Reason::DnsError,
        },
        NetError::Busy => Reason::Overloaded,
        _ => Reason::DnsError,
    }
}

fn code_reason(code: ResponseCode) -> Option<Reason> {
    match code {
        ResponseCode::ServFail => Some(Reason::DnsServfail),
        ResponseCode::Refused => Some(Reason::DnsRefused),
        ResponseCode::NXDomain => Some(Reason::DnsNxdomain),
        ResponseCode::NoError => None,
        _ => Some(Reason::DnsError),
    }
}
