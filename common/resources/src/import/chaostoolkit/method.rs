//! Converts the method and the rollbacks of an experiment to steps.
//!
//! Chaos Toolkit runs all actions, and then all rollbacks. A step is undone before the next one
//! begins. Both mean the same for actions without a rollback, and for one action with one rollback.

use probity_input::{Node, Value as Written};
use probity_proto::commands::{self, Commands};
use probity_proto::units::format_duration;
use serde_json::{Value, json};

use super::reader::{Activity, Reader, Refusal, given, provider, required, text};

/// The name of the target group of all steps.
pub(super) const TARGET: &str = "host";
/// The time that `maxDuration` has for each command, in addition to its own time-out.
const COMMAND_US: u64 = 300_000_000;
/// How long a step lasts if no pause follows its action.
const HOLD_US_MIN: u64 = 1_000_000;

struct Step {
    name: String,
    commands: Commands,
    after_us: u64,
    hold_us: u64,
}

#[derive(Default)]
pub(super) struct Method {
    steps: Vec<Step>,
    /// The pauses before the first action.
    first_pause_us: u64,
    /// The time that all commands may take.
    commands_us: u64,
}

pub(super) fn read<'e>(root: &'e Node, reader: &mut Reader<'e>) -> Result<Method, Refusal> {
    let mut method = Method::default();
    for activity in reader.activities(root, "method")? {
        // A skipped activity keeps its pauses, because they give the fault its length.
        method.pause(pause_us(&activity, "before", reader)?);
        if let Some(run) = reader.convert("activity", &activity, |r| method.command(&activity, r)) {
            method.steps.push(Step {
                name: reader.unique_name(&activity),
                commands: Commands { run, undo_by: Vec::new() },
                after_us: std::mem::take(&mut method.first_pause_us),
                hold_us: 0,
            });
        }
        method.pause(pause_us(&activity, "after", reader)?);
    }
    if method.steps.is_empty() && reader.refusals.is_empty() {
        return Err(Refusal::at(root, "no action is left, and a scenario needs a step"));
    }
    for activity in reader.activities(root, "rollbacks")? {
        reader.convert("rollback", &activity, |reader| method.add_rollback(&activity, reader));
    }
    for Step { name, .. } in method.steps.iter().filter(|step| step.commands.undo_by.is_empty()) {
        reader.note(format!("step {name} has no rollback, so its effect is permanent"));
    }
    Ok(method)
}

fn pause_us(activity: &Activity<'_>, when: &str, reader: &mut Reader<'_>) -> Result<u64, Refusal> {
    let Some(pauses) = given(activity.node, "pauses") else { return Ok(0) };
    reader.check_keys(pauses, &["before", "after"]);
    given(pauses, when).map_or(Ok(0), |node| reader.seconds(node))
}

impl Method {
    fn pause(&mut self, us: u64) {
        *self.steps.last_mut().map_or(&mut self.first_pause_us, |step| &mut step.hold_us) += us;
    }

    fn command(
        &mut self,
        activity: &Activity<'_>,
        reader: &mut Reader<'_>,
    ) -> Result<Vec<String>, Refusal> {
        let Activity { name, node } = activity;
        match text(required(node, "type")?)? {
            "action" => {}
            "probe" => return Err(Refusal::at(node, "cannot keep a probe outside the hypothesis")),
            other => return Err(Refusal::at(node, format!("type is {other:?}: expected action"))),
        }
        let provider = provider(node, "process")?;
        reader.check_keys(node, &["type", "name", "description", "provider", "pauses"]);
        reader.check_keys(provider, &["type", "path", "arguments", "timeout", "secrets"]);
        let mut words = vec![reader.filled(required(provider, "path")?)?];
        if let Some(node) = given(provider, "arguments") {
            words.extend(arguments(node, reader)?);
        }
        commands::check(&words).map_err(|why| Refusal::at(provider, why))?;
        self.commands_us += COMMAND_US;
        if let Some(timeout) = given(provider, "timeout") {
            self.commands_us += reader.seconds(timeout)?;
            reader.note(format!("{name:?} loses its own timeout, which is added to maxDuration"));
        }
        reader.note("a command fails unless it exits with 0, and runs in the prober's directory");
        reader.note(format!("faults.commands of a prober must allow: {}", commands::join(&words)));
        Ok(words)
    }

    fn add_rollback(
        &mut self,
        activity: &Activity<'_>,
        reader: &mut Reader<'_>,
    ) -> Result<(), Refusal> {
        let undo_by = self.command(activity, reader)?;
        if self.has_rollback() || self.steps.len() > 1 {
            let message = "a step has one action and one rollback: join them into two scripts";
            return Err(Refusal::at(activity.node, message));
        }
        self.pause(pause_us(activity, "before", reader)?);
        if pause_us(activity, "after", reader)? > 0 {
            reader.note("the pause after the rollback is left out");
        }
        reader.note("the rollback also runs after a failure or an abort");
        if let Some(step) = self.steps.first_mut() {
            step.commands.undo_by = undo_by;
        }
        Ok(())
    }

    pub(super) fn has_rollback(&self) -> bool {
        self.steps.iter().any(|step| !step.commands.undo_by.is_empty())
    }

    pub(super) fn hold_at_least(&mut self, us: u64, reader: &mut Reader<'_>) {
        for step in self.steps.iter_mut().filter(|step| step.hold_us < us) {
            let [old, new] = [step.hold_us, us].map(format_duration);
            reader
                .note(format!("step {} lasts {new}, not {old}, so that probes see it", step.name));
            step.hold_us = us;
        }
    }

    /// Adds `steps` and `maxDuration` to the `spec` of a scenario.
    pub(super) fn write(&self, spec: &mut Value) {
        let pauses_us: u64 = self.steps.iter().map(|step| step.after_us + step.hold_us).sum();
        spec["maxDuration"] = format_duration(pauses_us + self.commands_us).into();
        spec["steps"] = self.steps.iter().map(Step::document).collect();
    }
}

impl Step {
    fn document(&self) -> Value {
        let Commands { run, undo_by } = &self.commands;
        let hold = format_duration(self.hold_us.max(HOLD_US_MIN));
        let mut step = json!({"name": self.name, "target": TARGET, "run": run, "for": hold});
        if self.after_us > 0 {
            step["after"] = format_duration(self.after_us).into();
        }
        if undo_by.is_empty() {
            step["undo"] = "permanent".into();
        } else {
            step["undoBy"] = json!(undo_by);
        }
        step
    }
}

fn arguments(node: &Node, reader: &mut Reader<'_>) -> Result<Vec<String>, Refusal> {
    let mut words = Vec::new();
    match &*node.value {
        // Chaos Toolkit gives a single text to a shell.
        Written::Scalar(..) => {
            let line = reader.filled(node)?;
            if !line.trim().is_empty() {
                return commands::split(&line).map_err(|why| Refusal::at(node, why));
            }
        }
        Written::Sequence(items) => {
            for item in items.iter().filter(|item| !item.is_null()) {
                words.push(reader.filled(item)?);
            }
        }
        Written::Mapping(entries) => {
            for (key, _, value) in entries {
                words.push(key.clone());
                if !value.is_null() {
                    words.push(reader.filled(value)?);
                }
            }
        }
    }
    // As in Chaos Toolkit, where an empty value stands for an option without one.
    words.retain(|word| !word.is_empty());
    Ok(words)
}
