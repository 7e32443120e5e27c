//! Probes a service by the gRPC health checking protocol (grpc/grpc, doc/health-checking.md). It
//! uses its own HTTP/2 connection, so that each phase can be measured.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{HeaderName, HeaderValue};
use http::{HeaderMap, Request, Response, Uri, header};
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use opentelemetry::KeyValue;
use probity_proto::v1::{DrillMode, GrpcCheck, Reason, SecretHeader, TlsOptions};
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tonic::Code;

use super::runnable::{Protocol, Runnable};
use super::span_attributes;
use crate::failure::check_header_count;
use crate::net;
use crate::net::grpc_codes::CODES;
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure, Procedure};
use crate::secrets::Purpose;
use crate::telemetry::trace::KindSpan;
use crate::tls::Effects;

/// Maximum size of the response body of a gRPC health check. The body normally holds only a status,
/// which takes a few bytes.
const ANSWER_BYTES_MAX: usize = 64 * 1024;
/// Size of the prefix of each gRPC message. The prefix holds a compression flag and the length.
const PREFIX_BYTES: usize = 5;
const METHOD: &str = "/grpc.health.v1.Health/Check";
const STATUS_CODE: &str = "rpc.grpc.status_code";
const NO_STATUS: &str = "the response has no grpc-status";
const STATUSES: [&str; 4] = ["UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"];

impl Procedure for GrpcCheck {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(run(attempt, self))
    }
}

impl Runnable for GrpcCheck {
    fn effects(&self) -> Effects {
        Effects::None
    }

    fn uses_datagrams(&self) -> bool {
        false
    }

    fn span(&self) -> KindSpan {
        let method = METHOD.trim_start_matches('/');
        let mut attributes =
            vec![KeyValue::new("rpc.system.name", "grpc"), KeyValue::new("rpc.method", method)];
        attributes.extend(span_attributes::server(&self.address));
        KindSpan { name: Some(method.into()), attributes }
    }

    fn stand_in_protocol(&self) -> Protocol {
        Protocol::Grpc
    }

    fn adapt_copy(&mut self, mode: DrillMode) -> Option<&mut Option<Box<TlsOptions>>> {
        self.secret_metadata.clear();
        if mode != DrillMode::PartialErrors {
            self.statuses.clear();
        }
        Some(&mut self.tls)
    }
}

async fn run(attempt: &mut Attempt<'_>, check: &GrpcCheck) -> Result<(), Failure> {
    check_header_count(check.metadata.len() + check.secret_metadata.len())?;
    let (host, port) = net::host_port(&check.address)?;
    let mut headers = HeaderMap::new();
    for pair in &check.metadata {
        let value = attempt.fill(&pair.value, Place::Header, &Captures::default(), host).await?;
        attempt.hide_header(&pair.name, &value);
        insert(&mut headers, &pair.name, &value)?;
    }
    attempt.secret_headers(&check.secret_metadata, host, &mut headers).await?;
    let addresses = attempt.resolve(host).await?;
    let stream = attempt.connect(&addresses, port).await?;
    match &check.tls {
        Some(options) => {
            let stream = attempt.tls(stream, host, options, &[b"h2"]).await?;
            call(attempt, check, stream, headers).await
        }
        None => call(attempt, check, stream, headers).await.map_err(|f| suggest_tls(attempt, f)),
    }
}

/// A server that expects TLS ends a plain connection without an answer in HTTP/2.
fn suggest_tls(attempt: &Attempt<'_>, mut failure: Failure) -> Failure {
    use Reason::{ConnectionClosed, ConnectionReset, ProtocolError};
    let has_answered =
        attempt.known(STATUS_CODE).is_some() || attempt.phases.timeout().1 == "transfer";
    if !has_answered && matches!(failure.reason, ConnectionClosed | ConnectionReset | ProtocolError)
    {
        failure.message += " (if the port expects TLS, use grpcs:// or set grpc.tls)";
    }
    failure
}

fn insert(headers: &mut HeaderMap, name: &str, value: &str) -> Result<(), Failure> {
    let wrong = || {
        Failure::new(Reason::Unsupported, format!("{name:?} or its value is not valid in a header"))
    };
    headers.append(
        HeaderName::try_from(name).map_err(|_| wrong())?,
        HeaderValue::from_bytes(value.as_bytes()).map_err(|_| wrong())?,
    );
    Ok(())
}

impl Attempt<'_> {
    /// Adds headers whose values are secrets of this host. `to` is the host that they will be sent
    /// to. It is needed because a secret can be restricted to certain hosts.
    pub(super) async fn secret_headers(
        &self,
        wanted: &[SecretHeader],
        to: &str,
        headers: &mut HeaderMap,
    ) -> Result<(), Failure> {
        for header in wanted {
            let secret = self.secret_as(Purpose::Token, &header.secret_ref, to).await?;
            let wrong = |what| {
                Failure::new(
                    Reason::SecretMissing,
                    format!("{what} {:?} is not valid in a header", header.secret_ref),
                )
            };
            let mut value =
                HeaderValue::from_bytes(format!("{}{secret}", header.prefix).as_bytes())
                    .map_err(|_| wrong("the value of secret"))?;
            value.set_sensitive(true);
            headers.append(
                HeaderName::try_from(&header.name)
                    .map_err(|_| wrong("the name of the header for secret"))?,
                value,
            );
        }
        Ok(())
    }
}

async fn call(
    attempt: &mut Attempt<'_>,
    check: &GrpcCheck,
    stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    headers: HeaderMap,
) -> Result<(), Failure> {
    attempt.phases.begin("request");
    let broken = |e: hyper::Error| super::http::failure(&e);
    let scheme = if check.tls.is_some() { "https" } else { "http" };
    let (host, port) = net::host_port(&check.address)?;
    let authority = probity_dns::Host::parse(host).with_port(port);
    let uri: Uri = format!("{scheme}://{authority}{METHOD}").parse().map_err(|_| {
        Failure::new(
            Reason::Unsupported,
            format!("invalid address {:?} (want host:port)", check.address),
        )
    })?;
    // Tell the server how long the prober waits (`grpc-timeout`).
    let left =
        attempt.deadline.saturating_duration_since(Instant::now()).as_millis().clamp(1, 99_999_999);
    let mut request = Request::post(uri)
        .header(header::CONTENT_TYPE, "application/grpc")
        .header(header::TE, "trailers")
        .header(header::USER_AGENT, crate::run::USER_AGENT)
        .header("grpc-timeout", format!("{left}m"))
        .body(Full::new(encode_request(&check.service)))
        .map_err(|e| Failure::new(Reason::Unsupported, e.to_string()))?;
    request.headers_mut().extend(attempt.trace_header());
    request.headers_mut().extend(headers);
    let mut builder = http2::Builder::new(attempt.own_work.clock.clone());
    builder.max_header_list_size(super::http::HEAD_BYTES_MAX as u32);
    let (mut sender, connection) = builder.handshake(TokioIo::new(stream)).await.map_err(broken)?;
    let received = {
        let exchange = async {
            let response = sender.send_request(request).await.map_err(|e| ended(attempt, &e))?;
            read_response(attempt, response).await
        };
        tokio::pin!(exchange);
        tokio::select! {
            biased;
            done = &mut exchange => done,
            // The connection was closed, but the response may have arrived before.
            // Dropping the connection ends a request that it has not taken.
            closed = connection => exchange.await.map_err(|failure| {
                closed.err().filter(|_| failure.http_status == 0).map_or(failure, broken)
            }),
        }
    };
    let (body, trailers) = received?;
    check_response(attempt, check, &body, &trailers)
}

/// Notes the status code that a gRPC client gives to this failure of a call.
fn with_code(attempt: &mut Attempt<'_>, code: Code, failure: Failure) -> Failure {
    attempt.fact(STATUS_CODE, i32::from(code).to_string());
    failure
}

fn invalid(attempt: &mut Attempt<'_>, code: Code, message: &str) -> Failure {
    with_code(attempt, code, Failure::new(Reason::ProtocolError, message))
}

/// The failure of a call that HTTP/2 has ended. The codes for a reset are those of grpc-go.
fn ended(attempt: &mut Attempt<'_>, error: &hyper::Error) -> Failure {
    let failure = super::http::failure(error);
    let cause = std::error::Error::source(error).and_then(|e| e.downcast_ref::<h2::Error>());
    let code = match cause.filter(|cause| cause.is_reset()).and_then(h2::Error::reason) {
        None => return failure,
        Some(h2::Reason::REFUSED_STREAM) => Code::Unavailable,
        Some(h2::Reason::CANCEL) => Code::Cancelled,
        Some(h2::Reason::FLOW_CONTROL_ERROR | h2::Reason::ENHANCE_YOUR_CALM) => {
            Code::ResourceExhausted
        }
        Some(h2::Reason::INADEQUATE_SECURITY) => Code::PermissionDenied,
        Some(_) => Code::Internal,
    };
    with_code(attempt, code, failure)
}

/// Says what an HTTP status other than 200 means, in the server's words if it has any.
fn explain(status: u16, headers: &HeaderMap) -> String {
    if let Some(message) = headers.get("grpc-message") {
        let message = percent_encoding::percent_decode(message.as_bytes());
        return format!(": {}", message.decode_utf8_lossy());
    }
    let meaning = match status {
        401 | 403 | 429 => ": a gateway or a firewall rejected the call",
        502..=504 => ": the gRPC server behind a gateway is unavailable",
        500.. => "",
        _ => ": this is not a gRPC server",
    };
    meaning.to_owned()
}

/// Returns the body and the trailers.
async fn read_response(
    attempt: &mut Attempt<'_>,
    response: Response<Incoming>,
) -> Result<(Bytes, HeaderMap), Failure> {
    attempt.phases.begin("transfer");
    let (head, body) = response.into_parts();
    let content_type = head.headers.get(header::CONTENT_TYPE);
    let is_grpc = content_type.is_some_and(|t| t.as_bytes().starts_with(b"application/grpc"));
    let early_code = head.headers.get("grpc-status").filter(|_| is_grpc);
    let status = head.status.as_u16();
    if status != 200 {
        let code = match (early_code, status) {
            (Some(code), _) if code != "0" => Code::from_bytes(code.as_bytes()),
            (_, 400) => Code::Internal,
            (_, 401) => Code::Unauthenticated,
            (_, 403) => Code::PermissionDenied,
            (_, 404) => Code::Unimplemented,
            (_, 429 | 502..=504) => Code::Unavailable,
            _ => Code::Unknown,
        };
        let failure =
            Failure::wrong_status(status, &format!("200{}", explain(status, &head.headers)));
        return Err(with_code(attempt, code, failure));
    }
    if !is_grpc {
        let message = "the content-type of the response is not application/grpc";
        return Err(invalid(attempt, Code::Unknown, message));
    }
    let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await.map_err(|error| {
        if let Some(error) = error.downcast_ref() {
            return ended(attempt, error);
        }
        let message = format!("the response has more than {ANSWER_BYTES_MAX} bytes");
        with_code(attempt, Code::ResourceExhausted, Failure::new(Reason::BodyTooLarge, message))
    })?;
    // A call that fails immediately has its status in the headers, not in trailers.
    let trailers = if early_code.is_some() { Some(head.headers) } else { body.trailers().cloned() };
    let trailers = trailers.ok_or_else(|| invalid(attempt, Code::Internal, NO_STATUS))?;
    Ok((body.to_bytes(), trailers))
}

fn check_response(
    attempt: &mut Attempt<'_>,
    check: &GrpcCheck,
    body: &[u8],
    trailers: &HeaderMap,
) -> Result<(), Failure> {
    let text =
        |name| trailers.get(name).and_then(|v: &HeaderValue| v.to_str().ok()).unwrap_or_default();
    let Ok(code) = text("grpc-status").parse::<usize>() else {
        let code = if text("grpc-status").is_empty() { Code::Unknown } else { Code::Internal };
        return Err(invalid(attempt, code, NO_STATUS));
    };
    attempt.fact(STATUS_CODE, code.to_string());
    if code != 0 {
        let word = CODES.get(code).copied().unwrap_or("an unknown code");
        // `Check` reports an unregistered service as NOT_FOUND. SERVICE_UNKNOWN is the name of that
        // state in `Watch`.
        if code == 5 && check.statuses.iter().any(|s| s == "SERVICE_UNKNOWN") {
            return Ok(());
        }
        let message = percent_encoding::percent_decode_str(text("grpc-message"));
        return Err(Failure::new(
            Reason::GrpcStatus,
            format!("{word} ({code}): {}", message.decode_utf8_lossy()),
        ));
    }
    let status = decode_status(body).ok_or_else(|| {
        invalid(attempt, Code::Internal, "the response is not a HealthCheckResponse")
    })?;
    let number = status.to_string();
    let word = STATUSES.get(status as usize).copied().unwrap_or(&number);
    attempt.fact("grpc.health.status", word);
    let good = if check.statuses.is_empty() {
        word == "SERVING"
    } else {
        check.statuses.iter().any(|s| s == word)
    };
    if good {
        Ok(())
    } else {
        Err(Failure::new(Reason::GrpcNotServing, format!("the service is {word}")))
    }
}

#[derive(Message)]
struct HealthCheckRequest {
    #[prost(string, tag = "1")]
    service: String,
}

#[derive(Message)]
struct HealthCheckResponse {
    /// An index into [`STATUSES`].
    #[prost(uint64, tag = "1")]
    status: u64,
}

/// Encodes the body of a request, uncompressed.
fn encode_request(service: &str) -> Bytes {
    let message = HealthCheckRequest { service: service.to_owned() }.encode_to_vec();
    let length = (message.len() as u32).to_be_bytes();
    [&[0][..], &length, &message].concat().into()
}

/// Decodes the status in the body of a response, which must be one uncompressed message.
fn decode_status(body: &[u8]) -> Option<u64> {
    let (&[is_compressed, length @ ..], message) = body.split_first_chunk::<PREFIX_BYTES>()?;
    if is_compressed != 0 || u32::from_be_bytes(length) as usize != message.len() {
        return None;
    }
    Some(HealthCheckResponse::decode(message).ok()?.status)
}

/// Decodes arbitrary bytes as a gRPC health response, and ignores the result. The fuzzer in
/// tests/fuzz calls this to find panics.
#[cfg(feature = "fuzz")]
pub(crate) fn fuzz(bytes: &[u8]) {
    let _ = decode_status(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn health_messages_follow_the_protocol() {
        assert_eq!(encode_request("")[..], [0, 0, 0, 0, 0]);
        assert_eq!(encode_request("ab")[..], [0, 0, 0, 0, 4, 0x0a, 2, b'a', b'b']);
        assert_eq!(encode_request(&"x".repeat(200))[5..8], [0x0a, 0xc8, 1]);
        assert_eq!(decode_status(&[0, 0, 0, 0, 0]), Some(0));
        assert_eq!(decode_status(&[0, 0, 0, 0, 2, 8, 1]), Some(1));
        // An unknown field, then the status.
        assert_eq!(decode_status(&[0, 0, 0, 0, 5, 0x12, 1, b'x', 8, 2]), Some(2));
        for wrong in [
            &[][..],
            &[0, 0, 0, 0, 9, 8, 1],
            &[1, 0, 0, 0, 2, 8, 1],
            &[0, 0, 0, 0, 1, 8],
            &[0, 0, 0, 0, 2, 0x12, 9],
        ] {
            assert_eq!(decode_status(wrong), None, "{wrong:?}");
        }
    }

    proptest! {
        #[test]
        fn invalid_response_does_not_panic(
            bytes in proptest::collection::vec(any::<u8>(), 0..64),
            length in any::<u32>()
        ) {
            let _ = decode_status(&bytes);
            let _ = decode_status(&[&[0][..], &length.to_be_bytes(), &bytes].concat());
            let true_length = (bytes.len() as u32).to_be_bytes();
            let _ = decode_status(&[&[0][..], &true_length, &bytes].concat());
        }
    }
}
