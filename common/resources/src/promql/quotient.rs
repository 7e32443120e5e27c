//! Splits a `raw` ratio that divides two rates into the queries for its events.
//!
//! A mean of such a ratio over time weighs a quiet minute like a busy one, and leaves out the time
//! in which the errors have no series. Prometheus divides the sums of the whole window instead.

use probity_proto::v1::{MetricQuery, RatioIndicator, RawIndicator};

use super::query::{GROWTHS, Query, TOTALS, is_zero};
use super::ratio::Ratio;
use super::selector::Selector;
use super::syntax::{Expr, Form};

/// A number up to this size is added to a total only to avoid a division by zero.
const EPSILON_MAX: f64 = 0.001;

/// The same indicator with events, if its query is `A / B` or `1 - A / B` for two rates.
pub fn as_events(raw: &RawIndicator) -> Option<RatioIndicator> {
    let written = raw.ratio.as_ref()?;
    let query = Query::parse(&written.query).ok()?;
    let mut is_failure = raw.is_failure;
    let mut expr = unguarded(&query.expr);
    if let Form::Binary { operator: "-", sides, .. } = &expr.form
        && number(&sides[0]) == Some(1.0)
    {
        is_failure = !is_failure;
        expr = unguarded(&sides[1]);
    }
    let Form::Binary { operator: "/", sides, is_plain: true } = &expr.form else { return None };
    let texts =
        [without_epsilon(&sides[1]), &sides[0]].map(|e| query.write(&e.span, "{{.window}}"));
    let queries = [Query::parse(&texts[0]).ok()?, Query::parse(&texts[1]).ok()?];
    let ratio = Ratio { queries: queries.each_ref(), is_counter: false };
    if !queries.iter().all(|query| is_rate(&query.expr)) || ratio.mixes_units() {
        return None;
    }
    let [total, part] = texts.map(|query| Some(MetricQuery { query, ..written.clone() }));
    let events = RatioIndicator { total, ..RatioIndicator::default() };
    Some(if is_failure {
        RatioIndicator { bad: part, ..events }
    } else {
        RatioIndicator { good: part, ..events }
    })
}

fn number(expr: &Expr) -> Option<f64> {
    match &expr.form {
        Form::Number(value) => Some(*value),
        Form::Parentheses(inner) => number(inner),
        Form::Call { name, arguments, .. } if name == "vector" => number(arguments.first()?),
        _ => None,
    }
}

/// Removes what only replaces a missing value, or keeps a value within 0 and 1.
fn unguarded(expr: &Expr) -> &Expr {
    let is_limit = |limit: &Expr| matches!(number(limit), Some(0.0 | 1.0));
    match &expr.form {
        Form::Parentheses(inner) => unguarded(inner),
        Form::Binary { operator: "or", sides, .. } if sides[1].is_constant() => {
            unguarded(&sides[0])
        }
        Form::Binary { operator: "or" | ">" | ">=" | "!=", sides, is_plain: true }
            if is_zero(&sides[1]) =>
        {
            unguarded(&sides[0])
        }
        Form::Call { name, arguments, .. } if name.starts_with("clamp") => match &arguments[..] {
            [inner, limits @ ..] if limits.iter().all(is_limit) => unguarded(inner),
            _ => expr,
        },
        _ => expr,
    }
}

fn without_epsilon(total: &Expr) -> &Expr {
    match &total.form {
        Form::Parentheses(inner) => without_epsilon(inner),
        Form::Binary { operator: "+", sides, .. }
            if number(&sides[1]).is_some_and(|added| added <= EPSILON_MAX) =>
        {
            &sides[0]
        }
        _ => total,
    }
}

/// Whether an expression adds up the events of some time.
fn is_rate(expr: &Expr) -> bool {
    match &unguarded(expr).form {
        Form::Selector(matchers) => Selector(matchers.clone()).is_recorded_rate(),
        Form::Binary { operator: "+" | "-" | "or", sides, .. } => sides.iter().all(is_rate),
        Form::Call { name, arguments, .. } => match name.as_str() {
            "sum" | "clamp_min" | "histogram_count" | "label_replace" => {
                arguments.first().is_some_and(is_rate)
            }
            name => GROWTHS.contains(&name) || TOTALS.contains(&name),
        },
        _ => false,
    }
}
