//! Passes on the connection of a prober that reaches this member, but not the leader.
//!
//! The tunnel leads only to the leader that this member follows. The leader authenticates the
//! prober again, in a TLS handshake inside the tunnel.

use std::pin::Pin;
use std::sync::Arc;

use probity_coordinator_node::Node;
use probity_rpc::v1::TunnelBytes;
use probity_rpc::v1::tunnel_server::Tunnel;
use probity_server::connections::Connections;
use probity_server::listen::Link;
use tokio_stream::{Stream, StreamExt};
use tonic::{Request, Response, Status, Streaming};

/// The gRPC service for tunnels.
#[derive(Debug)]
pub(crate) struct TunnelService {
    pub(crate) node: Node,
    pub(crate) member: String,
    pub(crate) connections: Arc<Connections>,
}

impl TunnelService {
    /// The gRPC address of the leader, if that is another member with the name or address `wanted`.
    async fn find_leader(&self, wanted: String) -> Result<String, Status> {
        let leader = self.node.query(|state, live| {
            let leader = state.members.get(&probity_core::number_key(live.status.leader?))?;
            Some((leader.name.clone(), leader.address.clone()))
        });
        match leader.await? {
            Some((name, address))
                if name != self.member && [&name, &address].contains(&&wanted) =>
            {
                Ok(address)
            }
            Some(_) | None => {
                Err(Status::failed_precondition("this member does not follow that leader"))
            }
        }
    }
}

#[tonic::async_trait]
impl Tunnel for TunnelService {
    type OpenStream = Pin<Box<dyn Stream<Item = Result<TunnelBytes, Status>> + Send>>;

    async fn open(
        &self,
        request: Request<Streaming<TunnelBytes>>,
    ) -> Result<Response<Self::OpenStream>, Status> {
        // Without TLS, the leader would take the client for the user of this process.
        let link = request.extensions().get::<Link>().filter(|link| link.certified.is_some());
        let Some(client) = link.map(|link| link.tunnelled_from.unwrap_or(link.address.ip())) else {
            return Err(Status::permission_denied("a tunnel needs a client certificate"));
        };
        let mut incoming = request.into_inner();
        let first = incoming.message().await?.unwrap_or_default();
        let port = self.find_leader(first.leader).await?;
        let outgoing =
            probity_server::tunnel::accept_call(incoming, client, &self.connections, port)
                .ok_or_else(|| Status::resource_exhausted("too many tunnels are open"))?;
        Ok(Response::new(Box::pin(outgoing.map(Ok::<TunnelBytes, Status>))))
    }

    async fn test_link(
        &self,
        request: Request<TunnelBytes>,
    ) -> Result<Response<TunnelBytes>, Status> {
        if !self.node.leadership.borrow().leading {
            return Err(Status::failed_precondition("this member is not the leader"));
        }
        Ok(Response::new(request.into_inner()))
    }
}
