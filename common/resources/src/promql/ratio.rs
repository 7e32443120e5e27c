//! Turns the two queries of a ratio into events per second.
//!
//! The unit of an expression can only be guessed. So both queries are divided by the same number,
//! which comes from the total. A wrong guess then changes the number of events, and never the
//! share: `increase(e[5m]) / 300` over `rate(x[5m])` is divided by 1, and `increase(e[5m])` over
//! `increase(x[5m])` by 300.

use super::query::{Query, TOTALS, Term, sum_by};
use super::syntax::{Expr, Form, Length};
use super::tokens;

/// The queries of a ratio.
#[derive(Debug, Clone, Copy)]
pub struct Ratio<'q> {
    /// The query for all events, and that for the good or the bad ones.
    pub queries: [&'q Query; 2],
    /// Whether the SLO says that their values are counters.
    pub is_counter: bool,
}

/// Returns expressions for the events per second of a total and its part, summed over their series
/// and averaged over `window`, such as `5m`. Each has no labels, and is empty without series.
pub fn over_window(
    [total, part]: [&str; 2],
    is_counter: bool,
    window: &str,
) -> Result<[String; 2], String> {
    let parsed = [Query::parse(total)?, Query::parse(part)?];
    let queries = parsed.map(|query| query.without_invented_events().with_any_spelling());
    if tokens::seconds(window).is_none_or(|seconds| seconds <= 0.0) {
        return Err(format!("invalid window {window:?}: expected a duration such as 5m"));
    }
    let ratio = Ratio { queries: queries.each_ref(), is_counter };
    if let Some(both) = ratio.terms() {
        return Ok(both.map(|terms| summed_rate(&terms, window, &[])));
    }
    Ok(ratio.queries.map(|query| {
        let rate = ratio.rate(query, window, &[]);
        if query.has_window() || query.gives_counters(is_counter) {
            return rate;
        }
        format!("avg_over_time(({rate})[{window}:])")
    }))
}

impl Ratio<'_> {
    /// The counters of both queries, or `None` if they must be evaluated.
    pub fn terms(&self) -> Option<[Vec<Term>; 2]> {
        let [total, part] = self.queries;
        Some([total.terms(self.is_counter)?, part.terms(self.is_counter)?])
    }

    /// An expression for the summed events per second of one of the queries. Ranges with a fixed
    /// length stay as they are. The result has one series for each value of the labels `by`.
    pub fn rate(&self, query: &Query, window: &str, by: &[String]) -> String {
        if query.gives_counters(self.is_counter) {
            return summed_rate(&query.terms(self.is_counter).unwrap_or_default(), window, by);
        }
        let sum = sum_by(by, &query.with_window(window));
        let seconds = match self.shared_range() {
            Some(Length::Window) => tokens::seconds(window),
            Some(Length::Seconds(seconds)) => Some(seconds),
            Some(Length::Computed) | None => None,
        };
        seconds.map_or_else(|| sum.clone(), |seconds| format!("({sum} / {seconds})"))
    }

    /// The queries whose values are not counters. The rate of a counter has a known unit.
    fn evaluated(&self) -> impl Iterator<Item = &Query> {
        self.queries.into_iter().filter(|query| !query.gives_counters(self.is_counter))
    }

    fn shared_range(&self) -> Option<Length> {
        counted_range(self.evaluated().next()?, Expr::is_constant)
    }

    /// Whether the queries count different times, such as a second and five minutes, and neither
    /// converts its unit.
    pub fn mixes_units(&self) -> bool {
        let converts = |part: &Expr| match &part.form {
            Form::Binary { operator, .. } => ["*", "/"].contains(operator),
            _ => false,
        };
        let has_plain_unit = |query: &&Query| {
            !query.gives_counters(true) && !query.expr.parts().into_iter().any(converts)
        };
        let [total, part] = self.queries.map(|query| counted_range(query, |_| false));
        self.queries.iter().all(has_plain_unit) && total != part
    }

    /// Whether releases up to 0.3.0 have stored other counts. They judged each query alone.
    pub fn was_scaled_apart(&self) -> bool {
        let is_number = |expr: &Expr| matches!(expr.form, Form::Number(_));
        self.terms().is_none()
            && self.evaluated().any(|query| counted_range(query, is_number) != self.shared_range())
    }
}

/// The range whose events a query counts. `None`: it gives events per second, also if it divides a
/// count by something that `is_time` accepts.
fn counted_range(query: &Query, is_time: fn(&Expr) -> bool) -> Option<Length> {
    let mut counted = None;
    for part in query.expr.parts() {
        match &part.form {
            Form::Binary { operator: "/", sides, .. } if is_time(&sides[1]) => return None,
            Form::Call { name, arguments, .. } if TOTALS.contains(&name.as_str()) => {
                counted = counted.or(arguments.iter().find_map(Expr::range));
            }
            _ => {}
        }
    }
    counted
}

/// Writes the rate of a sum of counters. An added counter without series counts as 0, if another
/// one has series. A subtracted counter must have series.
fn summed_rate(terms: &[Term], window: &str, by: &[String]) -> String {
    let rate = |term: &Term| term.counter.rate(window, by);
    let added: Vec<String> = terms.iter().filter(|t| !t.is_subtracted).map(rate).collect();
    let mut sum = added.concat();
    if added.len() > 1 {
        // Without a label of its own, `or` would keep only the first of the sums.
        let labelled = |(i, rate): (usize, &String)| {
            format!(r#"label_replace({rate}, "term", "{i}", "", "")"#)
        };
        let parts: Vec<String> = added.iter().enumerate().map(labelled).collect();
        sum = sum_by(by, &parts.join(" or "));
    }
    let subtracted = terms.iter().filter(|term| term.is_subtracted);
    subtracted.fold(sum, |sum, term| format!("({sum} - {})", rate(term)))
}
