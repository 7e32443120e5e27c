//! Finds and formats the documentation of one field, for `probity explain`.

use std::borrow::Cow;
use std::fmt;

use probity_proto::docs::{FieldRow, REQUIRED};

/// The documentation of one field, with all fields below it.
#[derive(Debug, Clone)]
pub struct FieldDoc {
    path: String,
    kind: &'static str,
    default: &'static str,
    text: &'static str,
    children: Vec<(Cow<'static, str>, &'static str, &'static str)>,
}

impl fmt::Display for FieldDoc {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}  <{}>{}", self.path, self.kind, default_text(self.default))?;
        write!(f, "  {}", self.text)?;
        let width = self.children.iter().map(|(path, ..)| path.len()).max().unwrap_or(0);
        for (path, default, text) in &self.children {
            write!(f, "\n  {path:<width$}  {text}{}", default_text(default))?;
        }
        Ok(())
    }
}

fn default_text(default: &str) -> String {
    match default {
        "" => String::new(),
        REQUIRED => "  (required)".to_owned(),
        default => format!("  (default {default})"),
    }
}

/// Finds the documentation of a path such as `probe` or `probe.spec.http`.
pub fn explain(path: &str) -> Option<FieldDoc> {
    explain_in(super::rows::all(), path)
}

/// Finds the documentation of one YAML field, such as `probe.spec.http`. The caller supplies the
/// table to search, so this function also works for the fields of a configuration file.
pub fn explain_in(rows: &[FieldRow], path: &str) -> Option<FieldDoc> {
    let lowercase_path = path.trim_end_matches('.').to_ascii_lowercase();
    // A plural means the singular, unless it is a field itself, as `spec.targets` is.
    let is_known = rows.iter().any(|(p, ..)| p.eq_ignore_ascii_case(&lowercase_path));
    let singular = lowercase_path
        .strip_suffix('s')
        .filter(|_| !is_known)
        .unwrap_or(&lowercase_path)
        .to_owned();
    let exact = |p: &str| p.to_ascii_lowercase() == lowercase_path || p == singular;
    let prefix = format!("{lowercase_path}.");
    let children: Vec<_> = rows
        .iter()
        .filter(|(p, ..)| {
            p.to_ascii_lowercase().starts_with(&prefix) || p.starts_with(&format!("{singular}."))
        })
        .map(|(p, _, default, text)| (p.clone(), *default, *text))
        .collect();
    match rows.iter().find(|(p, ..)| exact(p)) {
        Some((p, kind, default, text)) => {
            Some(FieldDoc { path: p.to_string(), kind, default, text, children })
        }
        None if children.is_empty() => None,
        None => Some(FieldDoc {
            path: path.to_owned(),
            kind: "object",
            default: "",
            text: "",
            children,
        }),
    }
}
