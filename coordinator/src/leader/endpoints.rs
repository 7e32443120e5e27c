//! Finds the endpoints of a receiver: its URLs or its mail server. Each endpoint includes the
//! credentials and TLS settings from the receiver's secrets.
//!
//! The lookup fails if a secret is missing. Such a problem should be noticed before the first
//! alert. So the coordinator also does the lookup regularly without sending a notification. The
//! result affects the cluster status and the heartbeats to a dead man's switch.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_core::State;
use probity_core::bounds::UNUSABLE_RECEIVERS_MAX;
use probity_proto::ResourceKind;
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::receiver_spec::Receiver;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;

use super::failure::Failure;
use super::http_endpoint::{Credential, HttpContent, HttpEndpoint, TlsTexts};
use super::messages::{Body, Message, mailbox};
use super::reachability::{self, ReceiverName, Unreachable};
use super::signature::SigningKeys;
use super::smtp::MailServer;
use crate::api;
use crate::egress::{Clients, Policy, cause, host_of};
use crate::node::{Live, Node, ProposeError};
use crate::secrets::Secrets;

/// PagerDuty's Events API v2, for the US region.
const PAGERDUTY: &str = "https://events.pagerduty.com/v2/enqueue";
/// Opsgenie's API, for the US region.
const OPSGENIE: &str = "https://api.opsgenie.com";
/// Maximum number of unusable receivers that are reported per namespace. The whole list also has a
/// limit, and one namespace must not fill it.
const UNUSABLE_PER_NAMESPACE: usize = 5;
/// Time limit for a request that reads the state of an alert from a receiver.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// One place to which a receiver's notifications go.
pub(super) enum Endpoint {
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
    secrets: Secrets,
    policy: Policy,
    clients: Arc<Clients>,
}

/// Reads the secrets of one receiver.
struct Reader<'a> {
    secrets: &'a Secrets,
    namespace: &'a str,
    hidden: &'a Redactor,
}

impl Reader<'_> {
    /// Reads the secret called `name`. The caller plans to send the secret to `url`, so the read
    /// fails if the secret is not allowed for that host.
    async fn secret(&self, name: &str, url: Option<&str>) -> Result<String, String> {
        let host = url.map(host_of);
        let secret = self.secrets.read_for(name, self.namespace, host.as_deref()).await?;
        self.hidden.add(&secret);
        Ok(secret)
    }

    /// Like `secret`, for a token, a key or a URL, which must not be empty.
    async fn token(&self, name: &str, url: Option<&str>) -> Result<String, String> {
        probity_rpc::secrets::not_empty(name, self.secret(name, url).await?)
    }

    /// Like `secret`, but returns an empty string if `name` is empty.
    async fn optional(&self, name: &str, url: &str) -> Result<String, String> {
        if name.is_empty() { Ok(String::new()) } else { self.secret(name, Some(url)).await }
    }

    async fn credential(&self, auth: Option<&Auth>, url: &str) -> Result<Credential, String> {
        match auth {
            None => Ok(Credential::None),
            Some(Auth::BearerSecretRef(name)) => {
                self.token(name, Some(url)).await.map(Credential::Bearer)
            }
            Some(Auth::Basic(basic)) => {
                let password = self.secret(&basic.password_secret_ref, Some(url)).await?;
                let username = basic.username.clone();
                // This is how the password appears in the request.
                self.hidden.add(&STANDARD.encode(format!("{username}:{password}")));
                Ok(Credential::Basic { username, password })
            }
        }
    }

    async fn endpoint(
        &self,
        url: String,
        auth: Option<&Auth>,
        tls: Option<&ReceiverTls>,
    ) -> Result<Endpoint, String> {
        let credential = self.credential(auth, &url).await?;
        let mut texts = TlsTexts::default();
        if let Some(tls) = tls {
            texts.ca = self.optional(&tls.ca_secret_ref, &url).await?;
            let certificate = self.optional(&tls.client_certificate_secret_ref, &url).await?;
            let key = self.optional(&tls.client_key_secret_ref, &url).await?;
            texts.identity = format!("{certificate}\n{key}").trim().to_owned();
        }
        let keys = SigningKeys::default();
        Ok(Endpoint::Http(HttpEndpoint { url, credential, keys, tls: texts }))
    }

    /// Builds the endpoint for a service with its own authentication scheme, such as PagerDuty. The
    /// credential is read from the secret `name`.
    async fn service(
        &self,
        url: &str,
        name: &str,
        credential: fn(String) -> Credential,
    ) -> Result<Endpoint, String> {
        let credential = credential(self.token(name, Some(url)).await?);
        let (url, keys, tls) = (url.to_owned(), SigningKeys::default(), TlsTexts::default());
        Ok(Endpoint::Http(HttpEndpoint { url, credential, keys, tls }))
    }

    async fn webhook(&self, r: &WebhookReceiver) -> Result<Endpoint, String> {
        let url = match r.url_secret_ref.as_str() {
            "" => r.url.clone(),
            name => self.token(name, None).await?,
        };
        let token = (!r.token_secret_ref.is_empty())
            .then(|| Auth::BearerSecretRef(r.token_secret_ref.clone()));
        let auth = r.auth.as_ref().and_then(|auth| auth.auth.as_ref()).or(token.as_ref());
        let keys = match r.hmac_secret_ref.as_str() {
            "" => SigningKeys::default(),
            name => SigningKeys::parse(&self.token(name, Some(&url)).await?)?,
        };
        let mut endpoint = self.endpoint(url, auth, r.tls.as_ref()).await?;
        if let Endpoint::Http(http) = &mut endpoint {
            http.keys = keys;
        }
        Ok(endpoint)
    }

    async fn mail_server(&self, r: &EmailReceiver) -> Result<Endpoint, String> {
        let (host, port) = r.server.rsplit_once(':').unwrap_or((&r.server, ""));
        let port = port.parse().map_err(|_| format!("invalid mail server {:?}", r.server))?;
        let secret = async |name: &str| match name {
            "" => Ok(String::new()),
            name => self.secrets.read_for(name, self.namespace, Some(host)).await,
        };
        let login = match &r.auth {
            None => None,
            Some(basic) => {
                let (username, password) =
                    (basic.username.clone(), secret(&basic.password_secret_ref).await?);
                // This is how the password appears in the commands.
                for shown in [
                    password.clone(),
                    STANDARD.encode(&password),
                    STANDARD.encode(format!("\0{username}\0{password}")),
                ] {
                    self.hidden.add(&shown);
                }
                Some((username, password))
            }
        };
        let address = |text: &String| mailbox(text).map(|mailbox| mailbox.email);
        Ok(Endpoint::Mail(MailServer {
            host: host.to_owned(),
            port,
            tls: r.tls(),
            ca: secret(&r.ca_secret_ref).await?,
            login,
            from: address(&r.from)?,
            to: r.to.iter().map(address).collect::<Result<_, _>>()?,
        }))
    }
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
    pub(crate) fn new(secrets: Secrets, policy: Policy) -> Endpoints {
        Endpoints { secrets, policy, clients: Arc::default() }
    }

    /// Returns the endpoints of a receiver, or why it cannot be notified from this host. The
    /// receiver's secrets are added to `hidden`, so that the caller can redact them.
    pub(super) async fn resolve(
        &self,
        namespace: &str,
        receiver: &Receiver,
        hidden: &Redactor,
    ) -> Result<Vec<Endpoint>, String> {
        let reader = Reader { secrets: &self.secrets, namespace, hidden };
        let mut found = Vec::new();
        match receiver {
            Receiver::Alertmanager(r) => {
                let auth = r.auth.as_ref().and_then(|auth| auth.auth.as_ref());
                for url in &r.urls {
                    // A URL that was stored by an earlier version can contain the path of the API.
                    let base = url.split("/api/v").next().unwrap_or_default();
                    let url = format!("{}/api/v2/alerts", base.trim_end_matches('/'));
                    found.push(reader.endpoint(url, auth, r.tls.as_ref()).await?);
                }
            }
            Receiver::Webhook(r) => found.push(reader.webhook(r).await?),
            Receiver::Pagerduty(r) => {
                let url = if r.url.is_empty() { PAGERDUTY } else { &r.url };
                let name = &r.routing_key_secret_ref;
                found.push(reader.service(url, name, Credential::RoutingKey).await?);
            }
            Receiver::Opsgenie(r) => {
                let url = if r.url.is_empty() { OPSGENIE } else { &r.url };
                let name = &r.api_key_secret_ref;
                found.push(reader.service(url, name, Credential::GenieKey).await?);
            }
            Receiver::Slack(SlackReceiver { url_secret_ref })
            | Receiver::Teams(TeamsReceiver { url_secret_ref }) => {
                let url = reader.token(url_secret_ref, None).await?;
                found.push(reader.endpoint(url, None, None).await?);
            }
            Receiver::Email(r) => found.push(reader.mail_server(r).await?),
        }
        found.iter().try_for_each(|endpoint| match endpoint {
            Endpoint::Http(http) => self.checked_url(&http.url).map(drop),
            // The policy checks the addresses of the name before each connection.
            Endpoint::Mail(_) => Ok(()),
        })?;
        Ok(found)
    }

    /// Parses a URL, and checks that the policy allows its address. The error does not contain the
    /// URL, which may be a secret.
    fn checked_url(&self, url: &str) -> Result<reqwest::Url, String> {
        let parsed = reqwest::Url::parse(url)
            .map_err(|e| format!("invalid receiver URL: {e} (expected http://host:port/path)"))?;
        self.policy.check_url(&parsed)?;
        Ok(parsed)
    }

    async fn client(&self, tls: &TlsTexts) -> Result<reqwest::Client, String> {
        let (policy, ca, identity) = (self.policy, tls.ca.clone(), tls.identity.clone());
        let build = move || {
            let mut builder = policy.client(0);
            if !ca.is_empty() {
                let authorities = reqwest::Certificate::from_pem_bundle(ca.as_bytes())
                    .map_err(|_| "the secret of tls.ca has no certificate in PEM".to_owned())?;
                builder = builder.tls_certs_merge(authorities);
            }
            if !identity.is_empty() {
                let identity = reqwest::Identity::from_pem(identity.as_bytes()).map_err(|_| {
                    "tls.clientCertificate has no certificate with its key in PEM".to_owned()
                })?;
                builder = builder.identity(identity);
            }
            builder.build().map_err(|e| cause(&e))
        };
        let build = async { crate::tasks::run_blocking(build).await.map_err(|e| e.to_string())? };
        self.clients.get(&format!("{}\n{}", tls.ca, tls.identity), build).await
    }

    /// Sends a message, and returns the status code. A mail server may accept an e-mail but reject
    /// some of its recipients. The second value then says which recipients were rejected, and why.
    pub(super) async fn send(
        &self,
        endpoint: &Endpoint,
        message: &Message,
    ) -> Result<(u16, Option<String>), Failure> {
        match (endpoint, &message.body) {
            (Endpoint::Http(http), Body::Json(body)) => {
                let content = HttpContent {
                    url: self.checked_url(&format!("{}{}", http.url, message.path))?,
                    id: &message.id,
                    content_type: message.content_type,
                    body: body.clone(),
                };
                let client = self.client(&http.tls).await?;
                http.post(&client, content).await.map(|status| (status, None))
            }
            (Endpoint::Mail(server), Body::Mail(mail)) => server.send(self.policy, mail).await,
            (Endpoint::Http(_), Body::Mail(_)) | (Endpoint::Mail(_), Body::Json(_)) => {
                Err("a bug: the message does not suit its receiver".to_owned().into())
            }
        }
    }

    /// Fetches a JSON document from `path`, which is relative to the endpoint's URL.
    pub(super) async fn read(&self, http: &HttpEndpoint, path: &str) -> Option<serde_json::Value> {
        let url = self.checked_url(&http.url).ok()?.join(path).ok()?;
        let client = self.client(&http.tls).await.ok()?;
        tokio::time::timeout(READ_TIMEOUT, http.get(&client, url)).await.ok()?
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
                    let url = self.checked_url(&http.url)?;
                    reachability::connect(self.policy, &url, &http.tls).await
                }
                Endpoint::Mail(server) => server.try_connect(self.policy).await,
            };
            if result.is_ok() {
                break;
            }
        }
        result.map_err(|error| hidden.text(error))
    }

    /// Checks whether this host has everything that a notification needs, without sending one.
    pub(crate) async fn check(&self, namespace: &str, receiver: &Receiver) -> Result<(), String> {
        let hidden = Redactor::default();
        let resolved = self.resolve(namespace, receiver, &hidden).await;
        resolved.map(drop).map_err(|error| hidden.text(error))
    }
}
