//! Talks to servers of line-based protocols such as SMTP, IRC and SSH. A regular expression is
//! matched against one received line at a time. So `^` and `$` match the start and the end of a
//! line, and a capture group never spans two lines.

use probity_proto::v1::{LineStep, Reason, TlsOptions};
use regex::bytes::{Captures, Regex};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::net;
use crate::net::TcpConnection;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure};

/// The longest line. A server that sends more does not speak a line-based protocol.
const LINE_BYTES_MAX: usize = 64 * 1_024;
/// How many lines one step reads at most while it looks for a match.
const LINES_MAX: usize = 10_000;

pub(super) async fn converse(
    attempt: &mut Attempt<'_>,
    wire: TcpConnection,
    steps: &[LineStep],
    host: &str,
    options: &TlsOptions,
) -> Result<(), Failure> {
    let io = |e: std::io::Error| {
        Failure::new(net::io_reason(&e, Reason::ConnectionReset), e.to_string())
    };
    let mut stream = BufReader::new(wire);
    for step in steps {
        let place = if step.expect.is_empty() {
            Place::of_body("", &step.send)
        } else {
            Place::Replacement
        };
        let template = attempt.fill(&step.send, place, &Default::default(), host).await?;
        let mut send = template.as_bytes().to_vec();
        if !step.expect.is_empty() {
            attempt.phases.begin("first_byte");
            let pattern = attempt.context.patterns.regex(&step.expect)?;
            let line = read_matching_line(&mut stream, &pattern).await?;
            if let Some(groups) = pattern.captures(&line) {
                send = expand_template(&groups, &template);
            }
        }
        if !send.is_empty() {
            attempt.phases.begin("request");
            send.push(b'\n');
            stream.write_all(&send).await.map_err(io)?;
            stream.flush().await.map_err(io)?;
        }
        if step.start_tls {
            stream = BufReader::new(upgrade_to_tls(attempt, stream, host, options).await?);
        }
    }
    Ok(())
}

fn expand_template(groups: &Captures<'_>, template: &str) -> Vec<u8> {
    let mut out = Vec::new();
    groups.expand(template.as_bytes(), &mut out);
    out
}

/// Starts TLS on the connection. Fails the run if the buffer still has unread data, because an
/// attacker may have injected that plain text.
async fn upgrade_to_tls(
    attempt: &mut Attempt<'_>,
    stream: BufReader<TcpConnection>,
    host: &str,
    options: &TlsOptions,
) -> Result<TcpConnection, Failure> {
    if !stream.buffer().is_empty() {
        return Err(Failure::new(
            Reason::ProtocolError,
            format!(
                "the server sent {} bytes in plain text after it agreed to TLS",
                stream.buffer().len()
            ),
        ));
    }
    match stream.into_inner() {
        TcpConnection::Plain(stream) => {
            Ok(TcpConnection::Tls(Box::new(attempt.tls(stream, host, options, &[]).await?)))
        }
        secure => Ok(secure),
    }
}

/// Reads lines until one matches.
async fn read_matching_line(
    stream: &mut BufReader<impl AsyncRead + Unpin>,
    pattern: &Regex,
) -> Result<Vec<u8>, Failure> {
    let mismatch = |problem: String| {
        Failure::new(
            Reason::ExpectMismatch,
            format!("{problem} without a match for {:?}", pattern.as_str()),
        )
    };
    for skipped in 0..LINES_MAX {
        let mut line = Vec::new();
        let mut bounded = (&mut *stream).take(LINE_BYTES_MAX as u64);
        let n = bounded.read_until(b'\n', &mut line).await.map_err(|e| {
            Failure::new(net::io_reason(&e, Reason::ConnectionReset), e.to_string())
        })?;
        if n == 0 {
            return Err(mismatch(format!(
                "the server closed the connection after {skipped} lines"
            )));
        }
        if n == LINE_BYTES_MAX && !line.ends_with(b"\n") {
            return Err(mismatch(format!(
                "the server sent a line of more than {LINE_BYTES_MAX} bytes"
            )));
        }
        while line.ends_with(b"\n") || line.ends_with(b"\r") {
            line.pop();
        }
        if pattern.is_match(&line) {
            return Ok(line);
        }
    }
    Err(mismatch(format!("the server sent {LINES_MAX} lines")))
}
