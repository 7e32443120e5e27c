//! Looks up names for probers and for the discovery of targets. Answers are never cached.
//!
//! This host's resolver gives the addresses that the GNU C library gives with `hosts: files dns`.
//! `getaddrinfo` itself is not used: it blocks a thread, cannot be cancelled, and hides why a
//! lookup failed. A lookup ends, and closes its sockets, when its future is dropped.
//!
//! The futures are boxed, so that only this crate compiles hickory's generic client.

mod connections;
mod error;
mod exchange;
mod host;
mod hosts_file;
mod lookup;
mod named_server;
mod resolv_conf;
mod sockets;
#[cfg(test)]
mod tests;
mod watched_file;

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use futures_util::future::BoxFuture;
pub use hickory_resolver::proto::rr::{RData, RecordType};
use probity_proto::v1::ResolverServer;

pub use crate::error::Error;
pub use crate::host::{Family, Host, is_localhost, socket_address};
use crate::hosts_file::HostsFile;
use crate::lookup::{Lookup, Wanted};
use crate::named_server::NamedServer;
pub use crate::named_server::address_of;
use crate::resolv_conf::{Environment, ResolvConf};
use crate::watched_file::WatchedFile;

/// The addresses of `localhost`.
pub const LOOPBACK: [IpAddr; 2] =
    [IpAddr::V6(Ipv6Addr::LOCALHOST), IpAddr::V4(Ipv4Addr::LOCALHOST)];

static HOSTS_FILE: WatchedFile<HostsFile> = WatchedFile::new("/etc/hosts", HostsFile::parse);
static RESOLV_CONF: WatchedFile<ResolvConf> = WatchedFile::new("/etc/resolv.conf", |text| {
    ResolvConf::parse(text, &Environment::of_process())
});

/// A stub resolver.
#[derive(Debug)]
pub struct Resolver {
    /// Empty: this host's files and servers.
    servers: Vec<NamedServer>,
}

impl Resolver {
    /// The resolver that follows this host's `/etc/hosts` and `/etc/resolv.conf`.
    pub const OF_HOST: Resolver = Resolver { servers: Vec::new() };

    /// A resolver that asks only the given servers, or this host's if the list is empty. `tls`
    /// configures DNS over TLS and over HTTPS.
    pub fn of_servers(
        servers: &[ResolverServer],
        tls: Option<&rustls::ClientConfig>,
    ) -> Result<Resolver, String> {
        let servers = servers.iter().map(|server| NamedServer::new(server, tls));
        Ok(Resolver { servers: servers.collect::<Result<_, _>>()? })
    }

    /// Returns at least one address of a [`Host::Name`]. `time` is how long the caller will wait.
    pub fn addresses<'a>(
        &'a self,
        name: &'a str,
        family: Family,
        time: Duration,
    ) -> BoxFuture<'a, Result<Vec<IpAddr>, Error>> {
        Box::pin(async move {
            let hosts = if self.servers.is_empty() { Some(HOSTS_FILE.get()?) } else { None };
            let listed = |name: &str| hosts.as_ref()?.addresses(name, family);
            if let Some(found) = listed(name) {
                return Ok(found);
            }
            if is_localhost(name) {
                return Ok(LOOPBACK.into_iter().filter_map(|ip| family.select(ip)).collect());
            }
            let wanted = match family {
                Family::V4 => Wanted::One(RecordType::A),
                Family::V6 => Wanted::One(RecordType::AAAA),
                Family::Any => Wanted::Addresses,
            };
            match self.search(name, wanted, time).await {
                Ok(found) => Ok(found.iter().filter_map(RData::ip_addr).collect()),
                // In the hosts file, a final dot matters to the C library, but not to Go.
                Err(error) => match name.strip_suffix('.') {
                    Some(without_dot) => listed(without_dot).ok_or(error),
                    None => listed(&format!("{name}.")).ok_or(error),
                },
            }
        })
    }

    /// Returns at least one record of a [`Host::Name`]. If the name does not end with a dot, the
    /// search domains apply. `time` is how long the caller will wait.
    pub fn records<'a>(
        &'a self,
        name: &'a str,
        record_type: RecordType,
        time: Duration,
    ) -> BoxFuture<'a, Result<Vec<RData>, Error>> {
        self.search(name, Wanted::One(record_type), time)
    }

    fn search<'a>(
        &'a self,
        name: &'a str,
        wanted: Wanted,
        time: Duration,
    ) -> BoxFuture<'a, Result<Vec<RData>, Error>> {
        Box::pin(async move {
            if self.servers.is_empty() {
                let conf = RESOLV_CONF.get()?;
                return Lookup::of_host(&conf, wanted, time).search(name).await;
            }
            Lookup::of_servers(&self.servers, wanted).search(name).await
        })
    }
}

/// Looks up a name for a system, such as a container, whose `/etc/hosts` and `/etc/resolv.conf`
/// have these texts. `time` is how long the caller will wait.
pub fn addresses_with_files<'a>(
    hosts: &'a str,
    resolv_conf: &'a str,
    name: &'a str,
    time: Duration,
) -> BoxFuture<'a, Result<Vec<IpAddr>, Error>> {
    Box::pin(async move {
        if let Some(found) = HostsFile::parse(hosts).addresses(name, Family::Any) {
            return Ok(found);
        }
        let conf = ResolvConf::parse(resolv_conf, &Environment::default());
        let found = Lookup::of_host(&conf, Wanted::Addresses, time).search(name).await?;
        Ok(found.iter().filter_map(RData::ip_addr).collect())
    })
}

/// Sends one query to one server, without search domains. The name `.` is the root. The caller
/// limits the time.
pub fn ask_server(
    server: SocketAddr,
    name: &str,
    record_type: RecordType,
) -> BoxFuture<'_, Result<Vec<RData>, Error>> {
    use hickory_resolver::proto::{op::Query, rr::Name};
    Box::pin(async move {
        let name = if name == "." { Name::root() } else { host::query_name(name)? };
        let options = ResolvConf::parse("", &Environment::default()).options;
        exchange::ask(server, &Query::query(name, record_type), &options).await
    })
}

/// The DNS servers of this host, in their order. The list is never empty.
pub fn servers_of_host() -> std::io::Result<Vec<SocketAddr>> {
    Ok(RESOLV_CONF.get()?.servers.clone())
}

/// Entry point for tests/fuzz: reads the bytes as a host, as each system file, and as the answer to
/// a query for the IPv4 addresses of `shop.example` with the id 0x1234.
#[doc(hidden)]
pub fn fuzz(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let _ = host::query_name(&Host::parse(&text).into_text());
    let _ = (HostsFile::parse(&text), ResolvConf::parse(&text, &Environment::default()));
    if let Ok(name) = host::query_name("shop.example") {
        let question = hickory_resolver::proto::op::Query::query(name, RecordType::A);
        let _ = exchange::read_reply(bytes, 0x1234, &question);
    }
}
