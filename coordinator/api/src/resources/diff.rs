//! The line diff that `probity diff` shows.

use probity_proto::v1::ResourceKey;
use serde_json::Value;
use similar::{Algorithm, capture_diff_slices};

/// Limit for the work of comparing the changed parts of two documents, in pairs of an old and a new
/// line. A document may have 100,000 lines. Beyond this limit, the diff shows the whole old part as
/// removed and the whole new part as added.
const PAIRS_MAX: usize = 1_000_000;

/// The line diff of two JSON documents, formatted with one value per line.
pub fn diff(key: &ResourceKey, old: &str, new: &str) -> String {
    let pretty = |text: &str| -> Vec<String> {
        let value: Value = serde_json::from_str(text).unwrap_or_default();
        if text.is_empty() {
            Vec::new()
        } else {
            serde_json::to_string_pretty(&value)
                .unwrap_or_default()
                .lines()
                .map(str::to_owned)
                .collect()
        }
    };
    let (old, new) = (pretty(old), pretty(new));
    let mut out =
        format!("--- {}/{} (live)\n+++ {}/{} (files)\n", key.kind, key.name, key.kind, key.name);
    // Most lines at both ends are equal, so only the middle is compared.
    let before = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let (old_rest, new_rest) = (&old[before..], &new[before..]);
    let after =
        old_rest.iter().rev().zip(new_rest.iter().rev()).take_while(|(a, b)| a == b).count();
    let mut push_lines = |mark: char, lines: &[String]| {
        lines.iter().for_each(|line| out.extend([mark.to_string().as_str(), line, "\n"]))
    };
    push_lines(' ', &old[..before]);
    diff_middle(
        &old_rest[..old_rest.len() - after],
        &new_rest[..new_rest.len() - after],
        &mut push_lines,
    );
    push_lines(' ', &old_rest[old_rest.len() - after..]);
    out
}

fn diff_middle(old: &[String], new: &[String], push_lines: &mut impl FnMut(char, &[String])) {
    if old.len().saturating_mul(new.len()) > PAIRS_MAX {
        push_lines('-', old);
        push_lines('+', new);
        return;
    }
    for op in capture_diff_slices(Algorithm::Myers, old, new) {
        let (tag, old_lines, new_lines) = op.as_tag_tuple();
        if tag == similar::DiffTag::Equal {
            push_lines(' ', &old[old_lines]);
        } else {
            push_lines('-', &old[old_lines]);
            push_lines('+', &new[new_lines]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(old: &Value, new: &Value) -> String {
        diff(
            &ResourceKey {
                kind: "Probe".to_owned(),
                name: "p".to_owned(),
                ..ResourceKey::default()
            },
            &old.to_string(),
            &new.to_string(),
        )
    }

    #[test]
    fn changed_lines_are_marked_and_equal_lines_are_shown() {
        let text = changed(
            &serde_json::json!({"a": 1, "b": [1, 2, 3], "c": 1}),
            &serde_json::json!({"a": 1, "b": [1, 3, 4], "c": 1}),
        );
        let body: Vec<&str> = text.lines().skip(2).collect();
        assert_eq!(
            body,
            [
                " {",
                "   \"a\": 1,",
                "   \"b\": [",
                "     1,",
                "-    2,",
                "-    3",
                "+    3,",
                "+    4",
                "   ],",
                "   \"c\": 1",
                " }"
            ]
        );
        assert_eq!(
            diff(&ResourceKey::default(), "", "1").lines().last(),
            Some("+1"),
            "a new document"
        );
    }

    /// Compares two documents of 100,000 lines each. They have 10,000,000,000 pairs of lines.
    #[test]
    fn long_documents_do_not_fill_the_memory() {
        let list = |from: u32| Value::Array((from..from + 100_000).map(Value::from).collect());
        let text = changed(&list(0), &list(200_000));
        assert_eq!(
            (
                text.lines().filter(|l| l.starts_with('-')).count(),
                text.lines().filter(|l| l.starts_with('+')).count()
            ),
            (100_001, 100_001)
        );
        let mut one = list(0);
        one[50_000] = Value::from("other");
        assert_eq!(
            changed(&list(0), &one)
                .lines()
                .filter(|l| !l.starts_with(' '))
                .collect::<Vec<_>>()
                .len(),
            4,
            "equal lines at both ends do not count towards the limit"
        );
    }
}
