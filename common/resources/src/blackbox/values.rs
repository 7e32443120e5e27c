//! Reads the options that several sections share: secrets, TLS, durations, and the preference for
//! IPv4 or IPv6. As in Go, an empty text is the same as no value.

use std::fmt;

use probity_proto::units;

use super::super::errors::ValidationErrors;
use super::super::read::{At, Fields};
use super::report::Report;

/// A secret value, given directly or by a file that contains it.
#[derive(Clone, PartialEq, Eq)]
pub enum Secret {
    /// The value itself.
    Given(String),
    /// The path of the file that contains the value.
    File(String),
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Secret::Given(_) => f.write_str("Given(<secret>)"),
            Secret::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

/// Returns a value, unless it is missing, null or the empty text.
pub(super) fn given<'t>(f: &mut Fields<'t>, key: &'static str) -> Option<At<'t>> {
    f.get(key).filter(|at| at.scalar() != Some(""))
}

pub(super) fn text(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Option<String> {
    given(f, key)?.text(&mut r.file)
}

/// Reads text, or a `!!binary` value.
pub(super) fn bytes(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Option<Vec<u8>> {
    let at = given(f, key)?;
    at.node.bytes().or_else(|| at.text(&mut r.file).map(String::into_bytes))
}

/// Reads a list. Like Go's YAML library, it leaves out the items that are null.
pub(super) fn items<'t>(f: &mut Fields<'t>, key: &'static str, r: &mut Report) -> Vec<At<'t>> {
    let Some(at) = f.get(key) else { return Vec::new() };
    let probity_input::Value::Sequence(nodes) = &*at.node.value else {
        return at.items(&mut r.file);
    };
    let nodes = nodes.iter().enumerate().filter(|(_, node)| !node.is_null());
    nodes.map(|(i, node)| At { path: format!("{}[{i}]", at.path), node }).collect()
}

/// Reads a secret, given either as a value under `key` or as a path under `file_key`. Giving both
/// is an error.
pub(super) fn secret(
    f: &mut Fields<'_>,
    key: &'static str,
    file_key: &'static str,
    errors: &mut ValidationErrors,
) -> Option<Secret> {
    match (given(f, key), given(f, file_key)) {
        (Some(_), Some(at)) => {
            let message = format!("both {key} and {file_key} are given");
            errors.add(&at.path, at.place(), message, "keep one");
            None
        }
        (Some(at), None) => at.text(errors).map(Secret::Given),
        (None, Some(at)) => at.text(errors).map(Secret::File),
        (None, None) => None,
    }
}

/// Reads keys such as `password_ref`. They name a secret of a secret manager, which
/// blackbox_exporter does not have either.
pub(super) fn secret_refs(f: &mut Fields<'_>, keys: &[&'static str], r: &mut Report) {
    for at in keys.iter().filter_map(|key| given(f, key)) {
        r.unsupported(&at, "there is no secret manager", "give the value, or a file");
    }
}

/// Parses a duration in Go's format, or with `d` and `w`. A negative one means no limit, like 0.
pub fn duration(text: &str) -> Result<u64, String> {
    const UNITS_US: [(&str, f64); 8] = [
        ("ns", 1e-3),
        ("us", 1.0),
        ("\u{b5}s", 1.0),
        ("\u{3bc}s", 1.0),
        ("ms", 1e3),
        ("s", 1e6),
        ("m", 6e7),
        ("h", 3.6e9),
    ];
    quantity(text, &UNITS_US).map_or_else(|| units::parse_duration(text), Ok)
}

/// Adds up numbers with units, such as `1m30.5s`. `0` needs no unit, and a negative sum is 0.
pub(super) fn quantity(text: &str, units: &[(&str, f64)]) -> Option<u64> {
    let mut rest = text.strip_prefix(['+', '-']).unwrap_or(text);
    if rest == "0" {
        return Some(0);
    }
    let is_numeric = |c: char| c.is_ascii_digit() || c == '.';
    let mut sum = 0.0;
    loop {
        let (number, after) = rest.split_at(rest.find(|c| !is_numeric(c))?);
        let (unit, next) = after.split_at(after.find(is_numeric).unwrap_or(after.len()));
        sum += number.parse::<f64>().ok()? * units.iter().find(|(name, _)| *name == unit)?.1;
        rest = next;
        if rest.is_empty() {
            return Some(if text.starts_with('-') { 0 } else { sum.round() as u64 });
        }
    }
}

/// The options of `tls_config`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Tls {
    /// Whether any server certificate is accepted.
    pub insecure_skip_verify: bool,
    /// Certificate authorities, in addition to the host's.
    pub ca: Option<Secret>,
    /// The client's certificate.
    pub cert: Option<Secret>,
    /// The private key of the client's certificate.
    pub key: Option<Secret>,
    /// The name that the server's certificate must contain. If this field is empty, the default
    /// depends on the probe:
    ///
    /// - An HTTP probe uses its `Host` header, if it sets one.
    /// - A TCP probe uses the `hostname` parameter in the URL that Prometheus scrapes, if there is
    ///   one.
    /// - In all other cases, the probe uses the target's host name.
    pub server_name: String,
    /// The lowest TLS version: "1.0" to "1.3", or empty.
    pub min_version: &'static str,
    /// The highest TLS version: "1.0" to "1.3", or empty.
    pub max_version: &'static str,
}

pub(super) fn tls(f: &mut Fields<'_>, r: &mut Report) -> Tls {
    let Some(mut t) = f.get("tls_config").and_then(|at| at.fields(&mut r.file)) else {
        return Tls::default();
    };
    secret_refs(&mut t, &["ca_ref", "cert_ref", "key_ref"], r);
    let versions = [("TLS10", "1.0"), ("TLS11", "1.1"), ("TLS12", "1.2"), ("TLS13", "1.3")];
    let tls = Tls {
        insecure_skip_verify: t.flag("insecure_skip_verify", &mut r.file).unwrap_or(false),
        ca: secret(&mut t, "ca", "ca_file", &mut r.file),
        cert: secret(&mut t, "cert", "cert_file", &mut r.file),
        key: secret(&mut t, "key", "key_file", &mut r.file),
        server_name: text(&mut t, "server_name", r).unwrap_or_default(),
        min_version: t.choice("min_version", &versions, &mut r.file).unwrap_or_default(),
        max_version: t.choice("max_version", &versions, &mut r.file).unwrap_or_default(),
    };
    if tls.cert.is_some() != tls.key.is_some() {
        r.file.add(
            &t.path,
            t.place(),
            "a client certificate needs both cert_file and key_file",
            "",
        );
    }
    let lowest = if tls.min_version.is_empty() { "1.2" } else { tls.min_version };
    if !tls.max_version.is_empty() && tls.max_version < lowest {
        let message = format!("max_version is below the lowest version, TLS {lowest}");
        r.module.add(&t.path, t.place(), message, "lower min_version");
    }
    t.finish(&mut r.file);
    tls
}

/// The preference for IPv4 or IPv6: `preferred_ip_protocol` and `ip_protocol_fallback`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ip {
    /// Whether IPv4 is preferred.
    pub v4: bool,
    /// Whether the other IP version is used if the target has no address of the preferred version.
    pub fallback: bool,
}

impl Default for Ip {
    fn default() -> Ip {
        Ip { v4: false, fallback: true }
    }
}

pub(super) fn ip(f: &mut Fields<'_>, r: &mut Report) -> Ip {
    Ip {
        // For blackbox_exporter every other word means IPv4, even `ipv6`.
        v4: text(f, "preferred_ip_protocol", r).is_some_and(|word| word != "ip6"),
        fallback: f.flag("ip_protocol_fallback", &mut r.file).unwrap_or(true),
    }
}

pub(super) fn source(f: &mut Fields<'_>, r: &mut Report) -> String {
    let ip = |text: &str| {
        text.parse::<std::net::IpAddr>()
            .map(|ip| ip.to_string())
            .map_err(|_| format!("invalid IP address {text:?}"))
    };
    given(f, "source_ip_address").and_then(|at| at.parsed(&mut r.module, ip)).unwrap_or_default()
}

/// Reads a list of texts.
pub(super) fn texts(f: &mut Fields<'_>, key: &'static str, r: &mut Report) -> Vec<String> {
    items(f, key, r).iter().filter_map(|at| at.text(&mut r.file)).collect()
}
