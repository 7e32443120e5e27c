//! Probes a WebSocket server (RFC 6455). The prober opens the connection itself, upgrades it with
//! the HTTP/1 client of probes, and then follows the dialogue of the probe. The size of messages is
//! limited.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{SinkExt, StreamExt};
use http::header::{self, HeaderName, HeaderValue};
use http::{HeaderMap, Request, Response, StatusCode, Uri};
use probity_proto::v1::web_socket_step::Step;
use probity_proto::v1::{DrillMode, Reason, TlsOptions, WebSocketCheck, WebSocketStep};
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::error::{CapacityError, ProtocolError};
use tokio_tungstenite::tungstenite::handshake::client::generate_key;
use tokio_tungstenite::tungstenite::handshake::derive_accept_key;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::http::http1::{self, has_option, list_items};
use super::http::url::{self, Endpoint};
use super::runnable::{Protocol, Runnable};
use super::span_attributes;
use crate::failure::check_header_count;
use crate::net::{self, TcpConnection};
use crate::run::body_budget::Metered;
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure, Procedure, REJECTION, USER_AGENT};
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

/// The payload of the prober's pings. The prober recognises the matching pong by this payload.
const PING: &[u8] = b"probity";
/// Size of the read buffer of a run.
const READ_BYTES: usize = 16 << 10;
/// Size of the header of a server's ping or pong (RFC 6455, section 5.2). The size never varies.
/// The header has no masking key, because only clients send one. It has no extended length field,
/// because a ping or pong carries at most 125 bytes.
const CONTROL_HEADER_BYTES: usize = 2;
/// How many bytes of an unexpected message are quoted in the run's facts.
const QUOTE_BYTES_MAX: usize = 80;
/// A server that sends this many messages after the upgrade is not about to close the connection.
const FIRST_MESSAGES_MAX: usize = 4;

type Socket = WebSocketStream<Metered<TcpConnection>>;

/// A connection after its handshake.
pub(crate) struct Opened {
    pub(crate) socket: Socket,
    /// The server, as `.allow` files name it.
    host: String,
    /// The subprotocols that the request offered.
    offered: Option<HeaderValue>,
    /// The headers of the answer.
    headers: HeaderMap,
}

impl Procedure for WebSocketCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(run(attempt, self))
    }
}

impl Runnable for WebSocketCheck {
    fn effects(&self) -> Effects {
        if self.sends_messages() { Effects::Request } else { Effects::None }
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        KindSpan { name: None, attributes: span_attributes::url(&self.url) }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::WebSocket
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.secret_headers.clear();
        self.subprotocols.clear();
        self.headers.retain(|header| !header.name.eq_ignore_ascii_case("sec-websocket-protocol"));
        let expects = |step: &WebSocketStep| matches!(step.step, Some(Step::Expect(_)));
        self.dialogue.retain(|step| mode.changes_answer() && expects(step));
        Some(&mut self.tls)
    }
}

async fn run(attempt: &mut Attempt<'_>, check: &WebSocketCheck) -> Result<(), Failure> {
    let Opened { mut socket, host, offered, headers } = open(attempt, check).await?;
    check_subprotocol(attempt, offered.as_ref(), &headers)?;
    for step in check.dialogue.iter().filter_map(|s| s.step.as_ref()) {
        match step {
            Step::Send(text) => {
                let text = attempt
                    .fill(text, Place::of_body("", text), &Captures::default(), &host)
                    .await?;
                socket.send(Message::text(&*text)).await.map_err(|e| failure(&e))?
            }
            Step::SendBinary(bytes) => {
                let bytes = attempt.fill_bytes(bytes, &Captures::default(), &host).await?;
                socket.send(Message::binary(bytes)).await.map_err(|e| failure(&e))?
            }
            Step::Ping(_) => {
                socket.send(Message::Ping(PING.into())).await.map_err(|e| failure(&e))?;
                while !matches!(
                    next_message(&mut socket).await?,
                    Message::Pong(data) if data[..] == *PING
                ) {}
            }
            Step::Expect(pattern) => expect(attempt, &mut socket, pattern).await?,
        }
    }
    let reads = |one: &WebSocketStep| matches!(one.step, Some(Step::Expect(_) | Step::Ping(_)));
    if !check.dialogue.iter().any(reads)
        && let Some(end) = attempt.linger(await_end(&mut socket)).await.flatten()
    {
        match end {
            End::Frame(frame) => check_close(attempt, &frame)?,
            // Some servers drop a client without credentials, so this is not a failure.
            End::Silent => attempt.fact(REJECTION, "closed without a reason"),
        }
    }
    // Close the connection properly. The result does not matter.
    let _ = socket.close(None).await;
    Ok(())
}

/// How a server has ended a connection.
enum End {
    Frame(CloseFrame),
    Silent,
}

/// Waits for the server to close the connection. A gateway often accepts the upgrade first, and
/// then finds that its backend is down.
async fn await_end(socket: &mut Socket) -> Option<End> {
    for _ in 0..FIRST_MESSAGES_MAX {
        match socket.next().await {
            Some(Ok(Message::Close(frame))) => return Some(frame.map_or(End::Silent, End::Frame)),
            Some(Ok(_)) => {}
            Some(Err(Error::Capacity(_))) => return None,
            Some(Err(_)) | None => return Some(End::Silent),
        }
    }
    None
}

/// Fails if the server has closed the connection because of its own problem. A server that rejects
/// a client without credentials works.
fn check_close(attempt: &mut Attempt<'_>, frame: &CloseFrame) -> Result<(), Failure> {
    let why = match u16::from(frame.code) {
        1011..=1013 => close_words(frame),
        // The library puts this frame in the place of one whose code it does not know.
        1002 if frame.reason == "Protocol violation" => {
            "with 1014 (bad gateway) or an invalid code".to_owned()
        }
        _ => {
            attempt.fact(REJECTION, format!("closed {}", close_words(frame)));
            return Ok(());
        }
    };
    Err(Failure::new(Reason::ConnectionClosed, format!("the server closed the connection {why}")))
}

fn close_words(frame: &CloseFrame) -> String {
    format!("with {} {}", u16::from(frame.code), frame.reason).trim_end().to_owned()
}

/// Connects to the server, and upgrades the connection.
pub(crate) async fn open(
    attempt: &mut Attempt<'_>,
    check: &WebSocketCheck,
) -> Result<Opened, Failure> {
    let wrong = |what: &str| Failure::new(Reason::Unsupported, format!("{:?} {what}", check.url));
    let parse = |text: &str| url::parse(text).map_err(|why| wrong(&format!("is not a URL: {why}")));
    let host = parse(&check.url)?.host().unwrap_or_default().to_owned();
    let uri = parse(&attempt.fill(&check.url, Place::Url, &Captures::default(), &host).await?)?;
    if !matches!(uri.scheme_str(), Some("ws" | "wss")) {
        return Err(wrong("is neither ws:// nor wss://"));
    }
    let endpoint = Endpoint::of(&uri);
    let request = request(attempt, check, &uri).await?;
    let addresses = attempt.resolve(&endpoint.host).await?;
    let stream = attempt.connect(&addresses, endpoint.port).await?;
    if endpoint.secure {
        let default = TlsOptions::default();
        let stream = attempt
            .tls(stream, &endpoint.name(), check.tls.as_deref().unwrap_or(&default), &[b"http/1.1"])
            .await?;
        upgrade(attempt, check, TcpConnection::Tls(Box::new(stream)), request, host).await
    } else {
        upgrade(attempt, check, TcpConnection::Plain(stream), request, host).await
    }
}

async fn request(
    attempt: &Attempt<'_>,
    check: &WebSocketCheck,
    uri: &Uri,
) -> Result<Request<Bytes>, Failure> {
    check_header_count(check.headers.len() + check.secret_headers.len())?;
    let unsupported = |m: String| Failure::new(Reason::Unsupported, m);
    let mut request = Request::get(url::path_and_query(uri))
        .header(header::HOST, &*url::host_header(uri))
        .header(header::USER_AGENT, USER_AGENT)
        .header(header::CONNECTION, "Upgrade")
        .header(header::UPGRADE, "websocket")
        .header(header::SEC_WEBSOCKET_VERSION, "13")
        .header(header::SEC_WEBSOCKET_KEY, generate_key())
        .body(Bytes::new())
        .map_err(|e| unsupported(format!("{:?}: {e}", check.url)))?;
    let mut headers = HeaderMap::new();
    let host = uri.host().unwrap_or_default();
    for pair in &check.headers {
        let value = attempt.fill(&pair.value, Place::Header, &Captures::default(), host).await?;
        attempt.hide_header(&pair.name, &value);
        let wrong = || unsupported(format!("header {:?} is not valid", pair.name));
        headers.append(
            HeaderName::try_from(&pair.name).map_err(|_| wrong())?,
            HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong())?,
        );
    }
    attempt.secret_headers(&check.secret_headers, host, &mut headers).await?;
    if !check.subprotocols.is_empty() {
        let offered = check.subprotocols.join(", ");
        headers.insert(
            header::SEC_WEBSOCKET_PROTOCOL,
            HeaderValue::from_bytes(offered.as_bytes()).map_err(|e| unsupported(e.to_string()))?,
        );
    }
    if let Some((name, value)) = attempt.trace_header() {
        headers.insert(name, value);
    }
    request.headers_mut().extend(headers);
    Ok(request)
}

async fn upgrade(
    attempt: &mut Attempt<'_>,
    check: &WebSocketCheck,
    stream: TcpConnection,
    request: Request<Bytes>,
    host: String,
) -> Result<Opened, Failure> {
    attempt.phases.begin("first_byte");
    let key = request.headers().get(header::SEC_WEBSOCKET_KEY).map(HeaderValue::as_bytes);
    let accept_key = derive_accept_key(key.unwrap_or_default());
    let names = check.headers.iter().map(|h| &h.name);
    let spellings: Vec<String> =
        names.chain(check.secret_headers.iter().map(|h| &h.name)).cloned().collect();
    let offered = request.headers().get(header::SEC_WEBSOCKET_PROTOCOL).cloned();
    let mut connection = http1::Connection::new(stream);
    let response = connection.send(attempt, request, &spellings).await?;
    attempt.fact("http.response.status_code", response.status().as_str());
    attempt.trail.note_response(response.status(), response.headers());
    check_upgrade(&response, &accept_key)?;
    let (stream, received) = connection.into_upgraded();
    let bound = usize::try_from(check.max_message_bytes).ok();
    let config = WebSocketConfig::default()
        .max_message_size(bound)
        .max_frame_size(bound)
        .read_buffer_size(READ_BYTES);
    let stream = Metered::new(stream, attempt.new_reservation());
    let socket =
        WebSocketStream::from_partially_read(stream, received, Role::Client, Some(config)).await;
    attempt.phases.begin("transfer");
    Ok(Opened { socket, host, offered, headers: response.into_parts().0.headers })
}

/// Checks that the server has switched to WebSocket (RFC 6455, section 4.1).
fn check_upgrade(response: &Response<()>, accept_key: &str) -> Result<(), Failure> {
    if response.status() != StatusCode::SWITCHING_PROTOCOLS {
        return Err(Failure::new(
            Reason::WebsocketRefused,
            format!("status {}, want 101 Switching Protocols", response.status().as_u16()),
        ));
    }
    let headers = response.headers();
    let missing =
        if !list_items(headers, header::UPGRADE).any(|p| p.eq_ignore_ascii_case(b"websocket")) {
            "Upgrade: websocket"
        } else if !has_option(headers, b"upgrade") {
            "Connection: Upgrade"
        } else if headers.get(header::SEC_WEBSOCKET_ACCEPT).is_none_or(|key| key != accept_key) {
            "the Sec-WebSocket-Accept that fits the request's key"
        } else {
            return Ok(());
        };
    Err(Failure::new(Reason::ProtocolError, format!("the response lacks {missing}")))
}

/// Checks that the server has chosen one of the offered subprotocols, or none if there are none.
fn check_subprotocol(
    attempt: &mut Attempt<'_>,
    offered: Option<&HeaderValue>,
    headers: &HeaderMap,
) -> Result<(), Failure> {
    let text = |value: &HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let chosen = headers.get(header::SEC_WEBSOCKET_PROTOCOL).map(text);
    let message = match (offered.map(text), chosen) {
        (None, None) => return Ok(()),
        (Some(offered), Some(chosen)) if offered.split(',').any(|one| one.trim() == chosen) => {
            attempt.fact("websocket.subprotocol", chosen);
            return Ok(());
        }
        (Some(offered), _) => format!("the server chose none of the subprotocols {offered}"),
        (None, Some(_)) => "the server chose a subprotocol, but none was offered".to_owned(),
    };
    Err(Failure::new(Reason::HeaderMismatch, message))
}

async fn expect(
    attempt: &mut Attempt<'_>,
    socket: &mut Socket,
    pattern: &str,
) -> Result<(), Failure> {
    let expected = attempt.context.patterns.regex(pattern)?;
    let mut mismatches = 0u64;
    loop {
        let bytes = next_data(socket).await?;
        if expected.is_match(&bytes) {
            return Ok(());
        }
        mismatches += 1;
        // If no message matches before the time-out, this fact shows what the server sent instead.
        let quote =
            String::from_utf8_lossy(&bytes[..bytes.len().min(QUOTE_BYTES_MAX)]).into_owned();
        attempt.fact("websocket.unexpected", format!("{mismatches}, the last one {quote:?}"));
    }
}

/// Reads the next text or binary message.
pub(crate) async fn next_data(socket: &mut Socket) -> Result<Bytes, Failure> {
    loop {
        let message = next_message(socket).await?;
        if matches!(message, Message::Text(_) | Message::Binary(_)) {
            return Ok(message.into_data());
        }
    }
}

async fn next_message(socket: &mut Socket) -> Result<Message, Failure> {
    let heard = socket.next().await;
    let connection = socket.get_mut();
    match &heard {
        // A control frame can arrive between the fragments of another message. Release only its own
        // bytes.
        Some(Ok(Message::Ping(data) | Message::Pong(data))) => {
            connection.release(CONTROL_HEADER_BYTES + data.len())
        }
        // Any other message is complete, and is dropped after it was checked. Release all bytes.
        _ => connection.release_all(),
    }
    match heard {
        Some(Ok(Message::Close(frame))) => {
            let why = frame.as_ref().map_or_else(|| "without a reason".to_owned(), close_words);
            Err(Failure::new(
                Reason::ConnectionClosed,
                format!("the server closed the connection {why}"),
            ))
        }
        Some(Ok(message)) => Ok(message),
        Some(Err(e)) => Err(failure(&e)),
        None => Err(Failure::new(Reason::ConnectionClosed, "the server closed the connection")),
    }
}

pub(crate) fn failure(error: &Error) -> Failure {
    let reason = match error {
        Error::Io(e) => net::io_reason(e, Reason::ConnectionReset),
        Error::ConnectionClosed
        | Error::AlreadyClosed
        | Error::Protocol(ProtocolError::ResetWithoutClosingHandshake) => Reason::ConnectionClosed,
        Error::Capacity(CapacityError::MessageTooLong { .. }) => Reason::BodyTooLarge,
        _ => Reason::ProtocolError,
    };
    Failure::new(reason, error.to_string())
}
