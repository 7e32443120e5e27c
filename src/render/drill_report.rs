//! Formats drills for people: the table of one probe, or the map of several.

use std::collections::{BTreeMap, BTreeSet};

use probity_api::{
    Drill, DrillFix, DrillOutcome, DrillReceiver, DrillReceiverState, DrilledMode, Object,
};

use crate::render::cells::{joined, optional, remaining, seconds};
use crate::render::output::{Line, Table, paint};

/// How many changes the map of several probes suggests, and how many probes it names for each.
const SUGGESTIONS_MAX: usize = 3;

/// How many ways to fail would page, such as `4 of 6`.
pub(crate) fn score(drill: &Drill) -> String {
    format!("{} of {}", drill.count(&DrillOutcome::Paged), drill.shown())
}

fn shown(drill: &Drill) -> impl Iterator<Item = &DrilledMode> {
    drill.modes.iter().filter(|mode| mode.outcome != DrillOutcome::NotShown)
}

/// A time since the start of the fault, or why there is none.
fn time(mode: &DrilledMode, after: Option<f64>) -> String {
    if let Some(after) = after {
        return format!(
            "{}{}",
            if mode.computed { '~' } else { '+' },
            seconds(after.round().max(1.))
        );
    }
    let word = match mode.outcome {
        DrillOutcome::Gap => "never",
        DrillOutcome::Accepted => "accepted",
        DrillOutcome::Running => "...",
        DrillOutcome::NotShown | DrillOutcome::Survived => "-",
        DrillOutcome::Paged | DrillOutcome::Unknown | DrillOutcome::Other(_) => "?",
    };
    word.to_owned()
}

fn paged(mode: &DrilledMode) -> String {
    match (&mode.outcome, mode.paged_seconds) {
        (DrillOutcome::Paged, paged) => time(mode, paged),
        (DrillOutcome::Gap, _) if mode.sometimes => "sometimes".to_owned(),
        (DrillOutcome::Gap, Some(_)) => "late".to_owned(),
        _ if !mode.still_told.is_empty() => "partly".to_owned(),
        _ => time(mode, None),
    }
}

fn notified(notified: &DrillReceiver) -> String {
    let DrillReceiver { receiver, state, status, .. } = notified;
    let mut text = match state {
        DrillReceiverState::Accepted => format!("{receiver} {}", optional(status)),
        DrillReceiverState::Worked => format!("would notify {receiver} (worked last time)"),
        DrillReceiverState::Untested => format!("would notify {receiver} (never tested)"),
        DrillReceiverState::Sending | DrillReceiverState::Broken | DrillReceiverState::Other(_) => {
            format!("{receiver} is {state}")
        }
    };
    text.extend(notified.routed_to.iter().map(|to| format!(", which routes it to {to}")));
    text.extend(notified.wait_seconds.map(|wait| format!(" after a wait of {}", seconds(wait))));
    text
}

/// The report about one probe.
pub(crate) fn of_one(object: &Object<Drill>) -> Vec<Line> {
    let (name, drill) = (&object.metadata.name, &object.status);
    let target = drill.target.as_ref().map(|key| format!(" (target {key})")).unwrap_or_default();
    let mut lines = vec![Line::from(format!(
        "{} failure modes, simulated on copies of {name}{target}. Users, verdicts and budgets are \
         not affected.",
        shown(drill).count()
    ))];
    let is_journey = drill.modes.iter().any(|mode| mode.host.is_some());
    let mut table =
        Table::new(&["MODE", if is_journey { "BREAKS" } else { "SEEN" }, "PAGED", "TOLD"]);
    for mode in shown(drill) {
        let last = match &mode.why {
            Some(why) if mode.paged_seconds.is_some() || mode.sometimes => why.clone(),
            Some(why) if !mode.still_told.is_empty() => {
                format!("only {}: {why}", mode.still_told.join(", "))
            }
            Some(why) if mode.regressed => format!("nobody, but it used to page: {why}"),
            Some(why) if mode.outcome == DrillOutcome::Gap => format!("nobody: {why}"),
            Some(why) => why.clone(),
            None if mode.outcome == DrillOutcome::Survived => "the journey passes".to_owned(),
            None => joined(mode.told.iter().map(notified), ", "),
        };
        let seen = if is_journey { optional(&mode.step) } else { time(mode, mode.seen_seconds) };
        table.row([mode.title.clone(), seen, paged(mode), last]);
    }
    lines.extend(table.lines());
    let mut left_out: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for mode in drill.modes.iter().filter(|mode| mode.outcome == DrillOutcome::NotShown) {
        left_out.entry(optional(&mode.why)).or_default().push(&mode.title);
    }
    for (why, titles) in left_out {
        lines.push(format!("Not shown, because {why}: {}.", titles.join(", ")).into());
    }
    let drills = std::slice::from_ref(object);
    lines.extend(fixes(drills, usize::MAX, |_, mode| &mode.title));
    lines.extend(notes(drills));
    let result = drill.result.as_ref().map_or("running", |result| result.as_str());
    let reason = drill.reason.as_ref().map(|reason| format!("{reason}; ")).unwrap_or_default();
    lines.push(paint(&result.to_uppercase()).then(format!("  {reason}{}", total(drills))));
    lines
}

/// The time to the page, by probe and way to fail.
pub(crate) fn map(drills: &[Object<Drill>]) -> Vec<Line> {
    let mut known = BTreeSet::new();
    let modes = drills.iter().flat_map(|drill| shown(&drill.status)).map(|mode| &mode.mode);
    let modes: Vec<&String> = modes.filter(|mode| known.insert(*mode)).collect();
    let heads: Vec<_> =
        modes.iter().map(|m| m.replace("certificate", "cert").to_uppercase()).collect();
    let heads: Vec<&str> =
        ["PROBE", "PAGED"].into_iter().chain(heads.iter().map(|h| &**h)).collect();
    let (mut table, mut doubts) = (Table::new(&heads), BTreeSet::new());
    for Object { metadata, status: drill, .. } in drills {
        let cells =
            modes.iter().map(|name| drill.worst(name).map_or_else(|| "-".to_owned(), paged));
        table.row([metadata.name.clone(), score(drill)].into_iter().chain(cells));
        let unknown = shown(drill).filter(|mode| mode.outcome == DrillOutcome::Unknown);
        let reasons = unknown.filter_map(|mode| mode.why.as_ref()).chain(&drill.reason);
        doubts.extend(reasons.map(|why| format!("? {}: {why}", metadata.name)));
    }
    let mut lines = table.lines();
    lines.extend(doubts.into_iter().map(Line::from));
    lines.extend(fixes(drills, SUGGESTIONS_MAX, |drill, _| &drill.metadata.name));
    lines.extend(notes(drills));
    lines.push(format!("{} `probity describe drill NAME` has details.", total(drills)).into());
    lines
}

fn total(drills: &[Object<Drill>]) -> String {
    let count = |outcome| drills.iter().map(|d| d.status.count(&outcome)).sum::<usize>();
    let (paged, gaps) = (count(DrillOutcome::Paged), count(DrillOutcome::Gap));
    let accepted = count(DrillOutcome::Accepted);
    let all: usize = drills.iter().map(|drill| drill.status.shown()).sum();
    let unknown = all - paged - gaps - accepted;
    let mut text = if drills.iter().any(|drill| drill.status.has_partial_gap()) {
        format!("{gaps} of {all} failure modes would not page every receiver in time.")
    } else if gaps > 0 {
        format!("{gaps} of {all} failure modes would not page anyone.")
    } else {
        format!("{paged} of {all} failure modes would page.")
    };
    if unknown > 0 {
        text += &format!(" Unknown: {unknown}.");
    }
    if accepted > 0 {
        text += &format!(" Accepted gaps: {accepted}.");
    }
    text
}

/// Lists the changes that close most gaps, each with the names of what it closes.
fn fixes<'a>(
    drills: &'a [Object<Drill>],
    listed_max: usize,
    name: fn(&'a Object<Drill>, &'a DrilledMode) -> &'a str,
) -> Vec<Line> {
    let mut all: BTreeMap<(&String, &String), Vec<&str>> = BTreeMap::new();
    for drill in drills {
        for mode in &drill.status.modes {
            if let Some(DrillFix { action, line, .. }) = &mode.fix {
                all.entry((action, line)).or_default().push(name(drill, mode));
            }
        }
    }
    let mut lines = vec![Line::default(); usize::from(!all.is_empty())];
    let mut all = Vec::from_iter(all);
    all.sort_by_key(|(_, gaps)| std::cmp::Reverse(gaps.len()));
    let others = all.split_off(all.len().min(listed_max));
    for ((action, line), mut names) in all {
        names.dedup();
        let more = match names.split_off(names.len().min(listed_max)).len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        lines.push(format!("For \"{}\"{more}, {action}:", names.join("\", \"")).into());
        lines.push(Line::from(line.clone()).indented());
    }
    if !others.is_empty() {
        lines.push(format!("Additional fixes that close fewer gaps: {}.", others.len()).into());
    }
    lines
}

/// Says how the times came about, and what the drills do not prove.
fn notes(drills: &[Object<Drill>]) -> Vec<Line> {
    let any = |has: fn(&Drill) -> bool| drills.iter().any(|drill| has(&drill.status));
    let notes = [
        (true, ""),
        (
            any(|drill| drill.modes.iter().any(|mode| mode.computed)),
            "Times with ~ are computed from a few real runs and the alert rules, not measured.",
        ),
        (any(|drill| drill.outdated), "The probe, its rules or the routes have changed since."),
        (
            any(|drill| drill.target.is_some()),
            "One target represents all: its own alerts count, and SLOs as if all targets failed.",
        ),
    ];
    let notes = notes.into_iter().filter(|(applies, _)| *applies).map(|(_, note)| note.to_owned());
    let next = drills.iter().filter_map(|drill| drill.status.next_at).min();
    let next = next.map(|at| format!("A schedule repeats the drill in {}.", remaining(at)));
    let statuses = drills.iter().map(|drill| &drill.status);
    let caveats = probity_api::drill_caveats(statuses, "--deliver marked");
    notes.chain(caveats).chain(next).map(Line::from).collect()
}

#[cfg(test)]
mod tests {
    use DrillOutcome::{Accepted, Gap, NotShown, Paged, Unknown};

    use super::*;

    fn total_of(modes: impl IntoIterator<Item = DrilledMode>) -> String {
        let status = Drill { modes: Vec::from_iter(modes), ..Drill::default() };
        total(&[Object { status, ..Object::default() }])
    }

    fn mode(outcome: DrillOutcome) -> DrilledMode {
        DrilledMode { outcome, ..DrilledMode::default() }
    }

    #[test]
    fn total_counts_the_gaps_if_there_are_any() {
        for (outcomes, expected) in [
            ([Paged, Paged, NotShown], "2 of 2 failure modes would page."),
            ([Paged, Paged, Gap], "1 of 3 failure modes would not page anyone."),
            ([Paged, Unknown, Gap], "1 of 3 failure modes would not page anyone. Unknown: 1."),
            (
                [Paged, Unknown, Accepted],
                "1 of 3 failure modes would page. Unknown: 1. Accepted gaps: 1.",
            ),
        ] {
            assert_eq!(total_of(outcomes.map(mode)), expected);
        }
    }

    #[test]
    fn total_does_not_say_that_a_late_page_reaches_nobody() {
        let late = DrilledMode { paged_seconds: Some(900.), ..mode(Gap) };

        let text = total_of([mode(Paged), late]);

        assert_eq!(text, "1 of 2 failure modes would not page every receiver in time.");
    }
}
