//! A member's end of a tunnel: it passes the bytes of a WebSocket or a gRPC call to a gRPC port.
//!
//! That port authenticates the client, and applies its limits and time-outs. When it closes its
//! connection, the tunnel ends. The caller chooses the port.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use hyper::upgrade::OnUpgrade;
use hyper_util::rt::TokioIo;
use probity_rpc::tunnel::{ByteStream, call};
use probity_rpc::v1::TunnelBytes;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, copy, split};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tonic::Streaming;

use crate::connections::{Connections, Owner, Place};
use crate::listen::Link;
use crate::tunnel_preface;
use crate::web::error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A gRPC port pings its clients, so after this long its host is gone.
const SILENCE_MAX: Duration = Duration::from_secs(60);
/// How long the last bytes of the gRPC port may take, such as its reason to reject a certificate.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers a request for a WebSocket, and connects it to the first of `ports` that is reachable.
pub async fn accept(
    request: Request,
    link: Link,
    connections: &Arc<Connections>,
    ports: &[String],
) -> Response {
    if request.headers().contains_key(header::ORIGIN) {
        let why = "web pages may not open a tunnel".to_owned();
        return error(StatusCode::FORBIDDEN, "forbidden", why);
    }
    let Ok(response) = create_response_with_body(&request, Body::empty) else {
        let why = "expected a WebSocket: a proxy must use HTTP/1.1, and pass on the headers \
                   Upgrade and Connection";
        return error(StatusCode::UPGRADE_REQUIRED, "bad_request", why.to_owned());
    };
    let unavailable =
        |why: &str| error(StatusCode::SERVICE_UNAVAILABLE, "unavailable", why.to_owned());
    let Some(place) = reserve(connections, link.address.ip()) else {
        return unavailable("too many tunnels are open");
    };
    let client = claimed_client(request.headers()).unwrap_or(link.address.ip());
    let Some(port) = connect(ports).await else {
        return unavailable("this member cannot reach the gRPC port");
    };
    link.on_admitted(|| Owner::Tunnel);
    let upgrade = hyper::upgrade::on(request);
    tokio::spawn(async move {
        if let Err(error) = relay_socket(upgrade, port, client).await {
            tracing::debug!(%client, %error, "a tunnel broke");
        }
        drop(place);
    });
    response
}

/// Connects the call of an authenticated client to `port`, and returns the messages for that
/// client. They end if the port is not reachable. Returns `None` if too many tunnels are open.
pub fn accept_call(
    incoming: Streaming<TunnelBytes>,
    client: IpAddr,
    connections: &Arc<Connections>,
    port: String,
) -> Option<call::Outgoing> {
    let place = reserve(connections, client)?;
    let (writer, outgoing) = call::pipe();
    let stream = call::join(incoming, writer);
    tokio::spawn(async move {
        if let Err(error) = relay_call(stream, port, client).await {
            tracing::debug!(%client, %error, "a tunnel broke");
        }
        drop(place);
    });
    Some(outgoing)
}

/// Counts the connection to the gRPC port, which takes a descriptor too.
fn reserve(connections: &Arc<Connections>, client: IpAddr) -> Option<Place> {
    let place = connections.add(client).filter(|place| place.0.make_known(Owner::Tunnel))?;
    place.0.on_request();
    Some(place)
}

/// The address that the nearest proxy added to `X-Forwarded-For`.
fn claimed_client(headers: &HeaderMap) -> Option<IpAddr> {
    let list = headers.get_all("x-forwarded-for").iter().next_back()?.to_str().ok()?;
    list.rsplit(',').next()?.trim().parse().ok()
}

async fn connect(ports: &[String]) -> Option<TcpStream> {
    for port in ports {
        if let Ok(Ok(stream)) = timeout(CONNECT_TIMEOUT, probity_rpc::connect_tcp(port)).await {
            return Some(stream);
        }
    }
    None
}

async fn relay_socket(upgrade: OnUpgrade, mut port: TcpStream, client: IpAddr) -> io::Result<()> {
    port.write_all(tunnel_preface::of_client(client).as_bytes()).await?;
    let upgraded = TokioIo::new(upgrade.await.map_err(io::Error::other)?);
    relay(ByteStream::of_server(upgraded).await, port).await
}

async fn relay_call(
    stream: impl AsyncRead + AsyncWrite,
    port: String,
    client: IpAddr,
) -> io::Result<()> {
    let mut port = timeout(CONNECT_TIMEOUT, probity_rpc::connect_tcp(&port)).await??;
    port.write_all(tunnel_preface::of_client(client).as_bytes()).await?;
    relay(stream, port).await
}

async fn relay(client: impl AsyncRead + AsyncWrite, mut port: TcpStream) -> io::Result<()> {
    let (mut from_client, mut to_client) = split(client);
    let (mut from_port, mut to_port) = port.split();
    let inward = async {
        let end = copy(&mut from_client, &mut to_port).await;
        let _ = to_port.shutdown().await;
        tokio::time::sleep(CLOSE_TIMEOUT).await;
        end
    };
    let outward = async {
        let mut bytes = vec![0; 8 * 1024];
        loop {
            let length = timeout(SILENCE_MAX, from_port.read(&mut bytes)).await??;
            if length == 0 {
                return to_client.shutdown().await;
            }
            to_client.write_all(&bytes[..length]).await?;
            to_client.flush().await?;
        }
    };
    tokio::select! {
        end = inward => end.map(drop),
        end = outward => end,
    }
}
