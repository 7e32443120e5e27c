//! Writes gauges in Prometheus' text format. Every probe does this, so the samples go straight into
//! one buffer, without the cost of `format!`.

use std::fmt::Write;
use std::ops::Range;

/// Enough for the text of an HTTPS probe.
const TEXT_BYTES: usize = 4_096;

/// The samples of one run. They are written in the order of their names, as blackbox_exporter does.
pub(super) struct Samples {
    unsorted: String,
    /// The name of each metric, and the place of its lines in `unsorted`.
    metrics: Vec<(&'static str, Range<usize>)>,
}

impl Samples {
    pub(super) fn new() -> Samples {
        Samples { unsorted: String::with_capacity(TEXT_BYTES), metrics: Vec::with_capacity(24) }
    }

    pub(super) fn gauge(&mut self, name: &'static str, help: &str, value: f64) {
        self.labelled(name, help, [([], value)]);
    }

    /// Adds a metric, unless it has no samples. A sample consists of its labels and its value.
    pub(super) fn labelled<'l>(
        &mut self,
        name: &'static str,
        help: &str,
        samples: impl IntoIterator<Item = (impl AsRef<[(&'l str, &'l str)]>, f64)>,
    ) {
        let start = self.unsorted.len();
        for (labels, value) in samples {
            if self.unsorted.len() == start {
                self.unsorted.extend(["# HELP ", name, " ", help, "\n# TYPE ", name, " gauge\n"]);
            }
            write_sample(&mut self.unsorted, name, labels.as_ref(), value);
        }
        self.metrics.push((name, start..self.unsorted.len()));
    }

    pub(super) fn text(mut self) -> String {
        self.metrics.sort_unstable_by_key(|(name, _)| *name);
        let mut out = String::with_capacity(self.unsorted.len());
        out.extend(self.metrics.into_iter().map(|(_, place)| &self.unsorted[place]));
        out
    }
}

fn write_sample(out: &mut String, name: &str, labels: &[(&str, &str)], value: f64) {
    out.push_str(name);
    for (i, (label, text)) in labels.iter().enumerate() {
        out.extend([if i == 0 { "{" } else { "," }, label, "=\""]);
        for c in text.chars() {
            match c {
                '\\' | '"' => out.extend(['\\', c]),
                '\n' => out.push_str("\\n"),
                _ => out.push(c),
            }
        }
        out.push('"');
    }
    out.push_str(if labels.is_empty() { " " } else { "} " });
    // Most values are whole numbers, which are faster to write as such.
    let whole = value as i64;
    let _ = if whole as f64 == value { writeln!(out, "{whole}") } else { writeln!(out, "{value}") };
}
