//! Lists the texts of expectations and dialogues, in which a value of the target can stand.

use crate::v1::check_kind::Kind;
use crate::v1::*;

/// A text, and how a value must be written into it.
pub(crate) enum Place<'c> {
    Text(&'c mut String),
    Bytes(&'c mut Vec<u8>),
    Pattern(&'c mut String),
    Json(&'c mut String),
    /// A JSON string with a pattern.
    JsonPattern(&'c mut String),
}

/// A regular expression that matches exactly this text.
pub fn escape(text: &str) -> String {
    let mut pattern = String::new();
    for letter in text.chars() {
        if r"\.+*?()|[]{}^$#&-~".contains(letter) {
            pattern.push('\\');
        }
        pattern.push(letter);
    }
    pattern
}

pub(crate) fn places(kind: &mut Kind) -> Vec<Place<'_>> {
    match kind {
        Kind::Http(check) => {
            let of_steps = check.steps.iter_mut().flat_map(|step| &mut step.expect);
            check.expect.iter_mut().chain(of_steps).flat_map(of_http).collect()
        }
        Kind::Tcp(check) => of_tcp(check),
        Kind::Udp(check) => vec![Place::Bytes(&mut check.send), Place::Pattern(&mut check.expect)],
        Kind::Dns(check) => check.expect.iter_mut().flat_map(|expect| of_dns(expect)).collect(),
        Kind::Websocket(check) => check.dialogue.iter_mut().filter_map(of_message).collect(),
        Kind::Icmp(_)
        | Kind::Tls(_)
        | Kind::Grpc(_)
        | Kind::Push(_)
        | Kind::Command(_)
        | Kind::Browser(_)
        | Kind::Domain(_) => Vec::new(),
    }
}

fn of_http(expect: &mut HttpExpect) -> impl Iterator<Item = Place<'_>> {
    use body_assertion::Assertion as Body;
    use header_assertion::Assertion as Header;
    let body = expect.body.iter_mut().flat_map(|one| &mut one.assertion).map(|one| match one {
        Body::Contains(text) | Body::NotContains(text) | Body::Sha256(text) => Place::Text(text),
        Body::Matches(text) | Body::NotMatches(text) => Place::Pattern(text),
        Body::JsonSchema(text) => Place::Json(text),
        Body::JsonPath(json) => {
            let is_pattern = json.comparison() == JsonComparison::Matches;
            let text = &mut json.equals_json;
            if is_pattern { Place::JsonPattern(text) } else { Place::Json(text) }
        }
    });
    body.chain(expect.headers.iter_mut().filter_map(|one| match one.assertion.as_mut()? {
        Header::Equals(text) => Some(Place::Text(text)),
        Header::Matches(text) | Header::NotMatches(text) | Header::MatchesIfPresent(text) => {
            Some(Place::Pattern(text))
        }
        Header::Present(_) | Header::Absent(_) | Header::MaxAgeUs(_) => None,
    }))
}

fn of_tcp(check: &mut TcpCheck) -> Vec<Place<'_>> {
    let mut all = vec![Place::Bytes(&mut check.send), Place::Pattern(&mut check.expect)];
    all.extend(check.dialogue.iter_mut().filter_map(|one| match one.step.as_mut()? {
        tcp_step::Step::Send(bytes) => Some(Place::Bytes(bytes)),
        tcp_step::Step::Expect(text) => Some(Place::Pattern(text)),
        tcp_step::Step::StartTls(_) => None,
    }));
    for line in &mut check.lines {
        all.extend([Place::Text(&mut line.send), Place::Pattern(&mut line.expect)]);
    }
    all
}

fn of_dns(expect: &mut DnsExpect) -> Vec<Place<'_>> {
    let mut all = Vec::from_iter(expect.answers.iter_mut().map(Place::Text));
    for part in
        [&mut expect.answer, &mut expect.authority, &mut expect.additional].into_iter().flatten()
    {
        all.extend(part.equals.iter_mut().chain(&mut part.contains).map(Place::Text));
        all.extend(part.matches.iter_mut().chain(&mut part.not_matches).map(Place::Pattern));
    }
    all
}

fn of_message(step: &mut WebSocketStep) -> Option<Place<'_>> {
    use web_socket_step::Step;
    match step.step.as_mut()? {
        Step::Send(text) => Some(Place::Text(text)),
        Step::Expect(text) => Some(Place::Pattern(text)),
        Step::SendBinary(_) | Step::Ping(_) => None,
    }
}
