//! Finds the value of each parameter of a game day, and fills the values into its target groups.

use std::collections::BTreeMap;

use probity_proto::v1::resource::Spec;
use probity_proto::v1::*;
use probity_proto::{lower, units};

use crate::targets;

/// A reason why a scenario cannot be planned with the given parameters and fleet.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct PlanProblem(pub String);

/// A scenario with the values of its parameters in its target groups. The plan reports problems.
pub fn with_filled_targets(scenario: &Resource, parameters: &BTreeMap<String, String>) -> Resource {
    let mut filled = scenario.clone();
    if let Some(Spec::Scenario(spec)) = &mut filled.spec {
        let values = fill_parameters(spec, parameters, &mut Vec::new());
        *spec = fill_targets(spec, &values, &mut Vec::new());
    }
    filled
}

pub(crate) fn fill_targets(
    spec: &ScenarioSpec,
    values: &BTreeMap<String, String>,
    problems: &mut Vec<PlanProblem>,
) -> ScenarioSpec {
    let mut spec = spec.clone();
    for group in &mut spec.targets {
        let name = group.name.clone();
        for (field, text) in targets::templates(group) {
            let mut report =
                |why| problems.push(PlanProblem(format!("targets.{name}.{field}: {why}")));
            match lower::with_parameters(text, values) {
                // An empty namespace would stand for all.
                Ok(value) if value.is_empty() && !text.is_empty() => {
                    report(format!("{text} is empty: give it a value with --set"))
                }
                Ok(value) => *text = value,
                Err(why) => report(why),
            }
        }
    }
    spec
}

/// Maximum number of parameters of a game day. A scenario cannot define more.
const PARAMETERS_MAX: usize = 100;

/// The value of each parameter: the given one, or else the default. Values are checked against the
/// type and the maximum of their parameter.
pub(crate) fn fill_parameters(
    spec: &ScenarioSpec,
    given: &BTreeMap<String, String>,
    problems: &mut Vec<PlanProblem>,
) -> BTreeMap<String, String> {
    if given.len() > PARAMETERS_MAX {
        let message = format!(
            "{} parameters are given, but at most {PARAMETERS_MAX} are allowed",
            given.len()
        );
        problems.push(PlanProblem(message));
        return BTreeMap::new();
    }
    for name in given.keys().filter(|name| !spec.parameters.iter().any(|p| &p.name == *name)) {
        let known: Vec<&str> = spec.parameters.iter().map(|p| p.name.as_str()).collect();
        problems
            .push(PlanProblem(format!("unknown parameter {name:?} (known: {})", known.join(", "))));
    }
    let mut values = BTreeMap::new();
    for parameter in &spec.parameters {
        let value = given.get(&parameter.name).unwrap_or(&parameter.default).clone();
        let number = |text: &str| match parameter.r#type.as_str() {
            "duration" => units::parse_duration(text),
            "percent" => units::parse_percent_ppm(text).map(u64::from),
            "rate" => units::parse_bytes(text),
            "int" => text.parse::<u64>().map_err(|_| format!("{text:?} is not a whole number")),
            _ => Ok(0),
        };
        match number(&value) {
            Err(message) => {
                problems.push(PlanProblem(format!("parameter {}: {message}", parameter.name)))
            }
            Ok(n)
                if !parameter.max.is_empty() && number(&parameter.max).is_ok_and(|max| n > max) =>
            {
                problems.push(PlanProblem(format!(
                    "parameter {}: {value} is above its maximum of {}",
                    parameter.name, parameter.max
                )));
            }
            Ok(_) => {}
        }
        values.insert(parameter.name.clone(), value);
    }
    values
}
