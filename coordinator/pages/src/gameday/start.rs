//! Starts a game day from the list: a button for each scenario, and the words of its plan.
//! As in a terminal, a person reads the plan and then confirms it.

use maud::{Html, html};
use probity_api::{List, Metadata, Plan, PlannedCost, PlannedStep, Scenario};

use super::words::{action, step_name};
use crate::ui::controls::Permissions;
use crate::ui::fields::result_area;
use crate::ui::table::contains_words;
use crate::ui::words::{duration, names, percent, text};

/// The scenarios stand above the game days, and must not push them off the page.
const SCENARIOS_MAX: usize = 8;

pub(crate) fn scenario_forms(may: &Permissions, all: &List<Scenario>, words: &str) -> Html {
    let mut own: Vec<_> = all.items.iter().map(|scenario| &scenario.metadata).collect();
    own.retain(|Metadata { namespace, name, .. }| {
        may.start_faults.contains(namespace) && contains_words(&[namespace, name], words)
    });
    html! {
        @if !own.is_empty() {
            section #scenarios .first {
                h2 { "Start a game day" }
                div {
                    @for Metadata { namespace, name, .. } in own.iter().take(SCENARIOS_MAX) {
                        form id={ "plan/" (namespace) "/" (name) } method="post"
                            data-post="/api/v1/gameday-starts" data-result="plan" {
                            input type="hidden" name="namespace" value=(namespace);
                            input type="hidden" name="scenario" value=(name);
                            button.btn { "Show the plan" }
                            p { b { (text(name)) } " " small { (text(namespace)) } }
                        }
                    }
                    @if own.len() > SCENARIOS_MAX { p.note { "Use the filter to find more." } }
                }
                (result_area("plan"))
            }
        }
    }
}

/// What a person must know before a game day: its steps, notes, costs and warnings.
pub fn plan_notes(plan: &Plan) -> Vec<String> {
    let mut notes: Vec<String> = plan.load.iter().chain(&plan.steps).map(step_note).collect();
    notes.extend(plan.notes.iter().map(|note| format!("Note: {note}.")));
    notes.extend(plan.costs.iter().map(cost_note));
    notes.extend(plan.unconfirmed_labels.iter().map(|why| {
        format!("Warning: check that these pods still have the labels of their start ({why}).")
    }));
    notes.extend(plan.warnings.iter().map(|warning| format!("Warning: {warning}.")));
    notes.iter().map(|note| text(note)).collect()
}

fn step_note(step: &PlannedStep) -> String {
    let mut note = format!("Step {}: {}", step_name(step), action(step));
    if step.hold_seconds > 0.0 && step.gate.is_none() {
        note += &format!(", for {}", duration(step.hold_seconds));
    }
    if !step.hosts.is_empty() {
        note += &format!(", on {}", step.hosts.join(", "));
    }
    if !step.targets.is_empty() {
        note += &format!(". Undo: {}", step.undo);
    }
    let refusing = step.targets.iter().filter(|target| target.refusal.is_some());
    let refusing = names(refusing.map(|target| target.name.as_str()));
    if !refusing.is_empty() {
        note += &format!(". Not on {refusing}, which would reject it");
    }
    note + "."
}

fn cost_note(cost: &PlannedCost) -> String {
    let [full, left] = [cost.full_outage_ppm, cost.left_ppm].map(|ppm| percent(ppm as f64 / 1e6));
    let but = if cost.excluded { ", but is excluded" } else { "" };
    let bound = probity_api::AtLeast(cost.estimated);
    format!("Budget of {}: a full outage would cost {full}{but}; {bound}{left} is left.", cost.slo)
}
