//! A target for which a probe is to be proposed: its URL, its name, and the check that looks at it.

use std::net::IpAddr;

use probity_proto::lower;
use probity_proto::probe_kind::ProbeKind;
use probity_proto::text::is_active;
use probity_proto::v1::CheckSpec;
use probity_proto::v1::resource::Spec;

use crate::owned_slo::PROBE_NAME_BYTES_MAX;
use crate::target_url::{self, TargetUrl};
use crate::{SourceFile, parse};

/// Limit for the length of a target. Many servers refuse longer URLs.
const BYTES_MAX: usize = 2_048;
/// Leaves room for a number that tells equal names apart.
const NAME_BYTES_MAX: usize = PROBE_NAME_BYTES_MAX - 6;
/// A page that begins to redirect is not down, so each proposed probe follows this many redirects.
pub(super) const REDIRECTS: u32 = 10;

/// A valid target.
#[derive(Debug, Clone)]
pub struct Subject {
    url: String,
    pub(super) parts: TargetUrl,
    check: CheckSpec,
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
        let url = format!("{scheme}://{rest}");
        let parts = TargetUrl::parse(&url)?;
        let mut text = format!(
            "apiVersion: probity/v1\nkind: Probe\nmetadata: {{name: new}}\nspec:\n  target: {}\n",
            quoted(&url)
        );
        if parts.kind == ProbeKind::Http {
            text += &format!("  http: {{followRedirects: {REDIRECTS}}}\n");
        }
        let mut parsed = parse(&[SourceFile { name: String::new(), text }], "default");
        parsed.problems.extend(parsed.resources.iter().flat_map(|probe| probe.unusable_targets()));
        match parsed.problems.first() {
            Some(problem) if problem.hint.is_empty() => return Err(problem.message.clone()),
            Some(problem) => return Err(format!("{} ({})", problem.message, problem.hint)),
            None => {}
        }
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
        Ok(Subject { url, parts, check })
    }

    /// The target with its scheme.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// A check without expectations of its own.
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
        let short = name_of(&[first, path]);
        let longer = match (self.parts.kind, port) {
            (ProbeKind::Http, "") => name_of(&[host, path]),
            (ProbeKind::Http | ProbeKind::Tcp, _) => name_of(&[first, port, path]),
            _ => name_of(&[first, self.parts.scheme, path]),
        };
        let numbered = (2..100_000).map(|number| format!("{short}-{number}"));
        let mut all = [short.clone(), longer].into_iter().chain(numbered);
        all.find(|name| !is_taken(name)).unwrap_or_default()
    }

    /// Whether a parameter has a name such as `api_key`.
    pub(super) fn has_key_in_query(&self) -> bool {
        let query = self.url.split_once('?').unwrap_or_default().1.to_ascii_lowercase();
        ["key=", "token=", "secret=", "password="].iter().any(|name| query.contains(name))
    }

    /// The host without `www.`, the port, and the path.
    pub(super) fn place(&self) -> (&str, &str, &str) {
        let address = self.parts.address.as_str();
        let rest = address.split_once("://").map_or(address, |(_, rest)| rest);
        let rest = rest.split(['?', '#']).next().unwrap_or(rest);
        let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, port),
            Some(_) | None => (authority, ""),
        };
        (host.trim_matches(['[', ']']).trim_start_matches("www."), port, path)
    }
}

fn name_of(parts: &[&str]) -> String {
    let words = parts.iter().flat_map(|part| part.split(|c: char| !c.is_ascii_alphanumeric()));
    let mut name = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    name.truncate(NAME_BYTES_MAX);
    if name.is_empty() { "site".to_owned() } else { name.trim_end_matches('-').to_lowercase() }
}

/// A text as a YAML value that means just this text.
pub(super) fn quoted(text: &str) -> String {
    let mut yaml = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => yaml.extend(['\\', c]),
            _ if is_active(c) || matches!(c, '\u{fffe}' | '\u{ffff}') => {
                yaml += &format!("\\U{:08x}", u32::from(c));
            }
            _ => yaml.push(c),
        }
    }
    yaml + "\""
}
