//! Asks a DNS server that a probe or a discovery names, with hickory's client. For DNS over TCP,
//! TLS or HTTPS, the client keeps its connection open between queries.

use std::net::SocketAddr;
use std::sync::Arc;

use hickory_resolver::Resolver;
use hickory_resolver::config::{
    ConnectionConfig, NameServerConfig, ProtocolConfig, ResolveHosts, ResolverConfig,
};
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::Query;
use probity_proto::v1::{ResolverServer, ResolverTransport};

use crate::connections::{LastError, Watched};
use crate::error::Error;
use crate::exchange::Answer;
use crate::sockets::TaggedSockets;

/// The client of one server.
#[derive(Debug)]
pub(crate) struct NamedServer {
    client: Resolver<Watched<TaggedSockets>>,
    last_error: LastError,
}

impl NamedServer {
    pub(crate) fn new(
        server: &ResolverServer,
        tls: Option<&rustls::ClientConfig>,
    ) -> Result<NamedServer, String> {
        let config = ResolverConfig::from_name_servers(vec![name_server(server)?]);
        let connections = Watched::<TaggedSockets>::default();
        let last_error = connections.last_error.clone();
        let mut builder = Resolver::builder_with_config(config, connections);
        let settings = builder.options_mut();
        settings.cache_size = 0;
        // The caller retries, after it has tried the other servers.
        settings.attempts = 0;
        settings.use_hosts_file = ResolveHosts::Never;
        if let Some(tls) = tls {
            builder = builder.with_tls_config(tls.clone());
        }
        Ok(NamedServer { client: builder.build().map_err(|e| e.to_string())?, last_error })
    }

    pub(crate) async fn ask(&self, question: &Query) -> Answer {
        let wanted = question.query_type();
        let lookup = self.client.lookup(question.name().clone(), wanted).await;
        let lookup = lookup.map_err(|error| convert(self.last_error.restore(error)))?;
        let records = lookup.answers().iter().filter(|record| record.record_type() == wanted);
        let found: Vec<_> = records.map(|record| record.data.clone()).collect();
        if found.is_empty() { Err(Error::NoRecords) } else { Ok(found) }
    }
}

fn convert(error: NetError) -> Error {
    match error {
        NetError::Timeout => Error::Timeout,
        NetError::Busy => Error::Busy,
        NetError::Dns(DnsError::NoRecordsFound(none)) => Error::of_code(none.response_code),
        NetError::Dns(DnsError::ResponseCode(code)) => Error::of_code(code),
        NetError::Io(e) => Error::Io(match e.raw_os_error() {
            Some(number) => std::io::Error::from_raw_os_error(number),
            None => std::io::Error::new(e.kind(), e),
        }),
        other => Error::Other(other.to_string()),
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
