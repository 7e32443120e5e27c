//! A selector of series, such as `http_requests_total{code="500"}`. It can be written again with a
//! condition more or less.

use std::collections::BTreeMap;
use std::fmt;

use super::syntax::{self, Matcher};

/// The conditions that choose series.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Selector(pub(super) Vec<Matcher>);

impl Selector {
    /// The name of the metric, unless the selector can match several metrics.
    pub fn metric(&self) -> Option<&str> {
        self.equal_to("__name__")
    }

    /// The value of the condition `label="value"`, without its quotes. Escapes stay as written.
    pub fn equal_to(&self, label: &str) -> Option<&str> {
        let matcher = self.0.iter().find(|m| m.operator == "=" && unquote(&m.label) == label)?;
        Some(unquote(&matcher.value))
    }

    /// Whether the selector has any condition on a label.
    pub fn mentions(&self, label: &str) -> bool {
        self.0.iter().any(|matcher| unquote(&matcher.label) == label)
    }

    /// Whether it selects all buckets of a histogram, whose sum has each event many times.
    pub fn has_all_buckets(&self) -> bool {
        self.metric().is_some_and(|name| name.ends_with("_bucket")) && !self.mentions("le")
    }

    /// Whether the name of the metric is that of a recorded rate, such as `job:requests:rate5m`.
    pub fn is_recorded_rate(&self) -> bool {
        let Some((_, operations)) = self.metric().and_then(|name| name.rsplit_once(':')) else {
            return false;
        };
        let is_rate = |word: &str| {
            let function = word.split(|c: char| c.is_ascii_digit()).next();
            matches!(function, Some("rate" | "irate" | "increase"))
        };
        !operations.ends_with("total") && operations.split('_').any(is_rate)
    }

    /// Whether this selector counts a part of the events of `total`, in the same metric or
    /// histogram. An event then enters both at once.
    pub fn is_part_of(&self, total: &Selector) -> bool {
        let family = |selector: &Selector| {
            Some(
                selector
                    .metric()?
                    .trim_end_matches("_bucket")
                    .trim_end_matches("_count")
                    .to_owned(),
            )
        };
        let fixed = total.without("__name__").without("le");
        let mut fixed = fixed.0.iter().filter(|matcher| matcher.operator == "=");
        family(self) == family(total)
            && fixed.all(|m| self.equal_to(unquote(&m.label)) == Some(unquote(&m.value)))
    }

    /// A test whether a series with some labels may be selected. A condition that only the server
    /// understands holds for all series.
    pub fn test(&self) -> impl Fn(&BTreeMap<String, String>) -> bool + use<> {
        let compile = |m: &Matcher| {
            let value = match m.value.contains('\\') && !m.value.starts_with('`') {
                true => serde_json::from_str(&format!("\"{}\"", unquote(&m.value))).ok()?,
                false => unquote(&m.value).to_owned(),
            };
            let pattern = if m.operator.ends_with('~') { value } else { regex::escape(&value) };
            let pattern = regex::Regex::new(&format!("^(?s:{pattern})$")).ok()?;
            Some((unquote(&m.label).to_owned(), pattern, m.operator.starts_with('=')))
        };
        let conditions: Vec<_> = self.0.iter().filter_map(compile).collect();
        move |labels| {
            conditions.iter().all(|(label, pattern, is_wanted)| {
                pattern.is_match(labels.get(label).map_or("", String::as_str)) == *is_wanted
            })
        }
    }

    /// This selector without its conditions on a label.
    pub fn without(&self, label: &str) -> Selector {
        Selector(self.0.iter().filter(|m| unquote(&m.label) != label).cloned().collect())
    }

    /// The selector for the metric `up` of these jobs.
    pub fn up_of<'a>(jobs: impl Iterator<Item = &'a str>) -> Selector {
        Selector(vec![syntax::metric("\"up\"".to_owned())]).with_any("job", jobs)
    }

    /// The selector for all series of this one's metric.
    pub fn whole_metric(&self) -> Option<Selector> {
        self.metric()?;
        Some(Selector(self.0.iter().filter(|m| unquote(&m.label) == "__name__").cloned().collect()))
    }

    /// This selector for only those series in which a label has one of these values.
    pub fn with_any<'a>(&self, label: &str, values: impl Iterator<Item = &'a str>) -> Selector {
        let pattern = values.map(regex::escape).collect::<Vec<_>>().join("|");
        // PromQL understands all escapes of a JSON string that this serializer writes.
        let value = serde_json::Value::from(pattern).to_string();
        let mut matchers = self.0.clone();
        matchers.push(Matcher { label: label.to_owned(), operator: "=~", value });
        Selector(matchers)
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_plain = |name: &&str| {
            name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_' || c == ':')
                && name.starts_with(|c: char| !c.is_ascii_digit())
                // Keywords have no such character, or begin with `group_`.
                && name.contains(['_', ':'])
                && !name.starts_with("group_")
                && self.0.iter().filter(|m| unquote(&m.label) == "__name__").count() == 1
        };
        let name = self.metric().filter(is_plain);
        let rest = self.0.iter().filter(|m| name.is_none() || unquote(&m.label) != "__name__");
        let rest: Vec<_> = rest.map(|m| format!("{}{}{}", m.label, m.operator, m.value)).collect();
        match name {
            Some(name) if rest.is_empty() => f.write_str(name),
            name => write!(f, "{}{{{}}}", name.unwrap_or_default(), rest.join(",")),
        }
    }
}

pub(super) fn unquote(text: &str) -> &str {
    if text.starts_with(['"', '\'', '`']) { &text[1..text.len() - 1] } else { text }
}
