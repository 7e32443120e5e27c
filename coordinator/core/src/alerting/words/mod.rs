//! Makes the words about an alert, when a page, a notification or a terminal needs them.
//!
//! The state holds only facts, so rewording changes no state hash, and no sentence can go stale. A
//! sentence in the present tense is made from present data (rule R15). The order never changes:
//! what is broken for users, since when, how bad, who sees it, why, what else happened, and what to
//! do. The annotations of a policy take precedence over these words.

mod clock;
mod context;
pub mod copies;
mod doubt;
mod down;
pub mod extent;
mod fact;
mod failing;
mod finding;
mod group;
mod links;
mod mark;
mod overload;
mod packets;
mod parts;
pub mod paths;
mod problem;
mod receivers;
mod since;
mod uplink;
pub mod warning;
mod zones;

use std::collections::BTreeMap;

use probity_proto::times::{LocalTime, duration};
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

pub use super::conditions::findings::shared_part;
use crate::alerting::alerts::failure::{self, HasFailure};
use crate::alerting::alerts::regional;
use crate::alerting::outages::outage::{self, Kind, Outage, Status, Story};
use crate::state::State;
pub use fact::{Fact, FactKind};
use failing::{is_failing, seems_over};
pub use group::{StillFailing, predicate};
pub use mark::marked;
pub use problem::{DISPLAY_NAME, since_us, subject};
use since::{ends_later, since};
pub use uplink::past_uplink_hint;

/// The annotation with the title of an alert.
pub const SUMMARY: &str = "summary";
const DESCRIPTION: &str = "description";
const NEXT_STEP: &str = "next_step";
/// The annotation with the address of the runbook.
const RUNBOOK: &str = "runbook_url";
const REPORTED_LATE: &str =
    "the runs were reported after the outage, so this alert sent no message";

/// Everything that is said about an alert.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Words {
    /// The state of things without numbers: `checkout is failing`, `checkout is recovering`.
    pub headline: String,
    /// The title: the headline, how bad it is, and why.
    pub summary: String,
    /// The problem and its cause, for a timeline: `web was down (status 503)`.
    pub label: String,
    /// The title with `FIRING`, `NOTICE` or `RESOLVED` in front.
    pub heading: String,
    /// For a resolve: what still fails in the same incident. It leads the title of a message.
    pub still_failing: Option<String>,
    /// For a message to people: all that its page is about.
    pub extent: extent::Extent,
    /// For a resolved alert: the zones that have not recovered.
    pub unrecovered_zones: Option<String>,
    /// The lines of the description.
    pub facts: Vec<Fact>,
    /// How to undo the change that most likely caused the problem.
    pub rollback: Option<String>,
    /// What to do otherwise. Empty if nothing is left to do.
    pub next_step: String,
    /// The probe, if `next_step` is only to look at its runs.
    pub next_step_probe: Option<String>,
    /// The outage that the words describe.
    pub outage: Option<Outage>,
    /// What the probers saw: now if the runs fail, otherwise when the alert fired.
    pub observed: Option<Observed>,
    /// What second looks have found, while the runs fail.
    pub finding: Option<String>,
    /// The policy's annotations, with `summary`, `description` and `next_step` added.
    pub annotations: BTreeMap<String, String>,
}

/// Returns the words about an episode as it is now. The episode does not have to be in the state.
pub fn of(state: &State, episode: &EpisodeRecord) -> Words {
    in_time_zone(state, episode, LocalTime::UTC)
}

/// Like [`of`], for a reader in another time zone.
pub fn in_time_zone(state: &State, episode: &EpisodeRecord, zone: LocalTime<'_>) -> Words {
    let story = outage::story(state, episode).unwrap_or_default();
    let outage = story.outage();
    let unrecovered = Vec::from_iter(story.unrecovered_zones.iter().cloned());
    let is_resolved = episode.resolved_at_us != 0;
    let mut own = episode.annotations.clone();
    own.retain(|name, _| !episode.written_for_older.contains(name));
    let mut words = match &episode.evidence {
        Some(evidence) => from_evidence(state, episode, evidence, (&story, outage), &own, zone),
        None => from_stored_texts(episode, &mut own),
    };
    if let Some(text) = own.get(DESCRIPTION) {
        words.facts = vec![FactKind::Text.with(text.clone())];
    }
    if let Some(summary) = own.get(SUMMARY) {
        words.headline.clone_from(summary);
        words.summary.clone_from(summary);
        words.label.clone_from(summary);
    }
    if let Some(next_step) = own.get(NEXT_STEP) {
        (words.next_step, words.rollback) = (next_step.clone(), None);
        words.next_step_probe = None;
    }
    if let Some(outage) = outage {
        say_status(&mut words, episode, &outage, &story, state, zone);
    }
    if words.summary.trim().is_empty() {
        words.summary = format!("{}/{}", episode.slo, episode.rule);
        words.headline.clone_from(&words.summary);
    }
    words.heading = match firing_word(episode) {
        Some(word) => format!("{word}: {}", words.summary),
        None => words.summary.clone(),
    };
    if is_resolved {
        own.remove(NEXT_STEP);
        (words.rollback, words.next_step) = (None, String::new());
        words.facts.retain(|fact| fact.kind != FactKind::Meanwhile);
        if unrecovered.is_empty() || episode.ending() != Ending::Recovered {
            say_resolved(&mut words, episode, outage, own.contains_key(SUMMARY));
        } else {
            say_unrecovered_zones(&mut words, &unrecovered);
            own.remove(SUMMARY);
        }
        say_prober_removed(&mut words, episode, state);
        if let Some(title) = say_unrepaired(&mut words, episode) {
            own.entry(SUMMARY.to_owned()).and_modify(|summary| *summary = title);
        }
        if let Some((word, title)) = receivers::describe_end(episode) {
            words.heading = format!("{word}: {title}");
            words.headline.clone_from(&title);
            words.summary = title;
        }
    }
    if episode.rehearsal.is_some() {
        own.remove(SUMMARY);
        say_rehearsed(&mut words, episode);
    }
    words.facts.retain(|fact| !fact.text.is_empty());
    words.facts.sort_by_key(|fact| fact.kind);
    words.outage = outage;
    words.annotations = annotations(&words, own);
    words
}

/// The word in front of the title of an open alert. A test has none: its title says what it is.
pub fn firing_word(episode: &EpisodeRecord) -> Option<&'static str> {
    if episode.labels.get("alertname").is_some_and(|name| name == "ProbityTest") {
        return None;
    }
    Some(if episode.is_urgent() { "FIRING" } else { "NOTICE" })
}

/// Returns the title that an episode had when it fired.
pub fn summary_at_firing(episode: &EpisodeRecord) -> String {
    let Some(evidence) = &episode.evidence else { return episode.summary.clone() };
    let parts = problem::at_firing(episode, evidence);
    parts.summary(&parts.present)
}

/// Returns the message of an event. If an alert fired, this includes its title, for as long as its
/// episode is kept.
pub fn event_message(state: &State, event: &EventRecord) -> String {
    match state.episodes.get(&event.episode) {
        Some(episode) => format!("{}: {}", event.message, summary_at_firing(episode)),
        None => event.message.clone(),
    }
}

fn from_evidence(
    state: &State,
    episode: &EpisodeRecord,
    stored: &AlertEvidence,
    (story, outage): (&Story, Option<Outage>),
    own: &BTreeMap<String, String>,
    zone: LocalTime<'_>,
) -> Words {
    let is_present = episode.resolved_at_us == 0 && outage.is_none_or(|o| is_failing(episode, &o));
    let present = if is_present { zones::read_present(state, episode) } else { None };
    let past = zones::with_all_failed(stored, &story.failed_zones);
    let evidence = present.as_ref().unwrap_or(&past);
    let current = is_present.then_some(state);
    let mut parts = problem::describe(episode, evidence, outage, current, zone);
    let began_us = outage.map(|outage| outage.start_us).or(problem::since_us(episode));
    let start_us = began_us.unwrap_or(episode.fired_at_us);
    // The stored evidence of an alert that a later incident took over is about another outage.
    let is_taken_over = episode.continued_in != 0 && start_us > episode.fired_at_us;
    let is_outdated = is_taken_over && !is_present;
    if is_outdated {
        (parts.extent, parts.why) = Default::default();
    }
    let observed = evidence.observed.as_ref().filter(|_| !is_outdated);
    let around = evidence.context.as_ref().filter(|_| !is_taken_over);
    // A change can be the cause of a failure that has grown or returned.
    let changed_us = outage::own_start_us(episode).unwrap_or(start_us);
    let (mut facts, rollback) =
        around.map(|c| context::describe(c, changed_us, episode.fired_at_us)).unwrap_or_default();
    facts.extend(paths::changes(state, episode, observed, start_us, zone));
    if began_us.is_some() {
        let text = since(episode, start_us, outage, story.worse_from_us, state, zone);
        facts.push(FactKind::Since.with(text));
    }
    if episode.reported_late {
        facts.push(FactKind::Text.with(REPORTED_LATE.to_owned()));
    }
    if is_present {
        facts.push(impact(&parts.extent, &parts.outlook));
        facts.extend(zones::certificate_source(state, episode));
        facts.extend(zones::disconnected(state, episode, observed));
        facts.extend(uplink::hint(state, episode));
    }
    let of_probers = observed.filter(|o| o.probers_bad > 0 && !o.from_job);
    let of_record = (!is_present).then_some(&story.failed_zones);
    facts.extend(of_probers.into_iter().flat_map(|seen| zones::where_seen(seen, of_record)));
    facts.push(FactKind::Why.with(parts.why.clone()));
    if !is_outdated {
        facts.push(FactKind::Output.with(problem::output(evidence)));
    }
    let finding = observed.filter(|_| is_present).and_then(|o| finding::of(state, episode, o));
    facts.extend(finding.clone().map(|text| FactKind::Finding.with(text)));
    let headline = if is_present { parts.present.clone() } else { parts.in_the_past() };
    let elsewhere = if is_present { parts.elsewhere.clone() } else { String::new() };
    parts.add_kind(outage.filter(|_| !is_outdated));
    let runbook = own.get(RUNBOOK).filter(|_| !parts.next_step.is_empty());
    Words {
        summary: parts.summary(&headline)
            + &worse(state, present.as_ref(), episode, zone)
            + &elsewhere,
        label: parts.label(&headline),
        headline,
        facts,
        rollback,
        next_step_probe: if runbook.is_some() { None } else { parts.next_step_probe },
        next_step: runbook.map_or(parts.next_step, |url| format!("follow {url}")),
        observed: observed.cloned().map(|observed| finding::with_stored(observed, stored)),
        finding,
        ..Words::default()
    }
}

fn impact(extent: &str, outlook: &str) -> Fact {
    let parts: Vec<&str> = [extent, outlook].into_iter().filter(|part| !part.is_empty()).collect();
    FactKind::HowBad.with(parts.join("; "))
}

/// Says what is new about a burn alert that has fired because its outage grew.
fn worse(
    state: &State,
    present: Option<&AlertEvidence>,
    episode: &EpisodeRecord,
    zone: LocalTime<'_>,
) -> String {
    let observed = present.and_then(|evidence| evidence.observed.as_ref());
    let Some(observed) = observed.filter(|o| failure::has_spread(episode) && !o.target.is_empty())
    else {
        return String::new();
    };
    let since = clock::moment(state, zone, episode.onset());
    format!("; worse since {since} at {}", observed.target)
}

/// Begins the words about an episode that an older release opened. Its texts stay whole. A title
/// that Probity wrote is quoted once it is out of date.
fn from_stored_texts(episode: &EpisodeRecord, own: &mut BTreeMap<String, String>) -> Words {
    if episode.summary.is_empty() {
        return Words::default();
    }
    own.remove(SUMMARY);
    let summary = match episode.resolved_at_us {
        0 => episode.summary.clone(),
        _ => format!("when it fired: {}", episode.summary),
    };
    Words {
        headline: summary.clone(),
        label: episode.summary.clone(),
        summary,
        facts: vec![FactKind::Text.with(own.remove(DESCRIPTION).unwrap_or_default())],
        next_step: own.remove(NEXT_STEP).unwrap_or_default(),
        ..Words::default()
    }
}

/// Rewrites the words about an open episode whose runs are good again, or missing.
fn say_status(
    words: &mut Words,
    episode: &EpisodeRecord,
    outage: &Outage,
    story: &Story,
    state: &State,
    zone: LocalTime<'_>,
) {
    let (subject, length) = (problem::subject(episode), outage.length_text());
    let fired = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let has_runs = !matches!(fired, Some(Problem::Burn(burn)) if burn.probe.is_empty());
    let observed = episode.evidence.as_ref().and_then(|evidence| evidence.observed.as_ref());
    let is_regional = observed.is_some_and(|observed| !observed.failing_zones.is_empty());
    let unrecovered = Vec::from_iter(story.unrecovered_zones.iter().cloned());
    let has_others = is_regional || story.failed_zones.len() > unrecovered.len();
    let silent = if has_others { zones::list(&unrecovered) } else { String::new() };
    let (headline, detail, consequence) = match outage.status {
        Status::Failing if seems_over(episode, outage) => {
            let last = clock::moment(state, zone, outage.last_bad_us);
            let detail =
                format!("the latest runs are good, after a problem of {length} until {last}");
            (format!("{subject} seems to have recovered"), detail, "more runs must confirm it")
        }
        Status::Ended if episode.is_budget_recovering() => {
            (words.rollback, words.next_step) = (None, String::new());
            let end = clock::moment(state, zone, outage.end_us);
            let detail = format!("the problem of {length} ended at {end}");
            words.summary = format!("{subject}, budget recovering: {detail}");
            let consequence = "the alert resolves when the failures have left its window";
            return words.facts.push(FactKind::Now.with(format!("{detail}; {consequence}")));
        }
        Status::Failing | Status::Ended => return,
        Status::Recovered { since_us } => {
            (words.rollback, words.next_step) = (None, String::new());
            let since = clock::moment(state, zone, since_us);
            let absence = if outage.kind == Kind::Slow { "no slow run" } else { "no failure" };
            let detail = format!("{absence} since {since}, after a problem of {length}");
            let consequence = "the alert resolves if the runs stay good";
            (format!("{subject} is recovering"), detail, consequence)
        }
        Status::Unknown if !has_runs => {
            let last = clock::moment(state, zone, outage.last_bad_us);
            let detail = format!("no recent events are known, and failures went on until {last}");
            (format!("the state of {subject} is unknown"), detail, "the alert keeps firing")
        }
        Status::Unknown if !silent.is_empty() => {
            let detail = format!("it was failing from {silent} in the last reported runs");
            let consequence =
                "the alert keeps firing until that zone has good runs, or its probers are deleted";
            (format!("the state of {subject} is unknown"), detail, consequence)
        }
        Status::Unknown => {
            let last = clock::moment(state, zone, outage.last_bad_us);
            let detail = format!("runs are missing or late, and the last bad run was at {last}");
            let consequence = "the alert keeps firing until good runs are reported";
            (format!("the state of {subject} is unknown"), detail, consequence)
        }
    };
    words.summary = format!("{headline}: {detail}");
    words.headline = headline;
    words.facts.push(FactKind::Now.with(format!("{detail}; {consequence}")));
}

/// Rewrites the words about an episode that has resolved.
fn say_resolved(words: &mut Words, episode: &EpisodeRecord, outage: Option<Outage>, is_own: bool) {
    if is_own {
        words.heading = format!("RESOLVED: {}", words.summary);
        return;
    }
    if let Some(notice) = regional::notice_of(episode) {
        words.headline = format!("the notice about zone {} has ended", zones::name(&notice.zone));
        words.summary = format!(
            "{}; `probity status` names the checks that still do not count there",
            words.headline
        );
        words.heading = format!("ENDED: {}", words.summary);
        return;
    }
    let fired = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    let since_us = if ends_later(episode) { None } else { problem::since_us(episode) };
    let open_us = (episode.resolved_at_us - since_us.unwrap_or(episode.fired_at_us)).max(0) as u64;
    let lasted = outage.map_or_else(|| duration(open_us), |outage| outage.length_text());
    let was = std::mem::take(&mut words.summary);
    if outage.is_some() || since_us.is_some() {
        words.summary = format!("resolved after {lasted}: {was}");
        words.heading = format!("RESOLVED after {lasted}: {was}");
    } else {
        words.headline = if matches!(fired, Some(Problem::Certificate(_))) {
            format!("the warning about the certificate of {} has ended", problem::subject(episode))
        } else if matches!(fired, Some(Problem::NoData(_))) {
            format!("the warning about the data of {} has ended", problem::subject(episode))
        } else {
            format!("the alert for {} has resolved", problem::subject(episode))
        };
        words.summary = format!("{} after {lasted}; {was}", words.headline);
        words.heading = format!("RESOLVED: {}", words.summary);
    }
}

/// Rewrites the words about an alert that has resolved although these zones have not recovered. Its
/// outage is not over, so it has no length.
fn say_unrecovered_zones(words: &mut Words, zones: &[String]) {
    let failing = zones::list(zones);
    let text = format!("{}; no recovery was seen from {failing} yet", words.summary);
    words.summary = format!("ended: {text}");
    words.heading = format!("ENDED: {text}");
    words.unrecovered_zones = Some(failing);
}

/// Rewrites the words about a silent prober that was deleted or forgotten, and has not returned.
fn say_prober_removed(words: &mut Words, episode: &EpisodeRecord, state: &State) {
    let fired = episode.evidence.as_ref().and_then(|evidence| evidence.problem.as_ref());
    if matches!(fired, Some(Problem::ProberSilent(_)))
        && let Some(gone) = state.departed.get(&problem::subject(episode))
        && gone.gone_at_us == episode.resolved_at_us
    {
        words.headline = format!("prober {} was removed while it was still silent", gone.name);
        words.summary.clone_from(&words.headline);
        words.heading = format!("ENDED: {}", words.summary);
    }
}

/// Rewrites the words about an episode that has ended without a recovery, and returns their title.
fn say_unrepaired(words: &mut Words, episode: &EpisodeRecord) -> Option<String> {
    let subject = problem::subject(episode);
    let word = match episode.ending() {
        Ending::Recovered => return None,
        Ending::Deleted => {
            words.headline = format!("the alert of {subject} was deleted while it fired");
            words.summary = format!("{}, so the problem may continue", words.headline);
            "DELETED"
        }
        Ending::ZoneRemoved => {
            words.headline = format!("{subject} is no longer checked from a zone that was failing");
            words.summary = format!("{}, so the problem may continue", words.headline);
            "ENDED"
        }
        Ending::Replaced if regional::is_ticket(episode) => {
            words.summary = format!("a later alert about {subject} replaces this ticket");
            "REPLACED"
        }
        Ending::Replaced => {
            words.summary =
                format!("the problem with {subject} continues: a new alert replaces this one");
            "REPLACED"
        }
    };
    words.heading = format!("{word}: {}", words.summary);
    Some(words.summary.clone())
}

/// Marks the titles of an episode that a game day has caused on purpose.
fn say_rehearsed(words: &mut Words, episode: &EpisodeRecord) {
    let outlasted = mark::outlasted(episode, &problem::subject(episode));
    for title in [&mut words.headline, &mut words.summary, &mut words.heading] {
        *title = marked(episode, outlasted.as_ref().unwrap_or(title));
    }
    words.label = marked(episode, &words.label);
}

/// Adds the words to the policy's `own` annotations.
fn annotations(words: &Words, mut own: BTreeMap<String, String>) -> BTreeMap<String, String> {
    let lines: Vec<String> = words.facts.iter().map(Fact::to_string).collect();
    // A rollback comes first, because it helps even before the cause is understood.
    let next_step = match &words.rollback {
        None => words.next_step.clone(),
        Some(rollback) => format!(
            "if the change is the cause, roll back: `{rollback}`\nOtherwise {}",
            words.next_step
        ),
    };
    let texts =
        [(SUMMARY, words.summary.clone()), (DESCRIPTION, lines.join("\n")), (NEXT_STEP, next_step)];
    for (name, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
        own.entry(name.to_owned()).or_insert(text);
    }
    own
}
