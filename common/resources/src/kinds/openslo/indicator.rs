//! Defines `kind: SLI`, and the indicators that an SLO or an objective has in place.

use probity_proto::OPENSLO_VERSION;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;

use super::metric::{self, Metric};
use super::names::openslo_name;
use crate::define::*;
use crate::promql::as_events;

fields! {
    struct IndicatorFields {
        /// A description of the indicator.
        description: Option<String> = description(),
        /// The ratio of good events.
        ratio_metric: Option<Kind> = object(ratio).flatten(),
        /// A value that each objective compares with a limit, by its op and value.
        threshold_metric: Option<Kind> = metric::query().map(Kind::Threshold),
    }
    rules [Rule::one_of("metric", &["ratioMetric", "thresholdMetric"])]
}

/// Any value, as earlier releases accepted. Only a text is kept.
fn description() -> Type<String> {
    note().then(|(), at, _| Some(at.scalar().unwrap_or_default().to_owned()))
}

/// The `spec` of an SLI. After an error, it can lack its kind.
pub(crate) fn spec() -> Type<IndicatorSpec> {
    object(|f: IndicatorFields, _| IndicatorSpec {
        description: f.description.unwrap_or_default(),
        kind: f.ratio_metric.xor(f.threshold_metric),
    })
}

fields! {
    struct InlineFields {
        /// May be left out.
        _api_version: String = word(&[OPENSLO_VERSION]),
        /// May be left out.
        _kind: String = word(&["SLI"]),
        /// OpenSLO's metadata of the indicator. It is stored, but has no effect.
        _metadata: () = note(),
        /// Describes the indicator.
        spec: IndicatorSpec = spec().required(),
    }
}

fields! {
    struct UseFields {
        /// What is measured: an SLI that is defined inline.
        indicator: Option<IndicatorSpec> = object(|f: InlineFields, _| f.spec),
        /// The name of an SLI, instead of indicator.
        indicator_ref: String = openslo_name(),
    }
    rules [Rule::excludes("indicatorRef", &["indicator"])]
}

/// The indicator of an SLO or of an objective.
pub(super) struct IndicatorUse {
    /// The key that is given, even if its value is invalid.
    pub(super) key: Option<&'static str>,
    pub(super) inline: Option<IndicatorSpec>,
    pub(super) name: String,
}

/// The keys `indicator` and `indicatorRef`.
pub(super) fn use_fields() -> Field<IndicatorUse> {
    inline(|f: UseFields, _| IndicatorUse {
        key: ["indicator", "indicatorRef"].into_iter().find(|key| f.here.has(key)),
        inline: f.indicator.filter(|_| f.here.keeps_rules),
        name: f.indicator_ref,
    })
}

fields! {
    struct RatioFields {
        /// Whether the queries give counters, which only rise. Write false for queries that give
        /// rates. With a probe, false gets a warning.
        counter: bool = flag().or("true"),
        /// The good events, or the good runs of a probe.
        good: Option<Metric> = metric::good(),
        /// The bad events, instead of good.
        bad: Option<MetricQuery> = metric::query(),
        /// All events, or all runs of a probe.
        total: Option<Metric> = metric::total(),
        /// A ratio from 0 to 1, instead of good, bad and total.
        raw: Option<MetricQuery> = metric::query(),
        /// Whether raw is the ratio of successes or of failures.
        raw_type: bool = words(&[("success", false), ("failure", true)]),
    }
    rules [
        Rule::one_of("way to count", &["good", "bad", "raw"]),
        Rule::requires("good", "total").without("bad").without("raw"),
        Rule::requires("bad", "total").without("good").without("raw"),
        Rule::excludes("raw", &["total"]).without("good").without("bad"),
        Rule::requires("raw", "rawType")
            .without("good")
            .without("bad")
            .hint("expected success or failure"),
    ]
}

fn ratio(f: RatioFields, errors: &mut ValidationErrors) -> Option<Kind> {
    if !f.here.keeps_rules {
        return None;
    }
    if f.here.has("raw") {
        f.here.warn_unused(errors, &["counter"], "with raw");
        let raw = RawIndicator { ratio: f.raw, is_failure: f.raw_type };
        return Some(as_events(&raw).map_or(Kind::Raw(raw), Kind::Ratio));
    }
    f.here.warn_unused(errors, &["rawType"], "without raw");
    let is_bad = f.bad.is_some();
    let part = f.good.or(f.bad.map(|bad| Metric::Query(Box::new(bad))));
    match (part?, f.total?) {
        (Metric::Query(part), Metric::Query(total)) => {
            let (good, bad) = if is_bad { (None, Some(*part)) } else { (Some(*part), None) };
            Some(Kind::Ratio(RatioIndicator { counter: f.counter, good, bad, total: Some(*total) }))
        }
        (Metric::Runs(good, _), Metric::Runs(total, here)) => {
            if !f.counter {
                f.here.warn_unused(errors, &["counter"], "because a probe always counts runs");
            }
            if total.probe != good.probe && !total.probe.is_empty() {
                let message =
                    format!("good uses probe {:?}, but total uses {:?}", good.probe, total.probe);
                here.reject(errors, "probe", message, "both must use the same probe");
            }
            Some(Kind::Probe(good))
        }
        (Metric::Query(_), Metric::Runs(..)) | (Metric::Runs(..), Metric::Query(_)) => {
            let hint = "use queries for both, or one probe for good and total";
            f.here.reject(errors, "total", "a ratio cannot mix a probe and a query", hint);
            None
        }
    }
}
