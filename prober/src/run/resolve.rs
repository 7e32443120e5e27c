//! Resolves host names. If a lookup fails, the run is bad, and its reason starts with `dns_`, as in
//! `dns_timeout`. An operator can then tell a DNS problem from a failure of the target itself. If
//! the lookup fails because this host lacks resources, the run counts as missed instead.
//!
//! Answers are never cached, so that a probe sees the current addresses. Connections for DNS over
//! TLS and DNS over HTTPS stay open between runs.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use probity_dns::{Error, Family, Host, Resolver};
use probity_error::Context;
use probity_proto::reason::Class;
use probity_proto::v1::{NetOptions, Reason, ResolverServer, ResolverTransport};
use probity_server::host_roots;
use quick_cache::sync::Cache;
use tokio::time::Instant;

use crate::failure::{Failure, io_reason};

/// Limits the cache of resolvers for probes that name their own DNS servers. An evicted resolver
/// is created again when a run needs it.
const RESOLVERS_MAX: usize = 512;

type Servers = (Vec<ResolverServer>, String);

/// A cache of resolvers for probes that name their own DNS servers.
#[derive(Debug)]
pub(crate) struct Resolvers(Cache<Servers, Arc<Resolver>>);

impl Resolvers {
    pub(crate) fn new() -> Resolvers {
        Resolvers(Cache::new(RESOLVERS_MAX))
    }

    /// Returns the addresses of a host, each with its zone and with the port 0. A name is looked up
    /// in the probe's `hosts` option first.
    pub(crate) async fn lookup(
        &self,
        host: &str,
        family: Family,
        options: &NetOptions,
        deadline: Instant,
    ) -> Result<Vec<SocketAddr>, Failure> {
        let failed = |error: Error| Failure::new(reason(&error), format!("{host}: {error}"));
        let (found, zone) = match Host::parse(host) {
            Host::Address(ip, zone) => (vec![ip], zone),
            Host::Name(name) => match given_address(options, &name)? {
                Some(ip) => (vec![ip], None),
                // As in curl, this name has both families, whatever the hosts file says.
                None if name == "localhost" => (probity_dns::LOOPBACK.to_vec(), None),
                None => {
                    let named = self.named(options)?;
                    let of_host = Resolver::OF_HOST;
                    let resolver = named.as_deref().unwrap_or(&of_host);
                    let time = deadline.saturating_duration_since(Instant::now());
                    (resolver.addresses(&name, family, time).await.map_err(failed)?, None)
                }
            },
        };
        let found = found.into_iter().filter_map(|ip| family.select(ip));
        let found = found.map(|ip| probity_dns::socket_address(ip, zone).map_err(failed));
        let found = found.collect::<Result<Vec<_>, _>>()?;
        if found.is_empty() {
            let family = if family == Family::V4 { "IPv4" } else { "IPv6" };
            let message = format!("{host} has no {family} address");
            return Err(Failure::new(Reason::DnsNoAddress, message));
        }
        Ok(found)
    }

    /// The resolver of a probe that names its own servers.
    fn named(&self, options: &NetOptions) -> Result<Option<Arc<Resolver>>, Failure> {
        if options.resolver_servers.is_empty() {
            return Ok(None);
        }
        let key = (options.resolver_servers.clone(), options.resolver_ca_pem.clone());
        let resolver = self.0.get_or_insert_with(&key, || create(&key));
        resolver.map(Some).map_err(|e| Failure::new(Reason::DnsError, e.to_string()))
    }
}

/// The address that the probe's `hosts` option gives to a name. The option may spell an
/// international name in Unicode.
fn given_address(options: &NetOptions, name: &str) -> Result<Option<IpAddr>, Failure> {
    let given = options.hosts.get(name).or_else(|| {
        let mut international = options.hosts.iter().filter(|(key, _)| !key.is_ascii());
        international.find(|(key, _)| Host::parse(key).into_text() == name).map(|(_, ip)| ip)
    });
    let parse = |given: &String| {
        let message = || format!("invalid IP address {given:?} for the host {name}");
        given.parse().map_err(|_| Failure::new(Reason::DnsError, message()))
    };
    given.map(parse).transpose()
}

/// Creates a resolver that asks only the servers that the probe names.
fn create((servers, ca_pem): &Servers) -> Result<Arc<Resolver>, probity_error::Error> {
    let secure = |s: &ResolverServer| {
        matches!(s.transport(), ResolverTransport::Tls | ResolverTransport::Https)
    };
    if !servers.iter().any(secure) {
        return Ok(Arc::new(Resolver::of_servers(servers, None)?));
    }
    let mut roots = rustls::RootCertStore::empty();
    crate::tls::add_pem(&mut roots, ca_pem).context("resolver.ca")?;
    let tls =
        rustls::ClientConfig::builder_with_provider(Arc::new(probity_rpc::crypto::provider()))
            .with_safe_default_protocol_versions()
            .map_err(probity_error::Error::from_source)?
            .dangerous()
            .with_custom_certificate_verifier(host_roots::verifier(roots))
            .with_no_client_auth();
    Ok(Arc::new(Resolver::of_servers(servers, Some(&tls))?))
}

/// The reason of a run whose lookup has this error.
pub(crate) fn reason(error: &Error) -> Reason {
    match error {
        Error::Timeout => Reason::DnsTimeout,
        Error::NoSuchName => Reason::DnsNxdomain,
        Error::NoRecords => Reason::DnsNoAddress,
        Error::ServerFailure => Reason::DnsServfail,
        Error::Refused => Reason::DnsRefused,
        // This host has no free descriptor, port or buffer. The DNS server did not fail.
        Error::Io(e) => match io_reason(e, Reason::DnsError) {
            reason if reason.class() == Class::Missed => reason,
            _ => Reason::DnsError,
        },
        Error::UnknownZone(_) => Reason::ProberError,
        Error::Busy => Reason::Overloaded,
        Error::InvalidName | Error::Other(_) => Reason::DnsError,
    }
}
