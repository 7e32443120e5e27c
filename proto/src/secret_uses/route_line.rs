//! Writes, reads and compares routes in the form `#!route HOST[:PORT] [SETTING...]`.
//!
//! An `.allow` file has such lines, and a grant has the same words for its settings.

use std::collections::BTreeSet;
use std::fmt;

use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use sha2::{Digest, Sha256};

use super::route::{Route, Setting, split_authority};

/// The first word of a line.
pub const ROUTE_START: &str = "#!route";
/// The host of a line that permits any host.
const ANY_HOST: &str = "*";
/// The settings that choose the server. A route must have the same ones as its line.
const PATH_SETTINGS: [&str; 3] = ["hosts=", "proxy=", "resolver="];
/// The other settings, which a route may omit.
const TRUST_SETTINGS: [&str; 6] =
    ["plaintext", "skipVerify", "ca=", "serverName=", "hostHeader=", "resolverCa="];
/// Keeps the value of a setting in one word.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'`');
/// 128 bits of SHA-256 identify a text, and keep a line short.
const FINGERPRINT_BYTES: usize = 16;

/// Whether `pattern` matches `host`. A plain pattern matches only that host. A pattern such as
/// `*.example.com` matches the subdomains of `example.com`.
pub fn host_matches(pattern: &str, host: &str) -> bool {
    let plain =
        |text: &str| text.trim_end_matches('.').trim_matches(['[', ']']).to_ascii_lowercase();
    let (pattern, host) = (plain(pattern), plain(host));
    match pattern.strip_prefix("*.") {
        Some(above) => {
            host.strip_suffix(above).is_some_and(|below| below.len() > 1 && below.ends_with('.'))
        }
        None => pattern == host,
    }
}

/// A route as a line of the file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteLine {
    host: String,
    port: Option<u16>,
    settings: BTreeSet<String>,
}

impl RouteLine {
    /// The line that permits a route.
    pub fn of(route: &Route) -> RouteLine {
        RouteLine {
            host: route.host.as_deref().unwrap_or(ANY_HOST).to_owned(),
            port: route.port,
            settings: route.settings.iter().map(word_of).collect(),
        }
    }

    /// The line that permits direct connections with verified TLS to the hosts of a pattern.
    pub fn direct(pattern: &str) -> RouteLine {
        let is_bare_address = pattern.contains(':') && !pattern.starts_with('[');
        let host = if is_bare_address { format!("[{pattern}]") } else { pattern.to_owned() };
        RouteLine { host, port: None, settings: BTreeSet::new() }
    }

    /// Reads a line. `None` if it is not a valid route.
    pub fn parse(line: &str) -> Option<RouteLine> {
        let mut words = line.split_whitespace();
        if words.next()? != ROUTE_START {
            return None;
        }
        let server = words.next()?;
        let (host, port) = match server.strip_prefix("*.") {
            _ if server == ANY_HOST => (ANY_HOST.to_owned(), None),
            Some(above) => {
                split_authority(above).map(|(host, port)| (format!("*.{host}"), port))?
            }
            None => split_authority(server).map(|(host, port)| (host.to_owned(), port))?,
        };
        let setting = |word: &str| {
            let (key, value) = word.split_at(word.find('=').map_or(word.len(), |at| at + 1));
            let is_known = PATH_SETTINGS.contains(&key) || TRUST_SETTINGS.contains(&key);
            is_known.then(|| key.to_owned() + &value.to_ascii_lowercase())
        };
        Some(RouteLine { host, port, settings: words.map(setting).collect::<Option<_>>()? })
    }

    /// Whether this line permits the route of `asked`.
    pub fn permits(&self, asked: &RouteLine) -> bool {
        (self.host == ANY_HOST || host_matches(&self.host, &asked.host))
            && self.port.is_none_or(|port| asked.port == Some(port))
            && settings_permit(&self.settings, &asked.settings)
    }
}

/// Whether a route with the settings `asked` takes the path of `given`, and trusts no more.
pub fn settings_permit(given: &BTreeSet<String>, asked: &BTreeSet<String>) -> bool {
    let is_path = |word: &String| PATH_SETTINGS.iter().any(|key| word.starts_with(key));
    asked.is_subset(given) && !given.difference(asked).any(is_path)
}

impl fmt::Display for RouteLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{ROUTE_START} {}", self.host)?;
        if let Some(port) = self.port {
            write!(f, ":{port}")?;
        }
        self.settings.iter().try_for_each(|word| write!(f, " {word}"))
    }
}

/// A setting as a word of a line.
pub(super) fn word_of(setting: &Setting) -> String {
    let (key, value) = match setting {
        Setting::Plaintext => return "plaintext".to_owned(),
        Setting::SkipVerify => return "skipVerify".to_owned(),
        Setting::Hosts(entry) => ("hosts", entry.clone()),
        Setting::Resolver(url) => ("resolver", url.clone()),
        Setting::ResolverCa(pem) => ("resolverCa", fingerprint(pem)),
        Setting::Proxy(url) => ("proxy", url.trim_end_matches('/').to_owned()),
        Setting::Ca(pem) => ("ca", fingerprint(pem)),
        Setting::CaSecret(name) => ("ca", format!("secret:{name}")),
        Setting::ServerName(name) => ("serverName", name.clone()),
        Setting::HostHeader(name) => ("hostHeader", name.clone()),
    };
    format!("{key}={}", utf8_percent_encode(&value, ESCAPED).to_string().to_ascii_lowercase())
}

/// Ignores white space, which a YAML formatter can change.
fn fingerprint(pem: &str) -> String {
    digest(String::from_iter(pem.split_whitespace()).as_bytes())
}

/// A short name for some bytes, for which a user cannot find other bytes.
pub(super) fn digest(bytes: &[u8]) -> String {
    HEXLOWER.encode(&Sha256::digest(bytes)[..FINGERPRINT_BYTES])
}
