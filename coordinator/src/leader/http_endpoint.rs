//! Sends notifications by HTTP.

use std::time::{Duration, SystemTime};

use super::failure::Failure;
use super::signature::SigningKeys;
use crate::egress::cause;

/// Maximum number of bytes of a receiver's answer that an error message quotes.
const ANSWER_BYTES_MAX: usize = 512;
/// Limit for an answer that is read as JSON.
const JSON_BYTES_MAX: usize = 256 * 1_024;

/// How a request proves that it may notify the receiver.
pub(super) enum Credential {
    None,
    Bearer(String),
    Basic {
        username: String,
        password: String,
    },
    /// An Opsgenie API key. It is sent in the header `Authorization: GenieKey <key>`.
    GenieKey(String),
    /// PagerDuty expects its key in the body.
    RoutingKey(String),
}

/// The PEM-encoded certificates and key for TLS. Empty strings are ignored.
#[derive(Default)]
pub(super) struct TlsTexts {
    /// Authorities that are trusted in addition to those of the host.
    pub(super) ca: String,
    /// The client's certificate and its key.
    pub(super) identity: String,
}

/// One URL of a receiver, with everything that a request to it needs.
pub(super) struct HttpEndpoint {
    pub(super) url: String,
    pub(super) credential: Credential,
    pub(super) keys: SigningKeys,
    pub(super) tls: TlsTexts,
}

/// The content of an HTTP request to a receiver. The credentials are added later, when the request
/// is sent.
pub(super) struct HttpContent<'m> {
    pub(super) url: reqwest::Url,
    pub(super) id: &'m str,
    pub(super) content_type: &'static str,
    pub(super) body: serde_json::Value,
}

impl HttpEndpoint {
    fn authorize(&self, request: reqwest::RequestBuilder) -> reqwest::RequestBuilder {
        match &self.credential {
            Credential::None | Credential::RoutingKey(_) => request,
            Credential::Bearer(token) => request.bearer_auth(token),
            Credential::Basic { username, password } => {
                request.basic_auth(username, Some(password))
            }
            Credential::GenieKey(key) => request.header("authorization", format!("GenieKey {key}")),
        }
    }

    /// Reads a JSON document. Returns `None` after any failure.
    pub(super) async fn get(
        &self,
        client: &reqwest::Client,
        url: reqwest::Url,
    ) -> Option<serde_json::Value> {
        let response = self.authorize(client.get(url)).send().await.ok()?;
        let (mut response, mut body) = (response.error_for_status().ok()?, Vec::new());
        while let Some(chunk) = response.chunk().await.ok()? {
            body.extend_from_slice(&chunk);
            if body.len() > JSON_BYTES_MAX {
                return None;
            }
        }
        serde_json::from_slice(&body).ok()
    }

    /// Posts a message, and returns the status.
    pub(super) async fn post(
        &self,
        client: &reqwest::Client,
        content: HttpContent<'_>,
    ) -> Result<u16, Failure> {
        let HttpContent { url, id, content_type, mut body } = content;
        let mut request = self.authorize(client.post(url)).header("content-type", content_type);
        if let Credential::RoutingKey(key) = &self.credential {
            body["routing_key"] = key.as_str().into();
        }
        let body = body.to_string();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        for (name, value) in self.keys.headers(id, now.as_secs(), &body) {
            request = request.header(name, value);
        }
        let sent = request.body(body).send().await;
        let response = sent.map_err(|e| Failure::from(cause(&e.without_url())))?;
        let status = response.status();
        if status.is_success() {
            return Ok(status.as_u16());
        }
        let retry_after = response
            .headers()
            .get("retry-after")
            .and_then(|value| retry_after(value.to_str().ok()?, now));
        let answer = answer_text(response).await;
        let detail = if answer.is_empty() { String::new() } else { format!(": {answer}") };
        let text = format!("the receiver answered {status}{detail}");
        Err(Failure { status: status.as_u16(), text, retry_after })
    }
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

/// Returns the start of a receiver's response body, as one line. This text often explains why the
/// receiver rejected a notification.
async fn answer_text(mut response: reqwest::Response) -> String {
    let mut body = Vec::new();
    while body.len() < ANSWER_BYTES_MAX {
        match response.chunk().await {
            Ok(Some(chunk)) => body.extend_from_slice(&chunk),
            Ok(None) | Err(_) => break,
        }
    }
    body.truncate(ANSWER_BYTES_MAX);
    String::from_utf8_lossy(&body).split_whitespace().collect::<Vec<_>>().join(" ")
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
