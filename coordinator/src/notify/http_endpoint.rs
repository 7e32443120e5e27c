//! Sends notifications by HTTP.

use std::time::{Duration, SystemTime};

use probity_error::Error;
use probity_resources::chat::{Call, Format};
use serde_json::Value;

use super::failure::{Failure, Fate};
use super::receivers::{Body, Message};
use super::signature::SigningKeys;
use crate::egress::{self, Clients, Egress, TlsTexts, cause, is_http, request_error};

/// Maximum number of bytes of a receiver's answer that an error message quotes.
const ANSWER_BYTES_MAX: usize = 512;
/// Limit for an answer that is read as JSON.
pub(super) const JSON_BYTES_MAX: usize = 1 << 20;
/// Time limit for a request that reads the state of an alert from a receiver.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// How long an unused connection stays. Some servers close theirs after 2 s, and a request that
/// meets that moment fails.
const IDLE_TIME: Duration = Duration::from_secs(1);

/// How a request proves that it may notify the receiver.
#[derive(Hash)]
pub(crate) enum Credential {
    None,
    Bearer(String),
    Basic {
        username: String,
        password: String,
    },
    /// The whole value of the header `Authorization`.
    Header(String),
    /// A field of the JSON body.
    Field {
        name: &'static str,
        value: String,
    },
}

/// One URL of a receiver, with everything that a request to it needs.
pub(crate) struct HttpEndpoint {
    pub(crate) url: String,
    pub(super) chat: Option<&'static Format>,
    pub(crate) credential: Credential,
    pub(super) headers: reqwest::header::HeaderMap,
    pub(super) keys: SigningKeys,
    pub(crate) tls: TlsTexts,
    pub(crate) egress: Egress,
    /// Without it, each request has its own connection.
    pub(super) shared_client: Option<reqwest::Client>,
}

/// Parses a URL. The error does not contain the URL, which may be a secret.
pub(crate) fn parse_url(url: &str) -> Result<reqwest::Url, String> {
    let invalid = |why| format!("invalid receiver URL: {why} (expected http://host:port/path)");
    match url.parse() {
        Ok(url) if is_http(&url) => Ok(url),
        Ok(_) => Err(invalid("its scheme is not http or https".to_owned())),
        Err(error) => Err(invalid(error.to_string())),
    }
}

impl HttpEndpoint {
    /// Begins a request with the endpoint's credential, if the address policy allows the URL.
    pub(crate) async fn request(
        &self,
        method: reqwest::Method,
        url: reqwest::Url,
    ) -> Result<reqwest::RequestBuilder, Error> {
        self.egress.check(&url).await?;
        let client = match &self.shared_client {
            Some(client) => client.clone(),
            None => self.egress.client(0, &self.tls)?.build().map_err(request_error)?,
        };
        Ok(self.authorize(client.request(method, url).headers(self.headers.clone())))
    }

    /// Lets the requests share the connections of a namespace. All endpoints that share `clients`
    /// must have the same proxy.
    pub(super) async fn share_connections(&mut self, namespace: &str, clients: &Clients) {
        let build = async {
            let builder = self.egress.client(0, &self.tls)?.pool_max_idle_per_host(usize::MAX);
            builder.pool_idle_timeout(IDLE_TIME).build().map_err(request_error)
        };
        let name = format!("{namespace}\0{}\0{}", self.tls.ca, self.tls.identity);
        // The request reports an error in these settings.
        self.shared_client = clients.get(&name, build).await.ok();
    }

    /// Adds the endpoint's credential to a request.
    pub(crate) fn authorize(&self, request: reqwest::RequestBuilder) -> reqwest::RequestBuilder {
        match &self.credential {
            Credential::None | Credential::Field { .. } => request,
            Credential::Bearer(token) => egress::authorize(request, &format!("Bearer {token}")),
            Credential::Basic { username, password } => {
                request.basic_auth(username, Some(password))
            }
            Credential::Header(value) => egress::authorize(request, value),
        }
    }

    /// Reads a JSON document. `path` is relative to the endpoint's URL.
    pub(crate) async fn get(&self, path: &str) -> Result<Value, Failure> {
        let url = parse_url(&self.url)?.join(path).map_err(|e| e.to_string())?;
        let read = async {
            let request = self.request(reqwest::Method::GET, url).await?;
            json(execute(request.timeout(READ_TIMEOUT)).await?).await
        };
        egress::attempt("receiver", read).await
    }

    /// Begins the request for a message, with its method and its URL.
    async fn request_for(&self, message: &Message) -> Result<reqwest::RequestBuilder, Failure> {
        let mut base = self.url.clone();
        if let Some(chat) = self.chat {
            let mut url = parse_url(&base).map_err(Failure::not_taken)?;
            chat.prepare(&mut url, message.path.strip_prefix('?').unwrap_or_default());
            base = url.into();
        }
        let url = match message.path.strip_prefix('?') {
            Some(query) if base.contains('?') => format!("{base}&{query}"),
            Some(_) | None => format!("{base}{}", message.path),
        };
        let mut url = parse_url(&url).map_err(Failure::not_taken)?;
        let call = self.chat.and_then(Format::request).map_or(Call::Post, |request| request.call);
        let (method, token) = match call {
            Call::Post => (reqwest::Method::POST, None),
            Call::PutWithId => {
                url.set_path(&format!("{}/{}", url.path().trim_end_matches('/'), message.id));
                (reqwest::Method::PUT, take_parameter(&mut url, "access_token"))
            }
        };
        let request = self.request(method, url).await.map_err(Failure::not_taken)?;
        Ok(match token {
            Some(token) => request.bearer_auth(token),
            None => request,
        })
    }

    /// Posts a message, and returns the successful response.
    pub(crate) async fn post(
        &self,
        message: &Message,
        timeout: Duration,
    ) -> Result<reqwest::Response, Failure> {
        let body = match (&message.body, &self.credential) {
            (Body::Json(body), Credential::Field { name, value }) => {
                let mut body = body.clone();
                body[*name] = value.as_str().into();
                body.to_string()
            }
            (Body::Json(body), _) => body.to_string(),
            (Body::Text(body), _) => body.clone(),
        };
        let mut request = self.request_for(message).await?;
        for (name, value) in self.keys.headers(&message.id, since_1970().as_secs(), &body) {
            request = request.header(name, value);
        }
        execute(
            request
                .header("content-type", message.content_type.as_bytes())
                .body(body)
                .timeout(timeout),
        )
        .await
    }
}

/// Removes a parameter from a URL, and returns its value.
fn take_parameter(url: &mut reqwest::Url, name: &str) -> Option<String> {
    let (mut taken, kept): (Vec<_>, Vec<_>) =
        url.query_pairs().into_owned().partition(|(key, _)| key == name);
    url.set_query(None);
    if !kept.is_empty() {
        url.query_pairs_mut().extend_pairs(kept);
    }
    taken.pop().map(|(_, value)| value)
}

fn since_1970() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}

/// Sends a request. Any status but 2xx is a failure, which quotes the start of the answer.
pub(crate) async fn execute(
    request: reqwest::RequestBuilder,
) -> Result<reqwest::Response, Failure> {
    let mut response = request.send().await.map_err(without_response)?;
    let status = response.status();
    if status.is_success() {
        return Ok(response);
    }
    let retry_after = asked_pause(&response);
    let body = start_of(&mut response, ANSWER_BYTES_MAX).await;
    let answer: Value = serde_json::from_slice(&body).unwrap_or_default();
    let code = answer["error"]["code"].as_str().unwrap_or_default().to_owned();
    let text = quote(status, &body);
    // A gateway can answer with an error after it has passed the request on.
    let fate = if status.is_server_error() { Fate::Unknown } else { Fate::NotTaken };
    Err(Failure { status: status.as_u16(), code, text, retry_after, fate })
}

/// Describes an answer by its status and the start of its body.
pub(super) fn quote(status: reqwest::StatusCode, body: &[u8]) -> String {
    let start = String::from_utf8_lossy(&body[..body.len().min(ANSWER_BYTES_MAX)]);
    let line = start.split_whitespace().collect::<Vec<_>>().join(" ");
    let colon = if line.is_empty() { "" } else { ": " };
    format!("the receiver returned {status}{colon}{line}")
}

fn without_response(error: reqwest::Error) -> Failure {
    let fate = match (error.is_connect(), error.is_timeout()) {
        (true, _) => Fate::NotTaken,
        (false, true) => Fate::Unanswered,
        (false, false) => Fate::Unknown,
    };
    Failure { fate, ..cause(&error.without_url()).into() }
}

/// Reads the body of a response as JSON.
pub(crate) async fn json(mut response: reqwest::Response) -> Result<Value, Failure> {
    let body = start_of(&mut response, JSON_BYTES_MAX).await;
    serde_json::from_slice(&body).map_err(|e| match body.len() {
        JSON_BYTES_MAX.. => "the response is larger than 1 MiB".to_owned().into(),
        _ => format!("the response is not JSON: {e}").into(),
    })
}

/// Reads a body until it ends, breaks, or has at least `bytes` bytes.
pub(super) async fn start_of(response: &mut reqwest::Response, bytes: usize) -> Vec<u8> {
    let mut body = Vec::new();
    while body.len() < bytes
        && let Ok(Some(chunk)) = response.chunk().await
    {
        body.extend_from_slice(&chunk);
    }
    body
}

/// How long a response asks its client to wait.
pub(crate) fn asked_pause(response: &reqwest::Response) -> Option<Duration> {
    retry_after(response.headers().get("retry-after")?.to_str().ok()?, since_1970())
}

/// Reads the header Retry-After: a number of seconds, or a date. `now` is the time since 1970.
fn retry_after(value: &str, now: Duration) -> Option<Duration> {
    if let Ok(seconds) = value.trim().parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = jiff::fmt::rfc2822::parse(value.trim()).ok()?;
    let seconds = u64::try_from(date.timestamp().as_second()).ok()?;
    Some(Duration::from_secs(seconds).saturating_sub(now))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_number_or_a_date() {
        let now = Duration::from_secs(1_445_412_420);
        for (value, seconds) in [
            ("30", Some(30)),
            ("Wed, 21 Oct 2015 07:28:00 GMT", Some(60)),
            ("Wed, 21 Oct 2015 07:00:00 GMT", Some(0)),
            ("soon", None),
        ] {
            assert_eq!(retry_after(value, now), seconds.map(Duration::from_secs), "{value}");
        }
    }
}
