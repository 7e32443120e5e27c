//! Sends a DNS query and reads the response. Supported are UDP, TCP (RFC 7766), TLS (RFC 7858) and
//! HTTPS (RFC 8484, over HTTP/2 if the server offers it, else HTTP/1.1).
//!
//! hickory-proto encodes the messages. Hickory's client is not used, because it repeats queries and
//! does not show how long the connection and the TLS handshake took.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use bytes::Bytes;
use hickory_proto::op::Message;
use hickory_proto::rr::{Name, RData};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper_util::rt::TokioIo;
use probity_dns::Host;
use probity_proto::v1::{DnsCheck, DnsTransport, Reason, TlsOptions};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout_at;

use super::answer::{Answer, ReceivedMessage, read, text};
use crate::net;
use crate::run::work::WorkClock;
use crate::run::{Attempt, Failure};
use crate::tls::TlsStream;

/// ALPN protocols for HTTPS, the preferred one first (RFC 8484, section 5.2).
pub(super) const ALPN_HTTPS: &[&[u8]] = &[b"h2", b"http/1.1"];
/// Minimum size of the buffer for a UDP answer. With EDNS, a query tells the server how large the
/// answer may be. A server may send a larger answer anyway, and the prober should still read it.
const DATAGRAM_BYTES_MIN: usize = 4_096;
/// Maximum size of a message, set by its length field (RFC 1035, section 4.2.2).
const MESSAGE_BYTES_MAX: usize = 65_535;
/// Maximum size of the fact `dns.answers`, which lists the records of the answer.
const FACT_BYTES_MAX: usize = 1_024;
/// A UDP query gives up 5 ms before the attempt's deadline. This leaves time to report a more
/// precise reason than a time-out, such as an overloaded host.
const TIMEOUT_MARGIN: Duration = Duration::from_millis(5);

/// Creates the failure for a probe with options that this prober does not support.
pub(super) fn unsupported(message: String) -> Failure {
    Failure::new(Reason::Unsupported, message)
}

/// Parses a DNS name from a probe as a fully qualified name.
pub(super) fn name_of(text: &str) -> Result<Name, Failure> {
    // `from_utf8` refuses an underscore inside a label, as in `shop_web_1`.
    let mut name = Name::from_utf8(text)
        .or_else(|_| Name::from_ascii(Host::parse(text).into_text()))
        .map_err(|e| unsupported(format!("invalid DNS name {text:?}: {e}")))?;
    name.set_fqdn(true);
    Ok(name)
}

/// A DNS server and its transport.
#[derive(Debug, Clone)]
pub(super) struct Server {
    pub(super) transport: DnsTransport,
    pub(super) host: String,
    pub(super) address: SocketAddr,
    pub(super) path: String,
}

impl Attempt<'_> {
    pub(super) async fn query(
        &mut self,
        server: &Server,
        check: &DnsCheck,
        query: &Message,
    ) -> Result<Answer, Failure> {
        let bytes = query.to_vec().map_err(|e| unsupported(e.to_string()))?;
        let default = TlsOptions::default();
        let tls = check.tls.as_deref().unwrap_or(&default);
        match server.transport {
            DnsTransport::Udp => {
                let answer = self.ask_udp(server.address, &bytes, query).await?;
                if !answer.message.metadata.truncation {
                    return Ok(answer);
                }
                self.fact("dns.truncated", "true");
                self.ask_tcp(server.address, &bytes, query).await
            }
            DnsTransport::Tcp => self.ask_tcp(server.address, &bytes, query).await,
            DnsTransport::Tls => {
                let stream = self.connect(&[server.address], server.address.port()).await?;
                let stream = self.tls(stream, &server.host, tls, &[]).await?;
                self.ask_stream(stream, &bytes, query).await
            }
            DnsTransport::Https => {
                let stream = self.connect(&[server.address], server.address.port()).await?;
                let stream = self.tls(stream, &server.host, tls, ALPN_HTTPS).await?;
                let (phases, work) = (&mut self.phases, &self.own_work.clock);
                let (body, version) =
                    https(stream, server, bytes, work, |phase| phases.begin(phase)).await?;
                self.fact("network.protocol.version", version);
                read_only_answer(&body, query)
            }
        }
    }

    async fn ask_udp(
        &mut self,
        server: SocketAddr,
        bytes: &[u8],
        query: &Message,
    ) -> Result<Answer, Failure> {
        self.phases.begin("first_byte");
        let datagrams = self.udp(server).await?;
        let socket = &datagrams.socket;
        let room =
            query.edns.as_ref().map_or(0, |e| usize::from(e.max_payload())).max(DATAGRAM_BYTES_MIN);
        let until = self.deadline.checked_sub(TIMEOUT_MARGIN).unwrap_or(self.deadline);
        let mut foreign = 0u32;
        let exchanged =
            timeout_at(until, exchange_udp(socket, bytes, query, room, &mut foreign)).await;
        if exchanged.is_err()
            && let Some(failure) = datagrams.overload_failure(self.context, foreign)
        {
            return Err(failure);
        }
        match exchanged {
            Ok(outcome) => outcome.map_err(|failure| failure.into_failure(server)),
            Err(_) if foreign > 0 => {
                let message = format!(
                    "{server}: no answer to the query, but {foreign} answers to other queries"
                );
                Err(Failure::new(Reason::DnsUnsolicited, message))
            }
            // Let the attempt time out, because its error message states how long it waited.
            Err(_) => std::future::pending().await,
        }
    }

    async fn ask_tcp(
        &mut self,
        server: SocketAddr,
        bytes: &[u8],
        query: &Message,
    ) -> Result<Answer, Failure> {
        let stream = self.connect(&[server], server.port()).await?;
        self.ask_stream(stream, bytes, query).await
    }

    async fn ask_stream(
        &mut self,
        mut stream: impl AsyncRead + AsyncWrite + Unpin,
        bytes: &[u8],
        query: &Message,
    ) -> Result<Answer, Failure> {
        self.phases.begin("first_byte");
        let peer = self.peer.clone();
        let io = |e: std::io::Error| {
            Failure::new(net::io_reason(&e, Reason::ConnectionReset), format!("{peer}: {e}"))
        };
        send_framed(&mut stream, bytes).await.map_err(io)?;
        let length = stream.read_u16().await.map_err(io)?;
        self.phases.begin("transfer");
        let answer = receive_framed(&mut stream, length).await.map_err(io)?;
        read_only_answer(&answer, query)
    }

    pub(super) fn facts_of(&mut self, answer: &Answer) {
        let metadata = &answer.message.metadata;
        self.fact("dns.response_code", super::expect::rcode(&answer.message));
        for (name, records) in [
            ("dns.answer_count", &answer.message.answers),
            ("dns.authority_count", &answer.message.authorities),
            ("dns.additional_count", &answer.message.additionals),
        ] {
            self.fact(name, records.len().to_string());
        }
        if let Some(serial) = answer
            .message
            .answers
            .iter()
            .rev()
            .find_map(|r| if let RData::SOA(soa) = &r.data { Some(soa.serial) } else { None })
        {
            self.fact("dns.soa_serial", serial.to_string());
        }
        if let Some(edns) = &answer.message.edns {
            self.fact("dns.edns_version", edns.version().to_string());
        }
        self.fact("dns.flags", super::expect::flags(metadata).join(" "));
        self.fact("dns.bytes", answer.bytes.to_string());
        let mut answers = answer.message.answers.iter().map(text).collect::<Vec<_>>().join(" ");
        answers.truncate(answers.floor_char_boundary(FACT_BYTES_MAX));
        self.fact("dns.answers", answers);
        if let Some(ttl) = answer.message.answers.iter().map(|r| r.ttl).min() {
            self.fact("dns.ttl_min_s", ttl.to_string());
        }
    }
}

/// Sends a query over HTTPS on an open connection. `on_phase` is called at the start of each phase.
/// `work` counts the processor time. Returns the body of the response, and the HTTP version.
pub(super) async fn https(
    stream: TlsStream<TcpStream>,
    server: &Server,
    bytes: Vec<u8>,
    work: &WorkClock,
    mut on_phase: impl FnMut(&'static str),
) -> Result<(Bytes, &'static str), Failure> {
    on_phase("request");
    let wrong = |e: hyper::Error| Failure::new(Reason::ProtocolError, net::error_with_causes(&e));
    let path = if server.path.is_empty() { "/dns-query" } else { &server.path };
    let h2 = stream.is_http2();
    let host = match Host::parse(&server.host) {
        Host::Address(IpAddr::V6(ip), _) => format!("[{ip}]"),
        host @ (Host::Address(..) | Host::Name(_)) => host.into_text().into_owned(),
    };
    // HTTP/2 has the host in the URI, HTTP/1.1 has it in a header.
    let uri = if h2 { format!("https://{host}{path}") } else { path.to_owned() };
    let mut request = http::Request::post(&uri)
        .header(http::header::CONTENT_TYPE, "application/dns-message")
        .header(http::header::ACCEPT, "application/dns-message")
        .header(http::header::USER_AGENT, crate::run::USER_AGENT)
        .body(Full::new(Bytes::from(bytes)))
        .map_err(|e| unsupported(format!("{uri:?}: {e}")))?;
    if h2 {
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(work.clone(), TokioIo::new(stream))
                .await
                .map_err(wrong)?;
        let body =
            read_response(async move { sender.send_request(request).await }, connection, on_phase)
                .await?;
        return Ok((body, "2"));
    }
    let host = http::HeaderValue::try_from(host).map_err(|e| unsupported(e.to_string()))?;
    request.headers_mut().insert(http::header::HOST, host);
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(TokioIo::new(stream)).await.map_err(wrong)?;
    let body =
        read_response(async move { sender.send_request(request).await }, connection, on_phase)
            .await?;
    Ok((body, "1.1"))
}

async fn read_response(
    response: impl Future<Output = hyper::Result<http::Response<Incoming>>>,
    connection: impl Future,
    mut on_phase: impl FnMut(&'static str),
) -> Result<Bytes, Failure> {
    let exchange = async {
        let response = response
            .await
            .map_err(|e| Failure::new(Reason::ProtocolError, net::error_with_causes(&e)))?;
        on_phase("transfer");
        if response.status() != http::StatusCode::OK {
            return Err(Failure::wrong_status(response.status().as_u16(), "200"));
        }
        let body = Limited::new(response.into_body(), MESSAGE_BYTES_MAX).collect().await;
        body.map(|b| b.to_bytes()).map_err(|e| Failure::new(Reason::DnsMalformed, e.to_string()))
    };
    tokio::pin!(exchange);
    tokio::pin!(connection);
    tokio::select! {
        biased;
        done = &mut exchange => done,
        // The connection was closed, but the response may have arrived before.
        _ = &mut connection => exchange.await,
    }
}

/// An error of an exchange over UDP.
#[derive(Debug)]
pub(super) enum UdpError {
    Io(std::io::Error),
    Malformed(String),
}

impl UdpError {
    pub(super) fn into_failure(self, server: SocketAddr) -> Failure {
        match self {
            UdpError::Io(e) => {
                Failure::new(net::io_reason(&e, Reason::ConnectError), format!("{server}: {e}"))
            }
            UdpError::Malformed(e) => malformed(&e),
        }
    }
}

fn malformed(error: &str) -> Failure {
    Failure::new(Reason::DnsMalformed, format!("the answer is not a valid DNS message: {error}"))
}

/// Sends a query and waits for its answer. The socket is connected, so the kernel drops datagrams
/// from other addresses. Answers to other queries are counted in `foreign`.
pub(super) async fn exchange_udp(
    socket: &UdpSocket,
    bytes: &[u8],
    query: &Message,
    room: usize,
    foreign: &mut u32,
) -> Result<Answer, UdpError> {
    socket.send(bytes).await.map_err(UdpError::Io)?;
    let mut buffer = vec![0; room];
    loop {
        let n = socket.recv(&mut buffer).await.map_err(UdpError::Io)?;
        match read(&buffer[..n], query) {
            ReceivedMessage::Ours(answer) => return Ok(*answer),
            ReceivedMessage::Foreign => *foreign = foreign.saturating_add(1),
            ReceivedMessage::Malformed(e) => return Err(UdpError::Malformed(e)),
        }
    }
}

/// Sends a message with its length prefix, in one segment (RFC 7766, section 8).
pub(super) async fn send_framed(
    stream: &mut (impl AsyncWrite + Unpin),
    bytes: &[u8],
) -> std::io::Result<()> {
    let length = u16::try_from(bytes.len()).unwrap_or(u16::MAX);
    stream.write_all(&[&length.to_be_bytes(), bytes].concat()).await?;
    stream.flush().await
}

pub(super) async fn receive_framed(
    stream: &mut (impl AsyncRead + Unpin),
    length: u16,
) -> std::io::Result<Vec<u8>> {
    let mut buffer = vec![0; usize::from(length)];
    stream.read_exact(&mut buffer).await?;
    Ok(buffer)
}

/// Reads the answer from a connection that carried only this query. Unlike with UDP, an answer to
/// another query is an error.
fn read_only_answer(bytes: &[u8], query: &Message) -> Result<Answer, Failure> {
    match read(bytes, query) {
        ReceivedMessage::Ours(answer) => Ok(*answer),
        ReceivedMessage::Foreign => {
            Err(Failure::new(Reason::DnsUnsolicited, "the answer belongs to another query"))
        }
        ReceivedMessage::Malformed(e) => Err(malformed(&e)),
    }
}
