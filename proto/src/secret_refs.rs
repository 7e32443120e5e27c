//! Finds the references `$(secrets.NAME)` in the values that a check sends.
//!
//! A reference stays in the replicated state as text. The host that sends the value replaces it.

use crate::v1::check_kind::Kind;
use crate::v1::*;

/// How a reference begins.
pub const START: &str = "$(secrets.";
/// The name of a secret is that of a file.
const NAME_BYTES_MAX: usize = 255;

/// The reference to a secret.
pub fn reference(name: &str) -> String {
    format!("{START}{name})")
}

/// The names in the references of a text, in order. A reference without an end has an empty name.
pub fn names(text: &str) -> impl Iterator<Item = &str> {
    text.match_indices(START).map(|(at, _)| {
        let rest = &text[at + START.len()..];
        let end = rest.bytes().take(NAME_BYTES_MAX).position(|byte| byte == b')');
        &rest[..end.unwrap_or(0)]
    })
}

/// The names in all references that a prober replaces, in order and with repeats.
pub fn of_check(kind: &CheckKind) -> Vec<&str> {
    kind.kind.iter().flat_map(sent_texts).flat_map(names).collect()
}

/// Whether what follows this beginning of a URL is part of its path or query.
pub fn is_past_host(start: &str) -> bool {
    start.split_once("://").map_or(start, |(_, rest)| rest).contains(['/', '?'])
}

fn sent_texts(kind: &Kind) -> Vec<&str> {
    let mut texts: Vec<&str> = Vec::new();
    match kind {
        Kind::Http(http) => {
            texts.extend([&*http.url, &http.body, &http.json_body]);
            texts.extend(values(&http.headers).chain(values(&http.form)));
            texts.extend(http.auth.iter().flat_map(auth_texts));
            for step in &http.steps {
                texts.extend([&*step.url, &step.body, &step.json_body]);
                texts.extend(values(&step.headers).chain(values(&step.form)));
                texts.extend(step.auth.iter().flat_map(auth_texts));
            }
        }
        Kind::Tcp(tcp) => {
            texts.extend(str::from_utf8(&tcp.send));
            texts.extend(tcp.lines.iter().map(|line| &*line.send));
            for step in &tcp.dialogue {
                if let Some(tcp_step::Step::Send(bytes)) = &step.step {
                    texts.extend(str::from_utf8(bytes));
                }
            }
        }
        Kind::Websocket(socket) => {
            texts.push(&socket.url);
            texts.extend(values(&socket.headers));
            for step in socket.dialogue.iter().filter_map(|step| step.step.as_ref()) {
                match step {
                    web_socket_step::Step::Send(text) => texts.push(text),
                    web_socket_step::Step::SendBinary(bytes) => texts.extend(str::from_utf8(bytes)),
                    web_socket_step::Step::Expect(_) | web_socket_step::Step::Ping(_) => {}
                }
            }
        }
        Kind::Udp(udp) => texts.extend(str::from_utf8(&udp.send)),
        Kind::Grpc(grpc) => texts.extend(values(&grpc.metadata)),
        Kind::Dns(_) | Kind::Icmp(_) | Kind::Tls(_) | Kind::Push(_) => {}
        Kind::Command(_) | Kind::Browser(_) => {}
    }
    texts
}

fn values(pairs: &[Header]) -> impl Iterator<Item = &str> {
    pairs.iter().map(|pair| &*pair.value)
}

fn auth_texts(auth: &HttpAuth) -> Vec<&str> {
    match &auth.auth {
        Some(http_auth::Auth::Basic(basic)) => vec![&basic.username],
        Some(http_auth::Auth::Oauth2(oauth)) => {
            values(&oauth.parameters).chain([&*oauth.client_id]).collect()
        }
        Some(http_auth::Auth::BearerSecretRef(_)) | None => Vec::new(),
    }
}
