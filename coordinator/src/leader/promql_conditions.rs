//! Evaluates the PromQL conditions of a scenario. `alert_sources.rs` decides when, and commits the
//! answers. Without exactly one number, a condition is unknown (rule R15).

use std::time::Duration;

use probity_coordinator_node::{Live, Node};
use probity_core::slo::feed;
use probity_error::Error;
use probity_proto::v1::*;

use super::prometheus::client::Client;

/// The time for one query. An answer counts for 10 s, so a slower one would always come too late.
const TIMEOUT: Duration = Duration::from_secs(8);

/// Asks the condition's source. The error says why the condition is unknown.
pub(super) async fn ask(
    node: &Node,
    prometheus: &Client,
    namespace: &str,
    condition: &PromqlCondition,
) -> Result<PromqlAnswer, Error> {
    let query = MetricQuery { source: condition.source.clone(), ..MetricQuery::default() };
    let of_namespace = namespace.to_owned();
    let find = move |state: &probity_core::State, _: &Live<'_>| {
        feed::source(state, &of_namespace, &query).cloned()
    };
    let Some(source) = node.query(find).await.ok().flatten() else {
        return Err(format!("DataSource {} was not found", condition.source).into());
    };
    let asked = prometheus.instant(namespace, &source, &condition.query);
    match tokio::time::timeout(TIMEOUT, asked).await {
        Ok(values) => Ok(compare(condition, &values?)?),
        Err(_) => Err(format!("no response within {TIMEOUT:?}").into()),
    }
}

fn compare(condition: &PromqlCondition, values: &[f64]) -> Result<PromqlAnswer, String> {
    let value = match values {
        [] => return Err("the query returned nothing".to_owned()),
        [value] if value.is_nan() => return Err("the query returned NaN".to_owned()),
        [value] => *value,
        many => {
            let count = many.len();
            return Err(format!("the query returned {count} series: use sum, min or max for one"));
        }
    };
    let holds = condition.above.parse::<f64>().ok().is_none_or(|limit| value > limit)
        && condition.below.parse::<f64>().ok().is_none_or(|limit| value < limit);
    // Six digits are enough to read, and bound the length of the text.
    let rounded: f64 = format!("{value:.5e}").parse().unwrap_or(value);
    let is_usual = rounded == 0.0 || (1e-6..1e15).contains(&rounded.abs());
    let value = if is_usual { rounded.to_string() } else { format!("{rounded:e}") };
    Ok(PromqlAnswer { holds, value })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_number_decides_a_condition() {
        let above = PromqlCondition { above: "10".to_owned(), ..PromqlCondition::default() };
        let below = PromqlCondition { below: "0.5".to_owned(), ..PromqlCondition::default() };
        let cases: [(_, &[f64], _); 7] = [
            (&above, &[10.123_456_789], Some((true, "10.1235"))),
            (&above, &[10.0], Some((false, "10"))),
            (&above, &[1e300], Some((true, "1e300"))),
            (&below, &[0.25], Some((true, "0.25"))),
            (&below, &[], None),
            (&below, &[f64::NAN], None),
            (&below, &[0.1, 0.2], None),
        ];
        for (condition, values, expected) in cases {
            let found = compare(condition, values).ok();
            let found = found.as_ref().map(|answer| (answer.holds, answer.value.as_str()));
            assert_eq!(found, expected, "{values:?}");
        }
    }
}
