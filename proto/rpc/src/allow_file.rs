//! Parses and writes the file `NAME.allow`, and decides whether it permits a use of the secret.
//!
//! `namespaces` lists the namespaces whose resources may use the secret, and `hosts` the names to
//! which they may address it. Each line `#!route HOST[:PORT] [SETTING...]` permits one route, and a
//! file without such a line permits all. Those lines are YAML comments because release 0.6.0
//! rejects an unknown key: an older prober or a rollback then still uses the secret.

use std::collections::BTreeSet;
use std::fmt;

use data_encoding::HEXLOWER;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use probity_proto::secret_uses::{Destinations, Route, Setting, split_authority};
use probity_proto::text::shorten;
use serde::Deserialize;

const ROUTE_START: &str = "#!route";
/// The host of a line that permits any host.
const ANY_HOST: &str = "*";
/// The settings that choose the server. A route must have the same ones as its line.
const PATH_SETTINGS: [&str; 3] = ["hosts=", "proxy=", "resolver="];
/// The other settings, which a route may omit.
const TRUST_SETTINGS: [&str; 6] =
    ["plaintext", "skipVerify", "ca=", "serverName=", "hostHeader=", "resolverCa="];
/// Keeps the value of a setting in one word.
const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'%').add(b'`');
/// 128 bits of SHA-256 identify certificates, and keep a line short.
const FINGERPRINT_BYTES: usize = 16;
/// A message names this many hosts and routes. A probe can have thousands.
const NAMED_MAX: usize = 3;
const LINE_CHARS_MAX: usize = 1_000;

/// Why an `.allow` file is invalid. The message does not quote the file, which a user may have
/// confused with the secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Invalid {
    /// The YAML part is invalid.
    #[error("expected only the lists `namespaces` and `hosts`, and lines that begin with #!route")]
    Lists,
    /// The route in the line with this number is invalid.
    #[error(
        "line {0}: expected `#!route HOST[:PORT]` on a line of its own, followed by any of \
         plaintext, skipVerify, hosts=, proxy=, resolver=, resolverCa=, ca=, serverName= and \
         hostHeader="
    )]
    Route(usize),
}

/// The rules for one secret. The default permits everything.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AllowFile {
    #[serde(default, deserialize_with = "present")]
    namespaces: Option<Vec<String>>,
    #[serde(default, deserialize_with = "present")]
    hosts: Option<Vec<String>>,
    #[serde(skip)]
    routes: Vec<RouteLine>,
}

/// Deserialises an allow-list, such as `namespaces:`. A YAML key without a value becomes an empty
/// list, which allows nothing.
///
/// By default, serde would return `None`, which here allows everything. Commenting out the last
/// entry of the list would then lift the restriction.
fn present<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Vec<String>>, D::Error> {
    Option::<Vec<String>>::deserialize(deserializer).map(|all| Some(all.unwrap_or_default()))
}

impl AllowFile {
    /// Parses the text of a file. A misplaced route is an error, because ignoring it would permit
    /// all routes.
    pub fn parse(text: &str) -> Result<AllowFile, Invalid> {
        let mut file: AllowFile = crate::yaml::parse(text).map_err(|_| Invalid::Lists)?;
        for (index, line) in text.lines().enumerate() {
            if line.replace([' ', '\t'], "").to_ascii_lowercase().contains(ROUTE_START) {
                file.routes.push(RouteLine::parse(line).ok_or(Invalid::Route(index + 1))?);
            }
        }
        Ok(file)
    }

    /// The text of a file that permits only these namespaces, hosts and routes.
    pub fn text(namespaces: &[String], to: &Destinations) -> String {
        let hosts = Vec::from_iter(&to.hosts);
        let mut text = format!("namespaces: {namespaces:?}\nhosts: {hosts:?}\n");
        text.extend(to.routes.iter().map(|route| format!("{}\n", RouteLine::of(route))));
        text
    }

    /// Checks that a resource in `namespace` may send the secret `name` to all of `to`.
    pub fn check(&self, name: &str, namespace: &str, to: &Destinations) -> Result<(), Denied> {
        let has_namespace = |all: &Vec<String>| all.iter().any(|listed| listed == namespace);
        let has_host = |host: &str| {
            let lists = |all: &Vec<String>| all.iter().any(|pattern| matches(pattern, host));
            self.hosts.as_ref().is_none_or(|all| !host.is_empty() && lists(all))
        };
        let mut denied = Denied {
            secret: name.to_owned(),
            namespace: None,
            hosts: to.hosts.iter().filter(|host| !has_host(host)).cloned().collect(),
            routes: Vec::new(),
        };
        if !self.namespaces.as_ref().is_none_or(has_namespace) {
            denied.namespace = Some(namespace.to_owned());
        }
        if !self.routes.is_empty() {
            let asked = to.routes.iter().map(|route| RouteLine::of(route));
            denied.routes.extend(asked.filter(|one| !self.routes.iter().any(|l| l.permits(one))));
        }
        if denied.namespace.is_none() && denied.hosts.is_empty() && denied.routes.is_empty() {
            return Ok(());
        }
        Err(denied)
    }

    /// Whether the file limits the names of hosts, but not the routes to them.
    pub fn limits_only_names(&self) -> bool {
        self.hosts.is_some() && self.routes.is_empty()
    }

    /// Whether resources of all namespaces may use the secret.
    pub fn permits_all_namespaces(&self) -> bool {
        self.namespaces.is_none()
    }
}

/// Whether `pattern` matches `host`. A plain pattern matches only that host. A pattern such as
/// `*.example.com` matches the subdomains of `example.com`.
fn matches(pattern: &str, host: &str) -> bool {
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

    fn parse(line: &str) -> Option<RouteLine> {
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

    fn permits(&self, asked: &RouteLine) -> bool {
        let is_path = |word: &String| PATH_SETTINGS.iter().any(|key| word.starts_with(key));
        (self.host == ANY_HOST || matches(&self.host, &asked.host))
            && self.port.is_none_or(|port| asked.port == Some(port))
            && asked.settings.is_subset(&self.settings)
            && !self.settings.difference(&asked.settings).any(is_path)
    }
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

fn word_of(setting: &Setting) -> String {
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
    let text = String::from_iter(pem.split_whitespace());
    let digest = ring::digest::digest(&ring::digest::SHA256, text.as_bytes());
    HEXLOWER.encode(&digest.as_ref()[..FINGERPRINT_BYTES])
}

/// Quotes the first lines for a message, and counts the others.
pub fn quote_lines<T: fmt::Display>(
    lines: impl IntoIterator<Item = T>,
    named_max: usize,
) -> String {
    let mut lines = lines.into_iter();
    let quote = |line: T| format!("`{}`", shorten(&line.to_string(), LINE_CHARS_MAX));
    let named = Vec::from_iter(lines.by_ref().take(named_max).map(quote)).join(" and ");
    match lines.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// What an `.allow` file lacks for a use of its secret.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denied {
    secret: String,
    namespace: Option<String>,
    hosts: Vec<String>,
    routes: Vec<RouteLine>,
}

impl std::error::Error for Denied {}

impl fmt::Display for Denied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Denied { secret, namespace, hosts, routes } = self;
        let mut faults = Vec::new();
        if let Some(namespace) = namespace {
            let fix = format!("add `{namespace}` to `namespaces`");
            faults.push(("may not be used in this namespace", fix));
        }
        if hosts.iter().any(String::is_empty) {
            let fix = "remove `hosts`".to_owned();
            faults.push(("is limited to some hosts, and could be sent to any", fix));
        } else if !hosts.is_empty() {
            let fix = format!("add {} to `hosts`", quote_lines(hosts, NAMED_MAX));
            faults.push(("may not be sent to this host", fix));
        }
        if !routes.is_empty() {
            let noun = if routes.len() == 1 { "line" } else { "lines" };
            let fix = format!("add the {noun} {}", quote_lines(routes, NAMED_MAX));
            faults.push(("may not be sent by this route", fix));
        }
        let why = faults.first().map_or("", |(why, _)| why);
        let fixes = Vec::from_iter(faults.iter().map(|(_, fix)| fix.as_str())).join(", and ");
        write!(f, "secret {secret:?} {why}: to permit that, in {secret}.allow on its host {fixes}")
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;

    fn by(url: &str, settings: &[Setting]) -> Destinations {
        let routes = [Arc::new(Route::to_url(url, None).with(settings.to_vec()))].into();
        Destinations { hosts: BTreeSet::new(), routes }
    }

    #[test]
    fn line_permits_its_own_path_and_stricter_trust() {
        let text = "#!route *.a.test\n#!route b.test:8443 proxy=http://P.test:3128 skipVerify";
        let file = AllowFile::parse(&format!("namespaces: [shop]\n{text}")).expect("valid");
        let proxy = || Setting::Proxy("http://p.test:3128".to_owned());
        for (url, settings, is_permitted) in [
            ("https://x.a.test:1", vec![], true),
            ("http://x.a.test", vec![], false),
            ("https://x.a.test", vec![Setting::SkipVerify], false),
            ("https://$(captures.x).a.test", vec![], false),
            ("https://b.test:8443", vec![proxy(), Setting::SkipVerify], true),
            ("https://b.test:8443", vec![proxy()], true),
            ("https://b.test:8443", vec![Setting::SkipVerify], false),
            ("https://b.test", vec![proxy()], false),
        ] {
            let checked = file.check("key", "shop", &by(url, &settings));

            assert_eq!(checked.is_ok(), is_permitted, "{url} {settings:?}");
        }
    }

    #[test]
    fn written_file_permits_its_route_and_has_only_the_keys_of_the_last_release() {
        let odd = || "A b\n#!route * plaintext".to_owned();
        let mut settings = vec![Setting::SkipVerify];
        settings.extend([Setting::Hosts, Setting::Resolver, Setting::Proxy].map(|of| of(odd())));
        settings.extend([Setting::Ca, Setting::CaSecret, Setting::ResolverCa].map(|of| of(odd())));
        settings.extend([Setting::ServerName, Setting::HostHeader].map(|of| of(odd())));
        let to = by("http://[::1]:81", &settings);

        let text = AllowFile::text(&["shop".to_owned()], &to);

        let file = AllowFile::parse(&text).expect(&text);
        assert_eq!(file.check("key", "shop", &to), Ok(()), "{text}");
        assert_eq!(file.routes.len(), 1, "{text}");
        let keys: std::collections::BTreeMap<String, Vec<String>> =
            crate::yaml::parse(&text).expect(&text);
        assert_eq!(Vec::from_iter(keys.keys()), ["hosts", "namespaces"]);
    }

    #[test]
    fn mistyped_route_is_an_error_and_not_a_comment() {
        for line in [
            "#!route",
            "#!routes a.test",
            "# !route a.test",
            "#!route https://a.test",
            "#!route a.test skipverify",
            "hosts: [a.test] #!route a.test",
        ] {
            let parsed = AllowFile::parse(&format!("namespaces: [shop]\n{line}\n"));

            assert_eq!(parsed.err(), Some(Invalid::Route(2)), "{line}");
        }
    }

    #[test]
    fn denial_names_all_that_the_file_lacks() {
        let file = AllowFile::parse("namespaces: [a]\nhosts: [a.test]\n#!route a.test");
        let to = Destinations { hosts: ["b.test".to_owned()].into(), ..by("http://b.test", &[]) };

        let denied = file.expect("valid").check("key", "b", &to).expect_err("another route");

        assert_eq!(
            denied.to_string(),
            "secret \"key\" may not be used in this namespace: to permit that, in key.allow on its \
             host add `b` to `namespaces`, and add `b.test` to `hosts`, and add the line `#!route \
             b.test:80 plaintext`"
        );
    }
}
