//! Sends notifications by e-mail, with SMTP.
//!
//! This module opens and encrypts the connections itself, and the library (lettre) only speaks SMTP
//! on them. The module can thus enforce the address policy, and limit the size of the server's
//! answers after decryption.

use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{Data, Mail, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension};
use lettre::transport::smtp::response::{Code, Response};
use probity_proto::v1::EmailTls;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::failure::Failure;
use super::http_endpoint::TlsTexts;
use super::reachability;
use super::smtp_stream::LimitedStream;
use crate::egress::Policy;

/// The time limit for one message. Some servers answer slowly on purpose, to annoy senders of spam.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for testing the connection to a mail server, without sending a message. Receivers
/// are tested in rounds, so one slow server delays the next round.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// A mail server, with everything that a message to it needs.
pub(super) struct MailServer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: EmailTls,
    /// PEM text of authorities that are trusted in addition to those of the host.
    pub(super) ca: String,
    /// Username and password.
    pub(super) login: Option<(String, String)>,
    pub(super) from: Address,
    pub(super) to: Vec<Address>,
}

/// The recipients that the server accepted or refused.
#[derive(Default)]
struct Recipients {
    accepted: usize,
    refused: Vec<Failure>,
}

impl MailServer {
    /// Sends a message, and returns the SMTP status. The delivery succeeds if the server accepts at
    /// least one recipient. The second value then lists the refused recipients, if any.
    pub(super) async fn send(
        &self,
        policy: Policy,
        mail: &[u8],
    ) -> Result<(u16, Option<String>), Failure> {
        within(TIMEOUT, self.exchange(policy, mail)).await
    }

    /// Connects to the server and quits, without sending a message.
    pub(super) async fn try_connect(&self, policy: Policy) -> Result<(), String> {
        let check = async {
            let _ = self.connect(policy).await?.quit().await;
            Ok(())
        };
        within(CHECK_TIMEOUT, check).await.map_err(|failure| failure.text)
    }

    async fn exchange(
        &self,
        policy: Policy,
        mail: &[u8],
    ) -> Result<(u16, Option<String>), Failure> {
        let mut connection = self.connect(policy).await?;
        if let Some((username, password)) = &self.login {
            let credentials = Credentials::new(username.clone(), password.clone());
            let mechanisms = [Mechanism::Plain, Mechanism::Login];
            connection.auth(&mechanisms, &credentials).await.map_err(failure)?;
        }
        let sender = Mail::new(Some(self.from.clone()), Vec::new());
        connection.command(sender).await.map_err(failure)?;
        let mut recipients = Recipients::default();
        for to in &self.to {
            match connection.command(Rcpt::new(to.clone(), Vec::new())).await {
                Ok(_) => recipients.accepted += 1,
                Err(error) => {
                    let failure = failure(error);
                    let text = format!("{to}: {}", failure.text);
                    recipients.refused.push(Failure { text, ..failure });
                }
            }
        }
        let texts = recipients.refused.iter().map(|refused| refused.text.clone());
        let refused = texts.collect::<Vec<_>>().join("; ");
        if recipients.accepted == 0 {
            connection.abort().await;
            // A retry can help if the server refused one of them only temporarily.
            let for_now = recipients.refused.iter().find(|refused| refused.status < 500);
            let first = for_now.or(recipients.refused.first()).cloned().unwrap_or_default();
            return Err(Failure { text: refused, ..first });
        }
        connection.command(Data).await.map_err(failure)?;
        let answer = connection.message(mail).await.map_err(failure)?;
        let _ = connection.quit().await;
        Ok((status(&answer), (!refused.is_empty()).then_some(refused)))
    }

    async fn connect(&self, policy: Policy) -> Result<AsyncSmtpConnection, Failure> {
        let (host, port) = (self.host.trim_matches(['[', ']']), self.port);
        let stream = reachability::open(policy, host, port).await?;
        let peer = stream.peer_addr().map_err(unusable)?;
        let (stream, greeting) = match self.tls {
            EmailTls::None => return self.greet(LimitedStream::new(stream, peer)).await,
            EmailTls::Implicit => (stream, ""),
            // The library waits for a greeting, but a server does not repeat it after STARTTLS. So
            // give the library a made-up one.
            EmailTls::Starttls => (self.ask_for_tls(stream).await?, "220 encrypted\r\n"),
        };
        let tls = TlsTexts { ca: self.ca.clone(), identity: String::new() };
        let stream = reachability::secure(stream, host, port, &tls).await.map_err(unusable)?;
        let (answers, commands) = tokio::io::split(stream);
        let stream = tokio::io::join(greeting.as_bytes().chain(answers), commands);
        self.greet(LimitedStream::new(stream, peer)).await
    }

    /// Reads the greeting of the server, and sends EHLO.
    async fn greet(
        &self,
        stream: impl AsyncTokioStream + 'static,
    ) -> Result<AsyncSmtpConnection, Failure> {
        // Servers distrust a client without a domain name.
        let hello = ClientId::Domain(self.from.domain().to_owned());
        AsyncSmtpConnection::connect_with_transport(Box::new(stream), &hello).await.map_err(failure)
    }

    /// Sends STARTTLS, and returns the connection once the server is ready for the TLS handshake.
    async fn ask_for_tls(&self, stream: TcpStream) -> Result<TcpStream, Failure> {
        let peer = stream.peer_addr().map_err(unusable)?;
        // The library never gives a stream back, so it gets a duplicate of the socket.
        let stream = stream.into_std().map_err(unusable)?;
        let handle = stream.try_clone().and_then(TcpStream::from_std).map_err(unusable)?;
        let mut plain = self.greet(LimitedStream::new(handle, peer)).await?;
        if !plain.server_info().supports_feature(Extension::StartTls) {
            plain.abort().await;
            let text = "the mail server does not offer STARTTLS: use tls: implicit, or tls: none";
            return Err(text.to_owned().into());
        }
        plain.command(Starttls).await.map_err(failure)?;
        drop(plain);
        TcpStream::from_std(stream).map_err(unusable)
    }
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
        Err(format!("the mail server did not answer within {} s", limit.as_secs()).into())
    })
}

fn unusable(error: impl std::fmt::Display) -> Failure {
    format!("the mail server cannot be used: {error}").into()
}

fn number(code: Code) -> u16 {
    code.to_string().parse().unwrap_or(0)
}

fn status(answer: &Response) -> u16 {
    number(answer.code())
}

fn failure(error: lettre::transport::smtp::Error) -> Failure {
    let status = error.status().map_or(0, number);
    let source = std::error::Error::source(&error).map(ToString::to_string);
    let detail = source.unwrap_or_else(|| error.to_string());
    let text = match status {
        0 => return unusable(detail),
        status => format!("the mail server answered {status} {detail}"),
    };
    Failure { status, text, retry_after: None }
}

#[cfg(test)]
mod tests {
    use probity_rpc::address::AddressPolicy;
    use tokio::io::AsyncWriteExt;

    use super::*;

    /// Runs the connection test against a server that sends `greeting` and then stays silent.
    /// Returns the test's error.
    async fn check_server(greeting: String) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let server = MailServer {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().expect("its address").port(),
            tls: EmailTls::Starttls,
            ca: String::new(),
            login: None,
            from: "me@example.com".parse().expect("an address"),
            to: Vec::new(),
        };
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let _ = stream.write_all(greeting.as_bytes()).await;
            let _ = stream.read_to_end(&mut Vec::new()).await;
        });
        server.try_connect(Policy(AddressPolicy::of(true, false))).await.expect_err("a failure")
    }

    #[tokio::test]
    async fn endless_answers_of_a_mail_server_are_refused() {
        for greeting in ["x".repeat(1 << 20), "220-x\r\n".repeat(1_000)] {
            let error = check_server(greeting).await;
            assert!(error.contains("its answers exceed"), "{error}");
        }
    }

    #[tokio::test]
    async fn check_of_a_silent_mail_server_ends() {
        let error = check_server(String::new()).await;
        assert!(error.contains("did not answer"), "{error}");
    }
}
