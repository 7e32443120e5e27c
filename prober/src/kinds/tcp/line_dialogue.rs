//! Talks to servers of line-based protocols such as SMTP, IRC and SSH. A regular expression is
//! matched against one received line at a time. So `^` and `$` match the start and the end of a
//! line, and a capture group never spans two lines.

use std::collections::BTreeMap;

use probity_proto::v1::{LineStep, Reason, TlsOptions};
use regex::bytes::{Captures, Regex};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWriteExt, BufReader};

use crate::net;
use crate::net::TcpConnection;
use crate::run::{Attempt, Failure};

/// The longest line. A server that sends more does not speak a line-based protocol.
const LINE_BYTES_MAX: usize = 64 * 1_024;
/// How many lines one step reads at most while it looks for a match.
const LINES_MAX: usize = 10_000;
/// Size limit of a label's value. A label is meant to hold short text, such as a version or a name.
const LABEL_BYTES_MAX: usize = 1_024;
/// The key under which a run's result stores the labels that the dialogue captured. The value is a
/// JSON object with the labels of all steps.
pub(crate) const LABELS_FACT: &str = "tcp.expect.labels";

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
    let mut labels: BTreeMap<&str, String> = BTreeMap::new();
    for step in steps {
        let mut send = step.send.as_bytes().to_vec();
        if !step.expect.is_empty() {
            attempt.phases.begin("first_byte");
            let pattern = attempt.context.patterns.regex(&step.expect)?;
            let line = read_matching_line(&mut stream, &pattern).await?;
            if let Some(groups) = pattern.captures(&line) {
                send = expand_template(&groups, &step.send);
                labels.extend(
                    step.labels
                        .iter()
                        .map(|label| (label.name.as_str(), label_value(&groups, &label.value))),
                );
                // Reported now, so that the labels are available even if a later step fails.
                if !labels.is_empty() {
                    attempt.fact(LABELS_FACT, serde_json::to_string(&labels).unwrap_or_default());
                }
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

fn label_value(groups: &Captures<'_>, template: &str) -> String {
    let mut value = expand_template(groups, template);
    value.truncate(LABEL_BYTES_MAX);
    String::from_utf8_lossy(&value).into_owned()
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
