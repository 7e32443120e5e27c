//! Finds the endpoints of a receiver: its URLs or its mail server. Each endpoint includes the
//! credentials and TLS settings from the receiver's secrets.
//!
//! The lookup fails if a secret is missing. Such a problem should be noticed before the first
//! alert. So the coordinator also does the lookup regularly without sending a notification. The
//! result affects the cluster status and the heartbeats to a dead man's switch.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use probity_coordinator_api as api;
use probity_coordinator_node::{Live, Node, ProposeError};
use probity_core::State;
use probity_core::bounds::UNUSABLE_RECEIVERS_MAX;
use probity_error::Error;
use probity_otel::work::WORK;
use probity_proto::ResourceKind;
use probity_proto::secret_uses::SecretUses;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::chat::{Answers, Meaning};
use probity_rpc::redact::Redactor;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{Instrument, Span, info_span};

use super::failure::{Failure, Fate};
use super::http_endpoint::{self, HttpEndpoint, parse_url};
use super::mail_token::Tokens;
use super::reachability::{self, ReceiverName, Unreachable};
use super::receiver_clocks::ReceiverClocks;
use super::receiver_secrets::Reader;
use super::receivers::{Accepted, Address, Body, HttpAddress, Kind, Message, kind};
use super::smtp::{MailServer, Proof};
use crate::egress::{self, Clients, Egress, host_of};
use crate::secrets::Secrets;

/// Maximum number of unusable receivers that are reported per namespace. The whole list also has a
/// limit, and one namespace must not fill it.
pub(crate) const UNUSABLE_PER_NAMESPACE: usize = 5;
/// The pauses before each question for the outcome of a message that a receiver processes later.
const OUTCOME_PAUSES: [Duration; 3] =
    [Duration::from_millis(200), Duration::from_millis(600), Duration::from_millis(1_200)];

/// One place to which a receiver's notifications go.
pub(crate) enum Endpoint {
    Http(HttpEndpoint),
    Mail(MailServer),
}

impl Endpoint {
    pub(super) fn host(&self) -> String {
        match self {
            Endpoint::Http(endpoint) => host_of(&endpoint.url),
            Endpoint::Mail(server) => server.host.clone(),
        }
    }
}

/// Resolves receivers to endpoints, and posts messages to them.
#[derive(Debug, Clone)]
pub(crate) struct Endpoints {
    pub(crate) secrets: Secrets,
    pub(super) egress: Egress,
    /// The receivers that failed their last connection test.
    pub(crate) unreachable: watch::Sender<Unreachable>,
    tokens: Tokens,
    clocks: ReceiverClocks,
    /// The clients of the storms that go through the host's own `egress`.
    clients: Arc<Clients>,
}

/// Reads all receivers.
pub(super) async fn receivers(node: &Node) -> Result<Vec<(ReceiverName, Receiver)>, ProposeError> {
    let add = |found: &mut Vec<_>, _: &State, _: &Live<'_>, resource: &Resource| {
        if let Some(Spec::Receiver(ReceiverSpec { receiver: Some(receiver), .. })) = &resource.spec
        {
            found.push(((resource.namespace.clone(), resource.name.clone()), receiver.clone()));
        }
    };
    api::fold_kind(node, ResourceKind::Receiver, Vec::new(), add).await
}

impl Endpoints {
    pub(crate) fn new(secrets: Secrets, egress: Egress, data_dir: &Path) -> Endpoints {
        let tokens = Tokens::new(data_dir);
        let (unreachable, clocks, clients) = Default::default();
        Endpoints { secrets, egress, unreachable, tokens, clocks, clients }
    }

    fn reader<'a>(
        &'a self,
        namespace: &'a str,
        uses: &'a SecretUses,
        hidden: &'a Redactor,
    ) -> Reader<'a> {
        Reader { secrets: &self.secrets, egress: &self.egress, namespace, hidden, uses }
    }

    /// The same with other secrets, for predictions.
    pub(crate) fn with_secrets(&self, secrets: Secrets) -> Endpoints {
        Endpoints { secrets, ..self.clone() }
    }

    /// Returns the endpoints of a receiver, or why it cannot be notified from this host. The
    /// receiver's secrets are added to `hidden`, so that the caller can redact them.
    pub(crate) async fn resolve(
        &self,
        namespace: &str,
        receiver: &Receiver,
        hidden: &Redactor,
    ) -> Result<Vec<Endpoint>, Error> {
        let uses = SecretUses::of_receiver(receiver);
        let reader = self.reader(namespace, &uses, hidden);
        let mut found = Vec::new();
        for address in kind(receiver).addresses() {
            found.push(match address {
                Address::Http(http) => Endpoint::Http(reader.http(http).await?),
                Address::Mail(mail) => Endpoint::Mail(reader.mail_server(mail).await?),
            });
        }
        Ok(found)
    }

    /// Sends a message to all endpoints of its receiver concurrently, because one endpoint may
    /// hang.
    pub(super) async fn send_to_all(
        &self,
        namespace: &str,
        receiver: &Receiver,
        message: Message,
        settled: &BTreeSet<String>,
        hidden: &Redactor,
    ) -> Result<Accepted, Failure> {
        let endpoints = self.resolve(namespace, receiver, hidden).await;
        let mut endpoints = endpoints.map_err(Failure::not_taken)?;
        let proxy = |egress: &Egress| egress.proxy.as_ref().map(|p| Arc::as_ptr(p).addr());
        for endpoint in &mut endpoints {
            if let Endpoint::Http(http) = endpoint
                && message.is_in_storm
                && proxy(&http.egress) == proxy(&self.egress)
            {
                http.share_connections(namespace, &self.clients).await;
            }
        }
        self.send_to_each(endpoints, receiver, message, settled, hidden).await
    }

    /// Like `send_to_all`, for some of the receiver's endpoints.
    pub(super) async fn send_to_each(
        &self,
        endpoints: Vec<Endpoint>,
        receiver: &Receiver,
        message: Message,
        settled: &BTreeSet<String>,
        hidden: &Redactor,
    ) -> Result<Accepted, Failure> {
        let shared = Arc::new((receiver.clone(), message, settled.clone()));
        let mut sent = JoinSet::new();
        for endpoint in endpoints {
            let replica = if kind(receiver).habits().needs_refresh {
                let host = endpoint.host();
                info_span!(target: WORK, "replica", otel.kind = "client", server.address = host)
            } else {
                Span::current()
            };
            let (endpoints, shared, hidden) = (self.clone(), shared.clone(), hidden.clone());
            let send = async move {
                let (receiver, message, settled) = &*shared;
                endpoints.send((kind(receiver), &endpoint), message, settled, &hidden).await
            };
            sent.spawn(egress::attempt("receiver", send).instrument(replica));
        }
        let (mut accepted, mut failed) = (None, None);
        while let Some(one) = sent.join_next().await {
            match one.unwrap_or_else(|e| Err(e.to_string().into())) {
                Ok(answer) => accepted = Some(answer),
                // The message may have arrived if it may have at one replica.
                Err(failure) if failure.fate == Fate::NotTaken && failed.is_some() => {}
                Err(failure) => failed = Some(failure),
            }
        }
        // One replica that has the alert is enough to notify people. The alert is sent again soon
        // for the replica that failed, because replicas do not pass alerts on.
        match (accepted, failed) {
            (Some(accepted), None) => Ok(accepted),
            (Some(accepted), Some(failure)) => {
                Ok(Accepted { partial_error: Some(failure.text), ..accepted })
            }
            (None, Some(failure)) => Err(failure),
            (None, None) => Err("the receiver has no URL".to_owned().into()),
        }
    }

    /// Sends a message. The recipients of a mail that are in `settled` are left out.
    async fn send(
        &self,
        (kind, endpoint): (&dyn Kind, &Endpoint),
        message: &Message,
        settled: &BTreeSet<String>,
        hidden: &Redactor,
    ) -> Result<Accepted, Failure> {
        let (server, mail) = match (endpoint, &message.body) {
            (Endpoint::Http(http), _) => return post(&self.clocks, kind, http, message).await,
            (Endpoint::Mail(server), Body::Text(mail)) => (server, mail.as_bytes()),
            (Endpoint::Mail(_), Body::Json(_)) => {
                return Err("a bug: the message does not suit its receiver".to_owned().into());
            }
        };
        let send =
            async |secret: &str| server.send(self.egress.policy, secret, mail, settled).await;
        match &server.login {
            None => send("").await,
            Some((_, Proof::Password(password))) => send(password).await,
            Some((_, Proof::Token(request))) => {
                let token = self.tokens.get(request, hidden).await.map_err(Failure::not_taken)?;
                let sent = send(&token).await;
                if sent.is_err() {
                    self.tokens.forget(request).await;
                }
                sent
            }
        }
    }

    /// Reads the JSON document at an address of a receiver.
    pub(crate) async fn read(
        &self,
        namespace: &str,
        receiver: &Receiver,
        address: HttpAddress<'_>,
    ) -> Result<Value, String> {
        let hidden = Redactor::default();
        let uses = SecretUses::of_receiver(receiver);
        let read =
            async { self.reader(namespace, &uses, &hidden).http(address).await?.get("").await };
        read.await.map_err(|failure| hidden.text(failure.text))
    }

    /// Returns the receivers that cannot be notified from this host, with the reasons.
    pub(crate) async fn unusable(
        &self,
        node: &Node,
        unreachable: &Unreachable,
    ) -> Result<Vec<UnusableReceiver>, ProposeError> {
        let mut unusable: Vec<UnusableReceiver> = Vec::new();
        for (name, receiver) in receivers(node).await? {
            let known = unusable.iter().filter(|u| u.namespace == name.0).count();
            if known >= UNUSABLE_PER_NAMESPACE || unusable.len() >= UNUSABLE_RECEIVERS_MAX {
                continue;
            }
            let checked = self.check(&name.0, &receiver).await;
            if let Some(error) = checked.err().or_else(|| unreachable.get(&name).cloned()) {
                let (namespace, receiver) = name;
                unusable.push(UnusableReceiver { namespace, receiver, error });
            }
        }
        Ok(unusable)
    }

    /// Connects to a receiver without sending anything. If the receiver has several replicas, it is
    /// enough to reach one.
    pub(super) async fn connect(&self, namespace: &str, receiver: &Receiver) -> Result<(), String> {
        let hidden = Redactor::default();
        // `check` reports problems on this host, such as a missing secret.
        let Ok(endpoints) = self.resolve(namespace, receiver, &hidden).await else { return Ok(()) };
        let mut result = Ok(());
        for endpoint in &endpoints {
            result = match endpoint {
                Endpoint::Http(http) => {
                    reachability::connect(&http.egress, &parse_url(&http.url)?, &http.tls).await
                }
                Endpoint::Mail(server) => {
                    egress::attempt("receiver", self.connect_mail(server, &hidden)).await
                }
            };
            if result.is_ok() {
                break;
            }
        }
        result.map_err(|error| hidden.text(error.to_string()))
    }

    /// Also gets a token. That finds an expired secret, and keeps a refresh token in use.
    async fn connect_mail(&self, server: &MailServer, hidden: &Redactor) -> Result<(), Error> {
        if let Some((_, Proof::Token(request))) = &server.login {
            self.tokens.get(request, hidden).await?;
        }
        server.try_connect(self.egress.policy).await
    }

    /// Like `check`, but a receiver that failed its last connection test must also pass a new one.
    pub(super) async fn check_now(
        &self,
        name: &ReceiverName,
        receiver: &Receiver,
    ) -> Result<(), String> {
        self.check(&name.0, receiver).await?;
        let has_failed = self.unreachable.borrow().contains_key(name);
        if has_failed { self.connect(&name.0, receiver).await } else { Ok(()) }
    }

    /// Checks whether this host has everything that a notification needs, without sending one.
    pub(crate) async fn check(&self, namespace: &str, receiver: &Receiver) -> Result<(), String> {
        let hidden = Redactor::default();
        let resolved = self.resolve(namespace, receiver, &hidden).await;
        resolved.map(drop).map_err(|error| hidden.text(error.to_string()))
    }
}

/// Posts a message. If the receiver processes it later, waits briefly for the outcome. A message
/// whose outcome stays unknown counts as accepted.
async fn post(
    clocks: &ReceiverClocks,
    kind: &dyn Kind,
    http: &HttpEndpoint,
    message: &Message,
) -> Result<Accepted, Failure> {
    let response = clocks.post(kind, http, message).await?;
    if let Some(answers) = kind.answers() {
        return read_answer(answers, response).await;
    }
    let accepted = Accepted { status: response.status().as_u16(), ..Accepted::default() };
    let Some(receipt) = kind.receipt(message) else { return Ok(accepted) };
    let answer = http_endpoint::json(response).await.unwrap_or_default();
    let Some(url) = (receipt.url)(&http.url, &answer) else { return Ok(accepted) };
    for pause in OUTCOME_PAUSES {
        tokio::time::sleep(pause).await;
        match http.get(&url).await {
            Ok(outcome) => return Ok((receipt.outcome)(&outcome).map(|()| accepted)?),
            // The receiver has not processed the message yet.
            Err(failure) if failure.status == 404 => {}
            Err(_) => break,
        }
    }
    Ok(accepted)
}

/// Reads what a chat has answered with a status of 2xx.
async fn read_answer(
    answers: &Answers,
    mut response: reqwest::Response,
) -> Result<Accepted, Failure> {
    let status = response.status().as_u16();
    let body = http_endpoint::start_of(&mut response, http_endpoint::JSON_BYTES_MAX).await;
    let text = http_endpoint::quote(response.status(), &body);
    match answers.read(&String::from_utf8_lossy(&body)) {
        Meaning::Confirmed => Ok(Accepted { status, ..Accepted::default() }),
        Meaning::Html => Err(Failure::web_page(status, &text)),
        // Teams reports its rate limit in the body.
        Meaning::Refused if text.contains("HTTP error 429") => {
            Err(Failure { status: 429, ..Failure::not_taken(text) })
        }
        Meaning::Refused => Err(Failure { status, ..Failure::not_taken(text) }),
    }
}

#[cfg(test)]
mod tests {
    use probity_resources::chat::Format;

    use super::*;

    #[tokio::test]
    async fn rate_limit_inside_a_success_of_teams_counts_as_429() {
        let answers = Format::named("teams").unwrap().answers.as_ref().unwrap();
        for (inner, expected) in [(429, 429), (500, 200)] {
            let body = format!("Microsoft Teams endpoint returned HTTP error {inner}");

            let result = read_answer(answers, http::Response::new(body).into()).await;

            assert_eq!(result.err().map(|failure| failure.status), Some(expected));
        }
    }

    #[tokio::test]
    async fn web_page_is_a_failure_that_is_never_final() {
        let answers = Format::named("slack").unwrap().answers.as_ref().unwrap();
        for (body, is_final) in [("<html>Log in</html>", false), (r#"{"ok": false}"#, true)] {
            let result = read_answer(answers, http::Response::new(body).into()).await;

            assert_eq!(result.expect_err(body).is_final_for(answers), is_final, "{body}");
        }
    }
}
