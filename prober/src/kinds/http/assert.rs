//! Checks an HTTP response against the assertions of a probe: status, version, headers and body.

use data_encoding::HEXLOWER;
use http::{HeaderMap, Version};
use probity_proto::credentials::{HIDDEN, is_secret_name};
use probity_proto::v1::{
    BodyAssertion, HeaderAssertion, HttpExpect, JsonComparison, JsonPathAssertion, Reason,
    body_assertion, header_assertion,
};
use probity_resources::proposal::pattern_words;
use serde_json::Value;

use super::age;
use super::page::Page;
use crate::run::Failure;
use crate::run::patterns::{Patterns, is_match};

/// Maximum number of characters of a value in a message. Responses can contain private data.
const SHOWN_CHARS_MAX: usize = 80;

/// Checks that the status code of an HTTP response is one that the probe expects. If the probe
/// lists no codes, any code passes.
pub(crate) fn status(expect: &HttpExpect, status: u16) -> Result<(), Failure> {
    let code = u32::from(status);
    if expect.status.is_empty() || expect.status.iter().any(|r| (r.from..=r.to).contains(&code)) {
        return Ok(());
    }
    let wanted: Vec<String> = expect
        .status
        .iter()
        .map(|r| if r.from == r.to { r.from.to_string() } else { format!("{}-{}", r.from, r.to) })
        .collect();
    Err(Failure::wrong_status(status, &wanted.join(" or ")))
}

/// The name of an HTTP version in resources and traces.
pub(crate) fn version_word(version: Version) -> &'static str {
    match version {
        Version::HTTP_10 => "1.0",
        Version::HTTP_2 => "2",
        Version::HTTP_3 => "3",
        _ => "1.1",
    }
}

/// Checks the protocol's version.
pub(crate) fn version(expect: &HttpExpect, version: Version) -> Result<(), Failure> {
    let found = version_word(version);
    if expect.versions.is_empty() || expect.versions.iter().any(|v| v == found) {
        return Ok(());
    }
    Err(Failure::new(
        Reason::VersionMismatch,
        format!("HTTP/{found}, want HTTP/{}", expect.versions.join(" or ")),
    ))
}

/// Checks the headers.
pub(crate) fn headers(
    patterns: &Patterns,
    expect: &HttpExpect,
    headers: &HeaderMap,
) -> Result<(), Failure> {
    expect.headers.iter().try_for_each(|assertion| header(patterns, assertion, headers))
}

fn header(
    patterns: &Patterns,
    assertion: &HeaderAssertion,
    headers: &HeaderMap,
) -> Result<(), Failure> {
    use header_assertion::Assertion;
    let name = &assertion.name;
    let values: Vec<&[u8]> = headers.get_all(name).iter().map(|v| v.as_bytes()).collect();
    let (holds, wanted) = match &assertion.assertion {
        Some(Assertion::Equals(text)) => {
            (values.contains(&text.as_bytes()), format!("want {:?}", shown(name, text)))
        }
        Some(Assertion::Matches(pattern)) => {
            let regex = patterns.regex(pattern)?;
            (
                values.iter().any(|v| is_match(&regex, v)),
                format!("want a match of {}", pattern_words(pattern)),
            )
        }
        Some(Assertion::MatchesIfPresent(pattern)) => {
            let regex = patterns.regex(pattern)?;
            (
                values.is_empty() || values.iter().any(|v| is_match(&regex, v)),
                format!("want a match of {pattern:?}, or none"),
            )
        }
        Some(Assertion::NotMatches(pattern)) => {
            let regex = patterns.regex(pattern)?;
            (!values.iter().any(|v| is_match(&regex, v)), format!("want no match of {pattern:?}"))
        }
        Some(Assertion::Present(_)) => (!values.is_empty(), "want any value".to_owned()),
        Some(Assertion::Absent(_)) => (values.is_empty(), "want none".to_owned()),
        Some(Assertion::MaxAgeUs(max_us)) => {
            let text = String::from_utf8_lossy(values.first().copied().unwrap_or_default());
            let problem = age::problem(&text, *max_us, jiff::Timestamp::now());
            (problem.is_none(), problem.unwrap_or_default())
        }
        None => return Ok(()),
    };
    if holds {
        return Ok(());
    }
    let found = match values.first() {
        Some(value) => format!("is {:?}", excerpt(shown(name, &String::from_utf8_lossy(value)))),
        None => "is missing".to_owned(),
    };
    Err(Failure::new(Reason::HeaderMismatch, format!("header {name:?} {found}, {wanted}")))
}

/// Whether [`body`] reads the body as JSON.
pub(super) fn parses_json(expect: &HttpExpect) -> bool {
    use body_assertion::Assertion::{JsonPath, JsonSchema};
    expect.body.iter().any(|one| matches!(one.assertion, Some(JsonPath(_) | JsonSchema(_))))
}

/// Checks the body, parsing it as JSON at most once.
pub(crate) fn body(
    patterns: &Patterns,
    expect: &HttpExpect,
    body: &Page<'_>,
) -> Result<(), Failure> {
    let size = body.bytes.len() as u64;
    if size < expect.body_min_bytes {
        return body_mismatch(format!(
            "the body has {size} bytes, want at least {}",
            expect.body_min_bytes
        ));
    }
    if expect.body_max_bytes > 0 && size > expect.body_max_bytes {
        return body_mismatch(format!(
            "the body has {size} bytes, want at most {}",
            expect.body_max_bytes
        ));
    }
    let mut document = None;
    expect
        .body
        .iter()
        .try_for_each(|assertion| check_body(patterns, assertion, body, &mut document))
}

/// Removes a byte order mark, which browsers ignore before JSON (RFC 8259, section 8.1).
pub(super) fn without_bom(body: &[u8]) -> &[u8] {
    body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body)
}

fn body_mismatch(message: String) -> Result<(), Failure> {
    Err(Failure::new(Reason::BodyMismatch, message))
}

fn check_body(
    patterns: &Patterns,
    assertion: &BodyAssertion,
    body: &Page<'_>,
    document: &mut Option<Value>,
) -> Result<(), Failure> {
    use body_assertion::Assertion;
    let mut json = || -> Result<Value, Failure> {
        if let Some(document) = document {
            return Ok(std::mem::take(document));
        }
        probity_resources::json::parse(without_bom(body.data()))
            .map_err(|e| Failure::new(Reason::BodyMismatch, format!("the body is not JSON: {e}")))
    };
    match &assertion.assertion {
        Some(Assertion::Contains(text)) if !body.contains(text) => {
            check_readable(body, text)?;
            body_mismatch(format!("the body does not contain {text:?}"))
        }
        Some(Assertion::NotContains(text)) if body.contains(text) => {
            body_mismatch(format!("the body contains {text:?}"))
        }
        Some(Assertion::Matches(pattern)) if !body.matches(&*patterns.regex(pattern)?) => {
            check_readable(body, pattern)?;
            body_mismatch(format!("the body does not match {}", pattern_words(pattern)))
        }
        Some(Assertion::NotMatches(pattern)) if body.matches(&*patterns.regex(pattern)?) => {
            body_mismatch(format!("the body matches {}", pattern_words(pattern)))
        }
        Some(Assertion::JsonPath(assertion)) => {
            let value = json()?;
            json_path(patterns, assertion, &value)?;
            *document = Some(value);
            Ok(())
        }
        Some(Assertion::JsonSchema(schema)) => {
            let value = json()?;
            json_schema(patterns, schema, &value)?;
            *document = Some(value);
            Ok(())
        }
        Some(Assertion::Sha256(wanted)) => {
            let found =
                HEXLOWER.encode(ring::digest::digest(&ring::digest::SHA256, body.bytes).as_ref());
            if found == *wanted {
                Ok(())
            } else {
                body_mismatch(format!("the body's SHA-256 is {found}, want {wanted}"))
            }
        }
        Some(Assertion::NotContains(text) | Assertion::NotMatches(text)) => {
            check_readable(body, text)
        }
        Some(Assertion::Contains(_) | Assertion::Matches(_)) | None => Ok(()),
    }
}

/// Fails if a search that has not found `wanted` proves nothing.
fn check_readable(body: &Page<'_>, wanted: &str) -> Result<(), Failure> {
    let Some(why) = body.doubt(wanted) else { return Ok(()) };
    body_mismatch(format!("cannot search the body for {wanted:?}: {why}"))
}

fn excerpt(text: &str) -> String {
    match text.char_indices().nth(SHOWN_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(not(feature = "json-schema"))]
fn json_schema(_: &Patterns, _: &str, _: &Value) -> Result<(), Failure> {
    let hint = "this build has no JSON Schema: build it with --features json-schema";
    Err(Failure::new(Reason::Unsupported, hint))
}

#[cfg(feature = "json-schema")]
fn json_schema(patterns: &Patterns, schema: &str, value: &Value) -> Result<(), Failure> {
    match patterns.schema(schema)?.find_mismatch(value) {
        Ok(None) => Ok(()),
        Ok(Some(mismatch)) => body_mismatch(format!(
            "the body does not match the schema at {:?}: {}",
            mismatch.path,
            excerpt(&mismatch.message)
        )),
        Err(message) => body_mismatch(message),
    }
}

fn json_path(
    patterns: &Patterns,
    assertion: &JsonPathAssertion,
    value: &Value,
) -> Result<(), Failure> {
    let path = &assertion.path;
    let compiled = patterns.path(path)?;
    let found = match compiled.query(value) {
        Ok(found) => found,
        Err(message) => return body_mismatch(format!("{path} {message}")),
    };
    let wanted: Value = serde_json::from_str(&assertion.equals_json).unwrap_or(Value::Null);
    let comparison = assertion.comparison();
    if comparison == JsonComparison::Absent {
        return if found.is_empty() {
            Ok(())
        } else {
            body_mismatch(format!("{path} is in the body, want it absent"))
        };
    }
    if comparison == JsonComparison::Count {
        return if wanted.as_u64() == Some(found.len() as u64) {
            Ok(())
        } else {
            body_mismatch(format!("{path} selects {} values, want {wanted}", found.len()))
        };
    }
    if found.is_empty() {
        return body_mismatch(format!("{path} is not in the body"));
    }
    if comparison == JsonComparison::MaxAge {
        let max_us = wanted.as_u64().unwrap_or_default();
        return found.into_iter().try_for_each(|value| json_age(path, value, max_us));
    }
    for value in found {
        if !json_fits(patterns, value, comparison, &wanted)? {
            let show = |value: &Value| match value.as_str() {
                Some(text) => Value::from(shown(path, text)).to_string(),
                None => value.to_string(),
            };
            let is_whole = matches!(comparison, JsonComparison::Equals | JsonComparison::NotEquals);
            let wanted = if is_whole { show(&wanted) } else { wanted.to_string() };
            return body_mismatch(format!(
                "{path} is {}, want {} {wanted}",
                excerpt(&show(value)),
                comparison_text(comparison)
            ));
        }
    }
    Ok(())
}

/// The value of a header or a JSONPath for a message, unless its `name` means a credential.
fn shown<'v>(name: &str, value: &'v str) -> &'v str {
    if is_secret_name(name) && !value.is_empty() { HIDDEN } else { value }
}

fn json_fits(
    patterns: &Patterns,
    value: &Value,
    comparison: JsonComparison,
    wanted: &Value,
) -> Result<bool, Failure> {
    let in_order = |is_in_order: fn(&f64, &f64) -> bool| {
        let in_quotes = || value.as_str()?.trim().parse().ok().filter(|n: &f64| n.is_finite());
        let numbers = value.as_f64().or_else(in_quotes).zip(wanted.as_f64());
        numbers.is_some_and(|(value, wanted)| is_in_order(&value, &wanted))
    };
    Ok(match comparison {
        // `Exists` only needs a value, and the caller handles the others.
        JsonComparison::Exists
        | JsonComparison::Absent
        | JsonComparison::Count
        | JsonComparison::MaxAge => true,
        JsonComparison::Equals => equal(value, wanted),
        JsonComparison::NotEquals => !equal(value, wanted),
        JsonComparison::Matches => match (value, wanted.as_str()) {
            (Value::String(text), Some(pattern)) => {
                patterns.regex(pattern)?.is_match(text.as_bytes())
            }
            (other, Some(pattern)) => {
                patterns.regex(pattern)?.is_match(other.to_string().as_bytes())
            }
            _ => false,
        },
        JsonComparison::Below => in_order(f64::lt),
        JsonComparison::AtMost => in_order(f64::le),
        JsonComparison::Above => in_order(f64::gt),
        JsonComparison::AtLeast => in_order(f64::ge),
    })
}

fn json_age(path: &str, value: &Value, max_us: u64) -> Result<(), Failure> {
    let json = value.to_string();
    match age::problem(value.as_str().unwrap_or(&json), max_us, jiff::Timestamp::now()) {
        Some(problem) => body_mismatch(format!("{path} is {}, {problem}", excerpt(&json))),
        None => Ok(()),
    }
}

/// Compares numbers by value, so that 1 equals 1.0.
fn equal(a: &Value, b: &Value) -> bool {
    match (a.as_f64(), b.as_f64()) {
        (Some(x), Some(y)) if !(a.is_u64() && b.is_u64()) => x == y,
        _ => a == b,
    }
}

fn comparison_text(comparison: JsonComparison) -> &'static str {
    match comparison {
        JsonComparison::NotEquals => "not",
        JsonComparison::Below => "below",
        JsonComparison::AtMost | JsonComparison::MaxAge => "at most",
        JsonComparison::Above => "above",
        JsonComparison::AtLeast => "at least",
        JsonComparison::Matches => "a match of",
        JsonComparison::Equals
        | JsonComparison::Exists
        | JsonComparison::Absent
        | JsonComparison::Count => "equal to",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn mismatch_of_a_credential_quotes_neither_value() {
        let assertion = JsonPathAssertion {
            path: "$.token".to_owned(),
            equals_json: json!("wanted1").to_string(),
            comparison: JsonComparison::Equals as i32,
        };

        let failure = json_path(&Patterns::new(), &assertion, &json!({"token": "found1"}));

        let message = failure.expect_err("a mismatch").message;
        assert_eq!(message.matches(HIDDEN).count(), 2, "{message}");
    }

    #[test]
    fn json_path_assertions_compare_all_selected_values() {
        let value = json!({
            "status": "ok",
            "n": 5,
            "load": "0.5",
            "list": [{"p": 1.5, "ok": true}, {"p": 9, "ok": true}],
            "empty": [],
        });
        let patterns = Patterns::new();
        let check = |path: &str, comparison, wanted: Value| {
            let assertion = JsonPathAssertion {
                path: path.to_owned(),
                equals_json: wanted.to_string(),
                comparison: comparison as i32,
            };
            json_path(&patterns, &assertion, &value).map_err(|f| f.message)
        };
        use JsonComparison::*;
        for (path, comparison, wanted) in [
            ("$.status", Equals, json!("ok")),
            ("$.n", Equals, json!(5.0)),
            ("$.load", Below, json!(0.85)),
            ("$.status", NotEquals, json!("bad")),
            ("$.list[*].p", Above, json!(1)),
            ("$.list[*].p", AtMost, json!(9)),
            ("$.list[?@.p > 5].p", Equals, json!(9)),
            ("$..ok", Equals, json!(true)),
            ("$.status", Matches, json!("^o")),
            ("$.n", Matches, json!("^5$")),
            ("$.list", Exists, json!(true)),
            ("$.none", Absent, json!(false)),
            ("$.list[*]", Count, json!(2)),
            ("$.empty[*]", Count, json!(0)),
        ] {
            assert_eq!(
                check(path, comparison, wanted.clone()),
                Ok(()),
                "{path} {comparison:?} {wanted}"
            );
        }
        for (path, comparison, wanted, message) in [
            ("$.status", Equals, json!("no"), "$.status is \"ok\", want equal to \"no\""),
            ("$.list[*].p", Below, json!(9), "$.list[*].p is 9, want below 9"),
            ("$.status", Above, json!(1), "$.status is \"ok\", want above 1"),
            ("$.none", Equals, json!(1), "$.none is not in the body"),
            ("$.n", Absent, json!(false), "$.n is in the body, want it absent"),
            ("$.list[*]", Count, json!(3), "$.list[*] selects 2 values, want 3"),
        ] {
            assert_eq!(check(path, comparison, wanted), Err(message.to_owned()));
        }
    }
}
