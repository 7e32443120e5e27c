//! Finds the responses that a check rejects before a change, and accepts after it.
//!
//! Status codes are compared exactly. Other assertions are only counted, because only the real
//! target can show whether a rewritten one is as strict.

use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::*;

use super::outlook::{ERROR_STATUS_MIN, Way};

/// What one request expects.
struct Expected<'c> {
    url: &'c str,
    /// Empty: any status.
    statuses: &'c [StatusRange],
    assertions: usize,
}

/// The failure modes that `old` detects, and `new` does not.
pub(super) fn lost(old: &CheckSpec, new: &CheckSpec) -> Vec<Way> {
    let old = requests(old);
    let new = requests(new);
    let mut ways = lost_between(&Vec::from_iter(&old), &Vec::from_iter(&new));
    // An additional request does not replace the assertions of another URL.
    for request in &new {
        let has_url = |other: &&Expected<'_>| other.url == request.url;
        let before = Vec::from_iter(old.iter().filter(has_url));
        ways.extend(lost_between(&before, &Vec::from_iter(new.iter().filter(has_url))));
    }
    ways
}

fn lost_between(old: &[&Expected<'_>], new: &[&Expected<'_>]) -> Vec<Way> {
    let mut statuses = (ERROR_STATUS_MIN..600).chain(200..ERROR_STATUS_MIN);
    let status = statuses.find(|status| rejections(new, *status) < rejections(old, *status));
    let mut ways = Vec::from_iter(status.map(Way::Status));
    let total = |all: &[&Expected<'_>]| all.iter().map(|one| one.assertions).sum::<usize>();
    if total(new) < total(old) {
        ways.push(Way::WrongContent);
    }
    ways
}

fn rejections(all: &[&Expected<'_>], status: u32) -> usize {
    let accepts = |range: &StatusRange| (range.from..=range.to).contains(&status);
    all.iter().filter(|one| !one.statuses.is_empty() && !one.statuses.iter().any(accepts)).count()
}

fn requests(check: &CheckSpec) -> Vec<Expected<'_>> {
    let Some(CheckKind { kind: Some(kind) }) = &check.kind else { return Vec::new() };
    let assertions = match kind {
        Kind::Http(http) if http.steps.is_empty() => {
            return Vec::from_iter(of_http(&http.url, http.expect.as_ref()));
        }
        Kind::Http(http) => {
            let steps = http.steps.iter();
            return steps.filter_map(|step| of_http(&step.url, step.expect.as_ref())).collect();
        }
        Kind::Tcp(tcp) => of_tcp(tcp),
        Kind::Udp(udp) => usize::from(!udp.expect.is_empty()),
        Kind::Dns(dns) => dns.expect.as_deref().map_or(0, of_dns),
        Kind::Websocket(socket) => {
            let steps = socket.dialogue.iter();
            steps.filter(|one| matches!(one.step, Some(web_socket_step::Step::Expect(_)))).count()
        }
        Kind::Icmp(_)
        | Kind::Tls(_)
        | Kind::Grpc(_)
        | Kind::Push(_)
        | Kind::Command(_)
        | Kind::Browser(_)
        | Kind::Domain(_) => 0,
    };
    vec![Expected { url: "", statuses: &[], assertions }]
}

fn of_http<'c>(url: &'c str, expect: Option<&'c HttpExpect>) -> Option<Expected<'c>> {
    let HttpExpect { status, body, headers, versions, body_min_bytes, body_max_bytes } = expect?;
    let limits = [!versions.is_empty(), *body_min_bytes > 0, *body_max_bytes > 0];
    let assertions = body.len() + headers.len() + limits.into_iter().filter(|set| *set).count();
    Some(Expected { url, statuses: status, assertions })
}

fn of_tcp(tcp: &TcpCheck) -> usize {
    let steps = tcp.dialogue.iter();
    usize::from(!tcp.expect.is_empty())
        + steps.filter(|one| matches!(one.step, Some(tcp_step::Step::Expect(_)))).count()
        + tcp.lines.iter().filter(|line| !line.expect.is_empty()).count()
}

/// A list of records is one assertion, because it shrinks whenever a server is retired.
fn of_dns(expect: &DnsExpect) -> usize {
    let of_section = |section: &DnsSectionExpect| {
        usize::from(section.equals_given || !section.contains.is_empty())
            + usize::from(section.records.is_some())
            + section.matches.len()
            + section.not_matches.len()
    };
    let sections = [&expect.answer, &expect.authority, &expect.additional];
    sections.into_iter().flatten().map(of_section).sum::<usize>()
        + usize::from(!expect.answers.is_empty())
        + usize::from(!expect.same_serial_as.is_empty())
        + expect.flags_set.len()
        + expect.flags_clear.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each request has a URL, its highest good status, and a number of assertions.
    fn check(requests: &[(&str, u32, usize)]) -> CheckSpec {
        let steps = requests.iter().map(|&(url, to, assertions)| HttpStep {
            url: url.to_owned(),
            expect: Some(HttpExpect {
                status: vec![StatusRange { from: 200, to }],
                body: vec![BodyAssertion::default(); assertions],
                ..HttpExpect::default()
            }),
            ..HttpStep::default()
        });
        let http = Kind::Http(HttpCheck { steps: steps.collect(), ..HttpCheck::default() });
        CheckSpec { kind: Some(CheckKind { kind: Some(http) }), ..CheckSpec::default() }
    }

    #[test]
    fn additional_request_neither_causes_nor_hides_a_loss() {
        let old = check(&[("a", 299, 1)]);
        for (new, expected) in [
            ([("b", 404, 0), ("a", 299, 1)], None),
            ([("b", 299, 1), ("a", 599, 1)], Some(Way::Status(400))),
            ([("b", 299, 1), ("a", 399, 1)], Some(Way::Status(300))),
            ([("b", 299, 1), ("a", 299, 0)], Some(Way::WrongContent)),
        ] {
            assert_eq!(lost(&old, &check(&new)).pop(), expected, "{new:?}");
        }
    }
}
