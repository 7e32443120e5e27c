//! Finds targets that no run can reach, such as `https://${HOST}/` or a URL under `icmp`.
//!
//! Earlier releases stored probes with such targets, so the parser accepts them. `validate` refuses
//! them, and `apply` refuses them in a probe that is new or changed.

use std::net::Ipv6Addr;

use probity_proto::lower;
use probity_proto::probe_kind::{Address, Form};
use probity_proto::v1::ProbeSpec;
use url::Host;

/// Limit for the findings in one probe. One error in a template repeats in every target.
const FOUND_MAX: usize = 5;
/// Limit for the characters of a quoted target.
const QUOTED_CHARS_MAX: usize = 200;
/// The limits of a name and of its labels (RFC 1035, section 2.3.4).
const NAME_BYTES_MAX: usize = 253;
const LABEL_BYTES_MAX: usize = 63;

/// A text of a probe that names nothing that a prober can reach.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Unusable {
    pub(crate) origin: Origin,
    pub(crate) message: String,
    pub(crate) hint: &'static str,
}

/// Where an unusable text is written.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// It is the address of the target with this index.
    Target(usize),
    /// It is the field with this path below `spec`.
    Field(String),
}

fn hint(form: Form) -> &'static str {
    match form {
        Form::Url => "expected for example http://shop.example.com:8080/",
        Form::WebSocketUrl => "expected for example wss://shop.example.com/feed",
        Form::Host => "expected a name or an IP address",
        Form::HostAndPort => "expected host:port",
        Form::HostAndOptionalPort => "expected host or host:port",
        Form::Query => "expected a name such as example.com",
    }
}

/// Checks each fixed target. Of a probe that discovers its targets, it checks the texts that are
/// the same for all of them.
pub(crate) fn find(spec: &ProbeSpec) -> Vec<Unusable> {
    let lowered = spec.targets.iter().enumerate().filter_map(|(i, target)| {
        Some((lower::check_spec(spec, target).ok()?.kind?.kind?, Some((i, target))))
    });
    let template = spec.discovery.as_ref().and_then(|_| spec.kind.clone()?.kind);
    let is_fixed = |name: &str| {
        spec.net.as_ref().is_some_and(|net| net.hosts.contains_key(&name.to_ascii_lowercase()))
    };
    let mut found = Vec::new();
    for (kind, target) in lowered.chain(template.map(|kind| (kind, None))) {
        for Address { field, form, text } in kind.description().addresses() {
            let Err(why) = check(form, text, &is_fixed) else { continue };
            let unusable = Unusable {
                origin: match target {
                    Some((i, target)) if !text.is_empty() && target.address == text => {
                        Origin::Target(i)
                    }
                    _ => Origin::Field(format!("{}.{field}", kind.probe_kind())),
                },
                message: format!("{} can never be reached: {why}", quote(text)),
                hint: hint(form),
            };
            if !found.contains(&unusable) {
                found.push(unusable);
            }
            if found.len() == FOUND_MAX {
                return found;
            }
        }
    }
    found
}

fn quote(text: &str) -> String {
    match text.char_indices().nth(QUOTED_CHARS_MAX) {
        Some((end, _)) => format!("{:?}...", &text[..end]),
        None => format!("{text:?}"),
    }
}

/// Says why a text is unusable. `is_fixed` tells whether the probe's `hosts` has a name.
fn check(form: Form, text: &str, is_fixed: &dyn Fn(&str) -> bool) -> Result<(), &'static str> {
    let is_url = matches!(form, Form::Url | Form::WebSocketUrl);
    let (scheme, address) = match text.trim().split_once("://") {
        Some((scheme, rest)) if is_url => {
            if rest.starts_with("http://") || rest.starts_with("https://") {
                return Err("it has two schemes");
            }
            let authority = rest.split(['/', '\\', '?', '#']).next().unwrap_or_default();
            (scheme, authority.rsplit('@').next().unwrap_or_default())
        }
        Some(_) => return Err("it is a URL"),
        None => ("", text),
    };
    if scheme.contains("$(") || address.contains("$(") {
        // Discovery or an earlier request gives the value.
        return Ok(());
    }
    if address.contains("${") {
        return Err("Probity does not replace ${...}");
    }
    let is_websocket = ["ws", "wss"].iter().any(|known| known.eq_ignore_ascii_case(scheme));
    if form == Form::WebSocketUrl && !is_websocket {
        return Err("it begins neither with ws:// nor with wss://");
    }
    if form == Form::Query {
        return Ok(());
    }
    let is_whole = address.ends_with(']') || form != Form::HostAndPort && is_ipv6(address);
    let (host, port) = match address.rsplit_once(':').filter(|_| !is_whole) {
        Some((host, "")) if is_url => (host, None),
        Some((host, port)) => (host, Some(port)),
        None => (address, None),
    };
    match port {
        Some(_) if form == Form::Host => return Err("it has a port"),
        Some(port) if !port.parse::<u16>().is_ok_and(|port| port > 0) => {
            return Err("its port is not a number from 1 to 65535");
        }
        None if form == Form::HostAndPort => return Err("it has no port"),
        _ => {}
    }
    match host.strip_circumfix('[', ']') {
        Some(inner) if is_ipv6(inner) => Ok(()),
        Some(inner) if !is_url => check_name(inner),
        Some(_) => Err("its IPv6 address is invalid"),
        None if is_ipv6(host) && is_url => Err("an IPv6 address needs brackets"),
        None if is_ipv6(host) || is_fixed(host) => Ok(()),
        None if is_url && host.contains('%') => check_name(&to_ascii(host)?),
        None => check_name(host),
    }
}

/// Whether a text is an IPv6 address, with or without a zone.
fn is_ipv6(text: &str) -> bool {
    let (address, zone) = text.split_once('%').unwrap_or((text, ""));
    address.parse::<Ipv6Addr>().is_ok() && !zone.contains(':')
}

fn to_ascii(name: &str) -> Result<String, &'static str> {
    Host::parse(name).map(|host| host.to_string()).map_err(|_| "its host is not a valid name")
}

fn check_name(name: &str) -> Result<(), &'static str> {
    if name.is_empty() {
        return Err("it has no host");
    }
    if name.contains(char::is_whitespace) {
        return Err("its host has a space");
    }
    if !name.is_ascii() {
        return check_name(&to_ascii(name)?);
    }
    if !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.*".contains(&byte)) {
        return Err("its host has other characters than letters, digits, dots, - and _");
    }
    let name = name.strip_suffix('.').unwrap_or(name);
    let fits = |label: &str| (1..=LABEL_BYTES_MAX).contains(&label.len());
    if name.len() > NAME_BYTES_MAX || !name.split('.').all(fits) {
        return Err("its host is too long, or has an empty or too long part between dots");
    }
    let is_numeric = name.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.');
    if is_numeric && Host::parse(name).is_err() {
        return Err("its IPv4 address is invalid");
    }
    Ok(())
}
