//! Writes gauges in Prometheus' text format.

use std::fmt::Write;

/// One Prometheus metric: its name, its help text and its samples. A sample consists of formatted
/// labels and a value.
type Metric = (&'static str, &'static str, Vec<(String, f64)>);

/// The samples of one run. They are written in the order of their names, as blackbox_exporter does.
pub(super) struct Samples(Vec<Metric>);

impl Samples {
    pub(super) fn new() -> Samples {
        Samples(Vec::with_capacity(20))
    }

    pub(super) fn gauge(&mut self, name: &'static str, help: &'static str, value: f64) {
        self.0.push((name, help, vec![(String::new(), value)]));
    }

    pub(super) fn labelled(
        &mut self,
        name: &'static str,
        help: &'static str,
        samples: impl IntoIterator<Item = (String, f64)>,
    ) {
        self.0.push((name, help, samples.into_iter().collect()));
    }

    pub(super) fn text(mut self) -> String {
        self.0.sort_unstable_by_key(|(name, ..)| *name);
        let mut out = String::with_capacity(2_048);
        for (name, help, samples) in self.0.into_iter().filter(|metric| !metric.2.is_empty()) {
            let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} gauge");
            for (labels, value) in samples {
                let _ = writeln!(out, "{name}{labels} {value}");
            }
        }
        out
    }
}

/// Renders labels as `{a="x",b="y"}`, with escaped values.
pub(super) fn labels(pairs: &[(&str, &str)]) -> String {
    let escape =
        |value: &str| value.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
    let inner: Vec<String> =
        pairs.iter().map(|(name, value)| format!("{name}=\"{}\"", escape(value))).collect();
    format!("{{{}}}", inner.join(","))
}
