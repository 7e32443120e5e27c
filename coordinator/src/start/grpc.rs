//! The gRPC server of a coordinator, for probers, other members and operators.

use std::sync::Arc;

use probity_coordinator_node::peer_runtime;
use probity_rpc::MESSAGE_BYTES_MAX;
use probity_rpc::access::Role;
use probity_rpc::v1::access_server::AccessServer;
use probity_rpc::v1::fleet_server::FleetServer;
use probity_rpc::v1::operator_server::OperatorServer;
use probity_rpc::v1::peer_server::PeerServer;
use probity_rpc::v1::tunnel_server::TunnelServer;
use probity_server::connections::Connections;
use probity_server::grpc;
use probity_server::listen::Conn;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tonic::service::Routes;

use super::Member;
use crate::auth::{AuthorizedServices, Authorizer};
use crate::config::CoordinatorConfig;
use crate::fleet::{Copies, FleetService, HelloBatcher, TunnelService};
use crate::grpc::{AccessService, OperatorService};
use crate::members::service::PeerService;

/// Message limit for enrolment, whose requests contain only a key and a token, and for tunnels.
const SMALL_MESSAGE_BYTES_MAX: usize = 64 * 1024;

impl Member {
    /// Serves probers, other members and operators over gRPC.
    pub(super) fn spawn_grpc_server(
        &self,
        config: &CoordinatorConfig,
        operator: OperatorService,
        gate: Authorizer,
        connections: &Arc<Connections>,
        incoming: mpsc::Receiver<Conn>,
    ) {
        let fleet = FleetService {
            node: self.node.clone(),
            member: config.name.clone(),
            flush: config.flush,
            copies: Copies::start(self.node.clone(), &self.tasks, self.stop.clone()),
            trace_ppm: config.trace_ppm,
            kubernetes: config.kubernetes.clone(),
            joins: HelloBatcher::start(self.node.clone(), &self.tasks, self.stop.clone()),
            tasks: self.tasks.clone(),
            stop: self.stop.clone(),
        };
        let peer = PeerService {
            node: self.node.clone(),
            peers: self.peers.clone(),
            own: self.own.clone(),
            cluster_name: config.cluster.clone(),
            endpoints: operator.notifier.endpoints.clone(),
            main_runtime: Handle::current(),
        };
        let tunnel = TunnelService {
            node: self.node.clone(),
            member: config.name.clone(),
            connections: connections.clone(),
        };
        let forward = operator.forward.clone();
        let access = AccessService { operator: operator.clone() };
        let fleet = FleetServer::new(fleet)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let operator = OperatorServer::new(operator)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let access = AccessServer::new(access).max_decoding_message_size(SMALL_MESSAGE_BYTES_MAX);
        let peer = PeerServer::new(peer).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let services = Routes::new(fleet)
            .add_service(
                TunnelServer::new(tunnel).max_decoding_message_size(SMALL_MESSAGE_BYTES_MAX),
            )
            .add_service(peer)
            .add_service(access)
            .add_service(operator)
            .prepare();
        let services = Arc::new(AuthorizedServices { gate, forward, services });
        let (members, others) = separate_members(incoming);
        for (incoming, runtime) in [(members, peer_runtime::handle()), (others, Handle::current())]
        {
            let (serving, stop) = (grpc::serve(incoming, services.clone()), self.stop.clone());
            let serve = async move {
                // Do not wait for clients to disconnect: the stop token ends their connections.
                if let Some(Err(e)) = stop.run_until_cancelled(serving).await {
                    tracing::error!(error = %e, "the gRPC server ended");
                }
            };
            self.tasks.spawn_on(serve, &runtime);
        }
    }
}

/// Splits incoming connections into two channels: one for other members, and one for all other
/// clients. Connections from members are served on a separate runtime.
fn separate_members(
    mut incoming: mpsc::Receiver<Conn>,
) -> (mpsc::Receiver<Conn>, mpsc::Receiver<Conn>) {
    let (to_members, members) = mpsc::channel(1);
    let (to_others, others) = mpsc::channel(1);
    let is_member = |conn: &Conn| {
        let certified = conn.link.certified.as_ref();
        certified.is_some_and(|c| c.grants.iter().any(|grant| grant.role == Role::Coordinator))
    };
    tokio::spawn(async move {
        while let Some(conn) = incoming.recv().await {
            let queue = if is_member(&conn) { &to_members } else { &to_others };
            if queue.send(conn).await.is_err() {
                return;
            }
        }
    });
    (members, others)
}
