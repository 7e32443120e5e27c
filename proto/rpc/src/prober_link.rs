//! The connections that carry a prober's session: directly to the leader, or in a tunnel through
//! another member.
//!
//! The usual mutual TLS runs inside a tunnel, so the member on the way can neither read nor forge
//! a report. The prober decides when it uses which connection.

use std::io;
use std::time::Duration;

use futures_util::StreamExt;
use hyper_util::rt::TokioIo;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::io::InspectReader;
use tonic::Code;
use tonic::transport::{Channel, Uri};

use crate::client::{AddressError, channel, quick_endpoint, route_of, trust_of};
use crate::connect::{self, Connection, Failure, Proof, Route, TUNNEL_TIMEOUT, Trust};
use crate::last_addresses;
use crate::tls::TlsFiles;
use crate::tunnel::open::{Io, open};
use crate::tunnel::{WebAddress, call};
use crate::v1::TunnelBytes;
use crate::v1::tunnel_client::TunnelClient;

/// How long one member is asked for a tunnel before the next one is asked too.
const HEAD_START: Duration = Duration::from_millis(250);
/// The size of a test. It fills two packets of Ethernet, and a thin uplink can still carry it.
const TEST_BYTES: usize = 3_000;

/// Shows when bytes arrive on a connection. Replies to keep-alives count, so a coordinator that is
/// only busy causes no pause.
#[derive(Debug, Clone, Default)]
pub struct Traffic(watch::Sender<bool>);

impl Traffic {
    /// Whether anything has arrived after the TLS handshake.
    pub fn has_begun(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits until nothing has arrived for `length`.
    pub async fn wait_for_pause(&self, length: Duration) {
        let mut reads = self.0.subscribe();
        while timeout(length, reads.changed()).await.is_ok() {}
    }

    fn observe(&self, connection: Connection) -> Connection {
        let reads = self.0.clone();
        let note = move |_: &[u8]| {
            reads.send_replace(true);
        };
        TokioIo::new(Box::new(InspectReader::new(connection.into_inner(), note)))
    }
}

/// Like [`channel`], and reports to `traffic`.
pub fn observed_channel(
    address: &str,
    tls: Option<&TlsFiles>,
    traffic: Traffic,
) -> Result<Channel, AddressError> {
    if let Some(files) = tls {
        files.client()?;
    }
    let trust = trust_of(tls);
    let route = route_of(address, &trust)?;
    let endpoint = quick_endpoint(&route)?;
    let dial = move |_: Uri| dial_observed(route.clone(), trust.clone(), traffic.clone());
    Ok(endpoint.connect_with_connector_lazy(tower::service_fn(dial)))
}

async fn dial_observed(
    route: Route,
    trust: Trust,
    traffic: Traffic,
) -> Result<Connection, Failure> {
    let connection = connect::dial(route, trust).await?;
    Ok(traffic.observe(connection))
}

/// Whether `channel` leads to the leader, and large packets pass in both directions.
pub async fn test_link(channel: Channel) -> bool {
    let request = TunnelBytes { data: vec![0; TEST_BYTES], leader: String::new() };
    let mut client = TunnelClient::new(channel);
    match timeout(TUNNEL_TIMEOUT, client.test_link(request)).await {
        Ok(Ok(_)) => true,
        // A coordinator of 0.7.0 lacks the call, so only its handshake can be tested.
        Ok(Err(status)) => status.code() == Code::Unimplemented,
        Err(_) => false,
    }
}

/// An open connection to the leader, through another member.
#[derive(Debug)]
pub struct Tunnel {
    /// The address of that member.
    pub member: String,
    /// It does not reconnect.
    pub channel: Channel,
    /// The traffic of the channel.
    pub traffic: Traffic,
}

/// A tunnel before its TLS handshake.
struct Carrier {
    member: String,
    stream: Box<dyn Io>,
}

/// Opens a tunnel through the first of `members` that follows `leader`, which is a name or a gRPC
/// address.
pub async fn open_tunnel(
    members: Vec<String>,
    leader: String,
    files: TlsFiles,
) -> io::Result<Tunnel> {
    timeout(TUNNEL_TIMEOUT, Box::pin(open_at_any(members, leader, files))).await?
}

async fn open_at_any(members: Vec<String>, leader: String, files: TlsFiles) -> io::Result<Tunnel> {
    let trust = Trust::Files(files.clone());
    let attempt = move |member: String| open_at(member, leader.clone(), files.clone());
    let first = last_addresses::race(members, HEAD_START, attempt).await;
    let Carrier { member, stream } =
        first.map_err(|mut errors| errors.pop().unwrap_or_else(last_addresses::no_address))?;
    let route = route_of(&member, &trust).map_err(io::Error::other)?;
    let secured = connect::secure(route.server(), Proof::Role, stream, &trust).await;
    let traffic = Traffic::default();
    let channel = channel_over(traffic.observe(secured.map_err(io::Error::other)?), &route)?;
    Ok(Tunnel { member, channel, traffic })
}

async fn open_at(member: String, leader: String, files: TlsFiles) -> io::Result<Carrier> {
    // The tunnel of a web port leads to the leader already.
    if let Some(web) = WebAddress::parse(&member).filter(|web| web.as_direct().is_none()) {
        let stream = open(&web).await.map_err(io::Error::other)?;
        return Ok(Carrier { member, stream });
    }
    let mut client = TunnelClient::new(channel(&member, Some(&files)).map_err(io::Error::other)?);
    let (writer, outgoing) = call::pipe();
    let first = futures_util::stream::iter([TunnelBytes { data: Vec::new(), leader }]);
    let incoming = client.open(first.chain(outgoing)).await.map_err(io::Error::other)?;
    Ok(Carrier { member, stream: Box::new(call::join(incoming.into_inner(), writer)) })
}

fn channel_over(connection: Connection, route: &Route) -> io::Result<Channel> {
    let mut unused = Some(connection);
    let dial = move |_: Uri| {
        std::future::ready(unused.take().ok_or_else(|| io::Error::other("the tunnel has ended")))
    };
    let endpoint = quick_endpoint(route).map_err(io::Error::other)?;
    Ok(endpoint.connect_with_connector_lazy(tower::service_fn(dial)))
}
