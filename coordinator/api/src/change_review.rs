//! Puts the review of a change into words.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use probity_api::{ChangeReview, PageLoss, ReviewRow};
use probity_core::review::{
    Difference, Doubt, Findings, Gap, Loss, Outlook, Subject, Told, Unjudged, Way,
};
use probity_proto::text::shorten;
use probity_proto::units::SECOND_US;
use probity_proto::{ResourceKind, times, zone};

const WAKES_NOBODY: &str = "would no longer wake anybody";
const ROWS_MAX: usize = 200;
const SUBJECTS_MAX: usize = 20;
const NAMED_MAX: usize = 3;
const CELL_CHARS_MAX: usize = 1_000;

/// Describes the findings. Subjects outside `namespace` get the name of theirs. `place_of` finds
/// the line that has caused a loss.
pub fn describe(
    findings: &Findings,
    namespace: &str,
    place_of: impl Fn(&Subject, &Difference) -> Option<String>,
) -> ChangeReview {
    let mut all = Vec::from_iter(&findings.differences);
    all.sort_by_key(|(found, subjects)| (Reverse(failure(found)), &found.way, subjects.first()));
    let row = |(found, subjects): &(&Difference, &BTreeSet<Subject>)| ReviewRow {
        subjects: subjects.iter().take(SUBJECTS_MAX).map(|one| name(one, namespace)).collect(),
        count: subjects.len(),
        mode: found.way.mode(),
        failure: way(&found.way),
        today: outlook(&found.before, &found.way),
        after: outlook(&found.after, &found.way),
        loss: found.loss.map(|loss| match loss {
            Loss::Lost => PageLoss::Lost,
            Loss::Doubtful => PageLoss::Doubtful,
            Loss::Late => PageLoss::Late,
        }),
        accepted: found.accepted.clone(),
        place: found.loss.and(subjects.first()).and_then(|first| place_of(first, found)),
    };
    let rows: Vec<ReviewRow> = all.iter().take(ROWS_MAX).map(row).collect();
    let mut notes = histories(findings, namespace);
    notes.extend(findings.unjudged.iter().map(|(what, of)| unjudged(*what, of, namespace)));
    if all.len() > ROWS_MAX {
        notes.push(format!("{} further differences are not shown.", all.len() - ROWS_MAX));
    }
    let mut failures =
        Vec::from_iter(findings.shared_tokens.iter().take(NAMED_MAX).map(|(secret, jobs)| {
            let jobs = names(jobs.iter(), namespace);
            format!(
                "{jobs} would share the token {secret}, so only one can report: give each its own."
            )
        }));
    let mut losses: BTreeMap<String, BTreeSet<&Subject>> = BTreeMap::new();
    for (found, subjects) in &all {
        if let Some(loss) = failure(found) {
            losses.entry(effect(loss, found)).or_default().extend(subjects.iter());
        }
    }
    let mut losses = Vec::from_iter(losses);
    losses.sort_by_key(|(effect, _)| (!effect.starts_with(WAKES_NOBODY), effect.len()));
    failures.extend(
        losses.into_iter().take(NAMED_MAX).map(|(effect, subjects)| {
            format!("{} {effect}.", names(subjects.into_iter(), namespace))
        }),
    );
    let summary = match failures.first() {
        Some(_) => failures.join(" "),
        None if rows.iter().any(|row| row.accepted.is_some()) => {
            "Each loss is accepted.".to_owned()
        }
        None if findings.unjudged.is_empty() => "No page is lost.".to_owned(),
        None => "No page is lost, as far as a review can judge.".to_owned(),
    };
    ChangeReview { passed: failures.is_empty(), summary, rows, notes }
}

fn failure(found: &Difference) -> Option<Loss> {
    found.loss.filter(|_| found.accepted.is_none())
}

fn effect(loss: Loss, found: &Difference) -> String {
    let effect = match loss {
        Loss::Lost if found.after.told.iter().all(|told| told.is_ticket) => WAKES_NOBODY,
        Loss::Lost => "would no longer page all of today's receivers",
        Loss::Doubtful => "would no longer be sure to page",
        Loss::Late => "would page later than `drill.pageWithin`",
    };
    if matches!(found.way, Way::Down | Way::Burn) {
        return effect.to_owned();
    }
    format!("{effect} if it {}", way(&found.way))
}

fn name(subject: &Subject, usual_namespace: &str) -> String {
    let Subject { kind, namespace, name, target } = subject;
    let mut text =
        if *kind == ResourceKind::Slo.name() { format!("SLO {name}") } else { name.clone() };
    if !target.is_empty() {
        text += &format!("/{target}");
    }
    if namespace != usual_namespace {
        text += &format!(" in {namespace}");
    }
    text
}

fn names<'a>(all: impl Iterator<Item = &'a Subject>, namespace: &str) -> String {
    listed(all.map(|one| name(one, namespace)))
}

fn listed(mut all: impl Iterator<Item = String>) -> String {
    let first = Vec::from_iter(all.by_ref().take(NAMED_MAX)).join(", ");
    match all.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

fn way(way: &Way) -> String {
    let text = match way {
        Way::Zone(name) => return format!("fails in {}", zone::shown(name)),
        Way::Down => "is down",
        Way::FailedJob => "reports a failure",
        Way::Partial => "fails 1 in 5",
        Way::BadCertificate => "has a bad certificate",
        Way::Slow => "is slow (2 s)",
        Way::VerySlow => "nearly times out",
        Way::Expiry => "has an expiring certificate",
        Way::Warning => "warns",
        Way::Burn => "has only bad events",
    };
    text.to_owned()
}

fn outlook(outlook: &Outlook, way: &Way) -> String {
    let mut alike: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for told in &outlook.told {
        let hours = if told.has_hours { " in its hours" } else { "" };
        let key = (told.is_ticket, told.after_us, manner(told, way));
        alike.entry(key).or_default().push(format!("{}{hours}", told.receiver));
    }
    let parts =
        alike.into_iter().map(|((.., how), names)| format!("{}, {how}", names.join(" and ")));
    let mut parts = Vec::from_iter(parts);
    let start = if parts.is_empty() { "nobody: " } else { "" };
    parts.extend(outlook.gap.iter().map(|found| format!("{start}{}", gap(found, way))));
    shorten(&parts.join("; "), CELL_CHARS_MAX)
}

fn manner(told: &Told, way: &Way) -> String {
    let time = match (told.after_us + SECOND_US / 2) / SECOND_US {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => times::duration(seconds * SECOND_US),
    };
    let when = if *way == Way::Expiry {
        format!("{time} before")
    } else if *way == Way::Partial {
        format!("after about {time}")
    } else {
        format!("after {time}")
    };
    let when = match &told.doubt {
        None | Some(Doubt::Hours) => when,
        Some(Doubt::Chance) => "sometimes".to_owned(),
        Some(Doubt::OtherTargets) => "if enough targets fail".to_owned(),
        Some(Doubt::Secret(name)) => format!("if the unknown secret {name} exists and is allowed"),
        Some(Doubt::Probers) => "once a prober can run it again".to_owned(),
    };
    if told.is_ticket { format!("only as a ticket, {when}") } else { when }
}

fn gap(gap: &Gap, way: &Way) -> String {
    match gap {
        Gap::NotWatched => "it is not watched".to_owned(),
        Gap::NoProber(why) if why.is_empty() => "no prober runs it".to_owned(),
        Gap::NoProber(why) => why.clone(),
        Gap::NotInZone => "it does not run there".to_owned(),
        Gap::Unseen if *way == Way::Partial => "a retry hides the errors".to_owned(),
        Gap::Unseen => "the runs count as good".to_owned(),
        Gap::NoAlert if *way == Way::Down => "no `downFor` alert fires".to_owned(),
        Gap::NoAlert => "no alert fires".to_owned(),
        Gap::NoRoute(severity) => format!("no route matches its alert (severity {severity})"),
        Gap::BrokenReceiver(name, error) => format!("{name} fails: {error}"),
    }
}

fn histories(findings: &Findings, namespace: &str) -> Vec<String> {
    let all = || findings.lost_histories.iter();
    let deleted = names(all().filter(|(_, new)| new.is_none()).map(|(old, _)| old), namespace);
    let renamed = listed(all().filter_map(|(old, new)| {
        Some(format!("{} (was {})", name(new.as_ref()?, namespace), name(old, namespace)))
    }));
    let mut notes = Vec::new();
    if !deleted.is_empty() {
        notes.push(format!("The history ends for {deleted}."));
    }
    if !renamed.is_empty() {
        notes.push(format!(
            "History and uptime begin anew for {renamed}. To keep them, keep the name and the key: \
             metadata.displayName changes what people read."
        ));
    }
    notes
}

fn unjudged(what: Unjudged, subjects: &BTreeSet<Subject>, namespace: &str) -> String {
    let first = subjects.first().map(|one| format!("{} -n {}", one.name, one.namespace));
    let (part, command) = match what {
        Unjudged::Request => ("the changed request or expectations of", "drill --quick"),
        Unjudged::Labels => ("where Alertmanager sends the new labels of", "drill --quick"),
        Unjudged::Receiver => ("whether messages arrive at", "receiver test"),
        Unjudged::Query => ("the changed queries of", "slo verify"),
        Unjudged::Discovery => ("the targets and labels that are discovered for", "describe probe"),
        Unjudged::Calendar => ("the changed `cron` of", "describe probe"),
        Unjudged::Maintenance => ("the pages that are muted by the maintenance", "get maintenance"),
    };
    let names = names(subjects.iter(), namespace);
    let first = first.unwrap_or_default();
    format!("Not judged: {part} {names}. After the change, run `probity {command} {first}`.")
}
