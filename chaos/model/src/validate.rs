//! Checks a scenario against the rules that the schema cannot express. Each fault must be of a
//! known kind, with valid parameters. The scenario must define the target groups and parameters
//! that it uses. Each fault must be undone at least as reliably as its step demands.

use probity_proto::lower::references;
use probity_proto::units;
use probity_proto::v1::*;

use crate::any_kind::{AnyKind, similar_kinds};
use crate::fault::undo_word;
use crate::targets::check_parameters;

/// A problem in a scenario, and its place in the document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecProblem {
    /// The path of the field, such as `spec.steps[0].with.delay`.
    pub path: String,
    /// The problem.
    pub message: String,
    /// A suggestion for fixing the problem, such as `at least 5m`. Can be empty.
    pub hint: String,
}

/// Validation stops after this many problems. A problem's text can be long, because it lists all
/// valid alternatives.
const PROBLEMS_MAX: usize = 100;

/// Returns the problems of a scenario. Stops checking further steps once it has found
/// `PROBLEMS_MAX`.
pub fn validate(spec: &ScenarioSpec) -> Vec<SpecProblem> {
    let mut found = Vec::new();
    for (i, step) in spec.steps.iter().enumerate() {
        if found.len() >= PROBLEMS_MAX {
            return found;
        }
        check_step(spec, step, &format!("spec.steps[{i}]"), &mut found);
    }
    let total: u64 = spec
        .steps
        .iter()
        .filter_map(|s| {
            Some(units::parse_duration(&s.after).ok()? + units::parse_duration(&s.r#for).ok()?)
        })
        .sum();
    if total > spec.max_duration_us {
        found.push(SpecProblem {
            path: "spec.maxDuration".to_owned(),
            message: format!(
                "the steps take {}, which is longer than maxDuration",
                units::format_duration(total)
            ),
            hint: format!("at least {}", units::format_duration(total)),
        });
    }
    found
}

fn check_step(spec: &ScenarioSpec, step: &ScenarioStep, path: &str, found: &mut Vec<SpecProblem>) {
    let mut add = |field: &str, message: String, hint: String| {
        found.push(SpecProblem { path: format!("{path}.{field}"), message, hint })
    };
    let group = spec.targets.iter().find(|t| t.name == step.target);
    if group.is_none() {
        let known: Vec<&str> = spec.targets.iter().map(|t| t.name.as_str()).collect();
        add(
            "target",
            format!("unknown target group {:?}", step.target),
            format!("known: {}", known.join(", ")),
        );
    }
    let texts = step
        .with
        .iter()
        .map(|(k, v)| (format!("with.{k}"), v))
        .chain([("after".to_owned(), &step.after), ("for".to_owned(), &step.r#for)]);
    for (field, text) in texts {
        for name in references(text).into_iter().take(PROBLEMS_MAX) {
            let known = name
                .strip_prefix("params.")
                .is_some_and(|p| spec.parameters.iter().any(|known| known.name == p));
            if !known {
                let all: Vec<&str> = spec.parameters.iter().map(|p| p.name.as_str()).collect();
                add(
                    &field,
                    format!("$({name}) refers to nothing"),
                    format!("parameters: {}", all.join(", ")),
                );
            }
        }
    }
    let Some(kind) = AnyKind::find(&step.fault) else {
        add(
            "fault",
            format!("unknown fault {:?}", step.fault),
            format!("known: {}", similar_kinds(&step.fault)),
        );
        return;
    };
    for (field, message) in check_parameters(kind, group, &step.with) {
        add(&field, message, String::new());
    }
    if (kind.undo() as i32) < step.undo {
        let message = format!(
            "the undo class of {} is {}, which is less reliable than the required {}",
            kind.name(),
            undo_word(kind.undo()),
            undo_word(step.undo())
        );
        add("undo", message, format!("undo: {}", undo_word(kind.undo())));
    }
}
