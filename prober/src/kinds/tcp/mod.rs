//! TCP probes: connect, then optionally STARTTLS, TLS and a dialogue. Also contains `tls` probes
//! (the "certificate watch"), which connect in the same way but have no dialogue.

mod line_dialogue;
mod runnable;
mod services;

use probity_proto::certificates::DEFAULT_DAYS;
use probity_proto::v1::{Reason, TcpCheck, TcpStep, TlsCheck, TlsOptions, tcp_step::Step};
use probity_resources::greetings::Service;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::net;
use crate::net::TcpConnection;
use crate::net::tls::starttls;
use crate::run::capture::Captures;
use crate::run::insert::Place;
use crate::run::{Attempt, Failure};

/// An `expect` step fails once it has read this many bytes from the server without finding its
/// pattern.
const ANSWER_BYTES_MAX: usize = 64 * 1024;

/// The fact with the start of what the server sent, while that does not match.
pub(super) const UNMATCHED: &str = "tcp.unmatched";
const UNMATCHED_CHARS: usize = 120;

async fn run(attempt: &mut Attempt<'_>, check: &TcpCheck) -> Result<(), Failure> {
    let (host, port) = net::host_port(&check.address)?;
    let stream = if prefers_tls(attempt, check) {
        match Box::pin(try_tls_first(attempt, check, host, port)).await? {
            TlsFirst::Good => return Ok(()),
            TlsFirst::Plain(stream) => stream,
        }
    } else {
        open(attempt, host, port, &check.starttls).await?
    };
    let default = TlsOptions::default();
    let options = check.tls.as_deref().or((!check.starttls.is_empty()).then_some(&default));
    let starts_tls_later = check.dialogue.iter().any(|s| matches!(s.step, Some(Step::StartTls(_))))
        || check.lines.iter().any(|s| s.start_tls);
    let mut dialogue = Dialogue::new(host, options.unwrap_or(&default));
    let mut wire = TcpConnection::Plain(stream);
    if options.is_some() && !starts_tls_later {
        wire = dialogue.secure(attempt, wire).await?;
    }
    if !check.lines.is_empty() {
        return line_dialogue::converse(attempt, wire, &check.lines, host, dialogue.options).await;
    }
    let step = |step| TcpStep { step: Some(step) };
    if !check.send.is_empty() {
        wire = dialogue.step(attempt, wire, &step(Step::Send(check.send.clone()))).await?;
    }
    let service = Service::of_pattern(&check.expect);
    // STARTTLS has read the greeting, and a server sends no second one.
    let is_greeted =
        service == Some(Service::Smtp) && check.starttls == "smtp" && check.send.is_empty();
    if !check.expect.is_empty() && !is_greeted {
        let matched = dialogue.expect(attempt, &mut wire, &check.expect).await;
        matched.map_err(|failure| services::explain(service, &dialogue.received, failure))?;
        if let Some(service) = service {
            return services::conclude(attempt, service, &mut wire, dialogue.received).await;
        }
    } else if check.send.is_empty() && check.dialogue.is_empty() {
        services::leave_starttls(attempt, &check.starttls, &mut wire).await;
    }
    for step in &check.dialogue {
        wire = dialogue.step(attempt, wire, step).await?;
    }
    Ok(())
}

/// Whether this is a probe of PostgreSQL that says nothing about TLS. A drill's stand-in has none.
fn prefers_tls(attempt: &Attempt<'_>, check: &TcpCheck) -> bool {
    Service::of_pattern(&check.expect) == Some(Service::Postgres)
        && check.tls.is_none()
        && check.starttls.is_empty()
        && !check.send.is_empty()
        && attempt.detour.is_none()
}

/// What follows from asking PostgreSQL for TLS.
enum TlsFirst {
    /// The dialogue has succeeded over TLS.
    Good,
    /// The dialogue must run in plain text, on this connection.
    Plain(TcpStream),
}

/// Acts like libpq with `sslmode=prefer`. A server that demands TLS rejects plain text before it
/// says that it is full. If TLS does not work, a new connection uses plain text.
async fn try_tls_first(
    attempt: &mut Attempt<'_>,
    check: &TcpCheck,
    host: &str,
    port: u16,
) -> Result<TlsFirst, Failure> {
    let begin = attempt.phases.mark();
    let mut stream = open(attempt, host, port, "").await?;
    let agreed = starttls::negotiate(attempt, &mut stream, "postgres").await;
    match agreed.map_err(|failure| failure.reason) {
        Ok(()) => {
            if let Some(outcome) = greet_over_tls(attempt, check, host, stream).await {
                return outcome.map(|()| TlsFirst::Good);
            }
        }
        Err(Reason::StarttlsRefused) => return Ok(TlsFirst::Plain(stream)),
        Err(_) => drop(stream),
    }
    attempt.phases.rewind(&begin);
    open(attempt, host, port, "").await.map(TlsFirst::Plain)
}

/// Returns `None` if the server does not serve this client over TLS. The probe has not asked for
/// TLS and sends no password, so the run neither verifies nor reports the certificate.
async fn greet_over_tls(
    attempt: &mut Attempt<'_>,
    check: &TcpCheck,
    host: &str,
    stream: TcpStream,
) -> Option<Result<(), Failure>> {
    let options = TlsOptions { skip_verify: true, ..TlsOptions::default() };
    let tls = attempt.extra_tls(host, &options, &[]).await.ok()?;
    attempt.phases.begin("tls");
    let wire = TcpConnection::Tls(Box::new(tls.over(stream).await.ok()?));
    let mut dialogue = Dialogue::new(host, &options);
    let startup = TcpStep { step: Some(Step::Send(check.send.clone())) };
    let mut wire = dialogue.step(attempt, wire, &startup).await.ok()?;
    let matched = dialogue.expect(attempt, &mut wire, &check.expect).await;
    let received = dialogue.received;
    if received.is_empty() || services::is_rejected_by_hba(&received) {
        return None;
    }
    Some(match matched {
        Ok(()) => services::conclude(attempt, Service::Postgres, &mut wire, received).await,
        Err(failure) => Err(services::explain(Some(Service::Postgres), &received, failure)),
    })
}

/// Runs a `tls` probe: completes a handshake, and checks the server's certificate.
async fn run_certificate_watch(attempt: &mut Attempt<'_>, check: &TlsCheck) -> Result<(), Failure> {
    let (host, port) = net::host_port(&check.address)?;
    let stream = open(attempt, host, port, &check.starttls).await?;
    let default = TlsOptions::default();
    let options = check.options.as_deref().unwrap_or(&default);
    attempt.has_default_days = options.min_days == DEFAULT_DAYS && !check.default_days_chosen;
    let mut wire = TcpConnection::Tls(Box::new(attempt.tls(stream, host, options, &[]).await?));
    services::leave_starttls(attempt, &check.starttls, &mut wire).await;
    Ok(())
}

async fn open(
    attempt: &mut Attempt<'_>,
    host: &str,
    port: u16,
    protocol: &str,
) -> Result<TcpStream, Failure> {
    let addresses = attempt.resolve(host).await?;
    let mut stream = attempt.connect(&addresses, port).await?;
    if !protocol.is_empty() {
        starttls::negotiate(attempt, &mut stream, protocol).await?;
    }
    Ok(stream)
}

struct Dialogue<'c> {
    host: &'c str,
    options: &'c TlsOptions,
    captures: Captures,
    /// All that the last `expect` step has read.
    received: Vec<u8>,
    /// Data that was received after the line that matched the last `expect` step.
    unread: Vec<u8>,
}

impl<'c> Dialogue<'c> {
    fn new(host: &'c str, options: &'c TlsOptions) -> Dialogue<'c> {
        let captures = Captures::default();
        Dialogue { host, options, captures, received: Vec::new(), unread: Vec::new() }
    }

    async fn secure(
        &mut self,
        attempt: &mut Attempt<'_>,
        wire: TcpConnection,
    ) -> Result<TcpConnection, Failure> {
        let TcpConnection::Plain(stream) = wire else { return Ok(wire) };
        Ok(TcpConnection::Tls(Box::new(attempt.tls(stream, self.host, self.options, &[]).await?)))
    }

    async fn step(
        &mut self,
        attempt: &mut Attempt<'_>,
        mut wire: TcpConnection,
        step: &TcpStep,
    ) -> Result<TcpConnection, Failure> {
        match &step.step {
            Some(Step::Send(bytes)) => {
                attempt.phases.begin("request");
                let io = |e: std::io::Error| {
                    Failure::new(net::io_reason(&e, Reason::ConnectionReset), e.to_string())
                };
                let bytes = attempt.fill_bytes(bytes, &self.captures, self.host).await?;
                wire.write_all(&bytes).await.map_err(io)?;
                wire.flush().await.map_err(io)?;
                Ok(wire)
            }
            Some(Step::Expect(pattern)) => {
                let pattern = Place::Pattern.fill(pattern, &self.captures, &[])?;
                self.expect(attempt, &mut wire, &pattern).await?;
                Ok(wire)
            }
            Some(Step::StartTls(_)) => {
                if !self.unread.is_empty() {
                    let message = format!(
                        "the server sent {} bytes in plain text after it agreed to TLS",
                        self.unread.len()
                    );
                    return Err(Failure::new(Reason::ProtocolError, message));
                }
                self.secure(attempt, wire).await
            }
            None => Err(Failure::new(
                Reason::Unsupported,
                "this prober does not support a step of the dialogue; upgrade it",
            )),
        }
    }

    async fn expect(
        &mut self,
        attempt: &mut Attempt<'_>,
        wire: &mut TcpConnection,
        pattern: &str,
    ) -> Result<(), Failure> {
        attempt.phases.begin("first_byte");
        let expected = attempt.context.patterns.regex(pattern)?;
        self.received = std::mem::take(&mut self.unread);
        let answer = &mut self.received;
        let mut buffer = vec![0; 4_096];
        let mut received_data = false;
        loop {
            if let Some(found) = expected.captures(answer) {
                for name in expected.capture_names().flatten() {
                    if let Some(value) = found.name(name) {
                        self.captures.store(
                            name,
                            Value::String(String::from_utf8_lossy(value.as_bytes()).into_owned()),
                        )?;
                    }
                }
                let end = found.get(0).map_or(0, |m| m.end());
                // The rest of the matched line is consumed too.
                let end = answer[end..]
                    .iter()
                    .position(|b| *b == b'\n')
                    .map_or(answer.len(), |n| end + n + 1);
                self.unread = answer[end..].to_vec();
                attempt.facts.retain(|(name, _)| *name != UNMATCHED);
                return Ok(());
            }
            if answer.len() >= ANSWER_BYTES_MAX {
                return Err(Failure::new(
                    Reason::ExpectMismatch,
                    format!("no match for {pattern:?} in {} bytes", answer.len()),
                ));
            }
            let n = wire.read(&mut buffer).await.map_err(|e| {
                Failure::new(net::io_reason(&e, Reason::ConnectionReset), e.to_string())
            })?;
            if n == 0 {
                return Err(closed_without_match(attempt, pattern, answer.len()));
            }
            if !received_data {
                received_data = true;
                attempt.phases.begin("transfer");
                let text = attempt.hidden.text(String::from_utf8_lossy(&buffer[..n]).into_owned());
                let line = text.trim_start().lines().next().unwrap_or_default();
                attempt.fact(UNMATCHED, line.chars().take(UNMATCHED_CHARS).collect::<String>());
            }
            answer.extend_from_slice(&buffer[..n]);
        }
    }
}

fn closed_without_match(attempt: &Attempt<'_>, pattern: &str, bytes: usize) -> Failure {
    let reason = if bytes == 0 { Reason::ConnectionClosed } else { Reason::ExpectMismatch };
    let sent = attempt.known(UNMATCHED).map(|line| format!(": it sent {line:?}"));
    let message = format!(
        "the server closed the connection after {bytes} bytes without a match for {pattern:?}{}",
        sent.unwrap_or_default()
    );
    Failure::new(reason, message)
}
