//! The line diff that `probity diff` shows.

use probity_proto::ResourceKind;
use probity_proto::v1::ResourceKey;
use probity_resources::hidden_fields;
use serde_json::Value;
use similar::{Algorithm, capture_diff_slices};

/// Limit for the work of comparing the changed parts of two documents, in pairs of an old and a new
/// line. A document may have 100,000 lines. Beyond this limit, the diff shows the whole old part as
/// removed and the whole new part as added.
const PAIRS_MAX: usize = 1_000_000;

/// A line of a document. The diff compares the first text, and shows the second, which has no
/// credentials. So a line is also marked if only its hidden value changes.
type Line = (String, String);

/// The line diff of two JSON documents, formatted with one value per line.
pub fn diff(key: &ResourceKey, old: &str, new: &str) -> String {
    let kind = ResourceKind::from_name(&key.kind).unwrap_or(ResourceKind::Probe);
    let [old, new] = [old, new].map(|text| lines(kind, text));
    let mut out =
        format!("--- {}/{} (live)\n+++ {}/{} (files)\n", key.kind, key.name, key.kind, key.name);
    // Most lines at both ends are equal, so only the middle is compared.
    let before = old.iter().zip(&new).take_while(|(a, b)| a == b).count();
    let (old_rest, new_rest) = (&old[before..], &new[before..]);
    let after =
        old_rest.iter().rev().zip(new_rest.iter().rev()).take_while(|(a, b)| a == b).count();
    let mut push_lines = |mark: char, lines: &[Line]| {
        lines.iter().for_each(|(_, shown)| out.extend([mark.to_string().as_str(), shown, "\n"]))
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

fn lines(kind: ResourceKind, document: &str) -> Vec<Line> {
    if document.is_empty() {
        return Vec::new();
    }
    let mut value: Value = serde_json::from_str(document).unwrap_or_default();
    let compared = format!("{value:#}");
    hidden_fields::hide(kind, "", &mut value);
    let shown = format!("{value:#}");
    compared.lines().map(str::to_owned).zip(shown.lines().map(str::to_owned)).collect()
}

fn diff_middle(old: &[Line], new: &[Line], push_lines: &mut impl FnMut(char, &[Line])) {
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

    #[test]
    fn line_is_marked_if_only_its_hidden_value_changes() {
        let [old, new] = ["k1", "k2"].map(|key| serde_json::json!([format!("/a?token={key}")]));

        let text = changed(&old, &new);

        let line = "  \"/a?token=(hidden)\"";
        assert!(text.ends_with(&format!(" [\n-{line}\n+{line}\n ]\n")), "{text}");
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
