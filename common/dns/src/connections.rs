//! Opens the connections of hickory's client, and remembers why the last one failed.
//!
//! The client replaces every I/O error with "no connections available". That would hide a refused
//! connection, a bad certificate, and a lack of descriptors on this host.

use std::io;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError};

use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, TryStreamExt};
use hickory_resolver::config::ConnectionConfig;
use hickory_resolver::net::NetError;
use hickory_resolver::net::xfer::{DnsExchange, DnsHandle};
use hickory_resolver::proto::op::{DnsRequest, DnsResponse};
use hickory_resolver::{ConnectionProvider, PoolContext};

use crate::sockets::TaggedSockets;

/// The last I/O error with one server. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastError(Arc<Mutex<Option<Arc<io::Error>>>>);

impl LastError {
    fn note(&self, error: &NetError) {
        if let NetError::Io(error) = error {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(error.clone());
        }
    }

    /// Restores the error that the client has replaced. Other errors stay as they are.
    pub(crate) fn restore(&self, error: NetError) -> NetError {
        if !matches!(error, NetError::NoConnections) {
            return error;
        }
        self.0.lock().unwrap_or_else(PoisonError::into_inner).clone().map_or(error, NetError::Io)
    }
}

/// A provider of connections, or one connection, whose errors are noted.
#[derive(Clone, Default)]
pub(crate) struct Watched<T> {
    inner: T,
    pub(crate) last_error: LastError,
}

impl ConnectionProvider for Watched<TaggedSockets> {
    type Conn = Watched<DnsExchange<TaggedSockets>>;
    type FutureConn = BoxFuture<'static, Result<Self::Conn, NetError>>;
    type RuntimeProvider = TaggedSockets;

    fn new_connection(
        &self,
        ip: IpAddr,
        config: &ConnectionConfig,
        context: &PoolContext,
    ) -> Result<Self::FutureConn, NetError> {
        let opening = self.inner.new_connection(ip, config, context)?;
        let last_error = self.last_error.clone();
        Ok(Box::pin(async move {
            let inner = opening.await.inspect_err(|error| last_error.note(error))?;
            Ok(Watched { inner, last_error })
        }))
    }

    fn runtime_provider(&self) -> &TaggedSockets {
        &self.inner
    }
}

impl DnsHandle for Watched<DnsExchange<TaggedSockets>> {
    type Response = BoxStream<'static, Result<DnsResponse, NetError>>;
    type Runtime = TaggedSockets;

    fn send(&self, request: DnsRequest) -> Self::Response {
        let last_error = self.last_error.clone();
        Box::pin(self.inner.send(request).inspect_err(move |error| last_error.note(error)))
    }
}
