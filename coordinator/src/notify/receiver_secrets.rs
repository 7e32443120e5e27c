//! Reads the secrets that the address of a receiver names, and makes an endpoint of them.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use probity_error::Error;
use probity_proto::credentials::has_key;
use probity_proto::secret_refs;
use probity_proto::secret_uses::{Destinations, SecretUses};
use probity_proto::v1::receiver_auth::Auth;
use probity_proto::v1::*;
use probity_rpc::redact::Redactor;
use reqwest::header::{HeaderMap, HeaderName, HeaderValue};

use super::http_endpoint::{Credential, HttpEndpoint, parse_url};
use super::mail_token::TokenRequest;
use super::receivers::{HttpAddress, Key, Url, mailbox};
use super::signature::SigningKeys;
use super::smtp::{MailServer, Proof};
use crate::egress::{Egress, Proxy, TlsTexts, host_of};
use crate::secrets::Secrets;

/// Limit for a header with its secrets. Servers refuse far smaller ones.
const HEADER_BYTES_MAX: usize = 64 << 10;
/// A shorter part of a URL is a word such as `sendMessage`. The tokens of Gotify have this length.
const KEY_BYTES_MIN: usize = 15;

/// The segments of a URL's path, and the names and values of its query.
fn url_parts(url: &str) -> impl Iterator<Item = &str> {
    url.splitn(4, '/').nth(3).unwrap_or_default().split(['/', '?', '&', '='])
}

/// Reads the secrets of one receiver, and adds them to `hidden`.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a> {
    pub(crate) secrets: &'a Secrets,
    pub(crate) egress: &'a Egress,
    pub(crate) namespace: &'a str,
    pub(crate) hidden: &'a Redactor,
    /// The routes of all secrets of the receiver or data source.
    pub(crate) uses: &'a SecretUses,
}

impl Reader<'_> {
    /// Reads the secret called `name`, which the caller plans to send to `host`. The read fails if
    /// the secret is not allowed for that host, or for one of its routes.
    async fn secret(&self, name: &str, host: Option<&str>) -> Result<String, Error> {
        let to = self.uses.destinations(name, host);
        let secret = self.secrets.read_for(name, self.namespace, &to).await?;
        self.hidden.add(&secret);
        Ok(secret)
    }

    /// Like `secret`, for a token, a key or a URL, which must not be empty.
    pub(crate) async fn token(&self, name: &str, host: Option<&str>) -> Result<String, Error> {
        Ok(probity_rpc::secrets::not_empty(name, self.secret(name, host).await?)?)
    }

    /// Like `secret`, but returns an empty string if `name` is empty.
    async fn optional(&self, name: &str, host: &str) -> Result<String, Error> {
        if name.is_empty() { Ok(String::new()) } else { self.secret(name, Some(host)).await }
    }

    async fn credential(&self, key: Key<'_>, host: &str) -> Result<Credential, Error> {
        let token = async |name: &str| self.token(name, Some(host)).await;
        Ok(match key {
            Key::None => Credential::None,
            Key::Bearer(name) => Credential::Bearer(token(name).await?),
            Key::Auth(Auth::BearerSecretRef(name)) => Credential::Bearer(token(name).await?),
            Key::Auth(Auth::Basic(basic)) => {
                let password = self.secret(&basic.password_secret_ref, Some(host)).await?;
                let username = basic.username.clone();
                // This is how the password appears in the request.
                self.hidden.add(&STANDARD.encode(format!("{username}:{password}")));
                Credential::Basic { username, password }
            }
            Key::Header { prefix, secret } => {
                Credential::Header(format!("{prefix}{}", token(secret).await?))
            }
            Key::Field { name, secret } => Credential::Field { name, value: token(secret).await? },
        })
    }

    /// Replaces each `$(secrets.NAME)` in the headers of a request to `host`.
    async fn headers(&self, written: &[Header], host: &str) -> Result<HeaderMap, Error> {
        let mut headers = HeaderMap::new();
        for Header { name, value } in written {
            let invalid = || format!("header {name:?} has a line break or a control character");
            let mut pieces = value.split(secret_refs::START);
            let mut text = pieces.next().unwrap_or_default().to_owned();
            for piece in pieces {
                let (secret, after) = piece.split_once(')').unwrap_or((piece, ""));
                text.extend([self.token(secret, Some(host)).await?.trim(), after]);
                if text.len() > HEADER_BYTES_MAX {
                    return Err(
                        format!("header {name:?} has more than {HEADER_BYTES_MAX} bytes").into()
                    );
                }
            }
            let mut value = HeaderValue::from_bytes(text.as_bytes()).map_err(|_| invalid())?;
            value.set_sensitive(true);
            headers.append(HeaderName::try_from(name).map_err(|_| invalid())?, value);
        }
        Ok(headers)
    }

    /// Returns the way to a receiver that may have a proxy of its own.
    async fn egress(&self, proxy: Option<&HttpProxy>) -> Result<Egress, Error> {
        let Some(own) = proxy else { return Ok(self.egress.clone()) };
        let password = self.optional(&own.password_secret_ref, &host_of(&own.url)).await?;
        let login =
            (!own.username.is_empty()).then_some((own.username.as_str(), password.as_str()));
        let proxy = Proxy::new(&own.url, login, &[])?;
        self.hidden.add(proxy.credentials.as_deref().unwrap_or_default());
        self.egress.policy.check_url(&proxy.url)?;
        Ok(Egress { policy: self.egress.policy, proxy: Some(Arc::new(proxy)) })
    }

    /// An error page can quote the path or a parameter of a secret URL without the rest.
    fn hide_keys_in(&self, url: &str) {
        for part in url_parts(url).filter(|part| part.len() >= KEY_BYTES_MIN) {
            self.hidden.add(part);
        }
    }

    pub(crate) async fn http(&self, address: HttpAddress<'_>) -> Result<HttpEndpoint, Error> {
        let mut uses = self.uses.clone();
        let url = match &address.url {
            Url::Open(url) => {
                url_parts(url).filter(|part| has_key(part)).for_each(|key| self.hidden.add(key));
                url.clone()
            }
            Url::Secret(name) => {
                // Only the value shows the route, so the route is checked below.
                let mut unsent = SecretUses::default();
                unsent.add([*name], &Destinations::default());
                let url = Reader { uses: &unsent, ..*self }.token(name, None).await?;
                self.hide_keys_in(&url);
                uses.fill_url(&url);
                url
            }
        };
        let parsed = parse_url(&url)?;
        let reader = Reader { uses: &uses, ..*self };
        if let Url::Secret(name) = address.url
            && reader.token(name, None).await? != url
        {
            return Err(format!("secret {name:?} has changed while it was read").into());
        }
        let host = host_of(&url);
        let credential = reader.credential(address.key, &host).await?;
        let keys = match address.hmac_secret {
            "" => SigningKeys::default(),
            name => SigningKeys::parse(&reader.token(name, Some(&host)).await?)?,
        };
        let mut tls = TlsTexts::default();
        if let Some(names) = address.tls {
            tls.ca = reader.optional(&names.ca_secret_ref, &host).await?;
            let certificate = reader.optional(&names.client_certificate_secret_ref, &host).await?;
            let key = reader.optional(&names.client_key_secret_ref, &host).await?;
            tls.identity = format!("{certificate}\n{key}").trim().to_owned();
        }
        self.egress.policy.check_url(&parsed)?;
        let mut headers = reader.headers(address.headers, &host).await?;
        if !address.tenant.is_empty() {
            let tenant = address.tenant.parse().map_err(|_| "invalid tenant".to_owned())?;
            headers.insert("x-scope-orgid", tenant);
        }
        Ok(HttpEndpoint {
            url,
            credential,
            chat: address.chat,
            headers,
            keys,
            tls,
            egress: reader.egress(address.proxy).await?,
            shared_client: None,
        })
    }

    pub(crate) async fn mail_server(&self, r: &EmailReceiver) -> Result<MailServer, Error> {
        let (host, port) = r.server.rsplit_once(':').unwrap_or((&r.server, ""));
        let port = port.parse().map_err(|_| format!("invalid mail server {:?}", r.server))?;
        let mut login = None;
        if let Some(BasicAuth { username, password_secret_ref }) = &r.auth {
            let password = self.optional(password_secret_ref, host).await?;
            // This is how the password appears in the commands.
            self.hidden.add(&STANDARD.encode(&password));
            self.hidden.add(&STANDARD.encode(format!("\0{username}\0{password}")));
            login = Some((username.clone(), Proof::Password(password)));
        } else if let Some(oauth2) = &r.oauth2 {
            let request = self.token_request(oauth2, host).await?;
            login = Some((oauth2.username.clone(), Proof::Token(Box::new(request))));
        }
        let address = |text: &String| mailbox(text).map(|mailbox| mailbox.email);
        Ok(MailServer {
            host: host.to_owned(),
            port,
            tls: r.tls(),
            ca: self.optional(&r.ca_secret_ref, host).await?,
            login,
            from: address(&r.from)?,
            to: r.to.iter().map(address).collect::<Result<_, _>>()?,
        })
    }

    async fn token_request(
        &self,
        oauth2: &EmailOAuth2,
        server: &str,
    ) -> Result<TokenRequest, Error> {
        let issuer = host_of(&oauth2.token_url);
        // The token is as good as the secret, so the mail server must be allowed for it too.
        let secret = async |name: &str| {
            self.optional(name, server).await?;
            self.optional(name, &issuer).await
        };
        let refresh_token = secret(&oauth2.refresh_token_secret_ref).await?;
        let grant = if refresh_token.is_empty() { "client_credentials" } else { "refresh_token" };
        let form = probity_rpc::oauth::form(grant, &oauth2.scopes, &[]);
        let client_secret = secret(&oauth2.client_secret_ref).await?;
        let endpoint =
            self.http(HttpAddress::new(Url::Open(oauth2.token_url.clone()), None)).await?;
        let EmailOAuth2 { token_url, client_id, refresh_token_secret_ref, .. } = oauth2;
        let account = format!("{token_url}\n{client_id}\n{refresh_token_secret_ref}");
        Ok(TokenRequest {
            endpoint,
            form,
            client_id: client_id.clone(),
            client_secret,
            account,
            refresh_token,
        })
    }
}
