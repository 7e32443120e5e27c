//! Estimates the maximum number of steps needed to evaluate a JSONPath (RFC 9535) on a document.
//!
//! The evaluator does not limit its work, and a short path can be expensive: in
//! `$[0,0][0,0][0,0]...`, each `[0,0]` doubles the selected values. So the steps are estimated
//! before the evaluation, from the text of the path and the size of the document.

use serde_json::Value;

/// Limit for the steps of one evaluation: about a second.
const STEPS_MAX: u64 = 20_000_000;
/// The estimated cost of one call to `match()` or `search()`, in the unit of `STEPS_MAX`. The cost
/// is high because each call compiles its regular expression again.
const REGEX_STEPS: u64 = 1_000;

/// Counts of the features that make a JSONPath slow to evaluate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Effort {
    /// The maximum number of times that the JSONPath can select one value. For example, `$[0,0]`
    /// selects the first item twice.
    repeats: u64,
    /// The number of `..` (descendant segments). Each `..` after the first multiplies the work by
    /// the depth of the document, because it can visit a value once per ancestor.
    descents: u32,
    /// The number of queries inside filters that might scan the whole document. Such a query starts
    /// with `$`, and runs again for every value that its filter tests.
    ///
    /// The estimate is rough. It counts every `$` except the first, but only if the JSONPath
    /// contains one of these: `..`, `*`, a slice, a second filter. For example, the count for
    /// `$.items[?@.price > $.limit]` is 0.
    whole: u32,
    /// The number of calls to functions that compile a regular expression.
    regexes: u64,
}

impl Effort {
    /// Counts the features that make the JSONPath `path` slow to evaluate. The counts are
    /// meaningless if the path is invalid.
    pub fn of(path: &str) -> Effort {
        let mut effort = Effort { repeats: 1, descents: 0, whole: 0, regexes: 0 };
        let outside = without_strings(path);
        // For each open bracket: whether it is a list of selectors, and its number of items.
        let mut open: Vec<(bool, u64)> = Vec::new();
        for c in outside.chars() {
            match c {
                '[' => open.push((true, 1)),
                '(' => open.push((false, 1)),
                ',' => open.iter_mut().next_back().into_iter().for_each(|(_, count)| *count += 1),
                ']' | ')' => {
                    if let Some((true, count)) = open.pop() {
                        effort.repeats = effort.repeats.saturating_mul(count);
                    }
                }
                _ => {}
            }
        }
        effort.descents = outside.matches("..").count() as u32;
        let wide = ["..", "*", ":"].iter().any(|sign| outside.contains(sign));
        if wide || outside.matches('?').count() > 1 {
            effort.whole = outside.matches('$').count().saturating_sub(1) as u32;
        }
        effort.regexes =
            (outside.matches("match(").count() + outside.matches("search(").count()) as u64;
        effort
    }

    /// Returns an error if evaluating the JSONPath on `document` could take too many steps.
    pub fn check(&self, document: &Value) -> Result<(), String> {
        let size = Size::of(document);
        let steps = size
            .values
            .saturating_mul(self.repeats)
            .saturating_mul(size.levels.saturating_pow(self.descents.saturating_sub(1)))
            .saturating_mul(size.values.saturating_pow(self.whole))
            .saturating_mul(1 + self.regexes.saturating_mul(REGEX_STEPS));
        if steps <= STEPS_MAX {
            return Ok(());
        }
        Err(format!(
            "may take too many steps on a document of {} values in {} levels (use a simpler path, \
             with fewer of .. and *, or a smaller document)",
            size.values, size.levels
        ))
    }
}

/// The number of values in a document, and its depth.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size {
    /// The number of all values, including lists and objects.
    pub values: u64,
    /// The depth. 1 for a single value.
    pub levels: u64,
}

impl Size {
    /// Counts the values of a document.
    pub fn of(document: &Value) -> Size {
        let mut size = Size { values: 1, levels: 1 };
        let mut add = |child: &Value| {
            let child = Size::of(child);
            size.values += child.values;
            size.levels = size.levels.max(child.levels + 1);
        };
        match document {
            Value::Array(items) => items.iter().for_each(&mut add),
            Value::Object(members) => members.values().for_each(&mut add),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
        }
        size
    }
}

/// Removes all quoted strings from a JSONPath: `$['a[b']` becomes `$[]`. The caller can then count
/// brackets and operators without being misled by the text in a string.
pub(crate) fn without_strings(path: &str) -> String {
    let mut outside = String::with_capacity(path.len());
    let mut quote = None;
    let mut chars = path.chars();
    while let Some(c) = chars.next() {
        match (quote, c) {
            (None, '\'' | '"') => quote = Some(c),
            (None, c) => outside.push(c),
            (Some(_), '\\') => drop(chars.next()),
            (Some(open), c) if c == open => quote = None,
            (Some(_), _) => {}
        }
    }
    outside
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn plain_paths_are_fine_on_large_documents() {
        let document = json!({"items": vec![json!({"name": "a", "price": 1.5}); 100_000]});

        for path in [
            "$.items[0].name",
            "$..name",
            "$.items[*].name",
            "$.items[?@.price > 1 && @.name == 'a, .., *, $..']",
            "$.items[?@.price > $.limit]",
            "$['items', 'others']",
        ] {
            assert_eq!(Effort::of(path).check(&document), Ok(()), "{path}");
        }
    }

    #[test]
    fn paths_that_multiply_are_refused() {
        let nested = (0..100).fold(json!(0), |inner, _| json!([inner]));
        let wide = json!(vec![json!({"name": "a"}); 10_000]);

        for (path, document) in [
            (format!("${}", "[0,0]".repeat(100)), &nested),
            (format!("${}", "..*".repeat(6)), &nested),
            ("$[?count($..*) > 1]".to_owned(), &wide),
            ("$[?match(@.name, 'a')]".to_owned(), &wide),
        ] {
            let refused = Effort::of(&path).check(document);
            assert!(refused.is_err_and(|m| m.contains("too many steps")), "{path}");
            assert_eq!(Effort::of(&path).check(&json!({"a": 1})).is_ok(), !path.contains("[0,0]"));
        }
    }
}
