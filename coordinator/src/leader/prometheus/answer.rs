//! Parses the answers of Prometheus' query API, and sorts its errors by what the caller can do.

use std::collections::BTreeMap;

use probity_proto::text::shorten;
use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::IgnoredAny;

/// Limit for the part of an answer that an error quotes.
const QUOTED_BYTES_MAX: usize = 240;
/// Prometheus, Thanos, Mimir and VictoriaMetrics use these words when a query is over a limit.
const OVER_LIMIT: [&str; 3] = ["too many samples", "exceed", "-search.max"];
/// VictoriaMetrics uses these words for a query that it cannot read.
const UNREADABLE: [&str; 3] = ["unknown func", "unsupported function", "unparsed data"];
/// No real sample is further from 1970. The limit keeps calculations with times from overflowing.
const SECONDS_MAX: f64 = 1e11;

/// The result of a query.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) series: Vec<Series>,
    /// Why some data may be missing. Empty: the answer is complete.
    pub(super) partial: String,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Series {
    /// The place of its group among those of a read. 0: it counts only for the whole objective.
    pub(super) group: usize,
    /// Whether its first sample is the last one of a series with other labels.
    pub(super) is_renamed: bool,
    pub(super) labels: BTreeMap<String, String>,
    /// Ascending.
    pub(super) samples: Vec<Sample>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Sample {
    pub(super) at_us: i64,
    pub(super) value: f64,
}

impl Series {
    pub(super) fn label(&self, name: &str) -> &str {
        self.labels.get(name).map_or("", String::as_str)
    }

    /// The labels `job` and `instance`. One scrape gives all series of a target the same time.
    pub(super) fn target(&self) -> (&str, &str) {
        (self.label("job"), self.label("instance"))
    }

    pub(super) fn last_us(&self) -> i64 {
        self.samples.last().map_or(0, |last| last.at_us)
    }
}

/// Why a query has no usable answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Failure {
    pub(super) kind: FailureKind,
    pub(super) text: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The query can succeed for a shorter range.
    TooLarge,
    /// The server cannot parse the query.
    Invalid,
    /// The server refuses to evaluate the query.
    Refused,
    /// The query can succeed later.
    Unavailable,
}

impl From<String> for Failure {
    fn from(text: String) -> Failure {
        Failure { kind: FailureKind::Unavailable, text }
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Answer<T> {
    status: String,
    data: Option<Data<T>>,
    #[serde(default)]
    error_type: String,
    #[serde(default)]
    error: String,
    warnings: Option<Vec<String>>,
    /// VictoriaMetrics sets this instead of a warning.
    #[serde(default)]
    is_partial: bool,
}

#[derive(Deserialize)]
struct Data<T> {
    result: Option<T>,
}

type Pair<'a> = (f64, &'a str);

#[derive(Deserialize)]
struct Listed<'a> {
    #[serde(default)]
    metric: BTreeMap<String, String>,
    #[serde(borrow)]
    value: Option<Pair<'a>>,
    #[serde(borrow, default)]
    values: Vec<Pair<'a>>,
}

/// Returns the series of an answer. A scalar is one series without labels. `hide` removes secrets
/// from a text before it is shortened.
pub(super) fn parse(
    status: StatusCode,
    body: &[u8],
    hide: &dyn Fn(String) -> String,
) -> Result<Found, Failure> {
    let quote = |text: &str| {
        let text = hide(shorten(text, 16 * QUOTED_BYTES_MAX));
        shorten(&text.split_whitespace().collect::<Vec<_>>().join(" "), QUOTED_BYTES_MAX)
    };
    if !status.is_success() {
        return Err(refusal(status, body, &quote));
    }
    let (listed, partial) = match serde_json::from_slice::<Answer<Vec<Listed<'_>>>>(body) {
        Ok(answer) => result(answer, &quote)?,
        Err(_) => {
            let scalar = serde_json::from_slice::<Answer<Pair<'_>>>(body);
            let scalar = scalar.map_err(|_| not_prometheus())?;
            let (value, partial) = result(scalar, &quote)?;
            (Some(vec![Listed { metric: BTreeMap::new(), value, values: Vec::new() }]), partial)
        }
    };
    let series = listed.into_iter().flatten().map(series).collect::<Option<_>>();
    Ok(Found { series: series.ok_or_else(not_prometheus)?, partial })
}

fn not_prometheus() -> Failure {
    "the response is not from the query API of Prometheus; check the URL".to_owned().into()
}

/// Returns the result, and why a part of it may be missing.
fn result<T>(
    answer: Answer<T>,
    quote: &dyn Fn(&str) -> String,
) -> Result<(Option<T>, String), Failure> {
    if answer.status != "success" {
        return Err(format!("the query failed: {}", quote(&answer.error)).into());
    }
    // These are remarks on the query, such as "metric might not be a counter".
    let is_remark = |text: &str| text.starts_with("PromQL info") || text.starts_with("PromQL warn");
    let partial = match answer.warnings.iter().flatten().filter(|text| !is_remark(text)).min() {
        Some(warning) => format!("the server warns: {}", quote(warning)),
        None if answer.is_partial => "the server sets isPartial".to_owned(),
        None => String::new(),
    };
    Ok((answer.data.ok_or_else(not_prometheus)?.result, partial))
}

fn series(listed: Listed<'_>) -> Option<Series> {
    let sample = |(seconds, value): Pair<'_>| {
        let at_us = (seconds.clamp(0.0, SECONDS_MAX) * 1e3).round() as i64 * 1_000;
        Some(Sample { at_us, value: value.parse().ok()? })
    };
    let pairs = listed.value.into_iter().chain(listed.values);
    let mut samples = pairs.map(sample).collect::<Option<Vec<_>>>()?;
    samples.sort_by_key(|sample| sample.at_us);
    Some(Series { group: 0, is_renamed: false, labels: listed.metric, samples })
}

fn refusal(status: StatusCode, body: &[u8], quote: &dyn Fn(&str) -> String) -> Failure {
    let (error_type, error) = match serde_json::from_slice::<Answer<IgnoredAny>>(body) {
        Ok(answer) => (answer.error_type, quote(&answer.error)),
        Err(_) => (String::new(), quote(&String::from_utf8_lossy(body))),
    };
    let is_over_limit = error_type == "timeout"
        || [StatusCode::GATEWAY_TIMEOUT, StatusCode::PAYLOAD_TOO_LARGE].contains(&status)
        || OVER_LIMIT.iter().any(|w| error.contains(w));
    let kind = if error_type == "bad_data" && error.contains("parse error")
        || UNREADABLE.iter().any(|words| error.contains(words))
    {
        FailureKind::Invalid
    } else if is_over_limit && status != StatusCode::TOO_MANY_REQUESTS {
        FailureKind::TooLarge
    } else if [StatusCode::BAD_REQUEST, StatusCode::UNPROCESSABLE_ENTITY].contains(&status) {
        FailureKind::Refused
    } else {
        FailureKind::Unavailable
    };
    let colon = if error.is_empty() { "" } else { ": " };
    Failure { kind, text: format!("returned {status}{colon}{error}") }
}
