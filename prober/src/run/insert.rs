//! Replaces `$(secrets.NAME)`, `$(captures.NAME)` and `$(run.id)` with values that are encoded for
//! their place.
//!
//! A text is read once, so an inserted value never becomes a reference. A secret is always encoded.
//! A capture often comes from a link or a document, and then keeps the encoding that it has.

use std::borrow::Cow;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use probity_proto::http_options::RUN_ID;
use probity_proto::secret_refs;
use probity_proto::v1::Reason;
use probity_resources::template::Escaping;
use serde_json::Value;

use super::attempt::Attempt;
use super::capture::Captures;
use crate::failure::Failure;
use crate::secrets::Purpose;

/// Limit for the bytes that values add to one text.
const ADDED_BYTES_MAX: usize = 4 << 20;
/// All but the unreserved characters of RFC 3986.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// The syntax of the text around a reference.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Text,
    Header,
    Url,
    /// A form that the user wrote as one text.
    FormText,
    /// JSON that the user wrote as one text.
    JsonText,
    /// A JSON value. A string that is a single capture takes the type of the captured value.
    Json,
    /// A string in a JSONPath.
    JsonPath,
    Xml,
    /// A regular expression.
    Pattern,
    /// A text in which `$1` stands for a group of a match.
    Replacement,
}

impl Place {
    /// The syntax of a body or a message. Without a known content type, only JSON is recognised.
    pub(crate) fn of_body(content_type: &str, text: &str) -> Place {
        let looks_like_json = || {
            let inner = text.trim_start_matches(|c: char| c == '[' || c.is_whitespace());
            inner.strip_prefix('{').is_some_and(|rest| rest.trim_start().starts_with('"'))
        };
        match Escaping::of(content_type) {
            Ok(Escaping::Json) => Place::JsonText,
            Ok(Escaping::Form) => Place::FormText,
            Ok(Escaping::Xml) if text.contains('<') => Place::Xml,
            Err(_) if looks_like_json() => Place::JsonText,
            Ok(Escaping::None | Escaping::Xml) | Err(_) => Place::Text,
        }
    }

    /// Replaces the references that have a value. `secrets` has names and values.
    pub(crate) fn fill<'t>(
        self,
        text: &'t str,
        captures: &Captures,
        secrets: &[(&str, String)],
    ) -> Result<Cow<'t, str>, Failure> {
        if captures.is_empty() && secrets.is_empty() {
            return Ok(Cow::Borrowed(text));
        }
        let mut pieces = text.split("$(");
        let mut out = Output { place: self, text: String::new(), syntax: Syntax::default() };
        out.push(pieces.next().unwrap_or_default());
        for piece in pieces {
            let (reference, after) = piece.split_once(')').unwrap_or_default();
            let secret = reference.strip_prefix("secrets.");
            let name = if reference == RUN_ID {
                Some(RUN_ID)
            } else {
                reference.strip_prefix("captures.")
            };
            let capture = name.and_then(|name| captures.get(name));
            if let Some((name, value)) = secrets.iter().find(|(name, _)| Some(*name) == secret) {
                out.push_secret(name, value)?;
                out.push(after);
            } else if let Some(value) = capture {
                out.push_capture(value, after);
            } else {
                out.push("$(");
                out.push(piece);
            }
            if out.text.len() > text.len() + ADDED_BYTES_MAX {
                let message = format!("references add more than {ADDED_BYTES_MAX} bytes to a text");
                return Err(Failure::new(Reason::ProtocolError, message));
            }
        }
        Ok(Cow::Owned(out.text))
    }
}

/// Where the end of a text is, in the terms of JSON, JSONPath and URLs.
#[derive(Default)]
struct Syntax {
    /// The quote that began the current string, and its position.
    string: Option<(u8, usize)>,
    is_escaped: bool,
    is_query: bool,
    /// Whether the current pair of a query or a form has had its `=`.
    is_value: bool,
}

struct Output {
    place: Place,
    text: String,
    syntax: Syntax,
}

impl Output {
    fn push(&mut self, text: &str) {
        let syntax = &mut self.syntax;
        for (at, byte) in (self.text.len()..).zip(text.bytes()) {
            let is_quote = byte == b'"' || byte == b'\'' && self.place == Place::JsonPath;
            match syntax.string {
                None if is_quote => syntax.string = Some((byte, at)),
                Some((quote, _)) if byte == quote && !syntax.is_escaped => syntax.string = None,
                Some(_) | None => {}
            }
            syntax.is_escaped = byte == b'\\' && !syntax.is_escaped;
            syntax.is_query |= byte == b'?' || self.place == Place::FormText;
            syntax.is_value = syntax.is_query && byte != b'&' && (syntax.is_value || byte == b'=');
        }
        self.text.push_str(text);
    }

    fn encode(&self, value: &str) -> String {
        match self.place {
            Place::Text | Place::Header => value.to_owned(),
            Place::FormText if !self.syntax.is_value => value.to_owned(),
            Place::Url | Place::FormText => utf8_percent_encode(value, RESERVED).to_string(),
            Place::Json | Place::JsonText | Place::JsonPath => match self.syntax.string {
                None => value.to_owned(),
                Some((b'"', _)) => Escaping::Json.apply(value),
                Some(_) => Escaping::Json.apply(value).replace("\\\"", "\"").replace('\'', "\\'"),
            },
            Place::Xml => Escaping::Xml.apply(value),
            Place::Pattern => regex::escape(value),
            Place::Replacement => value.replace('$', "$$"),
        }
    }

    fn push_secret(&mut self, name: &str, value: &str) -> Result<(), Failure> {
        let refuse =
            |why| Err(Failure::new(Reason::SecretMissing, format!("secret {name:?} {why}")));
        if self.place == Place::Url && !secret_refs::is_past_host(&self.text) {
            return refuse("cannot stand in the host of a URL");
        }
        if self.place == Place::Header && value.contains(char::is_control) {
            return refuse("is not valid in a header: it has a line break or a control character");
        }
        self.push(&self.encode(value));
        Ok(())
    }

    /// Adds a captured value, and the text after its reference.
    fn push_capture(&mut self, value: &Value, after: &str) {
        let begins_string = self.syntax.string.is_some_and(|(_, at)| at + 1 == self.text.len());
        let ends_value = after.starts_with('"') && !after.starts_with("\":");
        if self.place == Place::Json && begins_string && ends_value {
            self.text.pop();
            self.syntax.string = None;
            self.push(&value.to_string());
            return self.push(&after[1..]);
        }
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let encoded = match self.place {
            Place::Url | Place::FormText if self.syntax.is_value => encode_once(&text),
            // A part of a path must not end the path that the probe continues.
            Place::Url if self.text.ends_with('/') && after.starts_with(['/', '?']) => {
                text.replace('?', "%3F").replace('#', "%23")
            }
            // The capture is a whole URL, path or query.
            Place::Url | Place::FormText => text,
            Place::JsonText if serde_json::from_str::<String>(&format!("\"{text}\"")).is_ok() => {
                text
            }
            Place::Xml
                if text.ends_with('>') || html_escape::decode_html_entities(&text) != text =>
            {
                text
            }
            Place::Text
            | Place::Header
            | Place::JsonText
            | Place::Json
            | Place::JsonPath
            | Place::Xml
            | Place::Pattern
            | Place::Replacement => self.encode(&text),
        };
        self.push(&encoded);
        self.push(after);
    }
}

/// Encodes the value of a query, unless it is encoded already.
fn encode_once(text: &str) -> String {
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    let is_encoded = text.contains('%') && text.split('%').skip(1).all(is_escape);
    if is_encoded && !text.contains(['&', '#', ' ']) {
        return text.to_owned();
    }
    utf8_percent_encode(text, RESERVED).to_string()
}

impl Attempt<'_> {
    /// Whether a text refers to a secret of the probe.
    pub(crate) fn names_secret(&self, text: &str) -> bool {
        self.secrets.iter().any(|name| text.contains(&secret_refs::reference(name)))
    }

    /// Replaces the references in a text that is sent to the host `to`.
    pub(crate) async fn fill<'t>(
        &self,
        text: &'t str,
        place: Place,
        captures: &Captures,
        to: &str,
    ) -> Result<Cow<'t, str>, Failure> {
        let is_token = matches!(place, Place::Header | Place::Url);
        let purpose = if is_token { Purpose::Token } else { Purpose::Text };
        let mut secrets = Vec::new();
        for name in self.secrets {
            if text.contains(&secret_refs::reference(name)) {
                secrets.push((name.as_str(), Box::pin(self.secret_as(purpose, name, to)).await?));
            }
        }
        place.fill(text, captures, &secrets)
    }

    /// Like [`Attempt::fill`], for a message that may be binary.
    pub(crate) async fn fill_bytes(
        &self,
        bytes: &[u8],
        captures: &Captures,
        to: &str,
    ) -> Result<Vec<u8>, Failure> {
        let Ok(text) = str::from_utf8(bytes) else { return Ok(bytes.to_vec()) };
        Ok(self.fill(text, Place::of_body("", text), captures, to).await?.into_owned().into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn capture_is_encoded_for_its_place() {
        for (place, text, value, expected) in [
            (
                Place::Url,
                "http://h/?a=@&b=1",
                json!("x+y&z 5%"),
                "http://h/?a=x%2By%26z%205%25&b=1",
            ),
            (Place::Url, "http://h/?a=@", json!("x%2By"), "http://h/?a=x%2By"),
            (Place::Url, "http://h/?@", json!("a=1&b=2"), "http://h/?a=1&b=2"),
            (Place::Url, "http://h@", json!("/a/b?c=1"), "http://h/a/b?c=1"),
            (Place::Url, "http://h/@/items", json!("#7"), "http://h/%237/items"),
            (Place::Url, "@", json!("http://h/?a=1&b"), "http://h/?a=1&b"),
            (Place::FormText, "a=@", json!("x+y"), "a=x%2By"),
            (Place::Json, r#"{"a":"@","b":"n: @"}"#, json!(7), r#"{"a":7,"b":"n: 7"}"#),
            (Place::Json, r#"["\"@"]"#, json!("a\"b"), r#"["\"a\"b"]"#),
            (
                Place::JsonText,
                r#"{"a": "@", "b": @}"#,
                json!(["x"]),
                r#"{"a": "[\"x\"]", "b": ["x"]}"#,
            ),
            (Place::JsonPath, "$['@']", json!("o'k\""), r#"$['o\'k"']"#),
            (Place::Xml, "<a>@</a>", json!("b&c"), "<a>b&amp;c</a>"),
            (Place::Xml, "<a>@</a>", json!("b&amp;c"), "<a>b&amp;c</a>"),
            (Place::Pattern, "^@$", json!("1+1"), r"^1\+1$"),
            (Place::Text, "@ $(captures.y)", json!("$(secrets.k)"), "$(secrets.k) $(captures.y)"),
        ] {
            let mut captures = Captures::default();
            captures.store("x", value).expect("short");
            let text = text.replace('@', "$(captures.x)");

            let filled = place.fill(&text, &captures, &[("k", "hidden".to_owned())]);

            assert_eq!(filled.expect(&text), expected);
        }
    }

    #[test]
    fn secret_is_encoded_for_its_place_or_refused() {
        for (place, text, expected) in [
            (Place::Url, "http://h/@", Some("http://h/%2541%26%22%241%0A")),
            (Place::JsonText, "\"@\"", Some(r#""%41&\"$1\n""#)),
            (Place::Xml, "<a>@", Some("<a>%41&amp;&quot;$1\n")),
            (Place::Replacement, "@", Some("%41&\"$$1\n")),
            (Place::Url, "http://@.h/", None),
            (Place::Header, "@", None),
        ] {
            let text = text.replace('@', "$(secrets.k)");
            let filled = place.fill(&text, &Captures::default(), &[("k", "%41&\"$1\n".to_owned())]);
            assert_eq!(filled.ok().as_deref(), expected, "{place:?}");
        }
    }
}
