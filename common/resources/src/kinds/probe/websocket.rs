//! Defines `websocket:` of a probe.

use probity_proto::v1::web_socket_step::Step;
use probity_proto::v1::*;

use super::assertion::demanded;
use super::fields::{STEPS_MAX, headers_with_secrets, hex_bytes, target_or, text_bytes};
use super::tls;
use crate::credentials::or_secret;
use crate::define::*;

fields! {
    pub(super) struct WebSocketFields {
        /// A ws:// or wss:// URL.
        url: String = target_or("wss://example.com/"),
        /// Headers of the upgrade request: names, each with a text or {secretRef, prefix}.
        headers: (Vec<Header>, Vec<SecretHeader>) = headers_with_secrets(),
        /// Subprotocols to offer. The server must choose one of them.
        subprotocols: Vec<String> = list(parsed(token, "chat")),
        /// TLS options for wss:// URLs.
        tls: Option<TlsOptions> = tls::options(),
        /// Text message to send.
        send: Option<Step> = or_secret(text()).map(Step::Send),
        /// Regular expression that a message must match. Other messages are ignored.
        expect: Option<Step> = demanded(pattern()).map(Step::Expect),
        /// Steps instead of send and expect.
        dialogue: Vec<Step> = list_of(0..=STEPS_MAX, "steps", object(step).flatten()),
        /// Maximum size of a message. A larger one is bad.
        max_message_bytes: u64 = size().or("1MiB"),
    }
    rules [Rule::excludes("dialogue", &["send", "expect"]).hint("put them into the dialogue")]
}

pub(super) fn websocket(f: WebSocketFields, _: &mut ValidationErrors) -> WebSocketCheck {
    let (headers, secret_headers) = f.headers;
    // `send` and `expect` are short for a dialogue of two steps.
    let steps = f.send.into_iter().chain(f.expect).chain(f.dialogue);
    WebSocketCheck {
        url: f.url,
        headers,
        secret_headers,
        subprotocols: f.subprotocols,
        tls: f.tls.map(Box::new),
        dialogue: steps.map(|step| WebSocketStep { step: Some(step) }).collect(),
        max_message_bytes: f.max_message_bytes,
    }
}

fields! {
    struct StepFields {
        /// Text message to send.
        send: Option<Step> = or_secret(text()).map(Step::Send),
        /// Binary message to send, as text.
        send_binary: Option<Step> = or_secret(text_bytes()).map(Step::SendBinary),
        /// Binary message to send, as hexadecimal digits.
        send_hex: Option<Step> = hex_bytes().map(Step::SendBinary),
        /// Regular expression that a message must match.
        expect: Option<Step> = demanded(pattern()).map(Step::Expect),
        /// Send a ping, and wait for its pong.
        ping: bool = flag(),
    }
    rules [Rule::one_of("step", &["send", "sendBinary", "sendHex", "expect", "ping: true"])]
}

fn step(f: StepFields, _: &mut ValidationErrors) -> Option<Step> {
    f.send.or(f.send_binary).or(f.send_hex).or(f.expect).or(f.ping.then_some(Step::Ping(true)))
}

/// Checks that a subprotocol is a token (RFC 9110, section 5.6.2).
fn token(text: &str) -> Result<String, String> {
    let right = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    if !text.is_empty() && text.chars().all(right) {
        Ok(text.to_owned())
    } else {
        Err(format!("invalid subprotocol {text:?}"))
    }
}
