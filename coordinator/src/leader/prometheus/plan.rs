//! Decides how the indicator of an objective is read: which queries go to which sources, and how
//! their results add up.

use probity_core::State;
use probity_core::slo::feed::{self, Wanted};
use probity_core::slo::policy;
use probity_proto::text::{printable, shorten};
use probity_proto::v1::indicator_spec::Kind;
use probity_proto::v1::*;
use probity_resources::promql::{Counter, Query, Ratio, Selector, as_events};

use super::cells::{Meaning, Slices};

/// Limit for the part of a query that a message quotes.
const QUOTED_BYTES_MAX: usize = 200;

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
    pub(super) group_by: Vec<String>,
    /// Whether its policy switches the alert about missing data off.
    pub(super) may_be_absent: bool,
    /// The correction of a quotient that an earlier release has stored as `raw`.
    pub(super) as_events: Option<RatioIndicator>,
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
        let as_events = match &indicator {
            Some(Kind::Raw(raw)) => as_events(raw),
            Some(_) | None => None,
        };
        let no_data = policy::of(state, wanted.namespace, wanted.spec).and_then(|p| p.no_data);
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
            group_by: wanted.spec.group_by.clone(),
            may_be_absent: no_data.is_some_and(|rule| rule.missing_ppm >= 1_000_000),
            as_events,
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

    /// The queries of the indicator, each with its source.
    pub(super) fn queries(&self) -> Result<Vec<(DataSourceSpec, Query)>, String> {
        self.indicator
            .clone()
            .iter_mut()
            .flat_map(queries)
            .map(|query| parse(Some(query)))
            .collect()
    }

    /// Asks a question about the queries of a ratio. `None` if the objective has no usable ones.
    pub(super) fn ask_ratio<T>(&self, question: impl FnOnce(Ratio<'_>) -> T) -> Option<T> {
        let Some(Kind::Ratio(ratio)) = &self.indicator else { return None };
        let [(_, total), (_, part)] = total_and_part(ratio).ok()?;
        Some(question(Ratio { queries: [&total, &part], is_counter: ratio.counter }))
    }

    /// How the bad events are found.
    pub(super) fn counting(&self) -> Result<Counting, String> {
        let Some(Kind::Ratio(ratio)) = &self.indicator else { return Ok(Counting::Bad) };
        let [(total_source, total), (source, part)] = total_and_part(ratio)?;
        let (mut good, mut all) = (part.selectors(), total.selectors());
        if ratio.good.is_none() {
            let terms = part.terms(ratio.counter).unwrap_or_default();
            if terms.iter().all(|term| !term.is_subtracted) {
                return Ok(Counting::Bad);
            }
            let is_added = |selector: &Selector| {
                terms
                    .iter()
                    .any(|t| !t.is_subtracted && t.counter == Counter::Stored(selector.clone()))
            };
            (all, good) = good.into_iter().partition(is_added);
        }
        let is_part = good.iter().all(|good| all.iter().any(|all| good.is_part_of(all)));
        Ok(if is_part && source == total_source {
            Counting::GoodWithTotal
        } else {
            Counting::GoodApart
        })
    }

    /// `window_s` is the value of `{{.window}}` in the queries that are evaluated.
    pub(super) fn plan(&self, window_s: i64) -> Result<Plan, String> {
        let window = &format!("{window_s}s");
        match &self.indicator {
            Some(Kind::Ratio(ratio)) => plan_ratio(ratio, window, &self.group_by),
            Some(Kind::Raw(raw)) => plan_values(
                raw.ratio.as_ref(),
                Meaning::Ratio { is_failure: raw.is_failure },
                window,
            ),
            Some(Kind::Threshold(query)) => {
                let threshold = self.spec.threshold.as_ref();
                let limit = threshold.and_then(|t| Some((t.op(), t.limit.parse().ok()?)));
                let (op, limit) = limit.ok_or("the objective has no op and value")?;
                plan_values(Some(query), Meaning::Limit(op, limit), window)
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
    pub(super) in_total: i32,
    pub(super) in_bad: i32,
    /// Whether a step has no data without it. Otherwise no series means no events.
    pub(super) is_needed: bool,
}

impl<T: std::fmt::Display> Input<T> {
    /// A sentence about this query.
    pub(super) fn about(&self, what: &str) -> String {
        format!(
            "the query {} {what}",
            shorten(&printable(&self.what.to_string()), QUOTED_BYTES_MAX)
        )
    }
}

impl Input<Counter> {
    pub(super) fn stored(&self) -> Option<&Selector> {
        match &self.what {
            Counter::Stored(selector) => Some(selector),
            Counter::Computed(_) => None,
        }
    }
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

fn parse(query: Option<&MetricQuery>) -> Result<(DataSourceSpec, Query), String> {
    let query = query.ok_or("the indicator lacks a query")?;
    let source = query.connection.as_deref().cloned().ok_or_else(|| {
        format!("the DataSource {:?} does not exist", feed::source_name(query).unwrap_or_default())
    })?;
    Ok((source, Query::parse(&query.query)?.with_any_spelling()))
}

fn total_and_part(ratio: &RatioIndicator) -> Result<[(DataSourceSpec, Query); 2], String> {
    let (total_source, total) = parse(ratio.total.as_ref())?;
    let (part_source, part) = parse(ratio.good.as_ref().or(ratio.bad.as_ref()))?;
    if let Some(error) = [&total, &part].iter().find_map(|q| rate_as_counter(q, ratio.counter)) {
        return Err(error);
    }
    let total = total.with_last_bucket().without_invented_events().unguarded();
    Ok([(total_source, total), (part_source, part.with_last_bucket().without_invented_events())])
}

/// Says so if a query would be read as a counter, although its metric has the name of a rate.
pub(super) fn rate_as_counter(query: &Query, is_counter: bool) -> Option<String> {
    let rate = query.selectors().into_iter().next().filter(Selector::is_recorded_rate)?;
    let metric = printable(rate.metric()?);
    query
        .gives_counters(is_counter)
        .then(|| format!("{metric} is a recorded rate, and not a counter; write counter: false"))
}

fn plan_values(
    query: Option<&MetricQuery>,
    meaning: Meaning,
    window: &str,
) -> Result<Plan, String> {
    let (source, query) = parse(query)?;
    let what = query.with_window(window);
    let input = Input { source, what, in_total: 1, in_bad: 0, is_needed: true };
    Ok(Plan::Values(Box::new(input), meaning))
}

fn plan_ratio(ratio: &RatioIndicator, window: &str, by: &[String]) -> Result<Plan, String> {
    let [(total_source, total), (part_source, part)] = total_and_part(ratio)?;
    // Bad events are either the part, or the total less the part.
    let (total_in_bad, part_in_bad) = if ratio.good.is_some() { (1, -1) } else { (0, 1) };
    // Good events have no series while all requests fail. But if they come from another metric or
    // from a bucket, a wrong name looks the same, and must not be taken for an outage.
    let of_total = total.selectors();
    let may_be_absent = |selector: &Selector| {
        !selector.mentions("le") && of_total.iter().any(|own| own.metric() == selector.metric())
    };
    let both = Ratio { queries: [&total, &part], is_counter: ratio.counter };
    let Some([total_terms, part_terms]) = both.terms() else {
        let is_needed = match ratio.good {
            Some(_) => !part.selectors().iter().all(may_be_absent),
            None => part.selectors().iter().any(|selector| selector.mentions("le")),
        };
        let rate = |source, query: &Query, in_total, in_bad, is_needed| Input {
            source,
            what: both.rate(query, window, by),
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
    if !inputs.iter().any(|input| input.source.aggregate) {
        return Ok(Plan::Counters(inputs));
    }
    let summed = |Input { source, what, in_total, in_bad, is_needed }: Input<Counter>| Input {
        source,
        what: what.rate(window, by),
        in_total,
        in_bad,
        is_needed,
    };
    Ok(Plan::Rates(inputs.into_iter().map(summed).collect()))
}
