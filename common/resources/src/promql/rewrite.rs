//! Finds the parts of a query that must change before its events are counted: guards against a
//! division by zero, and bucket bounds that servers spell in several ways.

use std::collections::BTreeSet;
use std::ops::Range;

use super::syntax::{Expr, Form};
use super::tokens::{Kind, Token};

/// The number in `1` or `vector(1)`.
fn constant(expr: &Expr) -> Option<&Expr> {
    match &expr.form {
        Form::Number(_) => Some(expr),
        Form::Parentheses(inner) => constant(inner),
        Form::Call { name, arguments, .. } if name == "vector" => constant(arguments.first()?),
        _ => None,
    }
}

/// Splits `INNER or vector(1)` and `clamp_min(INNER, 1)` into the inner part and the number.
fn guard(expr: &Expr) -> Option<(&Expr, &Expr)> {
    match &expr.form {
        Form::Binary { operator: "or", sides, .. } => Some((&sides[0], constant(&sides[1])?)),
        Form::Call { name, arguments, .. } if name == "clamp_min" => {
            Some((arguments.first()?, constant(arguments.get(1)?)?))
        }
        _ => None,
    }
}

/// The numbers of the guards that add to the value of `expr`, from left to right.
pub(super) fn guards(expr: &Expr) -> Vec<Range<usize>> {
    if let Some((inner, number)) = guard(expr) {
        return [guards(inner), vec![number.span.clone()]].concat();
    }
    match &expr.form {
        Form::Parentheses(inner) => guards(inner),
        Form::Call { name, arguments, .. } if name == "sum" => {
            arguments.iter().flat_map(guards).collect()
        }
        Form::Binary { operator: "+" | "-" | "or", sides, .. } => {
            sides.iter().flat_map(guards).collect()
        }
        _ => Vec::new(),
    }
}

/// What remains of `expr` without its outer guards, and without `> 0`.
pub(super) fn guarded(expr: &Expr) -> &Expr {
    match &expr.form {
        Form::Parentheses(inner) => guarded(inner),
        Form::Binary { operator: ">" | "!=", sides, is_plain: true }
            if matches!(sides[1].form, Form::Number(0.0)) =>
        {
            guarded(&sides[0])
        }
        _ => guard(expr).map_or(expr, |(inner, _)| guarded(inner)),
    }
}

/// For each `le="1"`, the place of `="1"` and a condition that matches all spellings.
pub(super) fn bounds(query: &str, tokens: &[Token]) -> Vec<(Range<usize>, String)> {
    let text = |token: &Token| &query[token.span.clone()];
    let bound = |three: &[Token]| {
        let [label, operator, value] = three else { return None };
        if text(label) != "le" || text(operator) != "=" || value.kind != Kind::Quoted {
            return None;
        }
        let all = spellings(text(value).trim_matches(['"', '\'', '`']))?;
        let pattern = Vec::from_iter(all).join("|").replace('.', "[.]").replace('+', "[+]");
        Some((operator.span.start..value.span.end, format!("=~\"{pattern}\"")))
    };
    tokens.windows(3).filter_map(bound).collect()
}

/// `None` if the bound has only one spelling.
fn spellings(written: &str) -> Option<BTreeSet<String>> {
    let bound: f64 = written.parse().ok().filter(|bound: &f64| bound.is_finite())?;
    let mut all = BTreeSet::from([written.to_owned(), bound.to_string(), format!("{bound:?}")]);
    let scientific = format!("{bound:e}");
    let (digits, exponent) = scientific.split_once('e')?;
    let exponent: i32 = exponent.parse().ok()?;
    if !(-4..6).contains(&exponent) {
        // Go writes a million as 1e+06.
        all.insert(format!("{digits}e{exponent:+03}"));
    }
    (all.len() > 1).then_some(all)
}
