//! Moves the keys in a URL into secrets, for `add`, the forms and the import of Gatus.
//!
//! A prober percent-encodes a secret when it inserts it into a URL, so a secret has the decoded
//! key. The caller names and stores the secrets.

use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use probity_proto::credentials::{Parameter, parameters};
use probity_proto::lower;
use probity_proto::secret_refs::{is_past_host, reference};

/// How the URLs begin that can refer to a secret.
const STARTS: [&str; 6] = ["http://", "https://", "ws://", "wss://", "$(", "/"];

/// A key in a URL.
#[derive(Debug)]
pub struct Key<'u> {
    /// The name of its parameter, or `key` if it has none.
    pub name: &'u str,
    /// The key as the URL has it.
    pub written: &'u str,
    /// The content of its secret.
    pub value: &'u str,
}

/// Whether [`to_secrets`] finds a key in a URL.
pub fn has_any(url: &str) -> bool {
    to_secrets(url, |_| Some(String::new())) != url
}

/// Replaces each key with a reference to the secret that `store` names. `None` keeps a key.
pub fn to_secrets(url: &str, mut store: impl FnMut(Key<'_>) -> Option<String>) -> String {
    replace(url, |key| Some(reference(&store(key)?)))
}

/// The reverse of [`to_secrets`]. Returns `None` if `read` lacks a secret.
pub fn from_secrets(url: &str, read: impl Fn(&str) -> Option<String>) -> Option<String> {
    lower::substitute(url, |name| Some(encode(&read(name.strip_prefix("secrets.")?)?))).ok()
}

/// The URL with its keys encoded as [`from_secrets`] encodes them.
pub fn normalized(url: &str) -> String {
    replace(url, |key| Some(encode(key.value)))
}

fn encode(value: &str) -> String {
    utf8_percent_encode(value, NON_ALPHANUMERIC).to_string()
}

fn replace(url: &str, mut new_text: impl FnMut(Key<'_>) -> Option<String>) -> String {
    let lower_case = url.to_ascii_lowercase();
    if !STARTS.iter().any(|start| lower_case.starts_with(start)) {
        return url.to_owned();
    }
    let mut replaced = String::new();
    let mut copied = 0;
    for Parameter { name, value: at } in parameters(url) {
        let (before, written) = (&url[..at.start], &url[at.clone()]);
        // The fragment of a WebSocket's URL has the options of its probe.
        let is_option = lower_case.starts_with("ws") && before.contains('#');
        let name = if name.is_empty() { "key" } else { name };
        if is_past_host(before)
            && !is_option
            && let Ok(value) = percent_decode_str(written).decode_utf8()
            && let Some(text) = new_text(Key { name, written, value: &value })
        {
            replaced.extend([&url[copied..at.start], text.as_str()]);
            copied = at.end;
        }
    }
    replaced + &url[copied..]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_moves_to_a_secret_and_back() {
        let url = "https://a.test/b?page=2&api_key=a%2Fb-c";
        let mut stored = String::new();

        let public = to_secrets(url, |key| {
            stored = key.value.to_owned();
            Some(key.name.to_owned())
        });

        assert_eq!(public, "https://a.test/b?page=2&api_key=$(secrets.api_key)");
        assert_eq!(stored, "a/b-c");
        assert_eq!(from_secrets(&public, |_| Some(stored.clone())), Some(normalized(url)));
    }

    #[test]
    fn key_in_a_path_moves_to_a_secret() {
        let url = "https://a.test/bot123456:Qm7xT2vLp9Rk4Wz8Hc3Nf6/getMe?token=a";

        let public = to_secrets(url, |key| Some(key.name.to_owned()));

        assert_eq!(public, "https://a.test/bot123456:$(secrets.path)/getMe?token=$(secrets.token)");
    }

    #[test]
    fn only_a_value_that_a_secret_can_replace_is_a_key() {
        for (url, expected) in [
            ("http://a.test/b;jsessionid=A1", true),
            ("wss://a.test?appid=3f9a0c7be1d24a58b6e0c9d7f1a2b3c4", true),
            ("http://a.test/?token=$(secrets.a)&code=200", false),
            ("ws://a.test/#send=token=abc&headers.X-Key=abc", false),
            ("tcp://a.test:1?key=abc", false),
        ] {
            assert_eq!(has_any(url), expected, "{url}");
        }
    }
}
