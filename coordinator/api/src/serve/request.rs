//! Parses the paths of the read API, such as `/api/v1/probes?namespace=shop&limit=10`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use percent_encoding::percent_decode_str;
use probity_api::{SpanEnd, TimeSpan};
use probity_coordinator_node::dates;
use probity_core::Revisions;
use probity_proto::times::DAY_US;
use probity_proto::units::parse_duration;

use crate::overview::zone_table::TableQuery;
use crate::read::error::{ViewError, bad_request, not_found};
use crate::read::kind::Kind;
use crate::read::page::{Form, PageSize};
use crate::read::routes::{HISTORY_EXPECTED, PREFIX, Route, SloReport, slo_expected};
use crate::read::scope::Scope;
use crate::read::selector::{parse_selector, selects};
use crate::slo::compliance::{Asked, parse_month};
use crate::uptime::history::{HistoryOf, Period};
use crate::uptime::report::UptimeQuery;

/// Limit for a path with its parameters.
const PATH_BYTES_MAX: usize = 16 * 1_024;

/// Filters of a list.
#[derive(Debug)]
pub(crate) struct Query {
    pub(crate) scope: Scope,
    pub(crate) namespace: Option<String>,
    pub(crate) selector: BTreeMap<String, String>,
    pub(crate) subject: Option<String>,
    pub(crate) after: Option<u64>,
    /// For incidents, game days and audit records: only those that reach into this time.
    pub(crate) span: TimeSpan,
    /// For probes: whether to include each check with the results of its probers.
    pub(crate) checks: bool,
    /// For probes: whether each check includes its latest runs and failing periods.
    pub(crate) runs: bool,
    /// Narrows the list of probers to the one with this name. Only `/api/v1/probers/NAME` sets this
    /// field, and other lists ignore it.
    pub name: Option<String>,
    /// Where a page of the list ends.
    pub(crate) size: PageSize,
    pub(crate) form: Form,
    /// Whether the client reads probes page by page (`paged=true`), without naming a `limit`.
    paged: bool,
    /// Where the page begins: the `continue` value of the previous page.
    pub(crate) from: Option<String>,
}

impl Query {
    /// Whether `labels` contain every label of the selector.
    pub(crate) fn selects(&self, labels: &BTreeMap<String, String>) -> bool {
        selects(&self.selector, labels)
    }

    /// Whether the request's `subject` filter matches `subject`. True if the request has no such
    /// filter.
    pub(crate) fn concerns(&self, subject: &str) -> bool {
        self.subject.as_ref().is_none_or(|wanted| wanted.eq_ignore_ascii_case(subject))
    }

    /// Whether the request includes this namespace, and the reader may see it.
    pub(crate) fn includes(&self, namespace: &str) -> bool {
        self.namespace.as_deref().is_none_or(|n| n == namespace) && self.scope.may_read(namespace)
    }
}

/// A request to the read API, parsed from a URL path such as `/api/v1/probes?namespace=shop`.
#[derive(Debug)]
pub(crate) enum ReadRequest {
    Status,
    History(HistoryOf, Period),
    Uptime(UptimeQuery),
    /// A report, with the namespace and the name of its SLO.
    Report(SloReport, String, String),
    Compliance(Asked),
    /// The dashboard's overview of probes. The string holds search words, which filter the probes
    /// by name, namespace, labels and zone.
    Overview(String),
    Zones(TableQuery),
    Probers(Query),
    Probes(Query),
    Probe(Query, String, String),
    List(Kind, Query),
    One(Kind, Vec<String>),
}

/// Parses a path such as `/api/v1/probes?namespace=shop`, and checks that `scope` may read it.
/// A list ends at `whole`, unless the request asks for smaller pages.
pub(crate) fn parse_request(
    path: &str,
    scope: &Scope,
    whole: PageSize,
    form: Form,
) -> Result<ReadRequest, ViewError> {
    if path.len() > PATH_BYTES_MAX {
        let (length, max) = (path.len(), PATH_BYTES_MAX);
        return Err(bad_request(format!("the path has {length} bytes (at most {max})")));
    }
    let (path, query) = path.split_once('?').unwrap_or((path, ""));
    let rest = path
        .strip_prefix(PREFIX)
        .ok_or_else(|| not_found(format!("no path {path:?} (the read API is below {PREFIX})")))?;
    let parts: Vec<String> = rest.split('/').filter(|p| !p.is_empty()).map(decode).collect();
    let Some((word, names)) = parts.split_first() else {
        return Err(not_found("the path is incomplete (see docs/reference/api.md)"));
    };
    match Route::find(word, names)? {
        Route::Status => parse_query(query, scope, whole, form).map(|_| ReadRequest::Status),
        Route::Overview => {
            let words = pairs(query).find(|(key, _)| *key == WORDS.name);
            Ok(ReadRequest::Overview(words.map(|(_, words)| words).unwrap_or_default()))
        }
        Route::Zones => {
            let query = apply(query, &OF_ZONES, TableQuery::default())?;
            query.namespace.iter().try_for_each(|namespace| scope.must_see(namespace))?;
            Ok(ReadRequest::Zones(query))
        }
        Route::History => parse_history(names, query, scope),
        Route::Uptime => apply(query, &OF_UPTIME, UptimeQuery::default()).map(ReadRequest::Uptime),
        Route::Report(report) => {
            let [namespace, name] = names else { return Err(slo_expected(word)) };
            scope.must_see(namespace)?;
            apply(query, &[], ReadRequest::Report(report, namespace.clone(), name.clone()))
        }
        Route::Compliance => {
            apply(query, &OF_COMPLIANCE, Asked::default()).map(ReadRequest::Compliance)
        }
        Route::ComplianceOfOne => {
            let [namespace, name] = names else { return Err(slo_expected(word)) };
            let (namespace, name) = (Some(namespace.clone()), Some(name.clone()));
            let asked = Asked { namespace, name, ..Asked::default() };
            apply(query, &[MONTH], asked).map(ReadRequest::Compliance)
        }
        Route::List(kind) | Route::One(kind) => {
            of_kind(kind, names, parse_query(query, scope, whole, form)?)
        }
    }
}

fn of_kind(kind: Kind, names: &[String], mut query: Query) -> Result<ReadRequest, ViewError> {
    if kind.is_access() && !query.scope.sees_access() {
        return Err(query.scope.forbidden("admin of the whole cluster"));
    }
    if let [namespace, _, ..] = names {
        query.scope.must_see(namespace)?;
    }
    let has_past = matches!(kind, Kind::Incidents | Kind::GameDays | Kind::Audit);
    if query.span != TimeSpan::default() && !has_past {
        let message = "since and until filter incidents, game days and audit records, not";
        return Err(bad_request(format!("{message} {}", kind.word())));
    }
    if query.paged && kind == Kind::PROBES {
        query.size.bytes = PageSize::SMALL.bytes;
    }
    // One probe or prober is read like a list, and then taken out of its page.
    let of_one = |query| Query { form: Form::Typed, ..query };
    Ok(match (kind, names) {
        (Kind::PROBES, []) => ReadRequest::Probes(query),
        (Kind::PROBES, [namespace, name]) => {
            ReadRequest::Probe(of_one(query), namespace.clone(), name.clone())
        }
        (Kind::Probers, []) => ReadRequest::Probers(query),
        (Kind::Probers, [name]) => {
            ReadRequest::Probers(Query { name: Some(name.clone()), ..of_one(query) })
        }
        (kind, []) => ReadRequest::List(kind, query),
        (kind, names) => ReadRequest::One(kind, names.to_vec()),
    })
}

fn parse_history(names: &[String], query: &str, scope: &Scope) -> Result<ReadRequest, ViewError> {
    let [namespace, probe] = names else { return Err(not_found(HISTORY_EXPECTED)) };
    scope.must_see(namespace)?;
    let of = HistoryOf { namespace: namespace.clone(), probe: probe.clone(), target: None };
    let day = TimeSpan { since: Some(SpanEnd::Back(DAY_US)), until: None };
    let (of, span, step_us) = apply(query, &OF_HISTORY, (of, day, None))?;
    let now_us = jiff::Timestamp::now().as_microsecond();
    let Some(length_us) = span.length_us(now_us).filter(|us| *us >= 0) else {
        return Err(bad_request("since is after the end of the period: expected an earlier time"));
    };
    let [_, until_us] = span.dates_us(now_us);
    let period = Period { length_us, until_us: until_us.map(|us| us + dates::ahead_us()), step_us };
    Ok(ReadRequest::History(of, period))
}

/// Whether the answer for `path` may have changed. `before` has the earlier revision of each table,
/// and `now` has the current one.
pub fn may_differ(path: &str, before: &Revisions, now: &Revisions) -> bool {
    let word = path.strip_prefix(PREFIX).unwrap_or_default();
    let word = word.split(['/', '?']).next().unwrap_or_default();
    // A verification reads a whole window again, so a watch does not repeat it.
    if word == Route::Report(SloReport::Verification).word() {
        return false;
    }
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

fn parse_query(
    query: &str,
    scope: &Scope,
    whole: PageSize,
    form: Form,
) -> Result<Query, ViewError> {
    let unfiltered = Query {
        scope: scope.clone(),
        namespace: None,
        selector: BTreeMap::new(),
        subject: None,
        after: None,
        span: TimeSpan::default(),
        checks: true,
        runs: false,
        name: None,
        size: whole,
        form,
        paged: false,
        from: None,
    };
    let parsed = apply(query, &OF_LISTS, unfiltered)?;
    if let Some(namespace) = &parsed.namespace {
        scope.must_see(namespace)?;
    }
    Ok(parsed)
}

/// A parameter in the query of a URL.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// Its name in the query.
    pub name: &'static str,
    /// Its type in JSON Schema.
    pub r#type: &'static str,
    /// Its description in the OpenAPI document.
    pub meaning: &'static str,
}

const fn parameter(name: &'static str, r#type: &'static str, meaning: &'static str) -> Parameter {
    Parameter { name, r#type, meaning }
}

/// A parameter, and the function that stores its value in a request.
type Setter<T> = (Parameter, fn(&mut T, String) -> Result<(), ViewError>);

/// The HTTP server reads this parameter before it asks for an answer.
const STALE: Parameter =
    parameter("stale", "boolean", "Read from this coordinator alone, even without a quorum.");
const WORDS: Parameter =
    parameter("q", "string", "Only probes that have all these words in their name or labels.");
const CHECKS: Parameter =
    parameter("checks", "boolean", "`false` leaves out the `checks` of each probe.");
const RUNS: Parameter =
    parameter("runs", "boolean", "`true` adds the latest runs and failing periods to each check.");
const PAGED: Parameter =
    parameter("paged", "boolean", "For probes: pages of about 1 MiB, without naming a `limit`.");
const CONTINUE: Parameter =
    parameter("continue", "string", "The field `continue` of the previous page.");

const NAMESPACE: Parameter = parameter("namespace", "string", "Only this namespace. Default: all.");

const MONTH: Setter<Asked> = (
    parameter("month", "string", "Only periods that overlap this month, such as `2026-11`."),
    |asked, value| set(&mut asked.month, Some(parse_month(&value)?)),
);

const OF_COMPLIANCE: [Setter<Asked>; 3] = [
    (NAMESPACE, |asked, value| set(&mut asked.namespace, Some(value))),
    MONTH,
    (CONTINUE, |asked, value| set(&mut asked.from, Some(value))),
];

const OF_UPTIME: [Setter<UptimeQuery>; 5] = [
    (
        parameter("selector", "string", "Only probes and SLOs with these labels: `a=1,b=2`."),
        |query, value| set(&mut query.selector, parse_selector(&value)?),
    ),
    (NAMESPACE, |query, value| set(&mut query.namespace, Some(value))),
    (parameter("month", "string", "Such as `2026-11`. Default: last month."), |query, value| {
        set(&mut query.month, Some(parse_month(&value)?))
    }),
    (
        parameter("timeZone", "string", "The time zone of the month. Default: `UTC`."),
        |query, value| set(&mut query.time_zone, value),
    ),
    (CONTINUE, |query, value| set(&mut query.from, Some(value))),
];

const OF_ZONES: [Setter<TableQuery>; 3] = [
    (NAMESPACE, |query, value| set(&mut query.namespace, Some(value))),
    (WORDS, |query, value| set(&mut query.words, value)),
    (parameter("page", "integer", "The page of 100 checks, from 1."), |query, value| {
        set(&mut query.page, number("page", &value, 1..=u32::MAX.into())? as usize)
    }),
];

const OF_LISTS: [Setter<Query>; 12] = [
    (NAMESPACE, |query, value| set(&mut query.namespace, Some(value))),
    (
        parameter("selector", "string", "Only resources or probers with these labels: `a=1,b=2`."),
        |query, value| {
            query.selector.extend(parse_selector(&value)?);
            Ok(())
        },
    ),
    (CHECKS, |query, value| set(&mut query.checks, value != "false")),
    (RUNS, |query, value| set(&mut query.runs, value != "false")),
    (
        parameter(
            "for",
            "string",
            "For incidents, events, audit and annotations: only records about this object, as \
             `KIND/NAME`. The notes of an incident are listed only with `Incident/NUMBER`.",
        ),
        |query, value| set(&mut query.subject, Some(value)),
    ),
    (
        parameter("after", "integer", "For events and audit: only records with a higher sequence."),
        |query, value| set(&mut query.after, Some(number("after", &value, 0..=u64::MAX)?)),
    ),
    (
        parameter(
            "since",
            "string",
            "For incidents, game days and audit: only records that end at or after this time. A \
             date in UTC, a time in RFC 3339, or a duration before `until`, such as `7d`.",
        ),
        |query, value| set(&mut query.span.since, span_end("since", &value)?),
    ),
    (
        parameter(
            "until",
            "string",
            "For the same lists: only records that begin before this time. A duration counts back \
             from now.",
        ),
        |query, value| set(&mut query.span.until, span_end("until", &value)?),
    ),
    (
        parameter("limit", "integer", "Objects per page, 1 to 1,000. Default: the whole list."),
        |query, value| {
            let limit = number("limit", &value, 1..=PageSize::SMALL.items as u64)?;
            set(&mut query.size, PageSize { items: limit as usize, ..PageSize::SMALL })
        },
    ),
    (PAGED, |query, value| set(&mut query.paged, value != "false")),
    (CONTINUE, |query, value| set(&mut query.from, Some(value))),
    (parameter("from", "string", "The same as `continue`."), |query, value| {
        set(&mut query.from, Some(value))
    }),
];

const OF_HISTORY: [Setter<(HistoryOf, TimeSpan, Option<i64>)>; 4] = [
    (
        parameter(
            "since",
            "string",
            "The start of the period: a date in UTC, a time in RFC 3339, or a duration before \
             `until`. A period has at most `90d`. Default: `24h`.",
        ),
        |(_, span, _), value| set(&mut span.since, span_end("since", &value)?),
    ),
    (
        parameter("until", "string", "Its end. A duration counts back from now. Default: now."),
        |(_, span, _), value| set(&mut span.until, span_end("until", &value)?),
    ),
    (
        parameter(
            "step",
            "string",
            "The time that one value covers, rounded up to whole buckets. Default: `since` \
             divided by 360.",
        ),
        |(_, _, step_us), value| set(step_us, Some(duration("step", &value)?)),
    ),
    (
        parameter("target", "string", "Only the target with this key. Default: the first 500."),
        |(of, ..), value| set(&mut of.target, Some(value)),
    ),
];

/// The parameters that have an effect on a route.
pub fn parameters(route: Route) -> Vec<Parameter> {
    let own = match route {
        Route::List(_) => OF_LISTS.map(|(parameter, _)| parameter).into(),
        Route::History => OF_HISTORY.map(|(parameter, _)| parameter).into(),
        Route::Compliance => OF_COMPLIANCE.map(|(parameter, _)| parameter).into(),
        Route::Uptime => OF_UPTIME.map(|(parameter, _)| parameter).into(),
        Route::ComplianceOfOne => vec![MONTH.0],
        Route::Overview => vec![WORDS],
        Route::Zones => OF_ZONES.map(|(parameter, _)| parameter).into(),
        Route::One(Kind::PROBES) => vec![CHECKS, RUNS, PAGED, CONTINUE],
        Route::Status | Route::Report(_) | Route::One(_) => Vec::new(),
    };
    own.into_iter().chain([STALE]).collect()
}

/// Stores each parameter of `query` in `request`.
fn apply<T>(query: &str, known: &[Setter<T>], mut request: T) -> Result<T, ViewError> {
    for (key, value) in pairs(query).filter(|(key, _)| *key != STALE.name) {
        let found = known.iter().find(|(parameter, _)| parameter.name == key);
        let (_, store) = found.ok_or_else(|| bad_request(format!("unknown parameter {key:?}")))?;
        store(&mut request, value)?;
    }
    Ok(request)
}

fn set<T>(field: &mut T, value: T) -> Result<(), ViewError> {
    *field = value;
    Ok(())
}

fn pairs(query: &str) -> impl Iterator<Item = (&str, String)> {
    let pairs = query.split('&').filter(|pair| !pair.is_empty());
    pairs.map(|pair| pair.split_once('=').unwrap_or((pair, ""))).map(|(k, v)| (k, decode(v)))
}

fn number(name: &str, value: &str, range: RangeInclusive<u64>) -> Result<u64, ViewError> {
    let (from, to) = (range.start(), range.end());
    let number = value.parse().ok().filter(|n| range.contains(n));
    number.ok_or_else(|| bad_request(format!("{name}={value:?}: expected {from} to {to}")))
}

fn duration(name: &str, value: &str) -> Result<i64, ViewError> {
    let us = parse_duration(value).ok().and_then(|us| i64::try_from(us).ok());
    us.ok_or_else(|| bad_request(format!("{name}={value:?}: expected a duration such as 7d")))
}

fn span_end(name: &str, value: &str) -> Result<Option<SpanEnd>, ViewError> {
    let end = value.parse::<SpanEnd>();
    end.map(Some).map_err(|error| bad_request(format!("{name}={value:?}: {error}")))
}

fn decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8_lossy().into_owned()
}
