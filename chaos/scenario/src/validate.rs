//! Checks a scenario against the rules that the schema cannot express. Each fault must be of a
//! known kind, with valid parameters. The scenario must define the target groups and parameters
//! that it uses. Each fault must be undone at least as reliably as its step demands.

use probity_proto::commands::is_command;
use probity_proto::lower::references;
use probity_proto::units;
use probity_proto::v1::*;

use crate::any_kind::{AnyKind, similar_kinds};
use crate::fault::undo_word;
use crate::targets::{check_parameters, templates};
use crate::{peer_groups, steps};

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
/// Repeats must not make a plan longer than a scenario without them can be.
const TURNS_MAX: u32 = 100;

/// Returns the problems of a scenario. Stops checking further steps once it has found
/// `PROBLEMS_MAX`.
pub fn validate(spec: &ScenarioSpec) -> Vec<SpecProblem> {
    let mut found = Vec::new();
    for (i, step) in spec.steps.iter().enumerate() {
        if found.len() >= PROBLEMS_MAX {
            return found;
        }
        let path = format!("spec.steps[{i}]");
        if step.gate.is_empty() && step.parallel.is_empty() {
            check_levels(spec, step, &path, &mut found);
        } else {
            check_references(spec, step, &path, &mut found);
        }
        for (j, member) in step.parallel.iter().enumerate() {
            check_levels(spec, member, &format!("{path}.parallel[{j}]"), &mut found);
        }
    }
    check_names(spec, &mut found);
    check_helpers(spec, &mut found);
    check_groups(spec, &mut found);
    check_turns(spec, &mut found);
    check_moves(spec, &mut found);
    check_readiness(spec, &mut found);
    let flaws = crate::exploration::flaws(spec).into_iter().take(PROBLEMS_MAX);
    found.extend(flaws.map(|(path, (message, hint))| SpecProblem { path, message, hint }));
    let time = |text: &str| units::parse_duration(text).ok();
    let total: u64 = spec
        .steps
        .iter()
        .filter_map(|step| steps::duration_us(step, &time))
        .fold(0, u64::saturating_add);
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

/// Checks that each `movesWithin` has a step to judge, so that none passes unseen.
fn check_moves(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    for (i, Expectation { expect, step: only }) in spec.expect.iter().enumerate() {
        let Some(expectation::Expect::Move(MoveExpectation { target, .. })) = expect else {
            continue;
        };
        let hits = |step: &ScenarioStep| {
            let mut own = steps::members(step).iter().filter(|member| member.target == *target);
            step.check_timeout_us == 0
                && own.any(|member| ["", &step.name, &member.name].contains(&only.as_str()))
        };
        let (message, hint) = match spec.targets.iter().find(|group| group.name == *target) {
            None => (format!("unknown target group {target:?}"), "see spec.targets"),
            Some(group) if group.where_up.is_empty() => {
                (format!("{target:?} has no role that could move"), "give it whereUp")
            }
            Some(_) if spec.steps.iter().any(hits) => continue,
            Some(_) => {
                (format!("no step of this expectation disturbs {target:?}"), "see spec.steps")
            }
        };
        found.push(SpecProblem {
            path: format!("spec.expect[{i}].target"),
            message,
            hint: hint.to_owned(),
        });
    }
}

/// Checks that each `readyWithin` names a group of pods.
fn check_readiness(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    for (i, expectation) in spec.expect.iter().enumerate() {
        let Some(expectation::Expect::Ready(ReadyExpectation { target, .. })) = &expectation.expect
        else {
            continue;
        };
        let (message, hint) = match spec.targets.iter().find(|group| group.name == *target) {
            None => (format!("unknown target group {target:?}"), "see spec.targets"),
            Some(group) if group.pods.is_some() => continue,
            Some(_) => (
                format!("{target:?} has no pods that could be ready"),
                "for hosts, write {probe: NAME, verdict: up, recoversWithin: 1m}",
            ),
        };
        let path = format!("spec.expect[{i}].target");
        found.push(SpecProblem { path, message, hint: hint.to_owned() });
    }
}

fn check_turns(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    for (i, step) in spec.steps.iter().enumerate() {
        found.extend(steps::overrun(step, &Default::default()).map(|message| SpecProblem {
            path: format!("spec.steps[{i}].every"),
            message,
            hint: "shorten for, or leave it out".to_owned(),
        }));
    }
    let turns: u32 = spec.steps.iter().map(|step| step.repeat.max(1)).sum();
    if turns > TURNS_MAX {
        found.push(SpecProblem {
            path: "spec.steps".to_owned(),
            message: format!("has {turns} steps with their repeats"),
            hint: format!("at most {TURNS_MAX}"),
        });
    }
}

/// Checks the load, and that each check and each load has its own name.
fn check_helpers(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    let load = spec.load.iter().enumerate().map(|(i, load)| (format!("spec.load[{i}]"), load));
    load.clone().for_each(|(path, load)| check_levels(spec, load, &path, found));
    let checks = spec.steps.iter().enumerate().filter(|(_, step)| step.check_timeout_us > 0);
    let all = spec.steps.iter().flat_map(|step| std::iter::once(step).chain(&step.parallel));
    for (path, helper) in load.chain(checks.map(|(i, step)| (format!("spec.steps[{i}]"), step))) {
        if all.clone().chain(&spec.load).filter(|other| other.name == helper.name).count() > 1 {
            found.push(SpecProblem {
                path: format!("{path}.name"),
                message: format!("another step or load is named {:?}", helper.name),
                hint: "give each its own name".to_owned(),
            });
        }
    }
}

fn check_groups(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    for mut group in spec.targets.iter().cloned() {
        let path = format!("spec.targets.{}", group.name);
        for (field, text) in templates(&mut group) {
            let path = format!("{path}.{field}");
            check_text(spec, text, &path, found);
            if field.contains("$(") && found.len() < PROBLEMS_MAX {
                let message = "a parameter cannot be the name of a label".to_owned();
                found.push(SpecProblem { path, message, hint: "use it in the value".to_owned() });
            }
        }
    }
}

/// Checks that each name of a step that the scenario relies on means exactly one step.
fn check_names(spec: &ScenarioSpec, found: &mut Vec<SpecProblem>) {
    let with_faults =
        spec.steps.iter().filter(|step| step.gate.is_empty() && step.check_timeout_us == 0);
    let all = with_faults.flat_map(|step| std::iter::once(step).chain(&step.parallel));
    let names: Vec<&str> = all.map(|step| step.name.as_str()).collect();
    if names.is_empty() && !spec.steps.is_empty() {
        let (message, hint) =
            ("has only gates and checks".to_owned(), "add a step with a fault".to_owned());
        found.push(SpecProblem { path: "spec.steps".to_owned(), message, hint });
    }
    let groups = spec.steps.iter().enumerate().filter(|(_, step)| !step.parallel.is_empty());
    let groups = groups.map(|(i, step)| (format!("spec.steps[{i}].name"), &step.name));
    let expected = spec.expect.iter().enumerate().filter(|(_, e)| !e.step.is_empty());
    let expected = expected.map(|(i, e)| (format!("spec.expect[{i}].step"), &e.step));
    for (path, name) in groups.chain(expected) {
        let (message, hint) = match names.iter().filter(|known| *known == name).count() {
            1 => continue,
            0 => (
                format!("no step {name:?} injects a fault"),
                format!("known: {}", names[..names.len().min(PROBLEMS_MAX)].join(", ")),
            ),
            n => (format!("{n} steps are named {name:?}"), "give each its own name".to_owned()),
        };
        found.push(SpecProblem { path, message, hint });
    }
}

/// Checks each level of a step's ramp as a step of its own.
fn check_levels(spec: &ScenarioSpec, step: &ScenarioStep, path: &str, all: &mut Vec<SpecProblem>) {
    for level in steps::levels(step) {
        if all.len() >= PROBLEMS_MAX {
            return;
        }
        let level = match peer_groups::with_examples(spec, &level) {
            Ok(level) => level,
            Err(why) => {
                let (path, message) = (format!("{path}.with.to"), why.to_string());
                return all.push(SpecProblem {
                    path,
                    message,
                    hint: "see spec.targets".to_owned(),
                });
            }
        };
        let mut found = Vec::new();
        check_references(spec, &level, path, &mut found);
        check_step(spec, &level, path, &mut found);
        for mut problem in found.into_iter().take(PROBLEMS_MAX) {
            let is_it = |p: &&RampParameter| problem.path == format!("{path}.with.{}", p.name);
            if let Some(parameter) = step.ramp.iter().find(is_it) {
                problem.path = format!("{path}.ramp.{}", parameter.name);
            }
            if !all.contains(&problem) {
                all.push(problem);
            }
        }
    }
}

fn check_references(
    spec: &ScenarioSpec,
    step: &ScenarioStep,
    path: &str,
    found: &mut Vec<SpecProblem>,
) {
    for (key, text) in &step.with {
        let field = if step.check_timeout_us > 0 {
            key.replace("run", "check")
        } else if is_command(&step.fault) {
            key.clone()
        } else {
            format!("with.{key}")
        };
        check_text(spec, text, &format!("{path}.{field}"), found);
    }
    check_text(spec, &step.after, &format!("{path}.after"), found);
    check_text(spec, &step.r#for, &format!("{path}.for"), found);
}

/// Checks that each reference in a text names a parameter.
fn check_text(spec: &ScenarioSpec, text: &str, path: &str, found: &mut Vec<SpecProblem>) {
    let known: Vec<&str> = spec.parameters.iter().map(|p| p.name.as_str()).collect();
    for name in references(text) {
        let is_known = name.strip_prefix("params.").is_some_and(|name| known.contains(&name));
        if !is_known && found.len() < PROBLEMS_MAX {
            found.push(SpecProblem {
                path: path.to_owned(),
                message: format!("$({name}) refers to nothing"),
                hint: format!("parameters: {}", known.join(", ")),
            });
        }
    }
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
    if let AnyKind::Command { has_undo: false } = kind
        && (kind.undo() as i32) < step.undo
    {
        add("run", "has no undo".to_owned(), "add undoBy, or undo: permanent".to_owned());
    } else if (kind.undo() as i32) < step.undo {
        let message = format!(
            "the undo class of {} is {}, which is less reliable than the required {}",
            kind.name(),
            undo_word(kind.undo()),
            undo_word(step.undo())
        );
        add("undo", message, format!("undo: {}", undo_word(kind.undo())));
    }
}
