//! Parses the paths of the read API, such as `/api/v1/probes?namespace=shop&limit=10`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use probity_core::Revisions;
use probity_proto::units::parse_duration;

use super::error::{ViewError, bad_request, not_found};
use super::history::{HistoryOf, Period};
use super::kind::Kind;
use super::page::PageSize;
use super::scope::Scope;

/// Limit for a path with its parameters.
const PATH_BYTES_MAX: usize = 16 * 1_024;

/// Filters of a list.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) scope: Scope,
    pub(super) namespace: Option<String>,
    pub(super) selector: BTreeMap<String, String>,
    pub(super) subject: Option<String>,
    pub(super) after: Option<u64>,
    /// For probes: whether to include each check with the results of its probers.
    pub(super) checks: bool,
    /// Narrows the list of probers to the one with this name. Only `/api/v1/probers/NAME` sets this
    /// field, and other lists ignore it.
    pub(super) name: Option<String>,
    /// Where a page of the list ends.
    pub(super) size: PageSize,
    /// Whether the client reads probes page by page (`paged=true`), without naming a `limit`.
    paged: bool,
    /// Where the page begins: the `continue` value of the previous page.
    pub(super) from: Option<String>,
}

impl Query {
    /// Whether `labels` contain every label of the selector.
    pub(super) fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        self.selector.iter().all(|(k, v)| labels.get(k) == Some(v))
    }

    /// Whether the request's `subject` filter matches `subject`. True if the request has no such
    /// filter.
    pub(super) fn concerns(&self, subject: &str) -> bool {
        self.subject.as_ref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(subject))
    }

    /// Whether the request includes this namespace, and the reader may see it.
    pub(super) fn includes(&self, namespace: &str) -> bool {
        self.namespace.as_deref().is_none_or(|n| n == namespace) && self.scope.may_read(namespace)
    }
}

/// A request to the read API, parsed from a URL path such as `/api/v1/probes?namespace=shop`.
#[derive(Debug)]
pub(super) enum ReadRequest {
    Status,
    History(HistoryOf, Period),
    /// The dashboard's overview of probes. The string holds search words, which filter the probes
    /// by name, namespace, labels and zone.
    Overview(String),
    Probers(Query),
    Probes(Query),
    Probe(Query, String, String),
    List(Kind, Query),
    One(Kind, Vec<String>),
}

/// Parses a path such as `/api/v1/probes?namespace=shop`, and checks that `scope` may read it.
/// A list ends at `whole`, unless the request asks for smaller pages.
pub(super) fn parse_request(
    path: &str,
    scope: &Scope,
    whole: PageSize,
) -> Result<ReadRequest, ViewError> {
    if path.len() > PATH_BYTES_MAX {
        let (length, max) = (path.len(), PATH_BYTES_MAX);
        return Err(bad_request(format!("the path has {length} bytes (at most {max})")));
    }
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    if let Some(names) = path.strip_prefix("/api/v1/history/") {
        return parse_history(names, query, scope);
    }
    if path == "/api/v1/overview" {
        let words = query.split('&').find_map(|pair| pair.strip_prefix("q="));
        return Ok(ReadRequest::Overview(decode(words.unwrap_or_default())));
    }
    let mut query = parse_query(query, scope, whole)?;
    if let Some(namespace) = &query.namespace {
        scope.must_see(namespace)?;
    }
    let rest = path
        .strip_prefix("/api/v1/")
        .ok_or_else(|| not_found(format!("no path {path:?} (the read API is below /api/v1/)")))?;
    let parts: Vec<String> = rest.split('/').filter(|p| !p.is_empty()).map(decode).collect();
    let (kind, name) = match parts.split_first() {
        None => return Err(not_found("the path is incomplete (see docs/reference/api.md)")),
        Some((one, [])) if one == "status" => return Ok(ReadRequest::Status),
        Some((kind, name)) => (Kind::parse(kind)?, name),
    };
    if kind.is_access() && !scope.sees_access() {
        return Err(scope.forbidden("admin of the whole cluster"));
    }
    if let [namespace, _, ..] = name {
        scope.must_see(namespace)?;
    }
    if query.paged && matches!(kind, Kind::Probes) {
        query.size.bytes = PageSize::SMALL.bytes;
    }
    Ok(match (kind, name) {
        (Kind::Probes, []) => ReadRequest::Probes(query),
        (Kind::Probes, [namespace, name]) => {
            ReadRequest::Probe(query, namespace.clone(), name.clone())
        }
        (Kind::Probers, []) => ReadRequest::Probers(query),
        (Kind::Probers, [name]) => {
            query.name = Some(name.clone());
            ReadRequest::Probers(query)
        }
        (kind, []) => ReadRequest::List(kind, query),
        (kind, name) => ReadRequest::One(kind, name.to_vec()),
    })
}

fn parse_history(names: &str, query: &str, scope: &Scope) -> Result<ReadRequest, ViewError> {
    let (namespace, probe) = names
        .split_once('/')
        .ok_or_else(|| not_found("expected /api/v1/history/NAMESPACE/PROBE"))?;
    let mut of = HistoryOf { namespace: decode(namespace), probe: decode(probe), target: None };
    scope.must_see(&of.namespace)?;
    let mut period = Period { step_us: None, ..Period::newest(86_400, 0) };
    for pair in query.split('&').filter(|p| !p.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let value = decode(value);
        let invalid = |expected| bad_request(format!("{key}={value:?}: expected {expected}"));
        let duration = || {
            let us = parse_duration(&value).ok().and_then(|us| i64::try_from(us).ok());
            us.ok_or_else(|| invalid("a duration such as 7d"))
        };
        match key {
            "since" => period.length_us = duration()?,
            "step" => period.step_us = Some(duration()?),
            "until" => {
                let time = value.parse::<jiff::Timestamp>();
                let time = time.map_err(|_| invalid("a time such as 2026-12-17T03:00:00Z"))?;
                period.until_us = Some(time.as_microsecond());
            }
            "target" => of.target = Some(value),
            "stale" => {}
            other => return Err(bad_request(format!("unknown parameter {other:?}"))),
        }
    }
    Ok(ReadRequest::History(of, period))
}

/// Whether the answer for `path` may have changed. `before` has the earlier revision of each table,
/// and `now` has the current one.
pub(crate) fn may_differ(path: &str, before: &Revisions, now: &Revisions) -> bool {
    let word = path.strip_prefix("/api/v1/").unwrap_or_default();
    let word = word.split(['/', '?']).next().unwrap_or_default();
    match Kind::parse(word).ok().and_then(Kind::tables) {
        Some(tables) => {
            let changed = |(now, before): (&(u32, u64), &(u32, u64))| {
                now != before && tables.contains(&now.0)
            };
            now.iter().zip(before).any(changed)
        }
        None => now != before,
    }
}

fn parse_query(query: &str, scope: &Scope, whole: PageSize) -> Result<Query, ViewError> {
    let mut parsed = Query {
        scope: scope.clone(),
        namespace: None,
        selector: BTreeMap::new(),
        subject: None,
        after: None,
        checks: true,
        name: None,
        size: whole,
        paged: false,
        from: None,
    };
    for pair in query.split('&').filter(|p| !p.is_empty()) {
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let value = decode(value);
        match key {
            "namespace" => parsed.namespace = Some(value),
            "for" => parsed.subject = Some(value),
            "after" => parsed.after = Some(number("after", &value, 0..=u64::MAX)?),
            "checks" => parsed.checks = value != "false",
            "limit" => {
                let limit = number("limit", &value, 1..=PageSize::SMALL.items as u64)?;
                parsed.size = PageSize { items: limit as usize, ..PageSize::SMALL };
            }
            "paged" => parsed.paged = value != "false",
            "continue" | "from" => parsed.from = Some(value),
            "selector" => {
                for label in value.split(',').filter(|l| !l.is_empty()) {
                    let Some((k, v)) = label.split_once('=') else {
                        return Err(bad_request(format!(
                            "{label:?} is not a label (expected key=value)"
                        )));
                    };
                    parsed.selector.insert(k.to_owned(), v.to_owned());
                }
            }
            "stale" => {}
            other => return Err(bad_request(format!("unknown parameter {other:?}"))),
        }
    }
    Ok(parsed)
}

fn number(name: &str, value: &str, range: RangeInclusive<u64>) -> Result<u64, ViewError> {
    let (from, to) = (range.start(), range.end());
    let number = value.parse().ok().filter(|n| range.contains(n));
    number.ok_or_else(|| bad_request(format!("{name}={value:?}: expected {from} to {to}")))
}

/// Undoes percent-encoding.
fn decode(text: &str) -> String {
    let mut out = Vec::new();
    let bytes = text.as_bytes();
    let mut i = 0;
    while i < bytes.len() {
        let hex = bytes
            .get(i + 1..i + 3)
            .and_then(|h| std::str::from_utf8(h).ok())
            .and_then(|h| u8::from_str_radix(h, 16).ok());
        match (bytes[i], hex) {
            (b'%', Some(byte)) => {
                out.push(byte);
                i += 3;
            }
            (byte, _) => {
                out.push(byte);
                i += 1;
            }
        }
    }
    String::from_utf8_lossy(&out).into_owned()
}
