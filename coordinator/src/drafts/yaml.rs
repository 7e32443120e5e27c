//! Writes the document of a probe as YAML for people.
//!
//! A change replaces only the keys of `spec` whose values differ, so the others keep their order
//! and their comments. The result is parsed again, and is written anew if it means anything else.

use probity_proto::text::json_safe;
use serde_json::{Value, json};

use super::parse;

/// These keys of `spec` come first. The others follow by name.
const FIRST: [&str; 3] = ["target", "targets", "interval"];

/// Writes a whole document. If it has characters that a page must escape, it stays JSON, whose
/// escapes keep their meaning.
pub(crate) fn write(document: &Value) -> String {
    let yaml = merge("", &Value::Null, document, "");
    if json_safe(&yaml) == yaml { yaml } else { json_safe(&format!("{document:#}\n")) }
}

/// Changes `text` so that it defines `new`.
pub(super) fn rewrite(text: &str, new: &Value) -> String {
    let old = parse::probe(text).unwrap_or_default();
    let head: String = text.split_inclusive('\n').take_while(|l| l.starts_with('#')).collect();
    let tries = [merge(text, &old, new, ""), head.clone() + &write(new)];
    let right = tries.into_iter().find(|text| parse::probe(text).is_ok_and(|read| read == *new));
    right.unwrap_or_else(|| head + &json_safe(&format!("{new:#}\n")))
}

/// Cuts a text before each line that `begins` a part. The first part can be empty.
pub(super) fn split_before(text: &str, begins: impl Fn(&str) -> bool) -> Vec<String> {
    let mut parts = Vec::new();
    let mut part = String::new();
    for line in text.lines() {
        if begins(line) {
            parts.push(std::mem::take(&mut part));
        }
        part.extend([line, "\n"]);
    }
    parts.push(part);
    parts
}

/// Changes the text of the mapping `old`, whose keys stand at `indent`, into that of `new`.
fn merge(text: &str, old: &Value, new: &Value, indent: &str) -> String {
    let key_of = |line: &str| {
        let (key, _) = line.strip_prefix(indent)?.split_once(':')?;
        old.get(key).map(|_| key.to_owned())
    };
    let mut merged = String::new();
    for part in split_before(text, |line| key_of(line).is_some()) {
        match key_of(&part).filter(|key| old[key] != new[key]).as_deref() {
            None => merged += &part,
            Some("spec") => merged += &merge(&part, &old["spec"], &new["spec"], "  "),
            Some(key) => {
                merged.extend(new.get(key).map(|value| entry(key, value, indent)));
                // These comments are about the next key.
                let is_comment = |line: &&str| line.starts_with(&format!("{indent}#"));
                merged.extend(part.split_inclusive('\n').filter(is_comment));
            }
        }
    }
    let mut added: Vec<_> = new.as_object().into_iter().flatten().collect();
    added.retain(|(key, _)| old.get(key).is_none());
    added.sort_by_key(|(key, _)| FIRST.iter().position(|first| first == key).unwrap_or(usize::MAX));
    merged.extend(added.into_iter().map(|(key, value)| entry(key, value, indent)));
    merged
}

fn entry(key: &str, value: &Value, indent: &str) -> String {
    if key == "spec" {
        return merge("spec:", &Value::Null, value, "  ");
    }
    let yaml = serde_saphyr::to_string(&json!({key: value})).unwrap_or_default();
    yaml.lines().flat_map(|line| [indent, line, "\n"]).collect()
}
