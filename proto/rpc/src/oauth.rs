//! The client's side of OAuth 2 (RFC 6749), for probes, sources of metrics and mail: what a
//! request for a token contains, when another one follows, and what the answer means.
//!
//! Each caller sends the requests itself, with its own proxy, address policy and timing. For that
//! reason the crate oauth2 would save little code.

use std::time::Duration;

use percent_encoding::percent_decode_str;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::Header;
use serde_json::Value;

/// The lifetime of a token if the issuer does not name it.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(300);
const LIFETIME_SECONDS_MAX: f64 = 365.0 * 86_400.0;
/// Limit for each field of a refusal in a message.
const QUOTED_BYTES_MAX: usize = 200;

/// Makes a field of a form.
pub fn field(name: &str, value: &str) -> Header {
    Header { name: name.to_owned(), value: value.to_owned() }
}

/// The fields of a request, without the client's credentials. The user's `own` replace the others.
pub fn form(grant: &str, scopes: &[String], own: &[Header]) -> Vec<Header> {
    let mut form = vec![field("grant_type", grant), field("scope", &scopes.join(" "))];
    form.retain(|usual| !usual.value.is_empty() && own.iter().all(|own| own.name != usual.name));
    form.extend_from_slice(own);
    form
}

/// The same fields with the credentials, for a request without HTTP Basic.
pub fn with_credentials(form: &[Header], client_id: &str, secret: &str) -> Vec<Header> {
    let mut credentials = vec![field("client_id", client_id), field("client_secret", secret)];
    credentials.retain(|field| !field.value.is_empty());
    let (grant, rest) = form.split_at(form.len().min(1));
    [grant, &credentials, rest].concat()
}

/// Whether an issuer with this status may want the credentials in the other place: some take them
/// only as HTTP Basic, and some only in the form (section 2.3.1).
pub fn asks_for_other_place(status: u16) -> bool {
    matches!(status, 400 | 401 | 403)
}

/// Describes a refusal by its status, its error code and its description (section 5.2).
pub fn describe_refusal(status: u16, body: &[u8]) -> String {
    let answer: Value = serde_json::from_slice(body).unwrap_or_default();
    // Apigee has its own names for the two fields.
    let fields = ["error", "error_description", "ErrorCode", "Error"];
    let mut text = format!("status {status}");
    for said in fields.iter().filter_map(|name| answer[name].as_str()) {
        text += &format!(": {}", printable(&shorten(said, QUOTED_BYTES_MAX)));
    }
    text
}

/// What an issuer has granted.
pub struct Grant {
    /// The token for requests.
    pub access_token: String,
    /// Its type, if the issuer names one.
    pub token_type: Option<String>,
    /// The token for the next grant.
    pub refresh_token: Option<String>,
    /// How long the access token works.
    pub lifetime: Duration,
}

/// The answer of an issuer has no token.
#[derive(Debug, thiserror::Error)]
#[error("the response is not a token response (RFC 6749, section 5.1)")]
pub struct NoToken;

impl Grant {
    /// Reads JSON, or a form as in early drafts of OAuth 2.
    pub fn read(body: &[u8]) -> Result<Grant, NoToken> {
        let body = String::from_utf8_lossy(body);
        let body = body.trim_start_matches('\u{feff}').trim();
        let decode = |text: &str| {
            percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned()
        };
        let answer: Value = serde_json::from_str(body).unwrap_or_else(|_| {
            let pairs = body.split('&').filter_map(|pair| pair.split_once('='));
            pairs.map(|(name, value)| (name, decode(value))).collect()
        });
        let text = |name: &str| answer[name].as_str().filter(|t| !t.is_empty()).map(str::to_owned);
        // Microsoft Entra ID writes the seconds as a string.
        let written = || text("expires_in")?.parse::<u32>().ok().map(f64::from);
        let seconds = answer["expires_in"].as_f64().or_else(written);
        Ok(Grant {
            access_token: text("access_token").ok_or(NoToken)?,
            token_type: text("token_type"),
            refresh_token: text("refresh_token"),
            lifetime: seconds.map_or(LIFETIME_DEFAULT, |seconds| {
                Duration::from_secs_f64(seconds.clamp(0.0, LIFETIME_SECONDS_MAX))
            }),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_has_the_reason_of_the_issuer() {
        let body = br#"{"error": "invalid_client", "error_description": "it has expired"}"#;
        assert_eq!(describe_refusal(401, body), "status 401: invalid_client: it has expired");
        assert_eq!(describe_refusal(502, b"<html>"), "status 502");
    }

    #[test]
    fn grant_is_read_in_each_known_form() {
        for (body, expected) in [
            (r#"{"access_token": "a/b", "expires_in": 60}"#, Some(60)),
            (r#"{"access_token": "a/b", "expires_in": "60"}"#, Some(60)),
            ("\u{feff}{\"access_token\": \"a/b\"}", Some(300)),
            ("access_token=a%2Fb&expires_in=60\n", Some(60)),
            (r#"{"error": "invalid_client"}"#, None),
            ("<html>", None),
        ] {
            let grant = Grant::read(body.as_bytes()).ok();
            let found = grant.as_ref().map(|g| (g.access_token.as_str(), g.lifetime.as_secs()));
            assert_eq!(found, expected.map(|seconds| ("a/b", seconds)), "{body}");
        }
    }
}
