//! The PromQL that measures an objective over a window.

use probity_proto::lower;
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_resources::promql::{Query, Selector, over_window};

/// What the rules of an objective read.
pub(super) enum Measure<'s> {
    /// The counters of probers, with the matchers that select one probe.
    Runs(String),
    Events(&'s RatioIndicator),
    /// A query that divides for any window itself.
    Ratio {
        query: Query,
        is_failure: bool,
    },
}

/// The expressions for one window.
pub(super) struct Recorded {
    /// All events per second, and the bad ones. A raw ratio has neither.
    pub(super) rates: Option<[String; 2]>,
    pub(super) error_ratio: String,
}

impl<'s> Measure<'s> {
    /// `labelled` is the probe, if the objective has one. The error says why rules cannot measure
    /// the objective as Probity does.
    pub(super) fn of(spec: &'s SloSpec, labelled: &Resource) -> Result<Measure<'s>, String> {
        let not = |why: &str| Err(why.to_owned());
        if !spec.parts.is_empty() {
            return not("composite objectives cannot be exported");
        }
        if spec.method() != BudgetingMethod::Occurrences {
            return not("time slices cannot be exported");
        }
        match (spec.indicator.as_ref().and_then(|it| it.kind.as_ref()), &labelled.spec) {
            (Some(Kind::Ratio(ratio)), _) => Ok(Measure::Events(ratio)),
            (Some(Kind::Threshold(_)), _) => not("a thresholdMetric cannot be exported"),
            (Some(Kind::Raw(raw)), _) => {
                let query = Query::parse(query_of(&raw.ratio))?;
                if !query.has_window() {
                    return not("a raw ratio without {{.window}} would need a mean of ratios");
                }
                Ok(Measure::Ratio { query, is_failure: raw.is_failure })
            }
            _ if spec.max_duration_us > 0 => {
                not("the metrics of probers do not distinguish slow good runs from slow bad ones")
            }
            (_, Some(Spec::Probe(probe))) if lower::push(probe.kind.as_ref()).is_some() => {
                not("no prober counts the runs of a push check")
            }
            (Some(Kind::Probe(_)) | None, _) => Ok(Measure::Runs(format!(
                r#"namespace="{}",probe="{}""#,
                labelled.namespace, spec.probe
            ))),
        }
    }

    /// `events` and `errors` select the recorded rates of this window.
    pub(super) fn over(
        &self,
        window: &str,
        [events, errors]: [&str; 2],
    ) -> Result<Recorded, String> {
        // A counter of errors often has no series until the first error.
        let or_none = |bad: String| format!("({bad}) or 0 * sum({events})");
        let rates = match self {
            Measure::Runs(probe) => {
                let sum = |outcome| format!("sum({})", runs(probe, outcome, window));
                [sum("good|bad"), or_none(sum("bad"))]
            }
            Measure::Events(ratio) => {
                let part = query_of(if ratio.bad.is_some() { &ratio.bad } else { &ratio.good });
                let [total, rate] =
                    over_window([query_of(&ratio.total), part], ratio.counter, window)?;
                let bad = match (ratio.bad.is_some(), may_be_absent(ratio, part)?) {
                    (true, true) => or_none(rate),
                    (true, false) => format!("clamp_min({rate}, 0)"),
                    (false, true) => format!("clamp_min(sum({events}) - ({rate} or vector(0)), 0)"),
                    (false, false) => format!("clamp_min(sum({events}) - ({rate}), 0)"),
                };
                [total, bad]
            }
            Measure::Ratio { query, is_failure } => {
                let ratio = format!("avg({})", query.with_window(window));
                let error_ratio = if *is_failure { ratio } else { format!("1 - {ratio}") };
                return Ok(Recorded { rates: None, error_ratio });
            }
        };
        Ok(Recorded { rates: Some(rates), error_ratio: format!("{errors} / {events}") })
    }

    /// The condition that enough probers have seen a bad run, or all that run the probe.
    pub(super) fn witnesses(&self, window: &str, probers: u32) -> Option<String> {
        let Measure::Runs(probe) = self else { return None };
        let count =
            |outcome| format!("count(sum by (prober) ({}) > 0)", runs(probe, outcome, window));
        Some(format!("{} >= clamp_max({}, {probers})", count("bad"), count("good|bad")))
    }
}

fn runs(probe: &str, outcome: &str, window: &str) -> String {
    format!(r#"rate(probity_probe_runs_total{{{probe},outcome=~"{outcome}"}}[{window}])"#)
}

fn query_of(metric: &Option<MetricQuery>) -> &str {
    metric.as_ref().map_or("", |metric| &metric.query)
}

/// Whether the good or bad `part` counts as 0 while it has no series, as it does for the leader. A
/// wrong bucket, or a wrong metric of good events, means missing data instead.
fn may_be_absent(ratio: &RatioIndicator, part: &str) -> Result<bool, String> {
    let of_total = Query::parse(query_of(&ratio.total))?.selectors();
    let is_in_total = |part: &Selector| of_total.iter().any(|all| all.metric() == part.metric());
    let may_be =
        |part: &Selector| !part.mentions("le") && (ratio.bad.is_some() || is_in_total(part));
    Ok(Query::parse(part)?.selectors().iter().all(may_be))
}
