//! What a report says about an exploration: one row for each dependency. The texts are plain, and
//! the caller escapes them.

use std::collections::BTreeSet;

use probity_api::{Fate, GameDay, GameDayPhase, Impact, PlannedStep};
use probity_proto::times::{duration, exact};
use probity_proto::units::parse_duration;

/// The results for one dependency.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Row {
    /// Its name.
    pub dependency: String,
    /// What happened without it.
    pub cut: String,
    /// What happened while it was slow.
    pub slowed: String,
    /// The longest recovery.
    pub back_after: String,
    /// Who would hear of the outages.
    pub would_page: String,
}

/// Whether a game day explores.
pub fn explores(day: &GameDay) -> bool {
    day.plan.steps.iter().any(|step| step.dependency.is_some())
}

/// The delay of a step that slows its dependency.
pub fn delay(step: &PlannedStep) -> Option<String> {
    delay_us(step).map(exact)
}

fn delay_us(step: &PlannedStep) -> Option<u64> {
    parse_duration(step.params.get("delay")?).ok()
}

fn impacts_of<'a>(day: &'a GameDay, step: &PlannedStep) -> Vec<&'a Impact> {
    day.impacts.iter().filter(|impact| impact.step == step.name).collect()
}

fn has_begun(day: &GameDay, step: &PlannedStep) -> bool {
    let mut injected = day.faults.iter().filter(|fault| fault.active_at.is_some());
    injected.any(|fault| fault.id.starts_with(&format!("{}/{}/", fault.game_day, step.name)))
}

fn is_hit(impact: &&Impact) -> bool {
    matches!(impact.fate, Fate::Down | Fate::Failing)
}

fn joined<'a>(names: impl Iterator<Item = &'a String>) -> String {
    Vec::from_iter(names.map(String::as_str).collect::<BTreeSet<_>>()).join(", ")
}

/// What became of the probes in these steps. A probe is named in the first step that took it down.
pub fn outcome(day: &GameDay, steps: &[&PlannedStep]) -> String {
    let (mut parts, mut down, mut survived) = (Vec::new(), BTreeSet::new(), None);
    for step in steps {
        let mut impacts = impacts_of(day, step);
        let all = impacts.len();
        impacts.retain(|impact| !down.contains(&impact.probe));
        let at = delay(step).map(|delay| format!(" at {delay}")).unwrap_or_default();
        if all == 0 && has_begun(day, step) {
            let word = if day.phase == GameDayPhase::Ended { "interrupted" } else { "under way" };
            parts.push(format!("{word}{at}"));
        }
        let with = |fate: Fate| impacts.iter().copied().filter(move |impact| impact.fate == fate);
        for (fate, word) in [(Fate::Down, "down"), (Fate::Unknown, "unknown")] {
            match with(fate.clone()).count() {
                0 => {}
                n if n == all && fate == Fate::Unknown => parts.push(format!("{word}{at}")),
                _ => parts.push(format!("{} {word}{at}", joined(with(fate).map(|i| &i.probe)))),
            }
        }
        parts.extend(with(Fate::Failing).map(|Impact { probe, good, bad, .. }| {
            format!("{probe} fails {bad} of {} runs{at}", good + bad)
        }));
        parts.extend(with(Fate::Survives).filter_map(|impact| {
            let time =
                duration(impact.first_try_failed_seconds?.round().max(1.0) as u64 * 1_000_000);
            Some(format!("{} failed for {time}{at}, then survived", impact.probe))
        }));
        down.extend(with(Fate::Down).map(|impact| &impact.probe));
        if all > 0 {
            survived = Some(delay(step).map_or("survives".to_owned(), |d| format!("survives {d}")));
        }
    }
    if parts.is_empty() { survived.unwrap_or("not tried".to_owned()) } else { parts.join("; ") }
}

fn back_after(hit: &[&Impact]) -> String {
    let times: Option<Vec<f64>> = hit.iter().map(|impact| impact.back_after_seconds).collect();
    match times.map(|times| times.into_iter().reduce(f64::max)) {
        _ if hit.iter().any(|impact| impact.stuck) => "not back".to_owned(),
        None => "unknown".to_owned(),
        Some(None) => "-".to_owned(),
        Some(Some(seconds)) => duration(seconds.round().max(1.0) as u64 * 1_000_000),
    }
}

fn would_page(hit: &[&Impact]) -> String {
    let receivers = joined(hit.iter().flat_map(|impact| &impact.would_page));
    let is_heard =
        |name: &&String| hit.iter().any(|i| i.probe == **name && !i.would_page.is_empty());
    let unheard = joined(hit.iter().map(|impact| &impact.probe).filter(|name| !is_heard(name)));
    match (receivers.is_empty(), unheard.is_empty()) {
        (_, true) => receivers,
        (true, false) => "nobody".to_owned(),
        (false, false) => format!("{receivers}; nobody for {unheard}"),
    }
}

fn dependencies(day: &GameDay) -> Vec<&String> {
    let mut seen = BTreeSet::new();
    day.plan.steps.iter().flat_map(|step| &step.dependency).filter(|d| seen.insert(*d)).collect()
}

/// The steps that cut a dependency, and those that slow it.
fn steps_of<'a>(day: &'a GameDay, name: &String) -> (Vec<&'a PlannedStep>, Vec<&'a PlannedStep>) {
    let mut own = Vec::from_iter(&day.plan.steps);
    own.retain(|step| step.dependency.as_ref() == Some(name));
    own.sort_by_key(|step| delay_us(step));
    own.into_iter().partition(|step| delay_us(step).is_none())
}

fn hit_in<'a>(day: &'a GameDay, steps: &[&PlannedStep]) -> Vec<&'a Impact> {
    steps.iter().flat_map(|step| impacts_of(day, step)).filter(is_hit).collect()
}

/// The rows, in the order of the steps.
pub fn rows(day: &GameDay) -> Vec<Row> {
    let row = |dependency: &String| {
        let (cuts, delays) = steps_of(day, dependency);
        let hit = [hit_in(day, &cuts), hit_in(day, &delays)].concat();
        Row {
            dependency: dependency.clone(),
            cut: outcome(day, &cuts),
            slowed: outcome(day, &delays),
            back_after: back_after(&hit),
            would_page: would_page(&hit),
        }
    };
    dependencies(day).into_iter().map(row).collect()
}

/// A sentence for each required dependency that a probe does not declare.
pub fn undeclared(day: &GameDay) -> Vec<String> {
    let sentence = |dependency: &String| {
        let mut hit = hit_in(day, &steps_of(day, dependency).0);
        // One bad run can be chance, and an outage that goes on can have another cause.
        hit.retain(|i| !i.declared && !i.stuck && (i.bad > 1 || i.fate == Fate::Down));
        let (need, its) = if hit.len() == 1 { ("needs", "its") } else { ("need", "their") };
        let probes = joined(hit.iter().map(|impact| &impact.probe));
        let text = format!("{probes} {need} {dependency}, and {its} dependsOn does not say so.");
        (!hit.is_empty()).then_some(text)
    };
    dependencies(day).into_iter().filter_map(sentence).collect()
}

/// The headline of an exploration.
pub(crate) fn sentence(day: &GameDay) -> String {
    let all = dependencies(day);
    let (mut harmful, mut open) = (0, 0);
    for (cuts, delays) in all.iter().map(|dependency| steps_of(day, dependency)) {
        let steps = [cuts, delays].concat();
        let is_open = |step: &&PlannedStep| {
            let impacts = impacts_of(day, step);
            impacts.is_empty() || impacts.iter().any(|impact| impact.fate == Fate::Unknown)
        };
        if !hit_in(day, &steps).is_empty() {
            harmful += 1;
        } else if steps.iter().any(is_open) {
            open += 1;
        }
    }
    let rest = match open {
        0 => String::new(),
        _ if day.phase == GameDayPhase::Ended => format!("; {open} unknown"),
        _ => format!("; {open} to go"),
    };
    let first_tries = day.impacts.iter().filter(|impact| !is_hit(impact));
    let rest = match first_tries.filter_map(|impact| impact.first_try_failed_seconds).count() {
        0 => rest,
        1 => format!("{rest}; 1 first try failed"),
        failed => format!("{rest}; {failed} first tries failed"),
    };
    let noun = if all.len() == 1 { "dependency" } else { "dependencies" };
    format!("{harmful} of {} {noun} broke the service{rest}.", all.len())
}
