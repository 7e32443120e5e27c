//! Defines the objectives of an SLO.
//!
//! Which fields an objective needs depends on the SLO around it: on its indicator, its budgeting
//! method, and whether it is a composite. A field that does not fit gets a warning, and is dropped.

use probity_proto::units;
use probity_proto::units::{DAY_US, HOUR_US, MINUTE_US};
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;

use super::indicator::{self, IndicatorUse};
use crate::define::shape::{Format, Shape, TextShape};
use crate::define::*;

/// Limit for the objectives of one SLO. Each has its own budget, alerts and queries.
const OBJECTIVES_MAX: usize = 16;
/// A weight is below this, so that weighted sums cannot overflow.
const WEIGHT_BELOW: u32 = 1_000_000;
const COMPARISONS: &[(&str, Comparison)] = &[
    ("lte", Comparison::Lte),
    ("lt", Comparison::Lt),
    ("gte", Comparison::Gte),
    ("gt", Comparison::Gt),
];

fields! {
    pub(super) struct ObjectiveFields {
        /// A display name. Commands refer to each objective after the first as SLO.NAME. NAME is
        /// this text in lower case, with - for special characters. If the result is empty, a number
        /// or not unique, NAME is the objective's position, counted from 1.
        display_name: String = text(),
        /// The ratio of events, runs or slices that must be good, such as 0.999.
        target: Option<u32> = positive_number(units::parse_ratio_ppm, "0.999", Some(1)),
        /// The same in percent, with or without %, instead of target.
        target_percent: Option<u32> = target_percent(),
        /// With thresholdMetric: the comparison with `value` that a good measurement satisfies.
        op: Option<Comparison> = comparison(),
        /// With thresholdMetric: the limit.
        value: Option<String> = decimal(),
        /// With Timeslices: a slice is good if its ratio of good events reaches this.
        time_slice_target: u32 = slice_target(),
        /// With Timeslices and RatioTimeslices: the length of a slice, as minutes or as a duration.
        /// It must be a whole number of minutes that divides an hour, or of hours that divides a
        /// day.
        time_slice_window: u64 = parsed(slice_length, "5m"),
        indicator: IndicatorUse = indicator::use_fields(),
        /// In a composite: multiplies this objective's burn rate and spent budget.
        composite_weight: u64 = positive_number(weight, "2", Some(WEIGHT_BELOW)).by_default("1"),
    }
    rules [Rule::any_of(&["target", "targetPercent"], "is missing")
        .at("target")
        .hint("expected for example target: 0.999")]
}

pub(super) fn objectives() -> Type<Vec<ObjectiveFields>> {
    list_of(1..=OBJECTIVES_MAX, "objectives", object(as_written))
}

pub(super) fn comparison() -> Type<Comparison> {
    words(COMPARISONS)
}

fn target_percent() -> Type<u32> {
    let shape = TextShape {
        format: Format::NumberOrPercent,
        example: "99.9",
        range: "above 0 and below 100".to_owned(),
        above: Some(0),
        at_most: None,
        below: Some(100),
    };
    scalar(Shape::Text(shape), |text| {
        units::parse_percent_ppm(&format!("{}%", text.trim_end().strip_suffix('%').unwrap_or(text)))
    })
}

fn slice_target() -> Type<u32> {
    let shape = TextShape {
        format: Format::Number,
        example: "0.95",
        range: "above 0 and at most 1".to_owned(),
        above: Some(0),
        at_most: Some(1),
        below: None,
    };
    scalar(Shape::Text(shape), |text| match units::parse_ratio_ppm(text)? {
        0 => Err("with 0, each slice is good: expected for example 0.95".to_owned()),
        ppm => Ok(ppm),
    })
}

fn slice_length(text: &str) -> Result<u64, String> {
    let is_number = !text.is_empty() && text.chars().all(|c| c.is_ascii_digit() || c == '.');
    let us = units::parse_duration(&format!("{text}{}", if is_number { "m" } else { "" }))?;
    let fits = |unit, whole: u64| us > 0 && us.is_multiple_of(unit) && whole.is_multiple_of(us);
    if fits(MINUTE_US, HOUR_US) || fits(HOUR_US, DAY_US) {
        return Ok(us);
    }
    Err(format!(
        "a slice cannot last {}: expected whole minutes that divide an hour, or whole hours that \
         divide a day",
        units::format_duration(us)
    ))
}

fn weight(text: &str) -> Result<u64, String> {
    let milli = units::parse_milli(text)?;
    if !(1..u64::from(WEIGHT_BELOW) * 1_000).contains(&milli) {
        return Err(format!("{text} is out of range (expected above 0 and below {WEIGHT_BELOW})"));
    }
    Ok(milli)
}

/// What the objectives need to know of their SLO. `None` stands for an invalid value.
pub(super) struct Context<'s> {
    pub(super) here: &'s Here,
    pub(super) indicator: &'s IndicatorUse,
    pub(super) method: Option<BudgetingMethod>,
    pub(super) window_us: Option<u64>,
}

/// Checks the objectives against their SLO, and converts them.
pub(super) fn lower(
    all: Vec<ObjectiveFields>,
    slo: &Context<'_>,
    errors: &mut ValidationErrors,
) -> Vec<ObjectiveSpec> {
    let is_composite = all.iter().any(|f| f.indicator.key.is_some());
    check_indicators(&all, is_composite, slo, errors);
    let lower = |f: ObjectiveFields| {
        if !is_composite {
            f.here.warn_unused(errors, &["compositeWeight"], "outside of a composite");
        }
        let target_ppm = target(&f, errors);
        let indicator = if is_composite { &f.indicator } else { slo.indicator };
        let threshold = threshold(&f, indicator, errors);
        let (slice_us, slice_target_ppm) = slices(&f, slo, errors);
        ObjectiveSpec {
            display_name: f.display_name,
            target_ppm,
            threshold,
            slice_target_ppm,
            slice_us,
            indicator: f.indicator.inline,
            indicator_ref: f.indicator.name,
            weight_milli: if is_composite { f.composite_weight } else { 0 },
        }
    };
    all.into_iter().map(lower).collect()
}

fn check_indicators(
    all: &[ObjectiveFields],
    is_composite: bool,
    slo: &Context<'_>,
    errors: &mut ValidationErrors,
) {
    let hint = "give indicator or indicatorRef either to the SLO, or to each of its objectives";
    match (slo.indicator.key, is_composite) {
        (Some(_), false) => {}
        (Some(key), true) => {
            slo.here.reject(errors, key, "an objective also has an indicator", hint);
        }
        // Without valid objectives, it is unknown whether the SLO is a composite.
        (None, false) if all.is_empty() => {}
        (None, false) => slo.here.reject(errors, "indicator", "is missing", hint),
        (None, true) => {
            for f in all.iter().filter(|f| f.indicator.key.is_none()) {
                f.here.reject(errors, "indicator", "is missing", hint);
            }
        }
    }
}

fn target(f: &ObjectiveFields, errors: &mut ValidationErrors) -> u32 {
    if f.target.is_some() {
        f.here.warn_unused(errors, &["targetPercent"], "beside target");
    }
    let ppm = f.target.or(f.target_percent);
    if ppm.is_some_and(|ppm| !(1..1_000_000).contains(&ppm)) {
        let (key, message, hint) = match f.target {
            Some(_) => ("target", "an objective must be above 0 and below 1", "0.999"),
            None => ("targetPercent", "an objective must be above 0 and below 100", "99.9"),
        };
        f.here.reject(errors, key, message, format!("expected for example {hint}"));
    }
    ppm.unwrap_or_default()
}

fn threshold(
    f: &ObjectiveFields,
    indicator: &IndicatorUse,
    errors: &mut ValidationErrors,
) -> Option<Threshold> {
    let keys = ["op", "value"];
    let missing = keys.into_iter().find(|key| !f.here.has(key));
    match (indicator.inline.as_ref().and_then(|inline| inline.kind.as_ref()), missing) {
        (Some(Kind::Probe(_) | Kind::Ratio(_) | Kind::Raw(_)), _) => {
            f.here.warn_unused(errors, &keys, "without thresholdMetric");
            return None;
        }
        (Some(Kind::Threshold(_)), Some(key)) => {
            let hint = "thresholdMetric needs op and value, for example op: lt and value: 0.5";
            f.here.reject(errors, key, "is missing", hint);
        }
        // The core knows the kind of an SLI that is given by its name.
        (None, Some(key)) => f.here.warn_unused(errors, &keys, &format!("without {key}")),
        (Some(Kind::Threshold(_)) | None, None) => {}
    }
    Some(Threshold { op: f.op?.into(), limit: f.value.clone()? })
}

/// Returns the length of a slice, and its target.
fn slices(f: &ObjectiveFields, slo: &Context<'_>, errors: &mut ValidationErrors) -> (u64, u32) {
    const WINDOW: &str = "timeSliceWindow";
    const TARGET: &str = "timeSliceTarget";
    let (name, needed, unused, slices): (_, &[&str], &[&str], _) = match slo.method {
        None => return (0, 0),
        Some(BudgetingMethod::Occurrences) => ("Occurrences", &[], &[WINDOW, TARGET], (0, 0)),
        Some(BudgetingMethod::Timeslices) => {
            ("Timeslices", &[WINDOW, TARGET], &[], (f.time_slice_window, f.time_slice_target))
        }
        Some(BudgetingMethod::RatioTimeslices) => {
            ("RatioTimeslices", &[WINDOW], &[TARGET], (f.time_slice_window, 0))
        }
    };
    f.here.warn_unused(errors, unused, &format!("with the budgeting method {name}"));
    if let Some(key) = needed.iter().find(|key| !f.here.has(key)) {
        let hint = format!("the budgeting method {name} needs {}", needed.join(" and "));
        f.here.reject(errors, key, "is missing", hint);
    }
    if slo.window_us.is_some_and(|window_us| slices.0 > window_us) {
        f.here.reject(errors, WINDOW, "a slice is longer than the time window", "");
    }
    slices
}
