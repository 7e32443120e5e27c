//! Completes the built-in dialogues, such as that of `postgres://`.
//!
//! A pattern only shows that the service responds. This module reads what the service said, and
//! leaves as a real client does, so that a healthy server logs no error. A failure to leave does
//! not make a run bad.

use std::io;
use std::sync::atomic::Ordering::Relaxed;

use probity_proto::v1::Reason;
use probity_resources::greetings::Service;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::net::TcpConnection;
use crate::run::{Attempt, Failure, REJECTION};

/// Limit for what a server may send after its greeting has matched.
const REST_BYTES_MAX: usize = 16 << 10;
const QUOTE_CHARS_MAX: usize = 160;
/// PgBouncer has one code for all errors. These texts mean that it cannot serve a valid client.
const POOLER_FAILURES: [&str; 9] = [
    "no more connections allowed",
    "connections exceeded",
    "cannot connect to server",
    "server login has been failing",
    "server conn crashed",
    "query_wait_timeout",
    "client_login_timeout",
    "shutting down",
    "no memory",
];
/// The message of PostgreSQL that accepts a login.
const AUTHENTICATION_OK: &[u8] = b"R\0\0\0\x08\0\0\0\0";

/// Checks the greeting in `received`, which has matched the service's pattern, and leaves.
pub(super) async fn conclude(
    attempt: &mut Attempt<'_>,
    service: Service,
    wire: &mut TcpConnection,
    mut received: Vec<u8>,
) -> Result<(), Failure> {
    match service {
        Service::Redis if received.starts_with(b"-") => attempt.fact(REJECTION, "NOAUTH"),
        Service::Redis => {}
        Service::Postgres => {
            linger(attempt, leave_postgres(wire, &mut received)).await;
            return check_postgres(attempt, &received);
        }
        Service::Smtp => linger(attempt, leave_smtp(wire, &mut received)).await,
        Service::Ssh => linger(attempt, say(wire, "SSH-2.0-probity\r\n")).await,
    }
    Ok(())
}

/// Ends a session that has only started TLS, with the command of its protocol.
pub(super) async fn leave_starttls(
    attempt: &mut Attempt<'_>,
    protocol: &str,
    wire: &mut TcpConnection,
) {
    match protocol {
        "smtp" | "pop3" | "ftp" => linger(attempt, say(wire, "QUIT\r\n")).await,
        "imap" => linger(attempt, say(wire, "a2 LOGOUT\r\n")).await,
        _ => {}
    }
}

/// Replaces a mismatch with the error that the server has sent.
pub(super) fn explain(service: Option<Service>, received: &[u8], failure: Failure) -> Failure {
    match (service, postgres_error(received)) {
        (Some(Service::Postgres), Some(error)) => error.failure(),
        _ => failure,
    }
}

/// Whether `pg_hba.conf` rejects a connection. Its rules can differ for TLS and for plain text.
pub(super) fn is_rejected_by_hba(received: &[u8]) -> bool {
    postgres_error(received).is_some_and(|e| e.code == "28000" && e.text.contains("pg_hba.conf"))
}

async fn linger(attempt: &mut Attempt<'_>, leave: impl Future<Output = io::Result<()>>) {
    attempt.linger(leave).await;
    // How the server ends TLS from here on is not an oddity of the run.
    for connection in &attempt.fallback.connections {
        connection.events.lacks_close_notify.store(false, Relaxed);
    }
}

async fn read_until(
    wire: &mut TcpConnection,
    received: &mut Vec<u8>,
    is_complete: fn(&[u8]) -> bool,
) -> io::Result<()> {
    while !is_complete(received) {
        if received.len() > REST_BYTES_MAX || wire.read_buf(received).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(())
}

/// Sends a line, and waits for the response. Unread bytes would turn the close into a reset.
async fn say(wire: &mut TcpConnection, line: &str) -> io::Result<()> {
    wire.write_all(line.as_bytes()).await?;
    wire.flush().await?;
    read_until(wire, &mut Vec::with_capacity(4_096), |bytes| !bytes.is_empty()).await
}

/// Spam filters pause within a greeting, and ban a client that speaks before its last line.
async fn leave_smtp(wire: &mut TcpConnection, received: &mut Vec<u8>) -> io::Result<()> {
    let has_last_line = |bytes: &[u8]| {
        let mut lines = bytes.split_inclusive(|byte| *byte == b'\n');
        lines.any(|line| line.starts_with(b"220 ") && line.ends_with(b"\n"))
    };
    read_until(wire, received, has_last_line).await?;
    say(wire, "QUIT\r\n").await
}

/// A client may leave silently at a request for a password. After a login, it sends Terminate.
async fn leave_postgres(wire: &mut TcpConnection, received: &mut Vec<u8>) -> io::Result<()> {
    read_until(wire, received, |bytes| messages(bytes).next().is_some()).await?;
    if !received.starts_with(AUTHENTICATION_OK) {
        return Ok(());
    }
    let is_last = |bytes: &[u8]| messages(bytes).any(|(kind, _)| matches!(kind, b'Z' | b'E'));
    read_until(wire, received, is_last).await?;
    wire.write_all(b"X\0\0\0\x04").await?;
    wire.flush().await
}

fn check_postgres(attempt: &mut Attempt<'_>, received: &[u8]) -> Result<(), Failure> {
    let Some(error) = postgres_error(received) else { return Ok(()) };
    // The classes 53 and 57 are "insufficient resources" and "operator intervention".
    if ["53", "57"].iter().any(|class| error.code.starts_with(class))
        || error.code == "08P01" && POOLER_FAILURES.iter().any(|text| error.text.contains(text))
    {
        return Err(error.failure());
    }
    attempt.fact(REJECTION, error.text);
    Ok(())
}

/// The complete messages of PostgreSQL's protocol, each with its type.
fn messages(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (kind, rest) = bytes.split_first()?;
        let length = u32::from_be_bytes(*rest.first_chunk()?) as usize;
        let body = rest.get(4..length)?;
        bytes = &rest[length..];
        Some((*kind, body))
    })
}

struct PostgresError {
    code: String,
    text: String,
}

impl PostgresError {
    fn failure(&self) -> Failure {
        let PostgresError { code, text } = self;
        Failure::new(Reason::ExpectMismatch, format!("the server sent {text:?} (code {code})"))
    }
}

fn postgres_error(received: &[u8]) -> Option<PostgresError> {
    let (_, body) = messages(received).find(|(kind, _)| *kind == b'E')?;
    let field = |name: &[u8]| {
        let value = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(name));
        String::from_utf8_lossy(value.unwrap_or_default()).chars().take(QUOTE_CHARS_MAX).collect()
    };
    Some(PostgresError { code: field(b"C"), text: field(b"M") })
}
