//! Defines assertions on responses: regular expressions, bodies and headers.

use probity_input::Node;
use probity_proto::v1::*;
use serde_json::Value;
use serde_json_path::JsonPath;

use crate::define::shape::JsonShape;
use crate::define::*;
use crate::json::path::{Effort, without_strings};
use crate::json::schema::{each_schema, evaluations};
use crate::patterns::{self, Patterns};
use crate::proposal::content;
use crate::stored_document::Reading;

/// Limit for the length of a JSONPath, in bytes. The next two constants limit how deeply its
/// brackets are nested. The first counts round and square brackets, and the second counts only
/// square brackets.
const JSON_PATH_BYTES_MAX: usize = 1_024;
const JSON_PATH_DEPTH_MAX: usize = 8;
const JSON_PATH_SQUARE_DEPTH_MAX: usize = 4;

const EQUALS_BYTES_MAX: usize = 4_096;

/// The keys that compare the results of a JSONPath.
const COMPARISONS: &[&str] = &[
    "equals",
    "notEquals",
    "below",
    "atMost",
    "above",
    "atLeast",
    "matches",
    "exists",
    "count",
    "minItems",
    "maxAge",
];

/// Checks a regular expression in the regex crate's syntax, within a memory limit.
pub fn regex(text: &str) -> Result<String, String> {
    patterns::compile(text, text).map(|_| text.to_owned())
}

/// A text or a pattern that a response must have. Every response has an empty one.
pub(super) fn demanded(value: Type<String>) -> Type<String> {
    value.then(|text, at, errors| {
        if text.is_empty() {
            let (path, place) = at.locate("");
            let hint = "write what the response must have, or remove the assertion";
            errors.add_if_new(&path, place, "is empty, so it matches everything", hint);
        }
        Some(text)
    })
}

/// Returns how deeply the brackets in `text` are nested. For example, `[[a][b]]` has depth 2.
fn depth(text: &str, opening: &str, closing: &str) -> usize {
    let (mut open, mut deepest) = (0usize, 0);
    for c in text.chars() {
        if opening.contains(c) {
            open += 1;
            deepest = deepest.max(open);
        } else if closing.contains(c) {
            open = open.saturating_sub(1);
        }
    }
    deepest
}

/// Checks a JSONPath (RFC 9535).
pub fn json_path(text: &str) -> Result<String, String> {
    // The parser recurses for each bracket, and its time doubles with each nested filter.
    let outside = without_strings(text);
    if text.len() > JSON_PATH_BYTES_MAX
        || depth(&outside, "[(", "])") > JSON_PATH_DEPTH_MAX
        || depth(&outside, "[", "]") > JSON_PATH_SQUARE_DEPTH_MAX
    {
        return Err(format!(
            "the JSONPath is too long or nested too deeply: expected at most {JSON_PATH_BYTES_MAX} \
             bytes, and {JSON_PATH_DEPTH_MAX} nested brackets, of which \
             {JSON_PATH_SQUARE_DEPTH_MAX} can be square"
        ));
    }
    // A path that is too slow on the smallest document is rejected here. Other paths are checked
    // again when they are evaluated.
    Effort::of(text).check(&serde_json::Value::Null).map_err(|e| format!("{text:?} {e}"))?;
    JsonPath::parse(text).map(|_| text.to_owned()).map_err(|e| {
        format!(
            "invalid JSONPath {text:?} (RFC 9535): {} (expected for example $.status)",
            e.message()
        )
    })
}

fields! {
    pub(super) struct BodyFields {
        /// Text that the body must contain.
        contains: Option<String> = demanded(text()),
        /// Text that the body must not contain.
        not_contains: Option<String> = text(),
        /// Regular expression that the body must match; with jsonPath, the selected value.
        matches: Option<String> = demanded(pattern()),
        /// Regular expression that the body must not match.
        not_matches: Option<String> = pattern(),
        /// A JSON Schema that the body must fulfil. It cannot refer to other documents.
        schema: Option<String> = json(JsonShape::Schema).then(|schema, at, errors| {
            let checked = schema_problem(&schema, &mut errors.patterns);
            checked.map_err(|message| at.reject(errors, message, "")).ok()?;
            Some(schema.to_string())
        }),
        /// The SHA-256 of the body, as hexadecimal digits.
        sha256: Option<String> =
            parsed(sha256, "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"),
        /// Selects values in a JSON body (RFC 9535). It needs matches, or one of the keys below.
        json_path: Option<String> = string(json_path, "$.status"),
        /// The selected value must equal this value. Without jsonPath, the body must be this text,
        /// ignoring surrounding whitespace.
        equals: Option<Value> = json(JsonShape::Any),
        /// The selected value must differ from this value.
        not_equals: Option<Value> = json(JsonShape::Any),
        /// The selected number must be below this number.
        below: Option<Value> = json(JsonShape::Number),
        /// The selected number must be at most this number.
        at_most: Option<Value> = json(JsonShape::Number),
        /// The selected number must be above this number.
        above: Option<Value> = json(JsonShape::Number),
        /// The selected number must be at least this number.
        at_least: Option<Value> = json(JsonShape::Number),
        /// Whether the path must select a value, or must select none.
        exists: Option<bool> = flag(),
        /// How many values the path must select. `$.items` selects one value, the array;
        /// `$.items[*]` selects each of its items.
        count: Option<Value> = json(JsonShape::Count),
        /// The selected array must have at least this many items.
        min_items: Option<u32> = int(1..=1_000_000),
        /// The selected value must be a time that is at most this long ago: RFC 3339, an HTTP date,
        /// or Unix time. A time without an offset is in UTC.
        max_age: Option<u64> = max_age(),
    }
    rules [
        Rule::one_of(
            "assertion",
            &["contains", "notContains", "matches", "notMatches", "jsonPath", "schema", "sha256",
                "equals"],
        )
        .without("jsonPath"),
        Rule::excludes("jsonPath", &["contains", "notContains", "notMatches", "schema", "sha256"]),
        Rule::need(&[&COMPARISONS[1..6], &COMPARISONS[7..]].concat(), "jsonPath"),
        Rule::at_most_one("comparisons", COMPARISONS).with("jsonPath"),
        // `equals: null` is a comparison, too.
        Rule::any_of(COMPARISONS, "the comparison is missing")
            .with("jsonPath")
            .counting(Counts::Written),
    ]
}

pub(super) fn body_assertion(f: BodyFields, errors: &mut ValidationErrors) -> BodyAssertion {
    use body_assertion::Assertion;
    if f.here.has("jsonPath") {
        return BodyAssertion { assertion: json_assertion(f, errors).map(Assertion::JsonPath) };
    }
    let whole = f.equals.and_then(|_| {
        let text = f.here.written("equals").and_then(Node::text);
        if text.is_none_or(|text| text.len() > EQUALS_BYTES_MAX) {
            let hint =
                format!("without jsonPath, expected a text of up to {EQUALS_BYTES_MAX} bytes");
            f.here.reject(errors, "equals", "is not a short text", hint);
        }
        errors.readings.insert(f.here.at().locate("equals").0, Reading::Text);
        text.map(content::whole_text)
    });
    let all = [
        whole.map(Assertion::Matches),
        f.contains.map(Assertion::Contains),
        f.not_contains.map(Assertion::NotContains),
        f.matches.map(Assertion::Matches),
        f.not_matches.map(Assertion::NotMatches),
        f.schema.map(Assertion::JsonSchema),
        f.sha256.map(Assertion::Sha256),
    ];
    BodyAssertion { assertion: all.into_iter().flatten().next() }
}

/// Whether a JSONPath selects at most one value.
pub(crate) fn selects_one_value(path: &str) -> bool {
    !path.contains(['*', '?', ':', ',']) && !path.contains("..")
}

fn json_assertion(f: BodyFields, errors: &mut ValidationErrors) -> Option<JsonPathAssertion> {
    let is_single = f.json_path.as_deref().is_some_and(selects_one_value);
    if is_single && f.count.as_ref().is_some_and(|count| *count != 0) {
        let (path, place) = f.here.at().locate("count");
        let message = "this path selects at most one value, even if that is an empty array";
        let hint = "to count items, add [*] to it, or use minItems; otherwise write exists: true";
        errors.add_if_new(&path, place, message, hint);
    }
    // A key with null counts as absent, so `equals: null` compares only if no other key does.
    let is_open = !COMPARISONS.iter().any(|key| f.here.has(key));
    let null = |key| {
        let is_null = f.here.written(key).and_then(Node::unquoted) == Some("null");
        (is_open && is_null).then_some(Value::Null)
    };
    let existence =
        if f.exists == Some(false) { JsonComparison::Absent } else { JsonComparison::Exists };
    let all = [
        (JsonComparison::Equals, f.equals.or(null("equals"))),
        (JsonComparison::NotEquals, f.not_equals.or(null("notEquals"))),
        (JsonComparison::Below, f.below),
        (JsonComparison::AtMost, f.at_most),
        (JsonComparison::Above, f.above),
        (JsonComparison::AtLeast, f.at_least),
        (JsonComparison::Matches, f.matches.map(Value::from)),
        (existence, f.exists.map(Value::from)),
        (JsonComparison::Count, f.count),
        (JsonComparison::Exists, f.min_items.map(|_| true.into())),
        (JsonComparison::MaxAge, f.max_age.map(Value::from)),
    ];
    let mut given: Vec<_> = all.into_iter().filter_map(|(how, json)| Some((how, json?))).collect();
    if is_open && given.len() != 1 && f.here.keeps_rules {
        let hint = format!("one of {}", COMPARISONS.join(", "));
        f.here.reject(errors, "", "expected exactly one comparison", hint);
    }
    let (comparison, json) = given.pop()?;
    let (equals_json, comparison) = (json.to_string(), comparison.into());
    let mut path = f.json_path?;
    path.extend(f.min_items.map(|count| format!("[{}]", count - 1)));
    Some(JsonPathAssertion { path, equals_json, comparison })
}

/// Checks the form of a JSON Schema. References to other documents are rejected, because the prober
/// does not fetch them.
fn schema_problem(schema: &serde_json::Value, patterns: &mut Patterns) -> Result<(), String> {
    const TYPES: [&str; 7] = ["array", "boolean", "integer", "null", "number", "object", "string"];
    each_schema(schema, &mut |fields| {
        let text = |key: &str| fields.get(key).and_then(serde_json::Value::as_str);
        if let Some(name) = text("type").filter(|name| !TYPES.contains(name)) {
            let known = TYPES.join(", ");
            return Err(format!("invalid JSON Schema type {name:?}: expected {known}"));
        }
        if let Some(reference) = text("$ref").filter(|reference| !reference.starts_with('#')) {
            return Err(format!(
                "$ref {reference:?} refers to another document, which is not supported (expected \
                 #/...)"
            ));
        }
        let named = fields.get("patternProperties").and_then(serde_json::Value::as_object);
        let names = named.into_iter().flat_map(|p| p.keys()).map(String::as_str);
        text("pattern").into_iter().chain(names).try_for_each(|p| patterns.check(p, p))
    })?;
    evaluations(schema).map(drop)
}

fn max_age() -> Type<u64> {
    duration_in("1s", "3650d")
}

fn sha256(text: &str) -> Result<String, String> {
    let fine = text.len() == 64 && text.chars().all(|c| c.is_ascii_hexdigit());
    if fine {
        Ok(text.to_ascii_lowercase())
    } else {
        Err(format!("invalid SHA-256 {text:?}: expected 64 hexadecimal digits"))
    }
}

fields! {
    pub(super) struct HeaderFields {
        /// The name of the header.
        name: String = text().required(),
        /// The value that the header must have.
        equals: Option<String> = text(),
        /// Text that the value must contain.
        contains: Option<String> = demanded(text()),
        /// Regular expression that the value must match.
        matches: Option<String> = demanded(pattern()),
        /// Regular expression that the value must not match.
        not_matches: Option<String> = pattern(),
        /// The response must have the header.
        present: bool = flag(),
        /// The response must not have the header.
        absent: bool = flag(),
        /// The value must be a time that is at most this long ago, as in Last-Modified.
        max_age: Option<u64> = max_age(),
    }
    rules [Rule::one_of(
        "assertion",
        &["equals", "contains", "matches", "notMatches", "present: true", "absent: true", "maxAge"],
    )]
}

pub(super) fn header_assertion(f: HeaderFields, _: &mut ValidationErrors) -> HeaderAssertion {
    use header_assertion::Assertion;
    let all = [
        f.equals.map(Assertion::Equals),
        f.contains.map(|text| Assertion::Matches(content::any_place(&text))),
        f.matches.map(Assertion::Matches),
        f.not_matches.map(Assertion::NotMatches),
        f.present.then_some(Assertion::Present(true)),
        f.absent.then_some(Assertion::Absent(true)),
        f.max_age.map(Assertion::MaxAgeUs),
    ];
    HeaderAssertion { name: f.name, assertion: all.into_iter().flatten().next() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nesting_of_a_json_path_is_limited() {
        let nested = |n: usize| format!("{}@.b{}", "$.a[?(".repeat(n), ")]".repeat(n));
        assert!(json_path(&nested(4)).is_ok());
        // Brackets in quotes do not close anything.
        let quoted = format!("${}{}", "[?@[']]']".repeat(9), "]".repeat(9));
        for path in [nested(5), quoted, "$[?@[?@[?@[?@[?@]]]]]".to_owned()] {
            assert!(json_path(&path).is_err_and(|m| m.contains("8 nested brackets")), "{path}");
        }
        assert!(json_path(&format!("$.{}", "a".repeat(1_100))).is_err());
        // The parser must finish on the worst path that is allowed.
        assert!(json_path(&"$[?(".repeat(4)).is_err());
        assert!(json_path(&"$[?!(!(!(".repeat(2)).is_err());
    }
}
