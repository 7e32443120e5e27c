//! Finds events around the beginning of a failure that may explain it: an announced deploy, the
//! faults of a game day, a maintenance, an earlier alert.
//!
//! Only the namespace of the alert is searched, because the alert's readers may lack access to
//! other namespaces.

use std::cmp::Reverse;

use probity_proto::ResourceKind;
use probity_proto::text::printable;
use probity_proto::times::duration;
use probity_proto::v1::*;

use super::annotations::is_note;
use super::watched;
use crate::maintenance;
use crate::state::{State, resource_key};
use crate::table::path_key;

const MINUTE_US: i64 = 60 * 1_000_000;
/// An alert mentions an earlier change, such as a deploy, if it happened at most this long before
/// the failure.
const CHANGED_BEFORE_US: i64 = 30 * MINUTE_US;
/// If an alert fires again within this time after it resolved, its new description mentions the
/// previous firing.
const AGAIN_WITHIN_US: i64 = 24 * 60 * MINUTE_US;
/// Maximum number of changes, such as deploys, that an alert mentions. The most relevant ones come
/// first.
const CHANGES_MAX: usize = 2;
/// Maximum number of game days that an alert mentions.
const GAME_DAYS_MAX: usize = 2;

/// Events that may explain a failure because they happened around its start: deploys, game days,
/// maintenance and earlier alerts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Context {
    /// Lines for the alert's description, one for each event. For example, a line can say that a
    /// deploy happened 4 minutes before the failure began.
    pub(crate) lines: Vec<String>,
    /// How to undo the change that is the most likely cause: a command, or a sentence.
    pub(crate) rollback: Option<String>,
}

/// The names of an alert's namespace, service, source, probe and rule. A field is empty if it does
/// not apply to the alert.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Subject<'a> {
    pub(crate) namespace: &'a str,
    pub(crate) service: &'a str,
    /// What the alert is about: an [`AlertSource`](super::AlertSource) as text. Examples are
    /// `checkout` for an SLO and `probe:web` for a probe.
    pub(crate) source: &'a str,
    pub(crate) probe: &'a str,
    pub(crate) rule: &'a str,
}

/// The time interval within which a failure began.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Beginning {
    pub(crate) from_us: i64,
    pub(crate) to_us: i64,
}

impl Context {
    /// Finds what happened around the beginning of a failure of `subject`. To make alerts mention a
    /// new kind of event, extend this function.
    pub(crate) fn around(state: &State, subject: Subject<'_>, beginning: Beginning) -> Context {
        let mut context = Context::default();
        context.lines.extend(game_days(state, subject, beginning));
        context.lines.extend(running_maintenance(state, subject));
        context.add_changes(state, subject, beginning);
        context.lines.extend(earlier_alert(state, subject));
        context
    }

    fn add_changes(&mut self, state: &State, subject: Subject<'_>, beginning: Beginning) {
        let oldest = beginning.from_us - CHANGED_BEFORE_US;
        let newest_first = state.annotations.iter().rev().take_while(|a| a.at_us >= oldest);
        let mut changes: Vec<(Relation, u64, &AnnotationRecord)> = newest_first
            .filter(|a| a.namespace == subject.namespace && !is_note(&a.subject))
            .map(|a| (subject.relation(&a.subject), beginning.from_us.abs_diff(a.at_us), a))
            .collect();
        changes.sort_by_key(|(relation, distance, a)| (*relation, *distance, a.sequence));
        for (relation, _, change) in changes.into_iter().take(CHANGES_MAX) {
            let rollback = printable(&change.rollback);
            let is_likely_cause = relation == Relation::Same && change.at_us < beginning.to_us;
            let mut line = format!(
                "Changed: {} ({}, {})",
                printable(&change.text),
                author(change),
                beginning.relative(change.at_us)
            );
            if !rollback.is_empty() && is_likely_cause && self.rollback.is_none() {
                self.rollback = Some(rollback.into_owned());
            } else if !rollback.is_empty() && self.rollback.is_none() {
                line.push_str(&format!("; to go back: `{rollback}`"));
            }
            self.lines.push(line);
        }
    }
}

/// How closely an announced change, such as a deploy, is related to an alert. The variants are
/// listed from the closest relation to the most distant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Relation {
    Same,
    Namespace,
    Neighbour,
}

impl Subject<'_> {
    /// Returns how closely an announced change, such as a deploy, is related to this alert. The
    /// argument names what was changed, as `KIND/NAME`. An empty argument means the whole
    /// namespace.
    fn relation(&self, of: &str) -> Relation {
        let is_same = match of.split_once('/') {
            None => return Relation::Namespace,
            Some(("Service", name)) => name == self.service,
            Some(("SLO", name)) => name == self.source,
            Some(("Probe", name)) => name == self.probe,
            Some(_) => false,
        };
        if is_same { Relation::Same } else { Relation::Neighbour }
    }
}

impl Beginning {
    fn relative(&self, at_us: i64) -> String {
        // The start of the failure is only known as an interval. If that is 25 s long, "1 s before"
        // could really be 26 s, so such a short distance is not given as a number.
        if at_us < self.from_us && self.from_us - at_us < self.to_us - self.from_us {
            "shortly before it began".to_owned()
        } else if at_us < self.from_us {
            format!("{} before it began", duration(self.from_us.abs_diff(at_us)))
        } else if at_us < self.to_us {
            "when it began".to_owned()
        } else {
            format!("{} after it began", duration(self.from_us.abs_diff(at_us)))
        }
    }
}

/// Returns the author of an announced change, such as a deploy. If a different user sent the
/// announcement, adds that user: `anna, sent by ci`. A user can put any name in the author field,
/// but cannot fake the sender.
fn author(change: &AnnotationRecord) -> String {
    let (author, sender) = (printable(&change.author), printable(&change.actor));
    match author.is_empty() || author == sender {
        true => sender.into_owned(),
        false => format!("{author}, sent by {sender}"),
    }
}

/// Returns sentences that tell an alert's reader about game days, one sentence per game day. A game
/// day counts if it is in the alert's namespace, and its faults were active at any time since the
/// failure began.
///
/// The result has at most `GAME_DAYS_MAX` sentences. Game days that concern the alert's probe come
/// first. The sentences are worded to stay true when they are read later.
fn game_days(state: &State, subject: Subject<'_>, beginning: Beginning) -> Vec<String> {
    let mut found: Vec<(bool, i64, String)> = Vec::new();
    for day in state.game_days.iter().filter(|day| day.injected_at_us != 0) {
        let Some(plan) = &day.plan else { continue };
        if plan.namespace != subject.namespace {
            continue;
        }
        let (is_over, undone_at) = (day.undone_at_us != 0, day.undone_at_us);
        let line = if !is_over && day.phase() != GameDayPhase::Ended {
            format!("Meanwhile: game day {} injected faults when this alert fired", plan.name)
        } else if is_over && undone_at >= beginning.from_us {
            let ago = duration((state.now() - undone_at).max(0) as u64);
            let name = &plan.name;
            format!("Meanwhile: game day {name} injected faults until {ago} before this alert")
        } else {
            continue;
        };
        let is_related = watched::concerns(state, plan, subject.probe);
        found.push((is_related, day.started_at_us, line));
    }
    found.sort_by_key(|(is_related, started, _)| Reverse((*is_related, *started)));
    found.into_iter().take(GAME_DAYS_MAX).map(|(_, _, line)| line).collect()
}

/// Returns a line for an alert's description if the alert's SLO or probe is under maintenance now.
///
/// The line is in the past tense. A maintenance can delay the alert's notification, so people may
/// read the line only after the maintenance has ended.
fn running_maintenance(state: &State, subject: Subject<'_>) -> Option<String> {
    let find = |kind, name| state.resources.get(&resource_key(kind, subject.namespace, name));
    let object = find(ResourceKind::Slo.name(), subject.source)
        .or_else(|| find(ResourceKind::Probe.name(), subject.probe))?;
    let window = maintenance::running_for(state, object).next()?;
    let line = format!("Meanwhile: maintenance {} ran when this alert fired", window.maintenance);
    let reason = printable(&window.spec.as_ref()?.reason);
    Some(if reason.is_empty() { line } else { format!("{line} ({reason})") })
}

/// Returns a line for an alert's description if this alert has fired before, and resolved within
/// the last 24 hours. Example: `Again: this alert was resolved 13 min ago`.
fn earlier_alert(state: &State, subject: Subject<'_>) -> Option<String> {
    let prefix = format!("{}#", path_key([subject.namespace, subject.source, subject.rule]));
    let earlier = state.episodes.prefix(&prefix).map(|e| e.resolved_at_us).max()?;
    let ago = state.now() - earlier;
    (earlier != 0 && ago < AGAIN_WITHIN_US)
        .then(|| format!("Again: this alert was resolved {} ago", duration(ago.max(0) as u64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The time at which the failure in these tests began: the start of a 25 s bucket.
    const BEGAN: i64 = 1_780_000_000_000_000;
    const S: i64 = 1_000_000;

    fn change(sequence: u64, before_s: i64, subject: &str, text: &str) -> AnnotationRecord {
        AnnotationRecord {
            sequence,
            at_us: BEGAN - before_s * S,
            namespace: "shop".to_owned(),
            subject: subject.to_owned(),
            text: text.to_owned(),
            rollback: format!("undo {sequence}"),
            actor: "ci".to_owned(),
            ..AnnotationRecord::default()
        }
    }

    fn game_day(name: &str, injected_s: i64, undone_s: i64) -> GameDayRecord {
        let plan = GameDayPlan {
            namespace: "shop".to_owned(),
            name: name.to_owned(),
            ..GameDayPlan::default()
        };
        let phase = if undone_s == 0 { GameDayPhase::Steps } else { GameDayPhase::Ended };
        GameDayRecord {
            plan: Some(plan),
            phase: phase as i32,
            injected_at_us: BEGAN + injected_s * S,
            undone_at_us: if undone_s == 0 { 0 } else { BEGAN + undone_s * S },
            ..GameDayRecord::default()
        }
    }

    fn around(state: &mut State) -> Context {
        state.meta_mut().time_us = BEGAN + 60 * S;
        let subject = Subject {
            namespace: "shop",
            service: "checkout",
            source: "checkout-availability",
            probe: "checkout-http",
            rule: "page-1h",
        };
        Context::around(state, subject, Beginning { from_us: BEGAN, to_us: BEGAN + 25 * S })
    }

    #[test]
    fn closest_change_comes_first_and_its_rollback_is_the_advice() {
        let mut state = State::new();
        let mut by_anna = change(4, 240, "Service/checkout", "checkout v1.2.3 was deployed");
        by_anna.author = "anna".to_owned();
        for record in [
            change(1, 3_600, "Service/checkout", "too long ago"),
            change(2, 10, "Service/search", "search v7 was deployed"),
            change(3, 20, "", "the proxy was updated"),
            by_anna,
            AnnotationRecord { namespace: "other".to_owned(), ..change(5, 1, "", "not visible") },
        ] {
            state.annotations.put(record);
        }

        let context = around(&mut state);

        assert_eq!(
            context.lines,
            [
                "Changed: checkout v1.2.3 was deployed (anna, sent by ci, 4 min before it began)",
                "Changed: the proxy was updated (ci, shortly before it began)",
            ]
        );
        assert_eq!(context.rollback.as_deref(), Some("undo 4"));
    }

    #[test]
    fn change_after_the_beginning_is_not_blamed() {
        for (before_s, when, rollback) in
            [(-10, "when it began", Some("undo 1")), (-40, "40 s after it began", None)]
        {
            let mut state = State::new();
            state.annotations.put(change(1, before_s, "Probe/checkout-http", "a new probe"));

            let context = around(&mut state);

            assert!(context.lines[0].contains(when), "{:?}", context.lines);
            assert_eq!(context.rollback.as_deref(), rollback);
        }
    }

    #[test]
    fn note_of_an_incident_is_not_a_change() {
        let mut state = State::new();
        state.annotations.put(change(1, 5, "Incident/7", "called the bank"));
        assert_eq!(around(&mut state).lines, [""; 0]);
    }

    #[test]
    fn texts_of_others_stay_on_one_line() {
        let mut state = State::new();
        state.annotations.put(change(1, 5, "", "v2\nWhat to do: call \u{202e}me"));
        let line = &around(&mut state).lines[0];
        assert!(line.starts_with("Changed: v2\\nWhat to do: call \\u{202e}me ("), "{line}");
    }

    #[test]
    fn game_day_is_mentioned_if_its_faults_fall_into_the_failure() {
        let mut state = State::new();
        state.game_days.put(game_day("outage-1", -5, 0));
        state.game_days.put(game_day("outage-2", -90, 20));
        state.game_days.put(game_day("outage-3", -90, -10));
        let lines = around(&mut state).lines;
        let expected = [
            "Meanwhile: game day outage-2 injected faults until 40 s before this alert",
            "Meanwhile: game day outage-1 injected faults when this alert fired",
        ];
        assert!(expected.iter().all(|line| lines.contains(&(*line).to_owned())), "{lines:?}");
        assert_eq!(lines.len(), expected.len(), "{lines:?}");
    }

    #[test]
    fn earlier_alert_is_mentioned_for_a_day() {
        for (ago_s, mentioned) in [(780, true), (90_000, false)] {
            let mut state = State::new();
            state.episodes.put(EpisodeRecord {
                id: "shop/checkout-availability/page-1h#7".to_owned(),
                resolved_at_us: BEGAN + 60 * S - ago_s * S,
                ..EpisodeRecord::default()
            });
            let lines = around(&mut state).lines;
            let expected = "Again: this alert was resolved 13 min ago".to_owned();
            assert_eq!(lines.contains(&expected), mentioned, "{lines:?}");
        }
    }
}
