//! Defines the steps of a scenario: a fault, a check, a gate, or several faults side by side.
//! A load is stored as a step too.

use std::collections::BTreeMap;

use probity_proto::commands::{self, Commands, WORDS_MAX};
use probity_proto::units;
use probity_proto::v1::*;

use crate::define::*;

/// Limit for the parameters of a fault.
const PARAMETERS_MAX: usize = 100;
/// Limit for the members of a parallel step, the levels of a ramp, repeats, and commands of load.
const PARTS_MAX: usize = 20;
/// The question of a gate must fit in a line or two.
const QUESTION_BYTES_MAX: usize = 300;

const UNDO: &[(&str, UndoClass)] = &[
    ("automatic", UndoClass::Automatic),
    ("supervised", UndoClass::Supervised),
    ("permanent", UndoClass::Permanent),
];

const FAULT_KEYS: &[&str] = &["target", "with", "ramp", "for", "undo", "dependency"];

fields! {
    struct FaultFields {
        /// Name of the step.
        name: String = name().required(),
        /// The kind of fault, such as network.loss.
        fault: String = text(),
        /// Instead of fault: a program and its arguments, which run without a shell. The prober
        /// must allow them in faults.commands.
        run: Vec<String> = list_of(1..=WORDS_MAX, "words", text_like("kubectl")),
        /// The command that undoes run. Without it, the step needs undo: permanent.
        undo_by: Vec<String> = list_of(1..=WORDS_MAX, "words", text_like("kubectl")),
        /// One of the names in targets.
        target: String = text(),
        /// Parameters of the fault.
        with: BTreeMap<String, String> = map_of(PARAMETERS_MAX, None, text()),
        /// Parameters that take several values in turn, each for an equal share of the step.
        ramp: BTreeMap<String, Vec<String>> =
            map_of(PARAMETERS_MAX, None, list_of(1..=PARTS_MAX, "values", text())),
        /// With `verdict: any`: the name of the dependency that the step disturbs, for the report.
        dependency: String = text_like("redis.shop:6379"),
        /// How long to wait before the step: a duration or a parameter.
        after: String = string(time, "30s").or("0s"),
        /// How long the fault lasts: a duration or a parameter. With every, the default is half of
        /// that time.
        r#for: String = string(time, "5m"),
        /// The riskiest kind of undo that the step accepts. An automatic fault ends even if Probity
        /// is killed, a supervised fault must be undone by Probity, and a permanent fault cannot be
        /// undone.
        undo: UndoClass = words(UNDO).or("supervised"),
    }
    rules [
        Rule::requires("fault", "target"),
        Rule::requires("fault", "for").without("every"),
        Rule::requires("run", "target"),
        Rule::requires("run", "for").without("every"),
        Rule::need(&["undoBy"], "run"),
        Rule::excludes("run", &["with", "ramp"]),
    ]
}

fn check_words(here: &Here, key: &str, words: &[String], errors: &mut ValidationErrors) {
    let is_line = here.written(key).and_then(|node| node.text()).is_some_and(|t| t.contains(' '));
    if is_line || !words.is_empty() && commands::check(words).is_err() {
        let hint = "expected for example [kubectl, drain, node-7]";
        here.reject(errors, key, "is not a list of a program and its arguments", hint);
    }
}

/// Gives a step the command of a check or a load, which has neither an undo nor a duration.
fn with_helper(step: ScenarioStep, run: Vec<String>) -> ScenarioStep {
    let commands = Commands { run, undo_by: Vec::new() };
    ScenarioStep {
        fault: commands.kind().to_owned(),
        with: commands.to_params(),
        r#for: "0s".to_owned(),
        undo: UndoClass::Permanent.into(),
        ..step
    }
}

/// Turns `run` and `undoBy` into a kind of fault and its parameters.
fn lower_commands(f: &mut FaultFields, errors: &mut ValidationErrors) {
    check_words(&f.here, "run", &f.run, errors);
    check_words(&f.here, "undoBy", &f.undo_by, errors);
    let commands = Commands { run: f.run.clone(), undo_by: f.undo_by.clone() };
    f.fault = commands.kind().to_owned();
    f.with = commands.to_params();
}

fn fault(mut f: FaultFields, errors: &mut ValidationErrors) -> ScenarioStep {
    if !f.run.is_empty() {
        lower_commands(&mut f, errors);
    }
    if let Some(name) = f.ramp.keys().find(|name| f.with.contains_key(*name)) {
        f.here.reject(errors, "ramp", format!("{name} is also set in with"), "keep one");
    }
    let lengths = || f.ramp.values().map(Vec::len);
    if lengths().min() != lengths().max() {
        let hint = "give each parameter one value for each level";
        f.here.reject(errors, "ramp", "has lists of different lengths", hint);
    }
    ScenarioStep {
        name: f.name,
        fault: f.fault,
        target: f.target,
        with: f.with,
        dependency: f.dependency,
        ramp: f.ramp.into_iter().map(|(name, values)| RampParameter { name, values }).collect(),
        after: f.after,
        r#for: f.r#for,
        undo: f.undo.into(),
        ..ScenarioStep::default()
    }
}

fields! {
    struct MemberFields {
        step: ScenarioStep = inline(fault),
    }
    rules [Rule::one_of("action", &["fault", "run"])]
}

fields! {
    struct StepFields {
        step: ScenarioStep = inline(fault),
        /// A question. The game day waits until a user runs `probity gameday continue`.
        gate: String = parsed(question, "Is the queue draining?"),
        /// Steps that run side by side. The next step follows the last of them.
        parallel: Vec<ScenarioStep> =
            list_of(1..=PARTS_MAX, "steps", object(|f: MemberFields, _| f.step)),
        /// A program and its arguments. The prober must allow them in faults.commands. Any exit
        /// code but 0 fails the game day, and the report shows the last lines of the output.
        check: Vec<String> = list_of(1..=WORDS_MAX, "words", text_like("./count-rows")),
        /// Time limit for the command in check. If the command takes longer, it is stopped, and its
        /// result is unknown.
        timeout: u64 = duration_in("1s", "1d").or("1m"),
        /// How often the step runs. Each repetition is evaluated separately.
        repeat: u32 = int(1..=PARTS_MAX as u32),
        /// With repeat: the time from the start of one repetition to that of the next, which does
        /// not wait for the evaluation of the previous one.
        every: u64 = duration_in("2s", "1d"),
    }
    rules [
        Rule::one_of("action", &["fault", "run", "gate", "parallel", "check"]),
        Rule::requires("check", "target"),
        Rule::excludes("check", &["with", "ramp", "for", "undo", "dependency"]),
        Rule::need(&["timeout"], "check"),
        Rule::excludes("repeat", &["gate", "check"]),
        Rule::need(&["every"], "repeat"),
        Rule::excludes("gate", FAULT_KEYS),
        Rule::excludes("parallel", FAULT_KEYS),
    ]
}

/// An item of `steps`.
pub(crate) fn step() -> Type<ScenarioStep> {
    object(|f: StepFields, errors| {
        if f.check.is_empty() {
            let StepFields { gate, parallel, repeat, every: every_us, mut step, .. } = f;
            if every_us > 0 && parallel.is_empty() && step.r#for.is_empty() {
                // The other half is for the injection and the undo, or for a pod to stop.
                step.r#for = units::format_duration(every_us / 2);
            }
            return ScenarioStep { gate, parallel, repeat, every_us, ..step };
        }
        check_words(&f.here, "check", &f.check, errors);
        ScenarioStep { check_timeout_us: f.timeout, ..with_helper(f.step, f.check) }
    })
}

fields! {
    struct LoadFields {
        /// Name of the load.
        name: String = name().required(),
        /// A program and its arguments. The prober must allow them in faults.commands. The process
        /// gets SIGTERM at the end.
        run: Vec<String> = list_of(1..=WORDS_MAX, "words", text_like("./write-rows")).required(),
        /// One of the names in targets.
        target: String = text().required(),
    }
}

/// The field `load`.
pub(crate) fn load() -> Type<Vec<ScenarioStep>> {
    let one = object(|f: LoadFields, errors| {
        check_words(&f.here, "run", &f.run, errors);
        let after = "0s".to_owned();
        let step = ScenarioStep { name: f.name, target: f.target, after, ..Default::default() };
        with_helper(step, f.run)
    });
    list_of(0..=PARTS_MAX, "commands", one)
}

fn question(text: &str) -> Result<String, String> {
    if text.trim().is_empty() || text.len() > QUESTION_BYTES_MAX {
        let bytes = text.trim().len();
        return Err(format!(
            "has {bytes} bytes (expected a question of 1 to {QUESTION_BYTES_MAX})"
        ));
    }
    Ok(text.to_owned())
}

fn time(text: &str) -> Result<String, String> {
    if !text.contains("$(") {
        units::parse_duration(text)?;
    }
    Ok(text.to_owned())
}
