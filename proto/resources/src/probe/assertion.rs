//! Reads assertions on responses: regular expressions, bodies and headers.

use probity_input::{Node, scalar};
use probity_proto::v1::*;
use serde_json_path::JsonPath;

use super::super::mistakes::Mistakes;
use super::super::patterns::{self, Patterns};
use super::super::read::{At, Fields};
use crate::json::path::{Effort, without_strings};
use crate::json::schema::{each_schema, evaluations};

/// Limit for the length of a JSONPath, in bytes. The next two constants limit how deeply its
/// brackets are nested. The first counts round and square brackets, and the second counts only
/// square brackets.
const JSON_PATH_BYTES_MAX: usize = 1_024;
const JSON_PATH_DEPTH_MAX: usize = 8;
const JSON_PATH_SQUARE_DEPTH_MAX: usize = 4;

/// The comparisons that an assertion can apply to the results of a JSONPath, each with its YAML
/// key.
const COMPARISONS: &[(&str, JsonComparison)] = &[
    ("equals", JsonComparison::Equals),
    ("notEquals", JsonComparison::NotEquals),
    ("below", JsonComparison::Below),
    ("atMost", JsonComparison::AtMost),
    ("above", JsonComparison::Above),
    ("atLeast", JsonComparison::AtLeast),
    ("matches", JsonComparison::Matches),
    ("exists", JsonComparison::Exists),
    ("count", JsonComparison::Count),
];

/// Checks a regular expression in the regex crate's syntax, within a memory limit.
pub fn regex(text: &str) -> Result<String, String> {
    patterns::compile(text, text).map(|_| text.to_owned())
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

pub(super) fn body_assertion(at: &At<'_>, mistakes: &mut Mistakes) -> Option<BodyAssertion> {
    use body_assertion::Assertion;
    let mut f = at.fields(mistakes)?;
    if f.has("jsonPath") {
        let assertion = json_assertion(at, &mut f, mistakes);
        f.finish(mistakes);
        return Some(BodyAssertion { assertion: Some(Assertion::JsonPath(assertion?)) });
    }
    let mut found = Vec::new();
    found.extend(f.text("contains", mistakes).map(Assertion::Contains));
    found.extend(f.text("notContains", mistakes).map(Assertion::NotContains));
    found.extend(f.get("matches").and_then(|at| at.regex(mistakes)).map(Assertion::Matches));
    found.extend(f.get("notMatches").and_then(|at| at.regex(mistakes)).map(Assertion::NotMatches));
    found.extend(
        f.get("schema").and_then(|at| json_schema(&at, mistakes)).map(Assertion::JsonSchema),
    );
    found.extend(f.get("sha256").and_then(|at| at.parsed(mistakes, sha256)).map(Assertion::Sha256));
    f.get("jsonPath");
    let wrong_value = found.is_empty()
        && ["matches", "notMatches", "schema", "sha256"].iter().any(|key| f.has(key));
    f.finish(mistakes);
    if wrong_value {
        return None;
    }
    one(
        found,
        at,
        "assertion",
        "contains, notContains, matches, notMatches, jsonPath, schema, sha256",
        mistakes,
    )
    .map(|assertion| BodyAssertion { assertion: Some(assertion) })
}

fn json_assertion(
    at: &At<'_>,
    f: &mut Fields<'_>,
    mistakes: &mut Mistakes,
) -> Option<JsonPathAssertion> {
    let path = f.get("jsonPath").and_then(|at| at.parsed(mistakes, json_path));
    let mut found = Vec::new();
    for (key, comparison) in COMPARISONS {
        let Some(at) = f.get(key) else { continue };
        let json = match (comparison, at.scalar()) {
            (JsonComparison::Matches, Some(pattern)) => pattern.into(),
            (JsonComparison::Exists, Some(text)) if scalar::boolean(text).is_ok() => {
                at.flag(mistakes).into()
            }
            _ => at.json(mistakes),
        };
        let (fine, wanted) = match comparison {
            JsonComparison::Below
            | JsonComparison::AtMost
            | JsonComparison::Above
            | JsonComparison::AtLeast => (json.is_number(), "a number"),
            JsonComparison::Matches => (is_regex(&json, mistakes), "a regular expression"),
            JsonComparison::Exists => (json.is_boolean(), "true or false"),
            JsonComparison::Count => (json.is_u64(), "a whole number"),
            _ => (true, ""),
        };
        if !fine {
            mistakes.add(
                &at.path,
                at.place(),
                format!("invalid value {json} for {key}"),
                format!("expected {wanted}"),
            );
        }
        let comparison = if json == false && *comparison == JsonComparison::Exists {
            JsonComparison::Absent
        } else {
            *comparison
        };
        found.push((comparison, json.to_string()));
    }
    // A key with null counts as absent, so `equals: null` compares only if no other key does.
    if found.is_empty() {
        let is_null = |key| f.node().get(key).and_then(Node::unquoted) == Some("null");
        let nulls = COMPARISONS[..2].iter().filter(|(key, _)| is_null(key));
        found.extend(nulls.map(|(_, comparison)| (*comparison, "null".to_owned())));
    }
    let words: Vec<&str> = COMPARISONS.iter().map(|(word, _)| *word).collect();
    let (comparison, equals_json) = one(found, at, "comparison", &words.join(", "), mistakes)?;
    Some(JsonPathAssertion { path: path?, equals_json, comparison: comparison as i32 })
}

fn is_regex(json: &serde_json::Value, mistakes: &mut Mistakes) -> bool {
    json.as_str().is_some_and(|text| mistakes.patterns.check(text, text).is_ok())
}

/// Checks the form of a JSON Schema. References to other documents are rejected, because the prober
/// does not fetch them.
fn json_schema(at: &At<'_>, mistakes: &mut Mistakes) -> Option<String> {
    let schema = at.json(mistakes);
    if !schema.is_object() && !schema.is_boolean() {
        mistakes.add(
            &at.path,
            at.place(),
            format!("is {}, expected a JSON Schema", at.node.what()),
            "for example {type: object, required: [status]}",
        );
        return None;
    }
    if let Err(message) = schema_problem(&schema, &mut mistakes.patterns) {
        mistakes.add(&at.path, at.place(), message, "");
        return None;
    }
    Some(schema.to_string())
}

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

fn sha256(text: &str) -> Result<String, String> {
    let fine = text.len() == 64 && text.chars().all(|c| c.is_ascii_hexdigit());
    if fine {
        Ok(text.to_ascii_lowercase())
    } else {
        Err(format!("invalid SHA-256 {text:?}: expected 64 hexadecimal digits"))
    }
}

pub(super) fn header_assertion(at: &At<'_>, mistakes: &mut Mistakes) -> Option<HeaderAssertion> {
    use header_assertion::Assertion;
    let mut f = at.fields(mistakes)?;
    let name = f.need_text("name", mistakes);
    let mut found = Vec::new();
    found.extend(f.text("equals", mistakes).map(Assertion::Equals));
    found.extend(f.get("matches").and_then(|at| at.regex(mistakes)).map(Assertion::Matches));
    found.extend(f.get("notMatches").and_then(|at| at.regex(mistakes)).map(Assertion::NotMatches));
    found.extend(f.flag("present", mistakes).filter(|p| *p).map(Assertion::Present));
    found.extend(f.flag("absent", mistakes).filter(|p| *p).map(Assertion::Absent));
    let wrong_value = found.is_empty() && ["matches", "notMatches"].iter().any(|key| f.has(key));
    f.finish(mistakes);
    if wrong_value {
        return None;
    }
    one(
        found,
        at,
        "assertion",
        "equals, matches, notMatches, present: true, absent: true",
        mistakes,
    )
    .map(|assertion| HeaderAssertion { name, assertion: Some(assertion) })
}

/// Returns the single item of `found`. Reports a mistake if there are none or several.
pub(super) fn one<T>(
    mut found: Vec<T>,
    at: &At<'_>,
    what: &str,
    of: &str,
    mistakes: &mut Mistakes,
) -> Option<T> {
    if found.len() != 1 {
        mistakes.add(
            &at.path,
            at.place(),
            format!("expected exactly one {what}"),
            format!("one of {of}"),
        );
        return None;
    }
    found.pop()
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
