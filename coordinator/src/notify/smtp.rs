//! Sends notifications by e-mail, with SMTP.
//!
//! This module opens and encrypts the connections itself, and the library (lettre) only speaks SMTP
//! on them. The module can thus enforce the address policy, and limit the size of the server's
//! answers after decryption.

use std::collections::BTreeSet;
use std::time::Duration;

use lettre::Address;
use lettre::transport::smtp::authentication::{Credentials, Mechanism};
use lettre::transport::smtp::client::{AsyncSmtpConnection, AsyncTokioStream};
use lettre::transport::smtp::commands::{Auth, Data, Mail, Rcpt, Starttls};
use lettre::transport::smtp::extension::{ClientId, Extension};
use lettre::transport::smtp::response::{Code, Response};
use probity_error::Error;
use probity_proto::v1::EmailTls;
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::failure::{Failure, Fate};
use super::mail_token::TokenRequest;
use super::reachability;
use super::receivers::{Accepted, is_final_in_smtp};
use super::smtp_stream::LimitedStream;
use crate::egress::{Policy, TlsTexts};

/// The time limit for the commands before a message. Some servers answer slowly on purpose, to
/// annoy senders of spam.
const TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for the message itself. A server that still scans it would deliver it and also
/// its retry, so the limit is generous.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(120);
const QUIT_TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for testing the connection to a mail server, without sending a message. Receivers
/// are tested in rounds, so one slow server delays the next round.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);

/// A mail server, with everything that a message to it needs.
pub(crate) struct MailServer {
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) tls: EmailTls,
    /// PEM text of authorities that are trusted in addition to those of the host.
    pub(super) ca: String,
    /// The user's name, and how the user proves it.
    pub(super) login: Option<(String, Proof)>,
    pub(super) from: Address,
    pub(super) to: Vec<Address>,
}

/// What a mail server wants for a login.
pub(super) enum Proof {
    Password(String),
    Token(Box<TokenRequest>),
}

/// The answers of a server to the recipients of one message.
#[derive(Default)]
struct Recipients {
    is_any_accepted: bool,
    /// The accepted recipients. A retry names the others again, so that its error has them all.
    settled: BTreeSet<String>,
    /// The first refusal that may end, such as greylisting.
    deferred: Option<Failure>,
    refused: Vec<Failure>,
}

impl MailServer {
    /// Sends a message to the recipients that are not in `settled`. `secret` is the password or the
    /// token of the login. The delivery succeeds once the server has accepted one recipient.
    pub(super) async fn send(
        &self,
        policy: Policy,
        secret: &str,
        mail: &[u8],
        settled: &BTreeSet<String>,
    ) -> Result<Accepted, Failure> {
        let (mut connection, recipients) = within(TIMEOUT, async {
            let mut connection = self.connect(policy).await?;
            self.log_in(&mut connection, secret).await?;
            let recipients = self.name_recipients(&mut connection, settled).await?;
            Ok((connection, recipients))
        })
        .await
        .map_err(Failure::not_taken)?;
        let Recipients { is_any_accepted, settled: now_settled, deferred, refused } = recipients;
        let text = refused.iter().map(|one| one.text.as_str()).collect::<Vec<_>>().join("; ");
        let mut accepted = Accepted {
            status: 250,
            partial_error: (!text.is_empty()).then(|| text.clone()),
            unfinished: deferred.is_some().then(|| settled | &now_settled),
        };
        if is_any_accepted {
            let answer = within(MESSAGE_TIMEOUT, async {
                connection.command(Data).await.map_err(failure)?;
                connection.message(mail).await.map_err(failure)
            });
            accepted.status = status(&answer.await?);
        }
        quit(connection);
        if !is_any_accepted && settled.is_empty() {
            let first = deferred.or(refused.into_iter().next()).unwrap_or_default();
            return Err(Failure::not_taken(Failure { text, ..first }));
        }
        Ok(accepted)
    }

    /// Connects to the server and quits, without sending a message.
    pub(super) async fn try_connect(&self, policy: Policy) -> Result<(), Error> {
        within(CHECK_TIMEOUT, self.connect(policy))
            .await
            .map(quit)
            .map_err(|failure| failure.text.into())
    }

    async fn log_in(
        &self,
        connection: &mut AsyncSmtpConnection,
        secret: &str,
    ) -> Result<(), String> {
        let Some((username, proof)) = &self.login else { return Ok(()) };
        let credentials = Credentials::new(username.clone(), secret.to_owned());
        let done = match proof {
            Proof::Password(_) => {
                connection.auth(&[Mechanism::Plain, Mechanism::Login], &credentials).await
            }
            Proof::Token(_) => send_token(connection, credentials).await,
        };
        // The error has no status, so it is never final: a person can repair any login.
        done.map(drop).map_err(|error| format!("the login failed: {}", failure(error).text))
    }

    async fn name_recipients(
        &self,
        connection: &mut AsyncSmtpConnection,
        settled: &BTreeSet<String>,
    ) -> Result<Recipients, Failure> {
        connection
            .command(Mail::new(Some(self.from.clone()), Vec::new()))
            .await
            .map_err(failure)?;
        let mut recipients = Recipients::default();
        for to in self.to.iter().filter(|to| !settled.contains(&to.to_string())) {
            let Err(error) = connection.command(Rcpt::new(to.clone(), Vec::new())).await else {
                recipients.is_any_accepted = true;
                recipients.settled.insert(to.to_string());
                continue;
            };
            let failure = failure(error);
            if !is_final_in_smtp(&failure) {
                recipients.deferred.get_or_insert_with(|| failure.clone());
            }
            recipients.refused.push(Failure { text: format!("{to}: {}", failure.text), ..failure });
        }
        Ok(recipients)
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

/// Logs in with XOAUTH2. Gmail rejects a token with a challenge, and gives its reason only after an
/// empty line, which the library does not send.
async fn send_token(
    connection: &mut AsyncSmtpConnection,
    credentials: Credentials,
) -> Result<Response, lettre::transport::smtp::Error> {
    if !connection.server_info().supports_auth_mechanism(Mechanism::Xoauth2) {
        // This fails with the library's error.
        return connection.auth(&[Mechanism::Xoauth2], &credentials).await;
    }
    let response = connection.command(Auth::new(Mechanism::Xoauth2, credentials, None)?).await?;
    if response.has_code(334) { connection.command("\r\n").await } else { Ok(response) }
}

/// Ends a connection in the background. The server has the message already, so its answer to QUIT
/// does not matter.
fn quit(mut connection: AsyncSmtpConnection) {
    tokio::spawn(async move { tokio::time::timeout(QUIT_TIMEOUT, connection.quit()).await });
}

async fn within<T>(
    limit: Duration,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    tokio::time::timeout(limit, work).await.unwrap_or_else(|_| {
        let text = format!("the mail server did not respond within {} s", limit.as_secs());
        Err(Failure { fate: Fate::Unanswered, ..text.into() })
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
        0 if error.is_response() => return unusable(format!("invalid SMTP response ({detail})")),
        0 => return unusable(detail),
        status => format!("the mail server returned {status} {detail}"),
    };
    // The enhanced status code (RFC 2034) is the first word of the answer.
    let code = detail.split(' ').next().unwrap_or_default().to_owned();
    Failure { status, code, text, ..Failure::default() }
}

#[cfg(test)]
mod tests {
    use probity_rpc::address::AddressPolicy;
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};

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
        server
            .try_connect(Policy(AddressPolicy::of(true, false)))
            .await
            .expect_err("a failure")
            .to_string()
    }

    /// Sends a mail to a server that gives these answers to the verbs, and never answers QUIT.
    async fn send_with(answers: &'static [(&str, &str)]) -> Result<Accepted, Failure> {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let server = MailServer {
            host: "127.0.0.1".to_owned(),
            port: listener.local_addr().expect("its address").port(),
            tls: EmailTls::None,
            ca: String::new(),
            login: Some(("me".to_owned(), Proof::Password(String::new()))),
            from: "me@example.com".parse().expect("an address"),
            to: ["a@example.com", "b@example.com", "c@example.com"]
                .map(|to| to.parse().expect("valid"))
                .into(),
        };
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("a connection");
            let (input, mut output) = stream.split();
            let mut lines = BufReader::new(input).lines();
            let _ = output.write_all(b"220 hello\r\n").await;
            let usual = [
                ("EHLO", "250-hello\r\n250 AUTH PLAIN"),
                ("AUTH", "235 ok"),
                ("MAIL", "250 ok"),
                ("RCPT", "250 ok"),
                ("DATA", "354 go"),
                (".", "250 queued"),
            ];
            while let Ok(Some(line)) = lines.next_line().await {
                if let Some((_, answer)) =
                    answers.iter().chain(&usual).find(|(verb, _)| line.starts_with(verb))
                {
                    let _ = output.write_all(format!("{answer}\r\n").as_bytes()).await;
                }
                if line == "QUIT" && !answers.is_empty() {
                    break;
                }
            }
        });
        server.send(Policy(AddressPolicy::LoopbackToo), "password", b"text", &BTreeSet::new()).await
    }

    #[tokio::test]
    async fn accepted_mail_does_not_depend_on_the_answer_to_quit() {
        let accepted = send_with(&[]).await.expect("accepted");
        assert_eq!((accepted.status, accepted.unfinished), (250, None));
    }

    #[tokio::test]
    async fn rejected_token_has_the_reason_that_follows_the_challenge() {
        let (client, mut server) = tokio::io::duplex(1_000);
        let responses =
            "220 hello\r\n250-hello\r\n250 AUTH XOAUTH2\r\n334 e30=\r\n535 5.7.8 No\r\n";
        server.write_all(responses.as_bytes()).await.expect("written");
        let stream = LimitedStream::new(client, ([127, 0, 0, 1], 25).into());
        let hello = ClientId::Domain("example.com".to_owned());
        let connection = AsyncSmtpConnection::connect_with_transport(Box::new(stream), &hello);
        let credentials = Credentials::new("me".to_owned(), "token".to_owned());

        let done = send_token(&mut connection.await.expect("a greeting"), credentials).await;

        let text = failure(done.expect_err("rejected")).text;
        assert_eq!(text, "the mail server returned 535 5.7.8 No");
    }

    #[tokio::test]
    async fn blank_line_in_the_response_to_ehlo_is_ignored() {
        let accepted = send_with(&[("EHLO", "250-hello\r\n250- \r\n250 AUTH PLAIN")]).await;
        assert_eq!(accepted.expect("accepted").status, 250);
    }

    #[tokio::test]
    async fn only_a_deferred_recipient_is_left_for_the_next_attempt() {
        let grey = send_with(&[("RCPT TO:<b", "451 4.7.1 later")]).await.expect("accepted");
        let others = ["a@example.com", "c@example.com"].map(str::to_owned);
        assert_eq!(grey.unfinished, Some(others.into()));
        let gone = send_with(&[("RCPT TO:<b", "550 5.1.1 unknown")]).await.expect("accepted");
        assert_eq!(gone.unfinished, None);
    }

    #[tokio::test]
    async fn rejected_recipient_is_not_forgotten_while_another_is_deferred() {
        let answers = &[("RCPT TO:<b", "550 5.1.1 unknown"), ("RCPT TO:<c", "451 4.7.1 later")];

        let accepted = send_with(answers).await.expect("accepted");

        assert_eq!(accepted.unfinished, Some(["a@example.com".to_owned()].into()));
    }

    #[tokio::test]
    async fn refusals_that_can_end_are_retried() {
        let cases: [(&'static [(&str, &str)], bool); 4] = [
            (&[("AUTH", "550 5.7.30 Basic authentication is not supported")], false),
            (&[("DATA", "550 5.4.5 Daily user sending limit exceeded")], false),
            (&[("RCPT", "552 5.2.2 Mailbox full")], false),
            (&[("RCPT", "550 5.1.1 unknown")], true),
        ];
        for (answers, is_final) in cases {
            let failure = send_with(answers).await.expect_err("refused");
            assert_eq!(is_final_in_smtp(&failure), is_final, "{failure:?}");
        }
    }

    #[tokio::test]
    async fn endless_answers_of_a_mail_server_are_refused() {
        for greeting in ["x".repeat(1 << 20), "220-x\r\n".repeat(1_000)] {
            let error = check_server(greeting).await;
            assert!(error.contains("its responses exceed"), "{error}");
        }
    }

    #[tokio::test]
    async fn malformed_response_is_named() {
        let error = check_server("OK\r\n".to_owned()).await;
        assert!(error.contains("invalid SMTP response"), "{error}");
    }

    #[tokio::test]
    async fn check_of_a_silent_mail_server_ends() {
        let error = check_server(String::new()).await;
        assert!(error.contains("did not respond"), "{error}");
    }
}
