//! Estimates the maximum work that a JSON Schema causes for each value of a JSON document. The unit
//! is an evaluation: applying one subschema to one value.
//!
//! With references, a short schema can cause much work. If each of thirty definitions uses the next
//! one twice, they cause 2^30 evaluations. So the estimate follows all references.
//!
//! The work can also grow with the depth of the document. A definition that uses itself twice
//! doubles the evaluations with each nesting level. The real depth is not known in advance, so the
//! estimate assumes 16 levels.

use std::collections::BTreeMap;

use serde_json::Value;

/// Limit for the estimated cost of a JSON Schema. Applying one subschema to one JSON value costs 1.
/// Each entry in the subschema's `enum` adds 1.
///
/// The estimate adds up these costs along one path into a document, such as the root, then `a`,
/// then `a.b`. It assumes the most expensive path, and goes at most `LEVELS` levels deep.
pub const EVALUATIONS_MAX: u64 = 10_000;
/// Limit for the number of subschemas in one JSON Schema, including the root.
const SCHEMAS_MAX: usize = 10_000;
/// Limit for the nesting depth of schemas, with references followed. The validator recurses for
/// each level.
const NESTED_MAX: usize = 200;
/// How many levels of nesting a document is assumed to have when the cost of a JSON Schema is
/// estimated. A schema whose cost doubles with each level reaches 2^16. That exceeds
/// `EVALUATIONS_MAX`, so the schema is rejected.
const LEVELS: usize = 16;

/// A JSON Schema keyword such as `allOf` or `items` contains subschemas. This enum says which part
/// of the JSON document they validate.
#[derive(Clone, Copy)]
enum Applies {
    /// The subschemas apply to the current value itself. The keyword holds one schema, or a list or
    /// object of schemas.
    Here,
    /// The keyword gives each child of the current JSON value at most one subschema. For example,
    /// `properties` has a separate subschema for each key of an object.
    ToOneEach,
    /// In the worst case, the keyword applies all its subschemas to every child of the current JSON
    /// value. For example, `items` applies its subschema to every element of an array.
    ToAll,
}

const KEYWORDS: &[(&str, Applies)] = &[
    ("allOf", Applies::Here),
    ("anyOf", Applies::Here),
    ("oneOf", Applies::Here),
    ("not", Applies::Here),
    ("if", Applies::Here),
    ("then", Applies::Here),
    ("else", Applies::Here),
    ("dependentSchemas", Applies::Here),
    ("dependencies", Applies::Here),
    ("properties", Applies::ToOneEach),
    ("prefixItems", Applies::ToOneEach),
    ("patternProperties", Applies::ToAll),
    ("additionalProperties", Applies::ToAll),
    ("unevaluatedProperties", Applies::ToAll),
    ("propertyNames", Applies::ToAll),
    ("items", Applies::ToAll),
    ("additionalItems", Applies::ToAll),
    ("unevaluatedItems", Applies::ToAll),
    ("contains", Applies::ToAll),
];
const REFERENCES: [&str; 3] = ["$ref", "$dynamicRef", "$recursiveRef"];

/// Calls `visit` for a schema and for each schema in it.
pub fn each_schema<'s>(
    schema: &'s Value,
    visit: &mut dyn FnMut(&'s serde_json::Map<String, Value>) -> Result<(), String>,
) -> Result<(), String> {
    let Value::Object(fields) = schema else { return Ok(()) };
    visit(fields)?;
    for (keyword, _) in KEYWORDS {
        for sub in fields.get(*keyword).into_iter().flat_map(|value| schemas(keyword, value)) {
            each_schema(sub, visit)?;
        }
    }
    for keyword in ["$defs", "definitions"] {
        for sub in
            fields.get(keyword).and_then(Value::as_object).into_iter().flat_map(|d| d.values())
        {
            each_schema(sub, visit)?;
        }
    }
    Ok(())
}

/// The schemas that a keyword contains.
fn schemas<'s>(keyword: &str, value: &'s Value) -> Vec<&'s Value> {
    let named =
        ["dependentSchemas", "dependencies", "properties", "patternProperties"].contains(&keyword);
    match value {
        Value::Array(items) => items.iter().collect(),
        Value::Object(members) if named => members.values().collect(),
        Value::Object(_) | Value::Bool(_) => vec![value],
        Value::Null | Value::Number(_) | Value::String(_) => Vec::new(),
    }
}

/// Estimates the worst-case cost of validating one JSON value against `schema`. The cost is the
/// number of times that a subschema is applied. Returns an error with the reason if the schema is
/// rejected, for example because it costs too much.
pub fn evaluations(schema: &Value) -> Result<u64, String> {
    let mut anchors = BTreeMap::new();
    let mut count = 0;
    each_schema(schema, &mut |fields| {
        count += 1;
        for keyword in ["$anchor", "$dynamicAnchor"] {
            if let Some(Value::String(name)) = fields.get(keyword) {
                anchors.insert(name.as_str(), fields);
            }
        }
        Ok(())
    })?;
    if count > SCHEMAS_MAX {
        return Err(format!(
            "the schema is too large: {count} schemas, including nested ones (expected at most \
             {SCHEMAS_MAX})"
        ));
    }
    let mut counter = Counter { root: schema, anchors, known: BTreeMap::new(), nested: 0 };
    let evaluations = counter.count(schema, LEVELS)?;
    if evaluations > EVALUATIONS_MAX {
        return Err(format!(
            "with its references followed, it applies more than {EVALUATIONS_MAX} schemas to one \
             value (use fewer schemas that refer to the same one, or to themselves)"
        ));
    }
    Ok(evaluations)
}

struct Counter<'s> {
    root: &'s Value,
    anchors: BTreeMap<&'s str, &'s serde_json::Map<String, Value>>,
    /// Caches the estimated work of validating a value against each subschema. The key is a pair:
    /// the subschema's memory address, and the number of document levels left to examine.
    ///
    /// An entry is `None` while its estimate is being computed. So a lookup that finds `None` has
    /// found a cycle of `$ref` references.
    known: BTreeMap<(usize, usize), Option<u64>>,
    nested: usize,
}

impl<'s> Counter<'s> {
    fn count(&mut self, schema: &'s Value, levels: usize) -> Result<u64, String> {
        match schema {
            Value::Object(fields) => self.count_fields(fields, levels),
            _ => Ok(1),
        }
    }

    fn count_fields(
        &mut self,
        fields: &'s serde_json::Map<String, Value>,
        levels: usize,
    ) -> Result<u64, String> {
        let key = (std::ptr::from_ref(fields).addr(), levels);
        match self.known.get(&key) {
            Some(Some(count)) => return Ok(*count),
            Some(None) => return Err("a $ref refers to itself".to_owned()),
            None => {}
        }
        if self.nested == NESTED_MAX {
            return Err(format!("more than {NESTED_MAX} nested schemas, with references followed"));
        }
        self.nested += 1;
        self.known.insert(key, None);
        let count = self.sum(fields, levels)?;
        self.known.insert(key, Some(count));
        self.nested -= 1;
        Ok(count)
    }

    fn sum(
        &mut self,
        fields: &'s serde_json::Map<String, Value>,
        levels: usize,
    ) -> Result<u64, String> {
        let mut count = 1 + fields.get("enum").and_then(Value::as_array).map_or(0, Vec::len) as u64;
        for keyword in REFERENCES {
            let Some(Value::String(reference)) = fields.get(keyword) else { continue };
            if let Some(target) = self.target(reference) {
                count = count.saturating_add(self.count_fields(target, levels)?);
            }
        }
        for (keyword, applies) in KEYWORDS {
            let Some(value) = fields.get(*keyword) else { continue };
            let below = match applies {
                Applies::Here => Some(levels),
                Applies::ToOneEach | Applies::ToAll => levels.checked_sub(1),
            };
            let Some(below) = below else { continue };
            let mut of_keyword: u64 = 0;
            for schema in schemas(keyword, value) {
                let one = self.count(schema, below)?;
                of_keyword = match applies {
                    Applies::ToOneEach => of_keyword.max(one),
                    Applies::Here | Applies::ToAll => of_keyword.saturating_add(one),
                };
            }
            count = count.saturating_add(of_keyword);
        }
        Ok(count)
    }

    /// The schema that a reference within the document refers to.
    fn target(&self, reference: &str) -> Option<&'s serde_json::Map<String, Value>> {
        let name = reference.strip_prefix('#')?;
        if name.is_empty() || name.starts_with('/') {
            return self.root.pointer(&decoded(name))?.as_object();
        }
        self.anchors.get(name).copied()
    }
}

/// Decodes the fragment of a URL: `%25` is `%`.
fn decoded(fragment: &str) -> String {
    percent_encoding::percent_decode_str(fragment).decode_utf8_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn usual_schemas_are_fine() {
        let tree = json!({"$defs": {"node": {"properties": {
            "left": {"$ref": "#/$defs/node"}, "right": {"$ref": "#/$defs/node"}}}},
            "$ref": "#/$defs/node"});
        let list =
            json!({"type": "array", "items": {"anyOf": [{"type": "string"}, {"$ref": "#"}]}});

        assert!(evaluations(&tree).is_ok_and(|n| n < 100), "{:?}", evaluations(&tree));
        assert!(evaluations(&list).is_ok_and(|n| n < 100), "{:?}", evaluations(&list));
        assert_eq!(evaluations(&json!(true)), Ok(1));
    }

    #[test]
    fn schemas_that_multiply_are_refused() {
        let definitions: serde_json::Map<String, Value> = (0..30)
            .map(|i| {
                let next = json!({"$ref": format!("#/$defs/d{}", i + 1)});
                (format!("d{i}"), json!({"allOf": [next, next]}))
            })
            .collect();
        let doubles = json!({"$defs": definitions, "$ref": "#/$defs/d0"});
        let with_each_level = json!({"allOf": [{"properties": {"a": {"$ref": "#"}}},
            {"items": {"$ref": "#"}},
                             {"properties": {"a": {"$ref": "#"}}}]});
        let chain: serde_json::Map<String, Value> = (0..1_000)
            .map(|i| (format!("d{i}"), json!({"$ref": format!("#/$defs/d{}", i + 1)})))
            .collect();

        for (schema, message) in [
            (doubles, "more than 10000 schemas to one value"),
            (with_each_level, "more than 10000 schemas to one value"),
            (json!({"$defs": chain, "$ref": "#/$defs/d0"}), "more than 200 nested schemas"),
            (json!({"not": {"$ref": "#"}}), "refers to itself"),
        ] {
            let refused = evaluations(&schema);
            assert!(refused.as_ref().is_err_and(|m| m.contains(message)), "{refused:?}");
        }
    }
}
