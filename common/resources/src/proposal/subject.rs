//! A target for which a probe is to be proposed: its URL, its name, and the check that looks at it.

use std::net::IpAddr;

use percent_encoding::percent_decode_str;
use probity_proto::lower;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::text::is_active;
use probity_proto::v1::CheckSpec;
use probity_proto::v1::check_kind::Kind;
use probity_proto::v1::resource::Spec;
use serde_json::Value;

use super::fields::{entries, quoted};
use crate::owned_slo::PROBE_NAME_BYTES_MAX;
use crate::target_url::{self, TargetUrl};
use crate::{Problem, SourceFile, parse, url_keys};

/// Limit for the length of a target. Many servers refuse longer URLs.
const BYTES_MAX: usize = 2_048;
/// Leaves room for a number that tells equal names apart.
const NAME_BYTES_MAX: usize = PROBE_NAME_BYTES_MAX - 6;
/// A page that begins to redirect is not down, so a proposed probe follows this many redirects.
const REDIRECTS: u32 = 10;
/// The note for a probe that fails because of [`Subject::rejects_redirect`].
pub(super) const REDIRECTED: &str = "A redirect can mean that the credential was rejected, so it \
    is not followed. Repeat `probity add` with a valid credential and the final URL, or with -L.";

/// No request goes to these ports on a guess. They belong to databases and brokers, and a printer
/// prints whatever reaches 9100.
const OTHER_PORTS: [u16; 12] =
    [1433, 1521, 1883, 3306, 3389, 5432, 5672, 6379, 9092, 9100, 11211, 27017];
/// How a name spells the letters of European languages.
const SPELLINGS: [(&str, &str); 20] = [
    ("äæ", "ae"),
    ("öøœ", "oe"),
    ("ü", "ue"),
    ("ß", "ss"),
    ("àáâãåāăą", "a"),
    ("çćč", "c"),
    ("ďđð", "d"),
    ("èéêëēėęě", "e"),
    ("ğ", "g"),
    ("ìíîïīı", "i"),
    ("łľ", "l"),
    ("ñńň", "n"),
    ("òóôõő", "o"),
    ("ř", "r"),
    ("śšşș", "s"),
    ("ťțţ", "t"),
    ("þ", "th"),
    ("ùúûūůű", "u"),
    ("ýÿ", "y"),
    ("źżž", "z"),
];

/// Which certificates the probe accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    Verified,
    /// The user allows `Any`, if the target's certificate fails.
    AnyIfNeeded,
    Any,
}

/// Why the chosen fields do not make a valid probe.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct InvalidFields(String);

/// A valid target.
#[derive(Debug, Clone)]
pub struct Subject {
    typed: String,
    url: String,
    pub(super) parts: TargetUrl,
    check: CheckSpec,
    pub(super) trust: Trust,
    /// The type of record that a DNS answer must have, unless the URL has expectations of its own.
    pub(super) record_type: Option<String>,
    /// The name that a list gives the target.
    pub(super) title: String,
    /// The fields of the `spec` that the user has chosen, or null.
    pub(super) fields: Value,
}

impl Subject {
    /// Reads a target as `probity probe` does.
    pub fn parse(typed: &str) -> Result<Subject, String> {
        if typed.len() > BYTES_MAX {
            return Err(format!("the target is too long: expected at most {BYTES_MAX} bytes"));
        }
        let typed = typed.trim();
        if typed.contains("$(") {
            return Err("a new target cannot have $(...): write that into its probe later".into());
        }
        if typed.contains(is_active) {
            return Err(format!("invalid target {typed:?}: it has an invisible character"));
        }
        let (scheme, rest) = target_url::split(typed)?;
        if scheme == "domain"
            && let Some(name) = rest.strip_prefix("www.")
            && name.contains('.')
        {
            return Err(format!("a registry does not know www: expected domain://{name}"));
        }
        let url = format!("{scheme}://{rest}");
        let parts = TargetUrl::parse(&url)?;
        let mut parsed = parse(
            &[plain_file(&url, &kind_lines(parts.kind, Trust::Verified, None, &Value::Null))],
            "default",
        );
        parsed.problems.extend(parsed.resources.iter().flat_map(|probe| probe.unusable_targets()));
        match parsed.problems.first() {
            Some(problem) if problem.hint.is_empty() => return Err(problem.message.clone()),
            Some(problem) => return Err(format!("{} ({})", problem.message, problem.hint)),
            None => {}
        }
        // The file states the expected record, so that its reader sees it.
        parsed.resources.iter_mut().for_each(|probe| probe.remove_strict_default());
        let Some(Spec::Probe(probe)) = parsed.resources.pop().and_then(|p| p.resource.spec) else {
            return Err(format!("invalid target {typed:?}"));
        };
        let check = lower::check_spec(&probe, &probe.targets[0])?;
        if !check.secrets.is_empty()
            || parts
                .options
                .iter()
                .any(|(key, value)| key.contains("secretRef") || value.contains("secretRef"))
        {
            return Err("a new target cannot name a secret: add that to its probe later".to_owned());
        }
        let record_type = match check.kind.as_ref().and_then(|kind| kind.kind.as_ref()) {
            Some(Kind::Dns(dns)) if dns.expect.is_none() => Some(dns.record_type.clone()),
            Some(_) | None => None,
        };
        let subject = Subject {
            record_type,
            typed: typed.to_owned(),
            url,
            parts,
            check,
            trust: Trust::Verified,
            title: String::new(),
            fields: Value::Null,
        };
        if subject.record_type.is_none() && !subject.stops_at_redirects() {
            return Ok(subject);
        }
        subject.with_new_check().map_err(|_| format!("invalid target {typed:?}"))
    }

    /// The target as the user wrote it.
    pub fn typed(&self) -> &str {
        &self.typed
    }

    /// Sets the display name. The probe's name follows from its Latin letters, if it has any.
    pub fn set_title(&mut self, title: &str) {
        let words = Vec::from_iter(title.split_whitespace()).join(" ");
        let letters = words.chars().filter(|letter| !probity_proto::text::is_active(*letter));
        self.title = letters.take(probity_proto::names::DISPLAY_NAME_CHARS_MAX).collect();
    }

    /// The display name. It can be empty.
    pub fn title(&self) -> &str {
        &self.title
    }

    /// Lets [`Subject::unverified`] succeed.
    pub fn allow_any_certificate(&mut self) {
        self.trust = Trust::AnyIfNeeded;
    }

    /// The same target without a check of its certificate, if the user allows that.
    pub fn unverified(&self) -> Option<Subject> {
        if self.trust != Trust::AnyIfNeeded {
            return None;
        }
        Subject { trust: Trust::Any, ..self.clone() }.with_new_check().ok()
    }

    /// The same target with these fields of a probe's `spec`.
    pub fn with_fields(&self, fields: Value) -> Result<Subject, InvalidFields> {
        Subject { fields, ..self.clone() }.with_new_check()
    }

    /// The chosen fields, and last the block of the kind.
    pub(super) fn spec_lines(&self) -> Vec<String> {
        let kind = self.parts.kind;
        let mut common = self.fields.clone();
        if let Some(all) = common.as_object_mut() {
            all.remove("target");
        }
        let own = common.as_object_mut().and_then(|all| all.remove(kind.key()));
        let mut own = own.unwrap_or_default();
        if self.stops_at_redirects() {
            own["followRedirects"] = 0.into();
        }
        [entries(&common), kind_lines(kind, self.trust, self.record_type.as_deref(), &own)].concat()
    }

    fn with_new_check(self) -> Result<Subject, InvalidFields> {
        let mut parsed = parse(&[plain_file(self.written_url(), &self.spec_lines())], "default");
        if let Some(Problem { path, message, hint, .. }) = parsed.problems.first() {
            let hint = if hint.is_empty() { String::new() } else { format!(" ({hint})") };
            return Err(InvalidFields(format!("{path}: {message}{hint}")));
        }
        let Some(Spec::Probe(probe)) = parsed.resources.pop().and_then(|p| p.resource.spec) else {
            return Err(InvalidFields("expected the fields of a probe".to_owned()));
        };
        let check = lower::check_spec(&probe, &probe.targets[0]);
        Ok(Subject { check: check.map_err(|error| InvalidFields(error.to_string()))?, ..self })
    }

    /// A target can reject a credential with a redirect to its login page, which returns 200.
    fn stops_at_redirects(&self) -> bool {
        let http = &self.fields["http"];
        let names_secret = |text: &str| text.contains("secretRef") || text.contains("$(secrets.");
        let sent = ["auth", "headers", "body", "bodyFile", "form", "json"];
        let has_credential = url_keys::has_any(&self.url)
            || sent.into_iter().any(|key| names_secret(&http[key].to_string()));
        self.parts.kind == ProbeKind::Http && has_credential && http["followRedirects"].is_null()
    }

    /// Whether this status is a redirect that the probe would follow if it had no credential.
    pub fn rejects_redirect(&self, status: u16) -> bool {
        (300..400).contains(&status) && self.stops_at_redirects()
    }

    fn has_own_request(&self) -> bool {
        !self.fields[self.parts.kind.key()].is_null()
    }

    /// Whether the user has said which response is good.
    pub(super) fn has_own_expectations(&self) -> bool {
        self.check.invert || !self.fields["http"]["expect"].is_null()
    }

    /// Whether 401 and 403 show that the target is up. They do not if it may have got credentials.
    pub fn accepts_denial(&self) -> bool {
        let http = &self.fields["http"];
        let sent = ["auth", "headers", "body", "bodyFile", "form", "json"];
        sent.into_iter().all(|key| http[key].is_null())
            && !url_keys::has_any(&self.url)
            && http["tls"]["clientCertificate"].is_null()
            && !self.has_own_expectations()
    }

    /// Whether the probe connects to the port of MySQL, and leaves without a login.
    pub(super) fn is_mysql(&self) -> bool {
        self.parts.scheme == "tcp" && self.place().1 == "3306" && !self.check.invert
    }

    /// Whether one sample must do. A registry limits its clients, some servers ban a client that
    /// keeps leaving, and a POST may change its target.
    pub fn allows_only_one_sample(&self) -> bool {
        let kind = self.check.kind.as_ref().and_then(|kind| kind.kind.as_ref());
        ["domain", "ssh", "smtp"].contains(&self.parts.scheme)
            || self.is_mysql()
            || self.has_own_request() && kind.is_some_and(|kind| !kind.is_safe_to_repeat())
    }

    /// What a target with a port and without a scheme may also mean.
    pub fn other_readings(&self) -> Vec<Subject> {
        let may_be_web =
            |port: u16| matches!(port, 80 | 81 | 443 | 1024..) && !OTHER_PORTS.contains(&port);
        let schemes: &[&str] = match self.place().1.parse() {
            _ if self.has_scheme() || self.check.invert => &[],
            // Credentials must not go over plain HTTP on a guess.
            _ if self.has_own_request() || url_keys::has_any(&self.url) => &[],
            Ok(_) if self.parts.kind == ProbeKind::Http => &["http"],
            Ok(port) if may_be_web(port) => &["https", "http"],
            Ok(_) | Err(_) => &[],
        };
        let read = |scheme| {
            let other = Subject::parse(&format!("{scheme}://{}", self.typed)).ok()?;
            let other = Subject { title: self.title.clone(), trust: self.trust, ..other };
            other.with_fields(self.fields.clone()).ok()
        };
        schemes.iter().filter_map(read).collect()
    }

    pub(super) fn has_scheme(&self) -> bool {
        self.typed.len() == self.url.len()
    }

    /// The kind of probe.
    pub fn kind(&self) -> ProbeKind {
        self.parts.kind
    }

    /// The target with its scheme.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// A check that expects no particular content.
    pub fn check(&self) -> &CheckSpec {
        &self.check
    }

    /// A short name for the probe: `shop-cart` for `https://shop.example.com/cart`. If that is
    /// taken, the name gets the kind, the port or the whole host, and at last a number.
    pub fn name(&self, is_taken: impl Fn(&str) -> bool) -> String {
        let (host, port, path) = self.place();
        let first = match host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => "localhost",
            Ok(_) => host,
            Err(_) => host.split('.').next().unwrap_or(host),
        };
        let title = slug(&[&self.title]);
        let short = match self.parts.kind {
            _ if !title.is_empty() => title.clone(),
            ProbeKind::Domain => name_of(&[first, "domain"]),
            _ => name_of(&[first, path]),
        };
        let longer = match (self.parts.kind, port) {
            _ if !title.is_empty() => name_of(&[&title, first]),
            (ProbeKind::Domain, _) => name_of(&[host, "domain"]),
            (ProbeKind::Http, "") => name_of(&[host, path]),
            (ProbeKind::Http | ProbeKind::Tcp, _) => name_of(&[first, port, path]),
            _ => name_of(&[first, self.parts.scheme, path]),
        };
        let numbered = (2..100_000).map(|number| format!("{short}-{number}"));
        let mut all = [short.clone(), longer].into_iter().chain(numbered);
        all.find(|name| !is_taken(name)).unwrap_or_default()
    }

    /// The URL for the file. The chosen field `target` has secrets in place of its keys.
    pub(super) fn written_url(&self) -> &str {
        self.fields["target"].as_str().unwrap_or(&self.url)
    }

    pub(super) fn place(&self) -> (&str, &str, &str) {
        place_of(&self.parts.address)
    }
}

/// The host without `www.`, the port, and the path.
pub(super) fn place_of(address: &str) -> (&str, &str, &str) {
    let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
    let rest = rest.split(['?', '#', ';']).next().unwrap_or(rest);
    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (host, port) = match authority.rsplit_once(':') {
        Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, port),
        Some(_) | None => (authority, ""),
    };
    (host.trim_matches(['[', ']']).trim_start_matches("www."), port, path)
}

/// The options that a probe needs to reach its target, with those that the user has `chosen`.
fn kind_lines(
    kind: ProbeKind,
    trust: Trust,
    record_type: Option<&str>,
    chosen: &Value,
) -> Vec<String> {
    let mut options = chosen.clone();
    if kind == ProbeKind::Http && options["followRedirects"].is_null() {
        options["followRedirects"] = REDIRECTS.into();
    }
    if trust == Trust::Any {
        let tls = if kind == ProbeKind::Tls { &mut options } else { &mut options["tls"] };
        tls["skipVerify"] = true.into();
    }
    let mut lines = Vec::from_iter(entries(&options).iter().map(|line| format!("  {line}")));
    if let Some(record_type) = record_type {
        // A server answers NOERROR without a record if the name has records of other types.
        lines.push(format!(
            "  expect: {{answer: {{minCount: 1, hasType: {}}}}}",
            quoted(record_type)
        ));
    }
    if !lines.is_empty() {
        lines.insert(0, format!("{kind}:"));
    }
    lines
}

fn plain_file(url: &str, kind_lines: &[String]) -> SourceFile {
    let mut text = format!(
        "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: new}}\nspec:\n  target: {}\n",
        quoted(url)
    );
    text.extend(kind_lines.iter().map(|line| format!("  {line}\n")));
    SourceFile { name: String::new(), text }
}

fn name_of(parts: &[&str]) -> String {
    let name = slug(parts);
    if name.is_empty() { "site".to_owned() } else { name }
}

/// The words of the parts in the letters of a name. May be empty.
fn slug(parts: &[&str]) -> String {
    let mut text = percent_decode_str(&parts.join("-")).decode_utf8_lossy().to_lowercase();
    // An accent can also be a character of its own.
    text.retain(|c| !('\u{300}'..='\u{36f}').contains(&c));
    for (letters, spelling) in SPELLINGS {
        text = text.replace(|c| letters.contains(c), spelling);
    }
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let mut name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    name.truncate(NAME_BYTES_MAX);
    name.trim_end_matches('-').to_owned()
}
