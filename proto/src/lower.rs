//! Combines a probe and one of its targets into a check: replaces every `$(target.*)` reference.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use prost::Message;

use crate::credentials::{Scope, hide_owned};
use crate::expectations::{self, Place};
use crate::http_options::RUN_ID;
use crate::probe_kind::Template;
use crate::v1::check_kind::Kind;
use crate::v1::*;
use crate::{json_text, mesh, secret_refs};

/// Limit for how many bytes a text may grow when its `$(...)` placeholders are replaced with their
/// values.
const ADDED_BYTES_MAX: usize = 1 << 20;
/// Limit for the total size, in bytes, of all checks that one change of resources creates. The
/// total can be large, because the replicated state holds a copy of a probe's options for each
/// target.
const CHECKS_BYTES_MAX: usize = 128 << 20;

/// Adds up the size of checks, in bytes. The total is used to limit how much data one change to the
/// resources can create.
#[derive(Debug, Default)]
pub struct ChecksSize(usize);

impl ChecksSize {
    /// Adds the size of `check` to the total. Fails if the total then exceeds `CHECKS_BYTES_MAX`.
    pub fn add(&mut self, check: &CheckSpec) -> Result<(), String> {
        self.0 += check.encoded_len();
        if self.0 <= CHECKS_BYTES_MAX {
            return Ok(());
        }
        Err(format!(
            "the checks need more than {} MiB: each target has a copy of its probe's options, and \
             this copy has {} bytes (apply fewer targets at a time, or shorten options such as the \
             body)",
            CHECKS_BYTES_MAX >> 20,
            check.encoded_len()
        ))
    }
}

/// Why the references of a probe or a text cannot be replaced.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LowerError {
    /// The reference with this name has no value.
    Undefined(String),
    /// The values add more than `ADDED_BYTES_MAX` to a text.
    TooLong {
        /// The length of the text with its references.
        text_bytes: usize,
    },
    /// A label, a key or a discovered address would add a reference to a secret.
    ForeignSecret,
    /// The probe is not as this release's parser writes it.
    Malformed(&'static str),
}

impl fmt::Display for LowerError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LowerError::Undefined(name) => write!(f, "$({name}) refers to nothing"),
            LowerError::TooLong { text_bytes } => write!(
                f,
                "the references in a text of {text_bytes} bytes add more than {} MiB to it (use \
                 fewer, or shorter values)",
                ADDED_BYTES_MAX >> 20
            ),
            LowerError::ForeignSecret => f.write_str(
                "a value of the target names a secret, which only the probe's own text may do",
            ),
            LowerError::Malformed(what) => f.write_str(what),
        }
    }
}

impl std::error::Error for LowerError {}

impl From<&'static str> for LowerError {
    fn from(what: &'static str) -> LowerError {
        LowerError::Malformed(what)
    }
}

impl From<LowerError> for String {
    fn from(error: LowerError) -> String {
        error.to_string()
    }
}

/// A function that returns the value of a `$(name)` reference, given its name.
type Lookup<'l> = &'l dyn Fn(&str) -> Option<String>;

/// Builds the specification of the check for one target of `probe`. Placeholders in the probe, such
/// as `$(target.address)`, are replaced with the target's values. Fails if the target has no value
/// for a placeholder.
pub fn check_spec(probe: &ProbeSpec, target: &Target) -> Result<CheckSpec, LowerError> {
    let mut kind = resolved_kind(probe, &|name| lookup(target, name))?;
    if let Some(Kind::Icmp(ping)) = &mut kind.kind {
        ping.is_link = mesh::is_mesh(probe);
        ping.locates_loss = ping.is_link || probe.alerts.iter().any(ProbeAlert::is_about_loss);
    }
    if !probe.secrets.is_empty()
        && secret_refs::of_check(&kind) != secret_refs::of_check(&own_text(probe, target)?)
    {
        return Err(LowerError::ForeignSecret);
    }
    Ok(CheckSpec {
        timeout_us: probe.timeout_us,
        retries: probe.retries,
        kind: Some(kind),
        secrets: probe.secrets.clone(),
        target_labels: target.labels.clone(),
        net: probe.net.clone(),
        invert: probe.invert,
        attempt_timeout_us: probe.attempt_timeout_us,
        limits: probe.limits.clone(),
        fail_on: probe.fail_on.clone(),
        second_look: probe.second_look,
        ..CheckSpec::default()
    })
}

/// The kind of a check, with a neutral word in place of each value that may come from outside.
fn own_text(probe: &ProbeSpec, target: &Target) -> Result<CheckKind, LowerError> {
    resolved_kind(probe, &|name| {
        let is_written = name == "target.address" && probe.discovery.is_none();
        if name.starts_with("target.") && !is_written {
            return Some("value".to_owned());
        }
        lookup(target, name)
    })
}

fn resolved_kind(probe: &ProbeSpec, lookup: Lookup<'_>) -> Result<CheckKind, LowerError> {
    let mut kind = probe.kind.clone().ok_or("a probe without a kind")?;
    let has_run_id = matches!(&kind.kind, Some(Kind::Http(http)) if http.has_run_id);
    // The prober fills this reference in.
    let lookup: Lookup<'_> = &|name| {
        if has_run_id && name == RUN_ID { Some(format!("$({name})")) } else { lookup(name) }
    };
    for template in kind.kind.as_mut().ok_or("a probe without a kind")?.templates() {
        match template {
            Template::Text(text) => *text = substitute(text, lookup)?,
            Template::Json(text) => resolve_json(text, lookup)?,
        }
    }
    if let Some(kind) = kind.kind.as_mut().filter(|_| probe.fills_expectations) {
        for place in expectations::places(kind) {
            fill_place(place, lookup)?;
        }
    }
    Ok(kind)
}

/// Fills in only `$(target...)`, because a page can have texts such as `$(document)`.
fn fill_place(place: Place<'_>, lookup: Lookup<'_>) -> Result<(), LowerError> {
    let fill = |text: &str, escape: fn(&str) -> String| {
        substitute(text, |name| {
            if name.starts_with("target.") {
                Some(escape(&lookup(name)?))
            } else {
                Some(format!("$({name})"))
            }
        })
    };
    let in_json = |json: &str, escape| json_text::change_strings(json, "$(", |s| fill(s, escape));
    match place {
        Place::Text(text) => *text = fill(text, str::to_owned)?,
        Place::Pattern(text) => *text = fill(text, expectations::escape)?,
        Place::Json(text) => *text = in_json(text, str::to_owned)?,
        Place::JsonPattern(text) => *text = in_json(text, expectations::escape)?,
        Place::Bytes(bytes) => {
            if let Ok(text) = str::from_utf8(bytes) {
                *bytes = fill(text, str::to_owned)?.into();
            }
        }
    }
    Ok(())
}

/// The bytes of a check, in which a caller can search all its texts.
pub fn encoded(check: &CheckSpec) -> Vec<u8> {
    check.encode_to_vec()
}

/// The name of the label, if the whole text is `$(target.labels.NAME)`.
pub fn only_target_label(text: &str) -> Option<&str> {
    text.strip_prefix("$(target.labels.")?.strip_suffix(')').filter(|name| !name.contains(')'))
}

/// Fills in the `$(...)` placeholders in the strings of a JSON document. `lookup` supplies the text
/// for each placeholder. The inserted text is escaped, so the document remains valid JSON.
fn resolve_json(text: &mut String, lookup: Lookup<'_>) -> Result<(), LowerError> {
    *text = json_text::change_strings(text, "$(", |string| substitute(string, lookup))?;
    Ok(())
}

/// Returns a copy of `placement` for one target. Its prober selector can contain placeholders, such
/// as `$(target.labels.zone)`. They are replaced with the target's values.
pub fn placement(placement: &Placement, target: &Target) -> Result<Placement, LowerError> {
    resolved_placement(placement, &|name| lookup(target, name))
}

fn resolved_placement(placement: &Placement, lookup: Lookup<'_>) -> Result<Placement, LowerError> {
    let mut placement = placement.clone();
    for value in placement.selector.iter_mut().flat_map(|s| s.match_labels.values_mut()) {
        *value = substitute(value, lookup)?;
    }
    for zone in &mut placement.zones {
        *zone = substitute(zone, lookup)?;
    }
    Ok(placement)
}

/// Returns the label names in the `$(target.labels.*)` references of a probe. Fails if a reference
/// is invalid.
pub fn target_labels(probe: &ProbeSpec) -> Result<Vec<String>, LowerError> {
    let named = RefCell::new(BTreeSet::new());
    let target =
        Target { key: "key".to_owned(), address: "host.test:1".to_owned(), ..Target::default() };
    let collect = |name: &str| match name.strip_prefix("target.labels.") {
        Some(label) => {
            named.borrow_mut().insert(label.to_owned());
            Some("value".to_owned())
        }
        None => lookup(&target, name),
    };
    resolved_kind(probe, &collect)?;
    if let Some(placement) = &probe.placement {
        resolved_placement(placement, &collect)?;
    }
    Ok(named.into_inner().into_iter().collect())
}

fn lookup(target: &Target, name: &str) -> Option<String> {
    match name {
        "target.address" => Some(target.address.clone()),
        "target.key" => Some(target.key.clone()),
        // Captured values are only known during a run, so the reference is kept as it is.
        captured if captured.starts_with("captures.") => Some(format!("$({captured})")),
        secret if secret.starts_with("secrets.") => Some(format!("$({secret})")),
        _ => {
            name.strip_prefix("target.labels.").and_then(|label| target.labels.get(label)).cloned()
        }
    }
}

/// Replaces each `$(name)` placeholder in `text` with the result of `lookup(name)`. Fails if
/// `lookup` returns `None`. The error then quotes the placeholder. Also fails if the text grows by
/// more than `ADDED_BYTES_MAX`.
pub fn substitute(
    text: &str,
    lookup: impl Fn(&str) -> Option<String>,
) -> Result<String, LowerError> {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find("$(") {
        let Some(length) = rest[start..].find(')') else { break };
        let name = &rest[start + 2..start + length];
        out.push_str(&rest[..start]);
        out.push_str(&lookup(name).ok_or_else(|| LowerError::Undefined(name.to_owned()))?);
        if out.len() > text.len() + ADDED_BYTES_MAX {
            return Err(LowerError::TooLong { text_bytes: text.len() });
        }
        rest = &rest[start + length + 1..];
    }
    out.push_str(rest);
    Ok(out)
}

/// The names of all `$(...)` references in a text.
pub fn references(text: &str) -> Vec<String> {
    let mut found = RefCell::new(Vec::new());
    let _ = substitute(text, |name| {
        found.borrow_mut().push(name.to_owned());
        Some(String::new())
    });
    found.get_mut().clone()
}

/// Replaces `$(params.x)` by the values of parameters.
pub fn with_parameters(
    text: &str,
    parameters: &BTreeMap<String, String>,
) -> Result<String, String> {
    Ok(substitute(text, |name| parameters.get(name.strip_prefix("params.")?).cloned())?)
}

/// The kind of a check and its address or URL, for people. The URL shows no credentials.
pub fn describe(kind: &CheckKind) -> (&'static str, String) {
    match &kind.kind {
        Some(kind) => (kind.label(), hide_owned(kind.description().target_text(), Scope::Urls)),
        None => ("unknown", String::new()),
    }
}

/// Returns the schedule of a push check. Returns `None` for the kinds that probers run.
pub fn push(kind: Option<&CheckKind>) -> Option<&PushCheck> {
    if let Kind::Push(push) = kind?.kind.as_ref()? { Some(push) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn references_are_replaced_or_named() {
        let target = Target {
            key: "s1".to_owned(),
            address: "10.0.0.1:80".to_owned(),
            labels: [("store".to_owned(), "s1".to_owned())].into(),
        };
        let probe = |address: &str| ProbeSpec {
            kind: Some(CheckKind {
                kind: Some(Kind::Tcp(TcpCheck {
                    address: address.to_owned(),
                    ..TcpCheck::default()
                })),
            }),
            ..ProbeSpec::default()
        };
        let spec = check_spec(&probe("$(target.address)"), &target).expect("resolves");
        assert_eq!(describe(&spec.kind.expect("kind")), ("tcp", "10.0.0.1:80".to_owned()));
        assert_eq!(
            check_spec(&probe("$(target.labels.zone)"), &target),
            Err(LowerError::Undefined("target.labels.zone".to_owned()))
        );
        assert_eq!(references("a $(params.x) $(target.key)"), ["params.x", "target.key"]);
    }

    #[test]
    fn values_in_a_json_body_are_escaped() {
        let target = Target { key: "a \"b\"".to_owned(), ..Target::default() };
        let http = HttpCheck {
            json_body: r#"{"key":"$(target.key)","price":0.1}"#.to_owned(),
            ..HttpCheck::default()
        };
        let probe = ProbeSpec {
            kind: Some(CheckKind { kind: Some(Kind::Http(http)) }),
            ..ProbeSpec::default()
        };

        let spec = check_spec(&probe, &target).expect("resolves");

        let Some(Kind::Http(http)) = spec.kind.and_then(|kind| kind.kind) else { panic!("http") };
        assert_eq!(http.json_body, r#"{"key":"a \"b\"","price":0.1}"#);
    }
}
