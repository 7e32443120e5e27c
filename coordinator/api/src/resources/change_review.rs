//! Puts the review of a change into words.
//!
//! `acceptance` applies `--accept`, and `fields` finds the changes that were not evaluated.

mod acceptance;
mod fields;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use probity_api::{ChangeReview, PageLoss, ReviewRow};
use probity_core::review::{
    Difference, Doubt, Findings, Gap, Loss, Notified, Outlook, Subject, Way,
};
use probity_proto::credentials::hide_in_label;
use probity_proto::text::shorten;
use probity_proto::units::{SECOND_US, decimal};
use probity_proto::v1::PacketMeasure;
use probity_proto::{ResourceKind, times, zone};

pub use fields::first_changed_field;
use fields::{ChangedField, Unverified};

const ROWS_MAX: usize = 200;
const SUBJECTS_MAX: usize = 20;
const NAMED_MAX: usize = 3;
const CELL_CHARS_MAX: usize = 1_000;

/// Describes the findings. Subjects outside `namespace` get the name of theirs. `place_of` finds
/// the line that has caused a loss. `accepted` has the values of `--accept`.
pub fn describe(
    mut findings: Findings,
    namespace: &str,
    accepted: &[String],
    place_of: impl Fn(&Findings, &Subject, &Difference) -> Option<String>,
) -> ChangeReview {
    let unused = acceptance::apply(&mut findings, namespace, accepted);
    let findings = &findings;
    let mut all = Vec::from_iter(&findings.differences);
    all.sort_by_key(|(found, subjects)| (Reverse(found.failure()), &found.way, subjects.first()));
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
        only_warns: only_warns(found),
        accepted: found.accepted.clone(),
        place: found.loss.and(subjects.first()).and_then(|first| place_of(findings, first, found)),
    };
    let rows: Vec<ReviewRow> = all.iter().take(ROWS_MAX).map(row).collect();
    let mut notes = histories(findings, namespace);
    let unverified = fields::unverified(findings);
    notes.extend(unverified_notes(&unverified, namespace));
    if all.len() > ROWS_MAX {
        notes.push(format!("{} more differences are not shown.", all.len() - ROWS_MAX));
    }
    let mut failures = failures(findings, namespace);
    if !unused.is_empty() {
        let values = listed(unused.iter().map(|value| shorten(value, CELL_CHARS_MAX)));
        failures.push(format!("--accept {values} matches no loss of this change: remove it."));
    }
    let passed = failures.is_empty();
    let summary = if passed { reservations(findings, &unverified) } else { failures.join(" ") };
    ChangeReview { passed, summary, rows, notes, accept: acceptance::advice(findings, namespace) }
}

/// Why the review fails, the worst reason first.
fn failures(findings: &Findings, namespace: &str) -> Vec<String> {
    let mut failures =
        Vec::from_iter(findings.shared_tokens.iter().take(NAMED_MAX).map(|(secret, jobs)| {
            let jobs = names(jobs.iter(), namespace);
            format!(
                "{jobs} would share the token {secret}, so only one can report: give each its own."
            )
        }));
    let mut losses: BTreeMap<(bool, String), BTreeSet<&Subject>> = BTreeMap::new();
    for (found, subjects) in &findings.differences {
        if let Some(loss) = found.failure() {
            let key = (pages_nobody(loss, found), effect(loss, found));
            losses.entry(key).or_default().extend(subjects.iter());
        }
    }
    let mut losses = Vec::from_iter(losses);
    losses.sort_by_key(|((pages_nobody, effect), _)| (!pages_nobody, effect.len()));
    failures.extend(losses.into_iter().take(NAMED_MAX).map(|((_, effect), subjects)| {
        format!("{} {effect}.", names(subjects.into_iter(), namespace))
    }));
    failures
}

/// The summary of a review that passes.
fn reservations(findings: &Findings, unverified: &Unverified) -> String {
    let mut all = Vec::new();
    if findings.differences.keys().any(|found| found.accepted.is_some()) {
        all.push("Each loss is accepted.".to_owned());
    }
    if findings.differences.keys().any(only_warns) {
        all.push("Some failures would page later or not at all: see the warnings.".to_owned());
    }
    match unverified.len() {
        0 => {}
        1 => all.push("1 changed field is not verified.".to_owned()),
        count => all.push(format!("{count} changed fields are not verified.")),
    }
    if all.is_empty() { "No page is lost.".to_owned() } else { all.join(" ") }
}

fn only_warns(found: &Difference) -> bool {
    found.loss.is_some() && found.accepted.is_none() && found.way.only_warns()
}

fn pages_nobody(loss: Loss, found: &Difference) -> bool {
    matches!(loss, Loss::Lost) && found.after.notified.iter().all(|notified| notified.is_ticket)
}

fn effect(loss: Loss, found: &Difference) -> String {
    let effect = match loss {
        Loss::Lost if pages_nobody(loss, found) => "would no longer page anyone",
        Loss::Lost => "would no longer page all of today's receivers",
        Loss::Doubtful => "would no longer be sure to page",
        Loss::Late => "would page too late",
    };
    if matches!(found.way, Way::Down | Way::Burn) {
        return effect.to_owned();
    }
    format!("{effect} if it {}", way(&found.way))
}

fn name(subject: &Subject, usual_namespace: &str) -> String {
    let Subject { kind, namespace, name, target } = subject;
    let mut text =
        if *kind == ResourceKind::Probe.name() { name.clone() } else { format!("{kind} {name}") };
    if !target.is_empty() {
        text += &format!("/{}", hide_in_label(target));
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
        Way::Status(status) => return format!("returns {status}"),
        Way::Muted(percent) => return format!("is down in maintenance ({percent}% of the time)"),
        Way::Packets(PacketMeasure::Loss, ppm) => {
            return format!("loses over {}% of its packets", decimal(*ppm, 10_000));
        }
        Way::Packets(PacketMeasure::Jitter, us) => {
            return format!("has a jitter over {}", times::exact(*us));
        }
        Way::WrongContent => "returns wrong content",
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
    for notified in &outlook.notified {
        let hours = if notified.has_hours { " in its hours" } else { "" };
        let key = (notified.is_ticket, notified.after_us, manner(notified, way));
        alike.entry(key).or_default().push(format!("{}{hours}", notified.receiver));
    }
    let parts =
        alike.into_iter().map(|((.., how), names)| format!("{}, {how}", names.join(" and ")));
    let mut parts = Vec::from_iter(parts);
    let start = if parts.is_empty() { "nobody: " } else { "" };
    parts.extend(outlook.gap.iter().map(|found| format!("{start}{}", gap(found, way))));
    shorten(&parts.join("; "), CELL_CHARS_MAX)
}

fn manner(notified: &Notified, way: &Way) -> String {
    let time = match (notified.after_us + SECOND_US / 2) / SECOND_US {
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
    let mut when = match &notified.doubt {
        None | Some(Doubt::Hours) => when,
        Some(Doubt::Chance) => "sometimes".to_owned(),
        Some(Doubt::OtherTargets) => "if enough targets fail".to_owned(),
        Some(Doubt::Secret(name)) => format!("if the unknown secret {name} exists and is allowed"),
        Some(Doubt::ForbiddenSecret(name)) => format!("only if {name}.allow permits it"),
    };
    if notified.awaits_prober {
        when += ", once a prober can run it again";
    }
    when.extend(notified.receiver_error.iter().map(|error| format!(" (it fails now: {error})")));
    let when = if notified.is_escalation { format!("by escalation, {when}") } else { when };
    if notified.is_ticket { format!("only as a ticket, {when}") } else { when }
}

fn gap(gap: &Gap, way: &Way) -> String {
    match gap {
        Gap::NotWatched => "it is not watched".to_owned(),
        Gap::NoProber(why) if why.is_empty() => "no prober runs it".to_owned(),
        Gap::NoProber(why) => why.clone(),
        Gap::NotInZone => "it does not run there".to_owned(),
        Gap::Unseen if *way == Way::Partial => "a retry hides the errors".to_owned(),
        Gap::Unseen if *way == Way::WrongContent => "an assertion is removed".to_owned(),
        Gap::Muted(name) => format!("the maintenance window {name} mutes it"),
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
    let kept = listed(
        findings
            .renames
            .iter()
            .map(|(old, new)| format!("{} (was {})", name(new, namespace), name(old, namespace))),
    );
    let mut notes = Vec::new();
    if !kept.is_empty() {
        notes.push(format!("Renamed, with history, budget, silences and open pages: {kept}."));
    }
    if !deleted.is_empty() {
        notes.push(format!("The history ends for {deleted}."));
    }
    if !renamed.is_empty() {
        notes.push(format!(
            "History and uptime begin anew for {renamed}. To keep them, keep the keys of the \
             targets, and give a renamed probe the annotation `probity/formerly: OLD-NAME`."
        ));
    }
    notes
}

/// One line for each changed field, then the commands that test such changes.
fn unverified_notes(all: &Unverified, namespace: &str) -> Vec<String> {
    let mut notes = Vec::new();
    let mut tests = BTreeMap::new();
    for (ChangedField { path, old, new }, subjects) in all.iter().take(ROWS_MAX) {
        let field = shorten(path.strip_prefix("spec.").unwrap_or(path), CELL_CHARS_MAX);
        let names = names(subjects.iter(), namespace);
        notes.push(format!("Not verified: {names}: {field} changes from {old} to {new}"));
        if let Some(first) = subjects.first()
            && let Some(command) = test_command(first, path)
        {
            tests.entry(command).or_insert(first);
        }
    }
    if all.len() > ROWS_MAX {
        let more = all.len() - ROWS_MAX;
        notes.push(format!("Not verified: {more} more fields, which `probity diff` shows."));
    }
    for (command, Subject { name, namespace, .. }) in tests {
        notes.push(format!("After the change, run `probity {command} {name} -n {namespace}`."));
    }
    notes
}

fn test_command(subject: &Subject, path: &str) -> Option<&'static str> {
    let commands = [
        (ResourceKind::Probe, "spec.push", "describe probe"),
        (ResourceKind::Probe, "", "drill --quick"),
        (ResourceKind::Receiver, "", "receiver test"),
        (ResourceKind::Slo, "spec.indicator", "slo verify"),
    ];
    let mut all = commands.into_iter();
    let found = all.find(|(kind, start, _)| kind.name() == subject.kind && path.starts_with(start));
    found.map(|(.., command)| command)
}
