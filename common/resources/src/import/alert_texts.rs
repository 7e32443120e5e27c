//! Converts the labels and annotations of Prometheus' alerts.
//!
//! Probity does not expand templates, so references to labels are expanded here. A label whose name
//! Probity sets itself gets the prefix `exported_`, as in Prometheus.

use std::sync::LazyLock;

use probity_input::Node;
use regex::Regex;

use super::nodes::Labels;
use super::report::Report;
use super::secrets::has_secret;

/// The labels that Probity gives to alerts.
const OWN_LABELS: [&str; 8] =
    ["alertname", "namespace", "slo", "rule", "probe", "target", "prober", "member"];
/// Limit for an expanded text, because it can refer to a long label many times.
const TEXT_BYTES_MAX: usize = 16 << 10;

/// Expands `{{ $labels.NAME }}` in each value. Leaves out the entries with any other template, or
/// with a secret. `what` is "label" or "annotation".
pub(super) fn expanded(
    (what, at): (&str, &Node),
    entries: Labels,
    known: &Labels,
    report: &mut Report,
) -> Labels {
    let mut kept = Labels::new();
    for (name, value) in entries {
        let why = match expand(&value, known) {
            Some(value) if !has_secret(&value) => {
                kept.insert(name, value);
                continue;
            }
            Some(_) => "it has a URL with a password or a token",
            None => "it has a template that only Prometheus can expand",
        };
        report.note(at.place(), format!("not kept: the {what} {name}, because {why}"));
    }
    kept
}

fn expand(text: &str, known: &Labels) -> Option<String> {
    static LABEL: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?-u)^\s*(?:\$labels|\.Labels)\.(\w+)\s*$").expect("a valid pattern")
    });
    let (mut out, mut rest) = (String::new(), text);
    while let Some((before, after)) = rest.split_once("{{") {
        let (action, after) = after.split_once("}}")?;
        out.push_str(before);
        out.push_str(known.get(&LABEL.captures(action)?[1])?);
        if out.len() > TEXT_BYTES_MAX {
            return None;
        }
        rest = after;
    }
    Some(out + rest)
}

/// Renames the labels that Probity sets itself, and drops empty ones, as Prometheus does. `same`
/// has the values that Probity will set: a label that has this value needs no copy.
pub(super) fn without_own(
    at: &Node,
    labels: Labels,
    same: &[(&str, &str)],
    report: &mut Report,
) -> Labels {
    let mut kept = Labels::new();
    for (name, value) in labels {
        if value.is_empty() || same.contains(&(name.as_str(), value.as_str())) {
            continue;
        }
        if OWN_LABELS.contains(&name.as_str()) || same.iter().any(|(own, _)| *own == name) {
            let what = if name == "alertname" { "the name of the alert" } else { "your value" };
            let message = format!("Probity sets the label {name}, so exported_{name} has {what}");
            report.note(at.place(), message);
            kept.insert(format!("exported_{name}"), value);
        } else {
            kept.insert(name, value);
        }
    }
    kept
}
