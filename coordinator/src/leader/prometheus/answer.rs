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
/// No real sample is further from 1970. The limit keeps calculations with times from overflowing.
const SECONDS_MAX: f64 = 1e11;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct Series {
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
) -> Result<Vec<Series>, Failure> {
    let quote = |text: &str| {
        let text = hide(shorten(text, 16 * QUOTED_BYTES_MAX));
        shorten(&text.split_whitespace().collect::<Vec<_>>().join(" "), QUOTED_BYTES_MAX)
    };
    if !status.is_success() {
        return Err(refusal(status, body, &quote));
    }
    let listed = match serde_json::from_slice::<Answer<Vec<Listed<'_>>>>(body) {
        Ok(answer) => complete(answer, &quote)?.unwrap_or_default(),
        Err(_) => {
            let scalar = serde_json::from_slice::<Answer<Pair<'_>>>(body);
            let scalar = scalar.map_err(|_| not_prometheus())?;
            let value = complete(scalar, &quote)?;
            vec![Listed { metric: BTreeMap::new(), value, values: Vec::new() }]
        }
    };
    listed.into_iter().map(series).collect::<Option<_>>().ok_or_else(not_prometheus)
}

fn not_prometheus() -> Failure {
    "the answer is not from the query API of Prometheus; check the URL".to_owned().into()
}

/// Returns the result, unless the server says that a part of it may be missing.
fn complete<T>(answer: Answer<T>, quote: &dyn Fn(&str) -> String) -> Result<Option<T>, Failure> {
    if answer.status != "success" {
        return Err(format!("the query failed: {}", quote(&answer.error)).into());
    }
    // These are remarks on the query, such as "metric might not be a counter".
    let is_remark = |text: &str| text.starts_with("PromQL info") || text.starts_with("PromQL warn");
    if let Some(warning) = answer.warnings.iter().flatten().find(|text| !is_remark(text)) {
        return Err(format!("the answer may lack data: {}", quote(warning)).into());
    }
    if answer.is_partial {
        return Err("the server marks its answer as partial".to_owned().into());
    }
    answer.data.map(|data| data.result).ok_or_else(not_prometheus)
}

fn series(listed: Listed<'_>) -> Option<Series> {
    let sample = |(seconds, value): Pair<'_>| {
        let at_us = (seconds.clamp(0.0, SECONDS_MAX) * 1e3).round() as i64 * 1_000;
        Some(Sample { at_us, value: value.parse().ok()? })
    };
    let pairs = listed.value.into_iter().chain(listed.values);
    let mut samples = pairs.map(sample).collect::<Option<Vec<_>>>()?;
    samples.sort_by_key(|sample| sample.at_us);
    Some(Series { labels: listed.metric, samples })
}

fn refusal(status: StatusCode, body: &[u8], quote: &dyn Fn(&str) -> String) -> Failure {
    let (error_type, error) = match serde_json::from_slice::<Answer<IgnoredAny>>(body) {
        Ok(answer) => (answer.error_type, quote(&answer.error)),
        Err(_) => (String::new(), quote(&String::from_utf8_lossy(body))),
    };
    let is_over_limit = error_type == "timeout" || OVER_LIMIT.iter().any(|w| error.contains(w));
    let kind = if error_type == "bad_data" && error.contains("parse error") {
        FailureKind::Invalid
    } else if is_over_limit && status != StatusCode::TOO_MANY_REQUESTS {
        FailureKind::TooLarge
    } else {
        FailureKind::Unavailable
    };
    let colon = if error.is_empty() { "" } else { ": " };
    Failure { kind, text: format!("answered {status}{colon}{error}") }
}
