//! Reads the options that several sections share: secrets, TLS, and the preference for IPv4 or
//! IPv6.

use std::fmt;

use super::super::mistakes::Mistakes;
use super::super::read::Fields;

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

/// Reads a secret, given either as a value under `key` or as a path under `file_key`. Giving both
/// is a mistake.
pub(super) fn secret(
    f: &mut Fields<'_>,
    key: &'static str,
    file_key: &'static str,
    mistakes: &mut Mistakes,
) -> Option<Secret> {
    let given = f.text(key, mistakes).map(Secret::Given);
    let file = f.get(file_key);
    match (given, file) {
        (Some(_), Some(at)) => {
            mistakes.add(
                &at.path,
                at.place(),
                format!("both {key} and {file_key} are given"),
                "keep one",
            );
            None
        }
        (None, Some(at)) => at.text(mistakes).map(Secret::File),
        (given, None) => given,
    }
}

/// The options of `tls_config`.
#[derive(Debug, Clone, Default)]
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
    /// The lowest TLS version: "1.2", "1.3" or empty.
    pub min_version: &'static str,
    /// The highest TLS version: "1.2", "1.3" or empty.
    pub max_version: &'static str,
}

pub(super) fn tls(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Tls {
    let Some(mut t) = f.get("tls_config").and_then(|at| at.fields(mistakes)) else {
        return Tls::default();
    };
    t.not_yet(&["ca_ref", "cert_ref", "key_ref"], mistakes);
    // TLS 1.0 and 1.1 are obsolete (RFC 8996) and not supported. As a minimum version, they mean
    // 1.2.
    let oldest = [("TLS10", ""), ("TLS11", ""), ("TLS12", "1.2"), ("TLS13", "1.3")];
    let newest = [("TLS12", "1.2"), ("TLS13", "1.3")];
    let tls = Tls {
        insecure_skip_verify: t.flag("insecure_skip_verify", mistakes).unwrap_or(false),
        ca: secret(&mut t, "ca", "ca_file", mistakes),
        cert: secret(&mut t, "cert", "cert_file", mistakes),
        key: secret(&mut t, "key", "key_file", mistakes),
        server_name: t.text("server_name", mistakes).unwrap_or_default(),
        min_version: t.choice("min_version", &oldest, mistakes).unwrap_or_default(),
        max_version: t.choice("max_version", &newest, mistakes).unwrap_or_default(),
    };
    if tls.cert.is_some() != tls.key.is_some() {
        mistakes.add(
            &t.path,
            t.place(),
            "a client certificate needs both cert_file and key_file",
            "",
        );
    }
    t.finish(mistakes);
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

pub(super) fn ip(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> Ip {
    Ip {
        v4: f
            .choice("preferred_ip_protocol", &[("ip4", true), ("ip6", false)], mistakes)
            .unwrap_or(false),
        fallback: f.flag("ip_protocol_fallback", mistakes).unwrap_or(true),
    }
}

pub(super) fn source(f: &mut Fields<'_>, mistakes: &mut Mistakes) -> String {
    let ip = |text: &str| {
        text.parse::<std::net::IpAddr>()
            .map(|ip| ip.to_string())
            .map_err(|_| format!("invalid IP address {text:?}"))
    };
    f.get("source_ip_address").and_then(|at| at.parsed(mistakes, ip)).unwrap_or_default()
}

/// Reads a list of texts.
pub(super) fn texts(f: &mut Fields<'_>, key: &'static str, mistakes: &mut Mistakes) -> Vec<String> {
    let items = f.get(key).map(|at| at.items(mistakes)).unwrap_or_default();
    items.iter().filter_map(|at| at.text(mistakes)).collect()
}

/// Reads the list of regular expressions under `key`. Translates each one from Go's syntax to the
/// syntax of Rust's `regex` crate.
pub(super) fn patterns(
    f: &mut Fields<'_>,
    key: &'static str,
    mistakes: &mut Mistakes,
) -> Vec<String> {
    let items = f.get(key).map(|at| at.items(mistakes)).unwrap_or_default();
    items.iter().filter_map(|at| at.translated_regex(mistakes, super::regexp::translated)).collect()
}
