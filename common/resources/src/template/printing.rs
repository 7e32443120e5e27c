//! Prints the value of a tag such as `{{ labels }}`.
//!
//! The strings in a list or a mapping get double quotes, so a stored template can put them into a
//! JSON body. The template library would use Python's single quotes, and the webhook would reject
//! the page.

use std::fmt::{self, Debug, Formatter};

use minijinja::value::{Value, ValueKind};

pub(super) fn printed(value: &Value) -> String {
    match value.kind() {
        ValueKind::Map | ValueKind::Seq => format!("{:?}", Quoted(value.clone())),
        _ => value.to_string(),
    }
}

struct Quoted(Value);

impl Debug for Quoted {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Quoted(value) = self;
        let items = || value.try_iter().into_iter().flatten();
        match (value.kind(), value.as_str()) {
            (_, Some(text)) => text.fmt(f),
            (ValueKind::Seq, _) => f.debug_list().entries(items().map(Quoted)).finish(),
            (ValueKind::Map, _) => {
                let entry = |key: Value| {
                    let item = value.get_item(&key).unwrap_or_default();
                    (Quoted(key), Quoted(item))
                };
                f.debug_map().entries(items().map(entry)).finish()
            }
            _ => value.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::template::render;

    #[test]
    fn lists_and_mappings_keep_their_double_quotes() {
        let values = serde_json::json!({"labels": {"a": "it's \"b\"", "c": "d"}});
        for (template, text) in [
            ("{{ labels }}", r#"{"a": "it's \"b\"", "c": "d"}"#),
            ("{{ labels | items }}", r#"[["a", "it's \"b\""], ["c", "d"]]"#),
            ("{{ (labels.c, 1) }}", r#"["d", 1]"#),
            ("{{ labels.a }}", r#"it's "b""#),
        ] {
            assert_eq!(render(template, &values).as_deref(), Ok(text), "{template}");
        }
    }
}
