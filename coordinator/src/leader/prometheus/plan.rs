//! Decides how the indicator of an objective is read: which queries go to which sources, and how
//! their results add up.

use probity_core::State;
use probity_core::slo::feed::{self, Wanted};
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;
use probity_resources::promql::{Counter, Query, Selector};

use super::cells::{Events, Meaning, Slices};

/// The value of `{{.window}}` in a query that is evaluated. It holds two samples of a target that
/// is scraped once a minute, and delays an alert less than Sloth's 5 minutes.
pub(super) const WINDOW: &str = "150s";

/// All that decides the counts of one objective, copied from the state.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Objective {
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) revision: u64,
    pub(crate) step_us: i64,
    /// Each query has its source in `connection`, unless that source does not exist.
    pub(super) indicator: Option<Kind>,
    pub(super) method: BudgetingMethod,
    pub(super) spec: ObjectiveSpec,
}

fn queries(kind: &mut Kind) -> Vec<&mut MetricQuery> {
    match kind {
        Kind::Probe(_) => Vec::new(),
        Kind::Ratio(RatioIndicator { good, bad, total, .. }) => {
            [good, bad, total].into_iter().flatten().collect()
        }
        Kind::Raw(raw) => raw.ratio.iter_mut().collect(),
        Kind::Threshold(query) => vec![query],
    }
}

impl Objective {
    pub(crate) fn of(state: &State, wanted: &Wanted<'_>) -> Objective {
        let mut indicator = wanted.spec.indicator.as_ref().and_then(|spec| spec.kind.clone());
        for query in indicator.iter_mut().flat_map(queries) {
            query.connection = feed::source(state, wanted.namespace, query).cloned().map(Box::new);
        }
        Objective {
            namespace: wanted.namespace.to_owned(),
            name: wanted.name.to_owned(),
            revision: wanted.feed.revision,
            step_us: wanted.step_us as i64,
            indicator,
            method: wanted.spec.method(),
            spec: wanted.spec.objectives.first().cloned().unwrap_or_default(),
        }
    }

    pub(super) fn slices(&self) -> Option<Slices> {
        let target_ppm = match self.method {
            BudgetingMethod::Occurrences => return None,
            BudgetingMethod::Timeslices => Some(self.spec.slice_target_ppm),
            BudgetingMethod::RatioTimeslices => None,
        };
        Some(Slices { length_us: (self.spec.slice_us as i64).max(self.step_us), target_ppm })
    }

    pub(super) fn plan(&self) -> Result<Plan, String> {
        match &self.indicator {
            Some(Kind::Ratio(ratio)) => plan_ratio(ratio),
            Some(Kind::Raw(raw)) => {
                plan_values(raw.ratio.as_ref(), Meaning::Ratio { is_failure: raw.is_failure })
            }
            Some(Kind::Threshold(query)) => {
                let threshold = self.spec.threshold.as_ref();
                let limit = threshold.and_then(|t| Some((t.op(), t.limit.parse().ok()?)));
                let (op, limit) = limit.ok_or("the objective has no op and value")?;
                plan_values(Some(query), Meaning::Limit(op, limit))
            }
            Some(Kind::Probe(_)) | None => Err("the indicator has no query".to_owned()),
        }
    }
}

/// How an indicator is read. It has at least one input.
#[derive(Debug, Clone)]
pub(super) enum Plan {
    /// Events from the samples of counters.
    Counters(Vec<Input<Counter>>),
    /// Events from queries that give rates.
    Rates(Vec<Input<String>>),
    /// Good and bad time from the values of a query.
    Values(Box<Input<String>>, Meaning),
}

/// One thing to read, and its part in the sums of a step.
#[derive(Debug, Clone)]
pub(super) struct Input<T> {
    pub(super) source: DataSourceSpec,
    pub(super) what: T,
    /// How often its events count in all events, and in the bad events.
    in_total: i32,
    in_bad: i32,
    /// Whether a step has no data without it. Otherwise no series means no events.
    is_needed: bool,
}

impl Plan {
    pub(super) fn first_source(&self) -> &DataSourceSpec {
        match self {
            Plan::Counters(inputs) => &inputs[0].source,
            Plan::Rates(inputs) => &inputs[0].source,
            Plan::Values(input, _) => &input.source,
        }
    }
}

/// Adds up what the inputs counted in one step. The error is the input that has no data.
pub(super) fn events<T>(
    inputs: &[Input<T>],
    counted: impl Fn(usize) -> Option<f64>,
) -> Result<Events, &Input<T>> {
    let (mut sum, mut lacking_total, mut has_total) =
        (Events { total: 0.0, bad: 0.0 }, None, false);
    let mut lacking = None;
    for (index, input) in inputs.iter().enumerate() {
        let Some(events) = counted(index) else {
            lacking_total = lacking_total.or((input.in_total > 0).then_some(input));
            lacking = lacking.or(input.is_needed.then_some(input));
            continue;
        };
        has_total |= input.in_total > 0;
        sum.total += f64::from(input.in_total) * events;
        sum.bad += f64::from(input.in_bad) * events;
    }
    lacking_total.filter(|_| !has_total).or(lacking).map_or(Ok(sum), Err)
}

fn parse(query: Option<&MetricQuery>) -> Result<(DataSourceSpec, Query), String> {
    let query = query.ok_or("the indicator lacks a query")?;
    let source = query.connection.as_deref().cloned().ok_or_else(|| {
        format!("the DataSource {:?} does not exist", feed::source_name(query).unwrap_or_default())
    })?;
    Ok((source, Query::parse(&query.query)?))
}

fn plan_values(query: Option<&MetricQuery>, meaning: Meaning) -> Result<Plan, String> {
    let (source, query) = parse(query)?;
    let what = query.with_window(WINDOW);
    let input = Input { source, what, in_total: 1, in_bad: 0, is_needed: true };
    Ok(Plan::Values(Box::new(input), meaning))
}

fn plan_ratio(ratio: &RatioIndicator) -> Result<Plan, String> {
    let (total_source, total) = parse(ratio.total.as_ref())?;
    let (part_source, part) = parse(ratio.good.as_ref().or(ratio.bad.as_ref()))?;
    // Bad events are either the part, or the total less the part.
    let (total_in_bad, part_in_bad) = if ratio.good.is_some() { (1, -1) } else { (0, 1) };
    // Good events have no series while all requests fail. But if they come from another metric or
    // from a bucket, a wrong name looks the same, and must not be taken for an outage.
    let of_total = total.selectors();
    let may_be_absent = |selector: &Selector| {
        !selector.mentions("le") && of_total.iter().any(|own| own.metric() == selector.metric())
    };
    let (Some(total_terms), Some(part_terms)) =
        (total.terms(ratio.counter), part.terms(ratio.counter))
    else {
        let is_needed = match ratio.good {
            Some(_) => !part.selectors().iter().all(may_be_absent),
            None => part.selectors().iter().any(|selector| selector.mentions("le")),
        };
        let rate = |source, query: &Query, in_total, in_bad, is_needed| Input {
            source,
            what: query.rate(ratio.counter, WINDOW),
            in_total,
            in_bad,
            is_needed,
        };
        return Ok(Plan::Rates(vec![
            rate(total_source, &total, 1, total_in_bad, true),
            rate(part_source, &part, 0, part_in_bad, is_needed),
        ]));
    };
    let mut inputs: Vec<Input<Counter>> = Vec::new();
    let total_terms = total_terms.into_iter().map(|term| (term, &total_source, 1, total_in_bad));
    let part_terms = part_terms.into_iter().map(|term| (term, &part_source, 0, part_in_bad));
    for (term, source, in_total, in_bad) in total_terms.chain(part_terms) {
        let known = inputs.iter().position(|i| i.what == term.counter && i.source == *source);
        let index = known.unwrap_or_else(|| {
            let (source, what) = (source.clone(), term.counter.clone());
            inputs.push(Input { source, what, in_total: 0, in_bad: 0, is_needed: false });
            inputs.len() - 1
        });
        let (input, sign) = (&mut inputs[index], if term.is_subtracted { -1 } else { 1 });
        input.in_total += sign * in_total;
        input.in_bad += sign * in_bad;
        input.is_needed = input.in_bad < 0
            && !matches!(&input.what, Counter::Stored(selector) if may_be_absent(selector));
    }
    if inputs.iter().all(|input| input.in_total <= 0) {
        return Err("the query for the total subtracts all that it adds".to_owned());
    }
    // A scrape can arrive between two queries. In this order, it cannot add bad events that are not
    // real.
    inputs.sort_by_key(|input| -input.in_bad);
    Ok(Plan::Counters(inputs))
}
