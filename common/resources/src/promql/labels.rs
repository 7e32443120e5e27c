//! Finds the labels that tell the series of a query's result apart.

use super::query::Query;
use super::syntax::{Expr, Form, Grouping};

/// The aggregations that drop the labels which their clause does not keep.
const AGGREGATIONS: [&str; 9] =
    ["sum", "avg", "min", "max", "count", "group", "stddev", "stdvar", "quantile"];

impl Query {
    /// The labels of the result. `None` if they depend on the stored series.
    pub(crate) fn result_labels(&self) -> Option<Vec<String>> {
        let mut labels = labels_of(&self.expr)?;
        labels.retain(|label| !["le", "__name__"].contains(&label.as_str()));
        Some(labels)
    }
}

fn labels_of(expr: &Expr) -> Option<Vec<String>> {
    let operands: &[Expr] = match &expr.form {
        Form::Selector(_) | Form::Call { grouping: Some(Grouping::Without), .. } => return None,
        Form::Call { grouping: Some(Grouping::By(labels)), .. } => return Some(labels.clone()),
        Form::Call { name, .. } if AGGREGATIONS.contains(&name.as_str()) => &[],
        Form::Number(_) | Form::Text => &[],
        Form::Range { of, .. } | Form::Parentheses(of) | Form::Modified(of) => {
            return labels_of(of);
        }
        Form::Call { arguments, .. } => &arguments[..],
        Form::Binary { sides, .. } => &sides[..],
    };
    operands.iter().find(|operand| !operand.is_constant()).map_or(Some(Vec::new()), labels_of)
}
