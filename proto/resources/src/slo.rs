//! Defines `kind: SLO`: OpenSLO v1 documents whose metric source is a probe.

use probity_proto::units;
use probity_proto::v1::*;

use crate::define::shape::{Format, Shape, TextShape};
use crate::define::*;

const WINDOW_RANGE: &str = "1h to 400d";

fields! {
    struct SloFields {
        /// Name of the service. It becomes a label of the alerts.
        service: String = text().required(),
        /// What the objective means, for people.
        description: String = text(),
        /// The measured ratio.
        indicator: Option<GoodFields> = object(|f: IndicatorFields, _| f.spec).flatten().required(),
        _indicator_ref: () = unsupported(),
        /// The period of the objective.
        time_window: Vec<u64> =
            list_of(1..=1, "windows", object(|f: WindowFields, _| f.duration)).required(),
        /// How the ratio is computed: good runs divided by all runs.
        _budgeting_method: () = words(&[("Occurrences", ())]).or("Occurrences"),
        /// The objective.
        objectives: Vec<(String, u32)> = list_of(1..=1, "objectives", object(objective))
            .hint("write one SLO document for each objective")
            .required(),
        /// The burn rate policy. An empty list disables alerts.
        alert_policies: Option<Vec<String>> =
            list_of(0..=1, "policies", object(|f: PolicyFields, _| f.alert_policy_ref))
                .hint("put all rules into one BurnRatePolicy")
                .by_default("the SRE workbook's rules"),
    }
}

/// The `spec` of an SLO.
pub(super) fn spec() -> Type<SloSpec> {
    object(slo)
}

fn slo(mut f: SloFields, _: &mut Mistakes) -> SloSpec {
    let (probe, max_duration_us) =
        f.indicator.map(|f| (f.probe, f.max_duration)).unwrap_or_default();
    let (objective, target_ppm) = f.objectives.pop().unwrap_or_default();
    SloSpec {
        service: f.service,
        description: f.description,
        probe,
        max_duration_us,
        window_us: f.time_window.pop().unwrap_or_default(),
        objective,
        target_ppm,
        no_alerts: f.alert_policies.as_ref().is_some_and(Vec::is_empty),
        policy: f.alert_policies.and_then(|mut all| all.pop()).unwrap_or_default(),
        ..SloSpec::default()
    }
}

fields! {
    struct IndicatorFields {
        /// OpenSLO's metadata of the indicator. It is only stored.
        _metadata: () = note(),
        /// Describes the indicator.
        spec: Option<GoodFields> = object(|f: IndicatorSpecFields, _| f.ratio_metric).required(),
    }
}

fields! {
    struct IndicatorSpecFields {
        /// What the indicator means, for people. It is only stored.
        _description: () = note(),
        /// The ratio of good runs to all runs.
        ratio_metric: Option<GoodFields> = object(ratio).required(),
        _threshold_metric: () = unsupported(),
    }
}

fields! {
    struct RatioFields {
        /// Whether the numbers are counts. Probity always counts runs, so false gets a warning.
        counter: bool = flag().or("true"),
        /// The good runs.
        good: Option<GoodFields> = object(|f: GoodMetricFields, _| f.metric_source).required(),
        /// All runs.
        total: Option<TotalFields> = object(|f: TotalMetricFields, _| f.metric_source).required(),
        _bad: () = unsupported(),
        _raw: () = unsupported(),
        _raw_type: () = unsupported(),
    }
}

fn ratio(f: RatioFields, mistakes: &mut Mistakes) -> Option<GoodFields> {
    if !f.counter {
        f.here.warn_unused(mistakes, &["counter"], "because Probity always counts runs");
    }
    let (good, total) = (f.good?, f.total?);
    if total.probe != good.probe && !total.probe.is_empty() {
        let message = format!("good uses probe {:?}, but total uses {:?}", good.probe, total.probe);
        total.here.mistake(mistakes, "probe", message, "both must use the same probe");
    }
    Some(good)
}

fields! {
    struct GoodMetricFields {
        /// The source of the good runs.
        metric_source: Option<GoodFields> = object(|f: GoodSourceFields, _| f.spec).required(),
    }
}

fields! {
    struct TotalMetricFields {
        /// The source of all runs.
        metric_source: Option<TotalFields> = object(|f: TotalSourceFields, _| f.spec).required(),
    }
}

fields! {
    struct GoodSourceFields {
        _source: () = inline(source),
        /// Which runs are good.
        spec: Option<GoodFields> = object(as_written::<GoodFields>).required(),
    }
}

fields! {
    struct TotalSourceFields {
        _source: () = inline(source),
        /// Which runs count.
        spec: Option<TotalFields> = object(as_written::<TotalFields>).required(),
    }
}

fields! {
    struct SourceFields {
        /// The kind of source.
        _type: () = words(&[("probity", ())])
            .hint("other metric sources are not supported by this version")
            .required(),
        /// The name of an OpenSLO data source. It has no effect, and gets a warning.
        _metric_source_ref: () = note(),
    }
}

fn source(f: SourceFields, mistakes: &mut Mistakes) {
    f.here.warn_unused(mistakes, &["metricSourceRef"], "because the source is always a probe");
}

fields! {
    struct GoodFields {
        /// Name of the probe.
        probe: String = text_like("web").required(),
        /// The outcome of the runs.
        _outcome: () = words(&[("good", ())]).or("good"),
        /// A run that takes longer does not count as good.
        max_duration: u64 = duration(),
    }
}

fields! {
    struct TotalFields {
        /// Name of the probe; the same as for good.
        probe: String = text_like("web").required(),
        /// What is counted.
        _unit: () =
            words(&[("run", ())]).hint("unit round is not supported by this version").or("run"),
    }
}

fields! {
    struct WindowFields {
        /// The length, such as 28d. It can also use M (30 days), Q (90 days) and Y (365 days).
        duration: u64 = window_duration().required(),
        /// Must be given, and true.
        _is_rolling: bool = flag(),
        _calendar: () = unsupported(),
    }
    rules [
        Rule::any_of(&["isRolling: true"], "calendar windows are not supported by this version")
            .at("isRolling")
            .hint("isRolling: true"),
    ]
}

fn window_duration() -> Type<u64> {
    let shape = TextShape {
        format: Format::String,
        example: "28d",
        range: WINDOW_RANGE.to_owned(),
        ..TextShape::default()
    };
    scalar(Shape::Text(shape), openslo_duration)
}

/// Parses a duration in OpenSLO's units: m, h, d, w, M (30 days), Q (90 days), Y (365 days). It
/// must be at least an hour and at most 400 days.
fn openslo_duration(text: &str) -> Result<u64, String> {
    let day = 86_400_000_000u64;
    let long = [('M', 30), ('Q', 90), ('Y', 365)].iter().find_map(|(unit, days)| {
        let count: u64 = text.strip_suffix(*unit)?.parse().ok()?;
        count.checked_mul(days * day)
    });
    let us = match long {
        Some(us) => us,
        None => units::parse_duration(text)?,
    };
    if (3_600_000_000..=400 * day).contains(&us) {
        Ok(us)
    } else {
        Err(format!("{text} is out of range (expected {WINDOW_RANGE})"))
    }
}

fields! {
    struct ObjectiveFields {
        /// A name for people.
        display_name: String = text(),
        /// The share of runs that must be good, such as 0.999.
        target: Option<u32> = positive_number(units::parse_ratio_ppm, "0.999", Some(1)),
        /// The same in percent, instead of target.
        target_percent: Option<u32> =
            positive_number(target_percent, "99.9", Some(100)),
        _op: () = unsupported(),
        _value: () = unsupported(),
        _time_slice_target: () = unsupported(),
        _time_slice_window: () = unsupported(),
        _composite_weight: () = unsupported(),
    }
    rules [Rule::any_of(&["target", "targetPercent"], "is missing")
        .at("target")
        .hint("expected for example target: 0.999")]
}

/// Returns the name of an objective, and its target in parts per million.
fn target_percent(text: &str) -> Result<u32, String> {
    units::parse_percent_ppm(&format!("{text}%"))
}

fn objective(f: ObjectiveFields, mistakes: &mut Mistakes) -> (String, u32) {
    if f.target.is_some() {
        f.here.warn_unused(mistakes, &["targetPercent"], "beside target");
    }
    let ppm = f.target.or(f.target_percent);
    if ppm.is_some_and(|ppm| !(1..1_000_000).contains(&ppm)) {
        let message = "an objective must be above 0 and below 1";
        f.here.mistake(mistakes, "target", message, "expected for example 0.999");
    }
    (f.display_name, ppm.unwrap_or_default())
}

fields! {
    struct PolicyFields {
        /// Name of a BurnRatePolicy.
        alert_policy_ref: String = text().required(),
    }
}

fields! {
    struct DescribedFields {
        /// What this is, for people.
        description: String = text(),
    }
}

pub(super) fn described() -> Type<String> {
    object(|f: DescribedFields, _| f.description)
}
