//! One query with valid syntax, and the counters whose growth it describes.

use std::ops::Range;

use super::rewrite;
use super::selector::Selector;
use super::syntax::{self, Expr, Form};
use super::tokens::{self, Kind, Token, ValidationError};

/// Limit for the bytes of a query. The leader sends it several times a minute.
pub const QUERY_BYTES_MAX: usize = 8_192;
/// A sum of more counters is evaluated, because each counter costs a request.
const TERMS_MAX: usize = 8;
/// The functions that turn a counter into its growth.
pub(super) const GROWTHS: [&str; 3] = ["rate", "irate", "increase"];
/// The functions whose result grows with the length of their range.
pub(super) const TOTALS: [&str; 6] =
    ["increase", "delta", "changes", "resets", "sum_over_time", "count_over_time"];

/// A query with valid syntax. It can contain `{{.window}}`.
#[derive(Debug, Clone)]
pub struct Query {
    text: String,
    tokens: Vec<Token>,
    pub(super) expr: Expr,
}

/// One part of a sum of counters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Term {
    /// The growth of all its series is added up.
    pub counter: Counter,
    /// Whether the sum subtracts this part.
    pub is_subtracted: bool,
}

/// Series that only grow, except when they start again at 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Counter {
    /// Stored series.
    Stored(Selector),
    /// The results of an expression.
    Computed(String),
}

impl Counter {
    /// An expression for its growth per second, summed for each value of the labels `by`.
    pub fn rate(&self, window: &str, by: &[String]) -> String {
        match self {
            Counter::Stored(selector) => sum_by(by, &format!("rate({selector}[{window}])")),
            Counter::Computed(expression) => {
                sum_by(by, &format!("rate(({expression})[{window}:])"))
            }
        }
    }
}

/// The sum of an expression for each value of the labels `by`.
pub(crate) fn sum_by(by: &[String], expression: &str) -> String {
    if by.is_empty() {
        return format!("sum({expression})");
    }
    let name =
        |label: &String| if label.contains('.') { format!("{label:?}") } else { label.clone() };
    format!("sum by ({}) ({expression})", by.iter().map(name).collect::<Vec<_>>().join(", "))
}

impl std::fmt::Display for Counter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Counter::Stored(selector) => selector.fmt(f),
            Counter::Computed(expression) => f.write_str(expression),
        }
    }
}

impl Query {
    /// Parses a query. The error says at which character the error is.
    pub fn parse(text: &str) -> Result<Query, String> {
        if text.len() > QUERY_BYTES_MAX {
            let bytes = text.len();
            return Err(format!("the query has {bytes} bytes: expected at most {QUERY_BYTES_MAX}"));
        }
        Query::of_any_length(text)
    }

    fn of_any_length(text: &str) -> Result<Query, String> {
        let describe = |ValidationError { at, message }| {
            let before = &text[..at];
            let column = before.chars().rev().take_while(|&c| c != '\n').count() + 1;
            if !text.trim_end().contains('\n') {
                return format!("invalid PromQL at character {column}: {message}");
            }
            let line = before.matches('\n').count() + 1;
            format!("invalid PromQL in line {line} of the query, at character {column}: {message}")
        };
        let tokens = tokens::split(text).map_err(describe)?;
        let expr = syntax::parse(text, &tokens).map_err(describe)?;
        Ok(Query { text: text.to_owned(), tokens, expr })
    }

    /// Whether the query contains `{{.window}}`.
    pub fn has_window(&self) -> bool {
        self.tokens.iter().any(|token| token.kind == Kind::Window)
    }

    /// The query on one line and without comments, with a duration in place of `{{.window}}`.
    pub fn with_window(&self, window: &str) -> String {
        self.write(&self.expr.span, window)
    }

    /// The query with 0 for the constants that guard it against a division by zero, as in
    /// `or vector(1)`. They would count as events.
    pub fn without_invented_events(&self) -> Query {
        self.replaced(rewrite::guards(&self.expr).into_iter().map(|span| (span, "0".to_owned())))
    }

    /// The query without its outer guards, so that it has no value if its series have vanished.
    pub fn unguarded(&self) -> Query {
        let inner = &self.text[rewrite::guarded(&self.expr).span.clone()];
        self.replaced([(self.expr.span.clone(), inner.to_owned())])
    }

    /// The query for each spelling of its bucket bounds. Prometheus 3 stores `le="1"` as `"1.0"`.
    pub fn with_any_spelling(&self) -> Query {
        self.replaced(rewrite::bounds(&self.text, &self.tokens))
    }

    /// The selectors for all buckets of a histogram, unless a function takes the buckets apart.
    fn summed_buckets(&self) -> Vec<(Range<usize>, Selector)> {
        let mut found = Vec::new();
        for part in self.expr.parts() {
            match &part.form {
                Form::Call { name, .. } if name == "max" || name.starts_with("histogram_") => {
                    return Vec::new();
                }
                Form::Selector(all) => found.push((part.span.clone(), Selector(all.clone()))),
                _ => {}
            }
        }
        found.retain(|(_, selector)| selector.has_all_buckets());
        found
    }

    /// The first selector of which the query adds up all buckets.
    pub fn sums_buckets(&self) -> Option<Selector> {
        self.summed_buckets().into_iter().next().map(|(_, selector)| selector)
    }

    /// The query with only the last of such buckets, which has each event once.
    pub fn with_last_bucket(&self) -> Query {
        let last = |all: Selector| all.with_any("le", ["+Inf"].into_iter()).to_string();
        self.replaced(self.summed_buckets().into_iter().map(|(span, all)| (span, last(all))))
    }

    /// Replaces parts of the text, which come from left to right.
    fn replaced(
        &self,
        parts: impl IntoIterator<Item = (Range<usize>, String), IntoIter: DoubleEndedIterator>,
    ) -> Query {
        let mut text = self.text.clone();
        parts.into_iter().rev().for_each(|(span, new)| text.replace_range(span, &new));
        Query::of_any_length(&text).unwrap_or_else(|_| self.clone())
    }

    /// All selectors of the query.
    pub fn selectors(&self) -> Vec<Selector> {
        let selector = |part: &Expr| match &part.form {
            Form::Selector(matchers) => Some(Selector(matchers.clone())),
            _ => None,
        };
        self.expr.parts().into_iter().filter_map(selector).collect()
    }

    /// The counters whose growth the query describes, or `None` if it must be evaluated.
    /// `is_counter` says that the values of the query are counters, which a rate never is.
    pub fn terms(&self, is_counter: bool) -> Option<Vec<Term>> {
        let gives_counters = self.gives_counters(is_counter);
        let mut terms = Vec::new();
        if self.add_terms(&self.expr, gives_counters, &mut terms) && terms.len() <= TERMS_MAX {
            return Some(terms);
        }
        let counter = Counter::Computed(self.with_window(""));
        gives_counters.then(|| vec![Term { counter, is_subtracted: false }])
    }

    /// Whether the values of the query are counters. `is_counter` is what its SLO says.
    pub fn gives_counters(&self, is_counter: bool) -> bool {
        let is_rate = |part: &&Expr| match &part.form {
            Form::Call { name, .. } => GROWTHS.iter().chain(&TOTALS).any(|known| known == name),
            _ => false,
        };
        is_counter && !self.has_window() && !self.expr.parts().iter().any(is_rate)
    }

    /// Adds the terms of `expr`, and returns whether it is a sum of counters.
    fn add_terms(&self, expr: &Expr, gives_counters: bool, terms: &mut Vec<Term>) -> bool {
        let first = terms.len();
        let counter = match &expr.form {
            Form::Parentheses(inner) => return self.add_terms(inner, gives_counters, terms),
            Form::Call { name, arguments, .. } if name == "sum" && arguments.len() == 1 => {
                return self.add_terms(&arguments[0], gives_counters, terms);
            }
            Form::Call { name, arguments, .. }
                if name == "clamp_min"
                    && arguments.len() == 2
                    && is_zero(&arguments[1])
                    && !gives_counters =>
            {
                return self.add_terms(&arguments[0], gives_counters, terms)
                    && terms[first..].iter().all(|t| !t.is_subtracted);
            }
            Form::Binary { operator: operator @ ("+" | "-"), sides, is_plain: true } => {
                let is_sum = self.add_terms(&sides[0], gives_counters, terms);
                let second = terms.len();
                let is_sum = is_sum && self.add_terms(&sides[1], gives_counters, terms);
                terms[second..].iter_mut().for_each(|t| t.is_subtracted ^= *operator == "-");
                return is_sum;
            }
            // Neither `or vector(0)` nor `> 0` changes a count.
            Form::Binary { operator: operator @ ("or" | ">"), sides, is_plain: true }
                if is_zero(&sides[1]) =>
            {
                return self.add_terms(&sides[0], gives_counters, terms)
                    && (*operator == "or" || terms[first..].iter().all(|t| !t.is_subtracted));
            }
            Form::Number(_) => return false,
            Form::Selector(matchers) if gives_counters => {
                Counter::Stored(Selector(matchers.clone()))
            }
            _ if gives_counters => Counter::Computed(self.write(&expr.span, "")),
            _ => match grown_selector(expr) {
                Some(selector) => Counter::Stored(selector),
                None => return false,
            },
        };
        terms.push(Term { counter, is_subtracted: false });
        true
    }

    pub(super) fn write(&self, span: &Range<usize>, window: &str) -> String {
        let (mut text, mut end) = (String::new(), span.start);
        for token in self.tokens.iter().filter(|token| span.contains(&token.span.start)) {
            if token.span.start > end {
                text.push(' ');
            }
            let is_window = token.kind == Kind::Window;
            text.push_str(if is_window { window } else { &self.text[token.span.clone()] });
            end = token.span.end;
        }
        text
    }
}

/// The selector in `rate(SELECTOR[RANGE])` and its like.
fn grown_selector(expr: &Expr) -> Option<Selector> {
    if let Form::Call { name, arguments, .. } = &expr.form
        && GROWTHS.contains(&name.as_str())
        && let [Expr { form: Form::Range { of, is_subquery: false, .. }, .. }] = &arguments[..]
        && let Form::Selector(matchers) = &of.form
    {
        return Some(Selector(matchers.clone()));
    }
    None
}

/// Recognises `0`, `vector(0)` and `0 * ANYTHING`.
pub(super) fn is_zero(expr: &Expr) -> bool {
    match &expr.form {
        Form::Number(value) => *value == 0.0,
        Form::Parentheses(inner) => is_zero(inner),
        Form::Call { name, arguments, .. } => name == "vector" && arguments.iter().all(is_zero),
        Form::Binary { operator, sides, .. } => *operator == "*" && sides.iter().any(is_zero),
        Form::Text | Form::Selector(_) | Form::Range { .. } | Form::Modified(_) => false,
    }
}
