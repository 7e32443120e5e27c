//! Reads a target whose scheme names the kind of probe, such as `ping://host?count=10`.
//!
//! `probity probe`, `probity add` and the targets of a Probe share this syntax. Options follow
//! after `?`, and have the names of the kind's fields. The query of an HTTP or WebSocket URL
//! belongs to the server, so a WebSocket's options follow after `#`.

use percent_encoding::percent_decode_str;
use probity_proto::probe_kind::ProbeKind;

use crate::greetings;
use crate::read::suggest;

/// Limit for the options of a target, and for the parts of an option's name.
const OPTIONS_MAX: usize = 64;
/// A shell removes only straight quotes, and a word processor writes the others.
const QUOTES: [char; 10] = ['"', '\'', '`', '“', '”', '„', '‘', '’', '«', '<'];

/// A target, taken apart.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TargetUrl {
    /// The scheme, in lower case.
    pub scheme: &'static str,
    /// The kind of probe that the scheme selects.
    pub kind: ProbeKind,
    /// The value of `$(target.address)`. For DNS, it is the name to query.
    pub address: String,
    /// The other field that the URL itself gives: the server for DNS, or the service for gRPC.
    pub part: Option<(&'static str, String)>,
    /// The values of further fields, by their path below the kind.
    pub options: Vec<(String, String)>,
}

/// Splits a typed target into its scheme and the rest. If the scheme is missing, assumes `tcp` for
/// a target of the form `host:port`, and `https` otherwise.
pub fn split(target: &str) -> Result<(&'static str, &str), String> {
    if let Some(meant) = with_repaired_scheme(target) {
        return Err(format!("invalid target {target:?}: did you mean {meant}?"));
    }
    if target.starts_with(QUOTES) {
        return Err(format!("invalid target {target:?}: leave out the quotes"));
    }
    let is_port = |(host, port): (&str, &str)| !host.is_empty() && port.parse::<u16>().is_ok();
    let (scheme, rest) = match target.split_once("://").filter(|(s, _)| !s.contains(['/', '?'])) {
        Some(found) => found,
        None if target.rsplit_once(':').is_some_and(is_port) => ("tcp", target),
        None => ("https", target),
    };
    let (scheme, kind) = known_scheme(scheme)?;
    // A space in the path of a URL is encoded, as in a browser.
    let is_web = matches!(kind, ProbeKind::Http | ProbeKind::Websocket);
    if rest.is_empty() || !is_web && rest.contains(char::is_whitespace) {
        return Err(format!("invalid target {target:?}: expected a URL, a host or host:port"));
    }
    Ok((scheme, rest))
}

/// Corrects a start such as `https//` or `https:/`. `redis:6379` and `grpc/health` name hosts.
fn with_repaired_scheme(target: &str) -> Option<String> {
    const MARKS: [char; 4] = [':', ';', '/', '\\'];
    let (scheme, after) = target.split_at(target.find(MARKS)?);
    let (scheme, kind) = known_scheme(scheme).ok()?;
    let rest = after.trim_start_matches(MARKS);
    let is_right = match &after[..after.len() - rest.len()] {
        ":" => rest.split(['/', '?']).next()?.parse::<u16>().is_ok(),
        "/" => kind != ProbeKind::Http,
        marks => marks.starts_with("://"),
    };
    if is_right { None } else { Some(format!("{scheme}://{rest}")) }
}

/// The kind of probe that a target names, if it begins with a known scheme.
pub(crate) fn kind_of(target: &str) -> Option<ProbeKind> {
    known_scheme(target.split_once("://")?.0).ok().map(|(_, kind)| kind)
}

fn known_scheme(text: &str) -> Result<(&'static str, ProbeKind), String> {
    for kind in ProbeKind::ALL {
        if let Some(scheme) = kind.facts().schemes.iter().find(|s| s.eq_ignore_ascii_case(text)) {
            return Ok((scheme, kind));
        }
    }
    let known = listed_schemes();
    let way = match suggest(text, &known)
        .filter(|near| text.get(..1) == near.get(..1) || near.ends_with(text))
    {
        Some(near) => format!("did you mean {near}://?"),
        None => "tcp://HOST:PORT checks any port".to_owned(),
    };
    Err(format!("unknown scheme {text:?} (known: {}); {way}", known.join(", ")))
}

/// The schemes that an error lists. The list begins with the web and the plain transports, and
/// leaves out second names, such as `icmp` for `ping`.
fn listed_schemes() -> Vec<&'static str> {
    const FIRST: [ProbeKind; 4] = [ProbeKind::Http, ProbeKind::Tcp, ProbeKind::Tls, ProbeKind::Udp];
    let others = ProbeKind::ALL.into_iter().filter(|kind| !FIRST.contains(kind));
    let schemes = FIRST.into_iter().chain(others).flat_map(|kind| kind.facts().schemes);
    schemes.copied().filter(|scheme| !["icmp", "postgresql"].contains(scheme)).collect()
}

impl TargetUrl {
    /// Takes a target apart. The parser of probes checks the address and the options.
    pub fn parse(target: &str) -> Result<TargetUrl, String> {
        let (scheme, rest) = split(target)?;
        let (_, kind) = known_scheme(scheme)?;
        let (place, query) = match kind {
            ProbeKind::Http => None,
            ProbeKind::Websocket => rest.split_once('#'),
            _ => rest.split_once('?'),
        }
        .unwrap_or((rest, ""));
        let (mut host, mut path) = place.split_once('/').unwrap_or((place, ""));
        let greeting = greetings::of(scheme);
        let mut dialogue = Vec::new();
        if let Some(greeting) = greeting {
            let (user, server) = host.rsplit_once('@').unwrap_or(("", host));
            // A password with a question mark ends up in the query.
            let send = if query.contains('@') { None } else { greeting.send(user, path) };
            let send = send.ok_or_else(|| greeting.expected_form(scheme))?;
            dialogue = vec![("send", send), ("expect", greeting.expect.to_owned())];
            (host, path) = (server, "");
        }
        let usual_port = if kind == ProbeKind::Tls { Some(443) } else { greeting.map(|g| g.port) };
        let (address, part) = match kind {
            ProbeKind::Dns if !place.contains('/') => {
                return Err(format!(
                    "{target:?} has no name to query: expected dns://server/name?type=A, or \
                     dns:///name"
                ));
            }
            ProbeKind::Dns if host == "system" => {
                (path.to_owned(), Some(("server", String::new())))
            }
            ProbeKind::Dns => (path.to_owned(), Some(("server", host.to_owned()))),
            ProbeKind::Http | ProbeKind::Websocket => (format!("{scheme}://{place}"), None),
            _ if host.is_empty() => return Err(format!("{target:?} has no target")),
            ProbeKind::Grpc => (host.to_owned(), Some(("service", path.to_owned()))),
            _ if !path.is_empty() => {
                return Err(format!("{target:?} has a path, which {scheme}:// does not take"));
            }
            _ => match usual_port {
                Some(port) if !host.contains(':') || host.ends_with(']') => {
                    (format!("{host}:{port}"), None)
                }
                Some(_) | None => (host.to_owned(), None),
            },
        };
        Ok(TargetUrl { scheme, kind, address, part, options: options(scheme, dialogue, query)? })
    }
}

fn options(
    scheme: &str,
    dialogue: Vec<(&str, String)>,
    query: &str,
) -> Result<Vec<(String, String)>, String> {
    let (implied, prefix) = match scheme {
        "grpcs" | "rediss" => (Some("tls"), ""),
        "trace" => (Some("trace"), "trace."),
        _ => (None, ""),
    };
    let mut all = Vec::from_iter(implied.map(|key| (key.to_owned(), "{}".to_owned())));
    let dialogue = dialogue.into_iter().filter(|(_, text)| !text.is_empty());
    all.extend(dialogue.map(|(key, text)| (key.to_owned(), text)));
    for pair in query.split('&').filter(|pair| !pair.is_empty()) {
        let bare = if matches!(pair, "dnssec" | "tls") { "{}" } else { "true" };
        let (key, value) = pair.split_once('=').unwrap_or((pair, bare));
        if all.len().max(key.matches('.').count()) >= OPTIONS_MAX {
            return Err(format!("the target has too many options: expected at most {OPTIONS_MAX}"));
        }
        let path = format!("{prefix}{key}");
        all.retain(|(earlier, _)| *earlier != path);
        all.push((path, percent_decode_str(value).decode_utf8_lossy().into_owned()));
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_scheme_lists_the_known_ones() {
        let known = "https, http, tcp, redis, rediss, postgres, smtp, ssh, tls, udp, dns, ping, \
                     trace, grpc, grpcs, ws, wss, domain";

        let error =
            format!("unknown scheme \"ftp\" (known: {known}); tcp://HOST:PORT checks any port");
        assert_eq!(split("ftp://a.test"), Err(error));
    }
}
