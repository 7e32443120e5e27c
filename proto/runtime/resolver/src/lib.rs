//! Looks up DNS records for probers and for the discovery of targets. Answers are never cached.
//!
//! hickory's resolver is generic, so each crate that calls it compiles its own copy, which takes
//! about ten seconds. This crate has the only copy, behind functions that are not generic.

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ProtocolConfig, ResolveHosts, ResolverConfig,
};
pub use hickory_resolver::lookup::Lookup;
pub use hickory_resolver::net::NetError;
use hickory_resolver::net::runtime::TokioRuntimeProvider;
pub use hickory_resolver::proto::rr::{RData, RecordType};
use hickory_resolver::{ResolverBuilder, TokioResolver};
use probity_proto::v1::{ResolverServer, ResolverTransport};

/// How a [`Resolver`] asks its servers.
#[derive(Debug, Default)]
pub struct Options {
    /// How many times a failed query is retried. `None` keeps the host's or hickory's default.
    pub retries: Option<usize>,
    /// Whether to ask the servers even for names that are in the hosts file.
    pub ignores_hosts_file: bool,
    /// The configuration for DNS over TLS and over HTTPS.
    pub tls: Option<rustls::ClientConfig>,
}

/// A stub resolver. For DNS over TLS or HTTPS, it keeps its connections open between queries.
#[derive(Debug)]
pub struct Resolver(TokioResolver);

/// A query in progress.
pub type Query<'a> = Pin<Box<dyn Future<Output = Result<Lookup, NetError>> + Send + 'a>>;

impl Resolver {
    /// Creates a resolver that asks the DNS servers from this host's configuration.
    pub fn of_host(options: Options) -> Result<Resolver, String> {
        Resolver::build(TokioResolver::builder_tokio().map_err(|e| e.to_string())?, options)
    }

    /// A resolver that asks only the given servers.
    pub fn of_servers(servers: &[ResolverServer], options: Options) -> Result<Resolver, String> {
        let servers = servers.iter().map(name_server).collect::<Result<_, _>>()?;
        let config = ResolverConfig::from_name_servers(servers);
        let builder = TokioResolver::builder_with_config(config, TokioRuntimeProvider::default());
        Resolver::build(builder, options)
    }

    fn build(
        mut builder: ResolverBuilder<TokioRuntimeProvider>,
        options: Options,
    ) -> Result<Resolver, String> {
        let settings = builder.options_mut();
        settings.cache_size = 0;
        settings.attempts = options.retries.unwrap_or(settings.attempts);
        if options.ignores_hosts_file {
            settings.use_hosts_file = ResolveHosts::Never;
        }
        if let Some(tls) = options.tls {
            builder = builder.with_tls_config(tls);
        }
        builder.build().map(Resolver).map_err(|e| e.to_string())
    }

    /// Queries the records of a name. If the name does not end with a dot, the search domains
    /// apply.
    pub fn query<'a>(&'a self, name: &'a str, record_type: RecordType) -> Query<'a> {
        Box::pin(self.0.lookup(name, record_type))
    }
}

/// The address of a DNS server.
pub fn address_of(server: &ResolverServer) -> Result<SocketAddr, String> {
    let text = &server.address;
    text.parse().map_err(|_| format!("invalid resolver address {text:?}: expected IP:port"))
}

fn name_server(server: &ResolverServer) -> Result<NameServerConfig, String> {
    let address = address_of(server)?;
    let server_name: Arc<str> = match server.server_name.as_str() {
        "" => address.ip().to_string().into(),
        name => name.into(),
    };
    let protocols = match server.transport() {
        ResolverTransport::Udp => vec![ProtocolConfig::Udp, ProtocolConfig::Tcp],
        ResolverTransport::Tcp => vec![ProtocolConfig::Tcp],
        ResolverTransport::Tls => vec![ProtocolConfig::Tls { server_name }],
        ResolverTransport::Https => {
            vec![ProtocolConfig::Https { server_name, path: server.path.as_str().into() }]
        }
    };
    let connection = |protocol| {
        let mut config = ConnectionConfig::new(protocol);
        config.port = address.port();
        config
    };
    Ok(NameServerConfig::new(address.ip(), true, protocols.into_iter().map(connection).collect()))
}
