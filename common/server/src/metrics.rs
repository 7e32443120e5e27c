//! Defines metrics, and writes them in Prometheus's text format 0.0.4 with `prometheus-client`.
//!
//! A server reads its values when it is scraped, so nothing here stores a value. The macro
//! [`metrics!`](crate::metrics!) defines each metric once. The text, the dashboard and
//! docs/reference/metrics.md all follow from that definition.

use std::fmt;
use std::marker::PhantomData;

use compact_str::CompactString;
use probity_proto::credentials::hide_in_label;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, MetricEncoder, NoLabelSet, prometheus_text};
pub use prometheus_client::metrics::MetricType;
use prometheus_client::registry::Registry;
pub use prometheus_text::CONTENT_TYPE;

/// What a scraper and a reader must know about a metric.
#[derive(Debug, Clone, Copy)]
pub struct Definition {
    /// The name in queries. That of a counter ends with `_total`.
    pub name: &'static str,
    /// Counter, gauge or histogram.
    pub kind: MetricType,
    /// The names of the labels.
    pub labels: &'static [&'static str],
    /// The meaning, in one sentence.
    pub help: &'static str,
}

/// A metric with values of the type `V`, and with `N` labels.
#[derive(Debug)]
pub struct Metric<V, const N: usize>(Definition, PhantomData<V>);

impl<V, const N: usize> Metric<V, N> {
    #[doc(hidden)]
    pub const fn new(definition: Definition) -> Self {
        Metric(definition, PhantomData)
    }
}

/// Defines a constant for each metric, and a public list of their definitions. The compiler warns
/// of a metric that is never exported.
#[macro_export]
macro_rules! metrics {
    ($(#[$doc:meta])* pub const $list:ident;
     $($id:ident: $kind:ident $name:literal [$($label:ident),*] $help:literal;)+) => {
        $(#[$doc])*
        pub const $list: &[$crate::metrics::Definition] =
            &[$($crate::metrics!(@define $kind $name [$($label),*] $help)),+];
        $(const $id: $crate::metrics::Metric<
            $crate::metrics::$kind,
            { <[&str]>::len(&[$(stringify!($label)),*]) },
        > = $crate::metrics::Metric::new(
            $crate::metrics!(@define $kind $name [$($label),*] $help),
        );)+
    };
    (@define $kind:ident $name:literal [$($label:ident),*] $help:literal) => {
        $crate::metrics::Definition {
            name: $name,
            kind: <$crate::metrics::$kind as $crate::metrics::Value>::TYPE,
            labels: &[$(stringify!($label)),*],
            help: $help,
        }
    };
}

/// The value of a counter.
pub type Counter = u64;
/// The value of a gauge.
pub type Gauge = f64;

/// The value of a counter of time, in microseconds. It is exported in seconds.
#[derive(Debug)]
pub struct TimeCounter(pub u64);

/// The value of a histogram of durations. It is exported in seconds.
#[derive(Debug)]
pub struct Histogram {
    /// The upper bounds of the buckets.
    pub bounds_us: &'static [u64],
    /// The number of values in each bucket, and then the number of values above all bounds.
    pub counts: Vec<u64>,
    /// The sum of all values.
    pub sum_us: u64,
}

/// The value of one series.
pub trait Value: fmt::Debug + Send + Sync + 'static {
    #[doc(hidden)]
    const TYPE: MetricType;

    #[doc(hidden)]
    fn encode(&self, encoder: MetricEncoder<'_>) -> fmt::Result;
}

impl Value for Counter {
    const TYPE: MetricType = MetricType::Counter;

    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        encoder.encode_counter::<NoLabelSet, _, u64>(self, None)
    }
}

impl Value for TimeCounter {
    const TYPE: MetricType = MetricType::Counter;

    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        encoder.encode_counter::<NoLabelSet, _, u64>(&(self.0 as f64 / 1e6), None)
    }
}

impl Value for Gauge {
    const TYPE: MetricType = MetricType::Gauge;

    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        // Scripts compare the text, so a whole number is `1`, and not `1.0`.
        let whole = *self as i64;
        if whole as f64 == *self {
            encoder.encode_gauge(&whole)
        } else {
            encoder.encode_gauge(self)
        }
    }
}

impl Value for Histogram {
    const TYPE: MetricType = MetricType::Histogram;

    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let bounds = self.bounds_us.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY]);
        let buckets: Vec<(f64, u64)> = bounds.zip(self.counts.iter().copied()).collect();
        let (sum, count) = (self.sum_us as f64 / 1e6, self.counts.iter().sum());
        encoder.encode_histogram::<NoLabelSet>(sum, count, &buckets, None)
    }
}

/// All series of one metric.
#[derive(Debug)]
struct Family<V, const N: usize> {
    definition: Definition,
    series: Vec<([Option<CompactString>; N], V)>,
}

impl<V: Value, const N: usize> Collector for Family<V, N> {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Definition { name, kind, labels, help } = self.definition;
        // The encoder adds `_total` to the name of a counter.
        let name = name.strip_suffix("_total").unwrap_or(name);
        let mut encoder = encoder.encode_descriptor(name, help, None, kind)?;
        let mut pairs: Vec<(&str, &str)> = Vec::new();
        for (values, value) in &self.series {
            pairs.clear();
            let all = labels.iter().zip(values);
            pairs.extend(all.filter_map(|(name, value)| Some((*name, value.as_deref()?))));
            value.encode(encoder.encode_family(&pairs)?)?;
        }
        Ok(())
    }
}

/// The answer to one scrape.
#[derive(Debug, Default)]
pub struct Scrape(String);

impl Scrape {
    /// Adds a metric that has no labels.
    pub fn set<V: Value>(&mut self, metric: &Metric<V, 0>, value: V) {
        self.add::<V, 0, &str>(metric, [([], value)]);
    }

    /// Adds a metric with all its series. Each has the values of the labels in the order of the
    /// definition. A series does not have a label whose value is `None`. A label shows no
    /// credential of a URL.
    pub fn add<'a, V: Value, const N: usize, L: Into<Option<&'a str>>>(
        &mut self,
        metric: &Metric<V, N>,
        series: impl IntoIterator<Item = ([L; N], V)>,
    ) {
        let owned = |label: L| label.into().map(|text| CompactString::from(hide_in_label(text)));
        let series = series.into_iter().map(|(labels, value)| (labels.map(owned), value)).collect();
        let mut registry = Registry::default();
        registry.register_collector(Box::new(Family { definition: metric.0, series }));
        let start = self.0.len();
        // Writing to a string cannot fail.
        let _ = prometheus_text::encode(&mut self.0, &registry);
        if matches!(metric.0.kind, MetricType::Histogram) {
            // The encoder gives this bound an exponent. Prometheus 2 compares `le` as text, and
            // would see another series than the released one (rule R16).
            let text = self.0.split_off(start);
            self.0.push_str(&text.replace("le=\"5e-05\"}", "le=\"0.00005\"}"));
        }
    }

    /// The text of all metrics. More metrics may follow it, because the format has no end mark.
    pub fn into_text(self) -> String {
        self.0
    }
}

#[cfg(test)]
#[expect(unreachable_pub, reason = "the macro makes its list public")]
mod tests {
    use super::*;

    metrics! {
        pub const ALL;
        RUNS: Counter "runs_total" [probe, slo] "Runs.";
        LEFT: Gauge "left_ratio" [slo] "What is left.";
        IDLE: Gauge "idle" [] "Idle threads.";
        LAG: Histogram "lag_seconds" [] "The lag.";
    }

    #[test]
    fn text_has_the_classic_format() {
        let mut scrape = Scrape::default();

        scrape.add(&RUNS, [([Some("a\"\\\nb"), None], 3), ([None, Some("")], 4)]);
        scrape.add(&LEFT, [(["a"], 0.25), (["b"], -2.0)]);
        scrape.set(&IDLE, 1.0);
        let counts = vec![1, 2, 3];
        scrape.set(&LAG, Histogram { bounds_us: &[50, 1_000_000], counts, sum_us: 7_500_000 });

        let expected = r#"# HELP runs_total Runs.
# TYPE runs_total counter
runs_total{probe="a\"\\\nb"} 3
runs_total{slo=""} 4
# HELP left_ratio What is left.
# TYPE left_ratio gauge
left_ratio{slo="a"} 0.25
left_ratio{slo="b"} -2
# HELP idle Idle threads.
# TYPE idle gauge
idle 1
# HELP lag_seconds The lag.
# TYPE lag_seconds histogram
lag_seconds_bucket{le="0.00005"} 1
lag_seconds_bucket{le="1"} 3
lag_seconds_bucket{le="+Inf"} 6
lag_seconds_sum 7.5
lag_seconds_count 6
"#;
        assert_eq!(scrape.into_text(), expected);
        assert_eq!(ALL[0].labels, ["probe", "slo"]);
    }
}
