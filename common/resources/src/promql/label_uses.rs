//! Finds the labels by which a ratio tells its good or bad events from the total.
//!
//! PromQL treats a missing label as empty. So with a misspelt label, `status=~"5.."` selects no
//! error and `status!~"5.."` selects each one, and the budget stays full during an outage. The
//! leader asks the source whether these labels exist.

use std::collections::BTreeMap;

use probity_proto::v1::RatioIndicator;

use super::query::Query;
use super::selector::{Selector, unquote};
use super::syntax::Matcher;

/// OpenTelemetry sets `error.type` only on errors, and `le` has a check of its own.
const EXEMPT: [&str; 4] = ["__name__", "le", "error_type", "error.type"];
/// Limit for the labels of one ratio, because each costs a request.
const USES_MAX: usize = 8;

/// A label that some series of a metric must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelUse {
    /// The name of the label.
    pub label: String,
    /// All series of the metric.
    pub metric: Selector,
    /// The series of the metric that have the label.
    pub labelled: Selector,
    /// Those of them that meet the other conditions of the query. They are cheaper to count.
    pub nearby: Selector,
}

/// The labels that the `good` or `bad` query of a ratio relies on.
pub fn label_uses(ratio: &RatioIndicator) -> Vec<LabelUse> {
    let Some(part) = ratio.good.as_ref().or(ratio.bad.as_ref()) else { return Vec::new() };
    let selectors = |text: &str| Query::parse(text).map(|q| q.selectors()).unwrap_or_default();
    let of_total = ratio.total.as_ref().map(|total| selectors(&total.query)).unwrap_or_default();
    let mut uses: Vec<LabelUse> = Vec::new();
    for selector in selectors(&part.query) {
        let Some(metric) = selector.whole_metric() else { continue };
        for matcher in &selector.0 {
            let label = unquote(&matcher.label);
            let is_exempt =
                EXEMPT.contains(&label) || part.error_labels.iter().any(|named| named == label);
            let is_known = uses.iter().any(|known| known.label == label && known.metric == metric);
            if is_exempt || is_known || is_shared(&selector, matcher, &of_total) {
                continue;
            }
            uses.push(LabelUse {
                label: label.to_owned(),
                labelled: with_label(metric.clone(), matcher),
                nearby: with_label(selector.without(label), matcher),
                metric: metric.clone(),
            });
        }
    }
    uses.truncate(USES_MAX);
    uses
}

/// Whether the total has the same condition, so that a missing label cannot change the ratio.
fn is_shared(selector: &Selector, matcher: &Matcher, of_total: &[Selector]) -> bool {
    let selects_unlabelled = || Selector(vec![matcher.clone()]).test()(&BTreeMap::new());
    of_total.iter().any(|total| {
        total.0.contains(matcher) && (total.metric() == selector.metric() || selects_unlabelled())
    })
}

/// Limits a selector to the series that have the label of `matcher`.
fn with_label(mut selector: Selector, matcher: &Matcher) -> Selector {
    let label = matcher.label.clone();
    selector.0.push(Matcher { label, operator: "!=", value: "\"\"".to_owned() });
    selector
}
