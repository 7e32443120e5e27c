//! A cluster of three etcd members (Debian's etcd-server) as real processes. Writes use
//! etcd's own gRPC API.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use probity_test_support::free_ports;
use tempfile::TempDir;
use tonic::transport::{Channel, Endpoint};

use crate::cluster::Process;
use crate::network::Network;

type Error = Box<dyn std::error::Error>;

/// The fields of etcdserverpb.PutRequest that are used here (see etcd's rpc.proto).
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    pub(crate) key: Vec<u8>,
    #[prost(bytes = "vec", tag = "2")]
    pub(crate) value: Vec<u8>,
}

/// etcdserverpb.PutResponse without its fields, because none is read.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PutResponse {}

/// The used fields of etcdserverpb.StatusResponse.
#[derive(Clone, PartialEq, prost::Message)]
struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    header: Option<ResponseHeader>,
    #[prost(uint64, tag = "4")]
    leader: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct ResponseHeader {
    #[prost(uint64, tag = "2")]
    member_id: u64,
}

#[derive(Debug)]
pub(crate) struct Etcd {
    dir: TempDir,
    network: Network,
    pub(crate) members: Vec<Process>,
    clients: Vec<String>,
    peers: Vec<String>,
}

impl Etcd {
    /// Starts the cluster; `None` if etcd is not installed.
    pub(crate) async fn start(network: &Network) -> Result<Option<Etcd>, Error> {
        if Command::new("etcd")
            .arg("--version")
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .status()
            .is_err()
        {
            println!("etcd is not installed (Debian: etcd-server), so only Probity is measured");
            return Ok(None);
        }
        let dir = tempfile::tempdir()?;
        let ports = free_ports(6);
        let url = |i: usize| format!("http://{}:{}", network.address(i % 3), ports[i]);
        let mut etcd = Etcd {
            dir,
            network: network.clone(),
            members: Vec::new(),
            clients: (0..3).map(url).collect(),
            peers: (3..6).map(url).collect(),
        };
        etcd.members = (0..3).map(|i| etcd.spawn(i)).collect::<Result<_, _>>()?;
        let deadline = Instant::now() + Duration::from_secs(60);
        let mut client = etcd.channel(0)?;
        while put(&mut client, b"ready".to_vec(), b"1".to_vec()).await.is_err() {
            if Instant::now() > deadline {
                return Err("etcd did not form a cluster within 60 s".into());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(Some(etcd))
    }

    /// Starts a member on its data.
    pub(crate) fn spawn(&self, i: usize) -> Result<Process, Error> {
        let name = format!("e{i}");
        let client = &self.clients[i];
        let peer = &self.peers[i];
        let all: Vec<String> = (0..3).map(|i| format!("e{i}={}", self.peers[i])).collect();
        let mut command = Command::new("etcd");
        command
            .args(["--name", &name, "--data-dir"])
            .arg(self.dir.path().join(&name))
            .args(["--listen-client-urls", client, "--advertise-client-urls", client])
            .args(["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer])
            .args(["--initial-cluster", &all.join(","), "--log-level", "error"])
            .env("ETCD_UNSUPPORTED_ARCH", "arm64");
        if self.network.is_wide() {
            // etcd advises one round trip between heartbeats, and ten for an election.
            command.args(["--heartbeat-interval", "250", "--election-timeout", "2500"]);
        }
        let mut command = self.network.on(i, command);
        Ok(Process(
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?,
        ))
    }

    /// The index of the leader.
    pub(crate) async fn leader(&self) -> Result<usize, Error> {
        for i in 0..3 {
            let mut grpc = tonic::client::Grpc::new(self.channel(i)?);
            grpc.ready().await?;
            let codec = tonic_prost::ProstCodec::<(), StatusResponse>::default();
            let path = http::uri::PathAndQuery::from_static("/etcdserverpb.Maintenance/Status");
            let status = grpc.unary(tonic::Request::new(()), path, codec).await?.into_inner();
            if status.header.is_some_and(|header| header.member_id == status.leader) {
                return Ok(i);
            }
        }
        Err("etcd has no leader".into())
    }

    /// On loopback all members share the clients. On a wide network, a follower would add a round
    /// trip that Probity's clients avoid.
    pub(crate) async fn members_for_clients(&self) -> Result<Vec<usize>, Error> {
        Ok(if self.network.is_wide() { vec![self.leader().await?] } else { vec![0, 1, 2] })
    }

    pub(crate) fn channel(&self, member: usize) -> Result<Channel, Error> {
        Ok(Endpoint::from_shared(self.clients[member].clone())?.tcp_nodelay(true).connect_lazy())
    }
}

/// Makes one committed write.
pub(crate) async fn put(
    channel: &mut Channel,
    key: Vec<u8>,
    value: Vec<u8>,
) -> Result<(), tonic::Status> {
    let mut grpc = tonic::client::Grpc::new(channel.clone());
    grpc.ready().await.map_err(|e| tonic::Status::unavailable(e.to_string()))?;
    let codec = tonic_prost::ProstCodec::<PutRequest, PutResponse>::default();
    let path = http::uri::PathAndQuery::from_static("/etcdserverpb.KV/Put");
    grpc.unary(tonic::Request::new(PutRequest { key, value }), path, codec).await.map(drop)
}
