//! Runs a module with `prober: tcp` or `prober: unix`: connects, and follows `query_response`.

use std::io;
use std::net::Ipv4Addr;

use futures_util::future::BoxFuture;
use probity_proto::v1::{Reason, TcpCheck, TlsOptions};
use probity_resources::blackbox::{Expect, QueryResponse, Tcp};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::UnixStream;

use crate::blackbox::findings::{Notes, Rule};
use crate::blackbox::pattern::Groups;
use crate::net;
use crate::run::{Attempt, Failure, Procedure};

/// The longest line, as in Go.
const LINE_BYTES_MAX: usize = 64 * 1_024;
/// How many lines one step reads at most while it looks for a match.
const LINES_MAX: usize = 10_000;
/// Size limit of a label's value. A label is meant to hold short text, such as a version or a name.
const LABEL_BYTES_MAX: usize = 1_024;

trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

type Connection = BufReader<Box<dyn Stream>>;

/// What the address of a dialogue is.
#[derive(Debug, Clone, Copy)]
pub(in crate::blackbox) enum Socket {
    Tcp,
    Unix,
}

pub(in crate::blackbox) struct Dialogue<'d> {
    pub(in crate::blackbox) socket: Socket,
    pub(in crate::blackbox) module: &'d Tcp,
    pub(in crate::blackbox) check: &'d TcpCheck,
    pub(in crate::blackbox) notes: &'d Notes,
}

impl Procedure for Dialogue<'_> {
    fn run<'a>(&'a self, attempt: &'a mut Attempt<'_>) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let (mut connection, host) = self.connect(attempt).await?;
            if self.module.tls {
                connection = self.start_tls(attempt, connection, host).await?;
            }
            self.notes.get().is_connected = true;
            for step in &self.module.query_response {
                let mut send = self.receive(attempt, &mut connection, step).await?;
                if !send.is_empty() {
                    attempt.phases.begin("request");
                    send.push(b'\n');
                    connection.write_all(&send).await.map_err(broken)?;
                    connection.flush().await.map_err(broken)?;
                }
                if step.starttls {
                    connection = self.start_tls(attempt, connection, host).await?;
                }
            }
            Ok(())
        })
    }
}

fn broken(error: io::Error) -> Failure {
    Failure::new(net::io_reason(&error, Reason::ConnectionReset), error.to_string())
}

impl Dialogue<'_> {
    /// Returns the connection, and the name that the server's certificate needs by default.
    async fn connect(&self, attempt: &mut Attempt<'_>) -> Result<(Connection, &str), Failure> {
        let address = self.check.address.as_str();
        match self.socket {
            Socket::Tcp => {
                let (host, port) = net::host_port(address)?;
                let addresses = attempt.resolve(host).await?;
                Ok((BufReader::new(Box::new(attempt.connect(&addresses, port).await?)), host))
            }
            Socket::Unix => {
                // A socket belongs to this host, so the rule for loopback applies.
                attempt.allowed(Ipv4Addr::LOCALHOST.into())?;
                attempt.phases.begin("connect");
                address.clone_into(&mut attempt.peer);
                // As in Go, `@` begins the name of an abstract socket.
                let path = address.strip_prefix('@').map_or(address.into(), |n| format!("\0{n}"));
                let stream = UnixStream::connect(path).await.map_err(|e| {
                    Failure::new(
                        net::io_reason(&e, Reason::ConnectError),
                        format!("{address}: {e}"),
                    )
                })?;
                Ok((BufReader::new(Box::new(stream)), "localhost"))
            }
        }
    }

    /// Fails if unread data is left, because an attacker may have injected that plain text.
    async fn start_tls(
        &self,
        attempt: &mut Attempt<'_>,
        connection: Connection,
        host: &str,
    ) -> Result<Connection, Failure> {
        let unread = connection.buffer().len();
        if unread > 0 {
            let message = format!("the server sent {unread} bytes in plain text before TLS");
            return Err(Failure::new(Reason::ProtocolError, message));
        }
        let default = TlsOptions::default();
        let options = self.check.tls.as_deref().unwrap_or(&default);
        let stream = attempt.tls(connection.into_inner(), host, options, &[]).await?;
        Ok(BufReader::new(Box::new(stream)))
    }

    /// Waits for what a step expects. Returns what the step sends.
    async fn receive(
        &self,
        attempt: &mut Attempt<'_>,
        connection: &mut Connection,
        step: &QueryResponse,
    ) -> Result<Vec<u8>, Failure> {
        let Some(expect) = &step.expect else { return Ok(step.send.clone()) };
        attempt.phases.begin("first_byte");
        let pattern = match expect {
            Expect::Line(pattern) => pattern,
            Expect::Bytes(wanted) => {
                let mut found = vec![0; wanted.len()];
                connection.read_exact(&mut found).await.map_err(broken)?;
                if found == *wanted {
                    return Ok(step.send.clone());
                }
                let (found, wanted) = (found.escape_ascii(), wanted.escape_ascii());
                let message = format!("the server sent \"{found}\", want \"{wanted}\"");
                return Err(self.mismatch(Rule::Bytes, message));
            }
        };
        let regex = attempt.context.patterns.regex(pattern)?;
        let mut count = 0;
        while count < LINES_MAX
            && let Some(line) = read_line(connection).await?
        {
            count += 1;
            let Some(groups) = Groups::find(&regex, &line) else { continue };
            for (name, template) in &step.labels {
                let value = groups.expand(template.as_bytes());
                let mut value = attempt.hidden.text(String::from_utf8_lossy_owned(value));
                value.truncate(value.floor_char_boundary(LABEL_BYTES_MAX));
                self.notes.get().labels.insert(name.clone(), value);
            }
            return Ok(groups.expand(&step.send));
        }
        Err(self.mismatch(Rule::Regex, format!("no match for {pattern:?} in {count} lines")))
    }

    fn mismatch(&self, rule: Rule, message: String) -> Failure {
        self.notes.get().failed_rule = Some(rule);
        Failure::new(Reason::ExpectMismatch, message)
    }
}

/// Reads a line without its end. Returns `None` once the server has closed the connection.
async fn read_line(connection: &mut Connection) -> Result<Option<Vec<u8>>, Failure> {
    let mut line = Vec::new();
    let mut bounded = connection.take(LINE_BYTES_MAX as u64);
    let length = bounded.read_until(b'\n', &mut line).await.map_err(broken)?;
    if line.pop_if(|last| *last == b'\n').is_none() && length == LINE_BYTES_MAX {
        let message = format!("the server sent a line of more than {LINE_BYTES_MAX} bytes");
        return Err(Failure::new(Reason::ProtocolError, message));
    }
    line.pop_if(|last| *last == b'\r');
    Ok((length > 0).then_some(line))
}
