//! Puts an explanation into words. The texts are not escaped, and can quote a target's response.

use jiff::tz::TimeZone;
use jiff::{Timestamp, Zoned};
use probity_proto::{times, zone};

use super::alert::AlertStep;
use super::block::{CheckStep, Why};
use crate::alerts::{AlertState, Delivery};
use crate::evidence::{Explanation, FactKind};
use crate::probes::{Evaluation, Verdict};
use crate::timelines::{RecentRun, RunOrigin, RunOutcome, ZoneCondition, ZoneTimeline};

/// Additional alerts are only counted, so that the block fits on one screen.
const ALERTS_MAX: usize = 4;
/// The length of a strip, which leaves room for its note in a terminal.
const RUNS_MAX: usize = 30;

/// One entry of the block.
#[derive(Debug, Clone)]
pub enum Row {
    /// A text, which can have several lines.
    Text(Topic, String),
    /// The latest runs of each zone.
    Runs(Vec<Strip>),
}

/// The latest runs of one zone.
#[derive(Debug, Clone)]
pub struct Strip {
    /// The name of the zone.
    pub zone: String,
    /// The runs, oldest first.
    pub runs: Vec<RecentRun>,
    /// Why the zone has no data, or does not count. Usually empty.
    pub note: String,
}

/// What a text is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Topic {
    /// A line such as those of a notification.
    Fact(FactKind),
    /// The start of the response body.
    Response,
    /// Why the check does not run.
    Runs,
    /// How many zones or probers fail, and how many must.
    Threshold,
    /// The state of an alert.
    Alert,
    /// What suppresses that alert.
    Silences,
    /// Its receivers.
    Notification,
    /// The advice of the notification.
    NextStep,
}

impl Topic {
    /// The label in front of the text.
    pub fn label(&self) -> &str {
        match self {
            Topic::Fact(FactKind::Text) => "Description",
            Topic::Fact(FactKind::Finding) => "Finding",
            Topic::Fact(FactKind::Since) => "Since",
            Topic::Fact(FactKind::Now) => "Now",
            Topic::Fact(FactKind::HowBad) => "Impact",
            Topic::Fact(FactKind::SeenFrom) => "Seen from",
            Topic::Fact(FactKind::Target) => "Target",
            Topic::Fact(FactKind::Why) => "Error",
            Topic::Fact(FactKind::Output) => "Output",
            Topic::Fact(FactKind::Meanwhile) => "Meanwhile",
            Topic::Fact(FactKind::Changed) => "Last change",
            Topic::Fact(FactKind::Again) => "Recurrence",
            Topic::Fact(FactKind::Other(word)) => word,
            Topic::Response => "Response",
            Topic::Runs => "Runs",
            Topic::Threshold => "Threshold",
            Topic::Alert => "Alert",
            Topic::Silences => "Silences",
            Topic::Notification => "Notification",
            Topic::NextStep => "Next step",
        }
    }
}

impl Why {
    /// The first line, such as `shop is DOWN since 14:16:05 UTC (4 min)`.
    pub fn headline(&self, now: Timestamp) -> String {
        let now = &now.to_zoned(TimeZone::UTC);
        let is_firing = self.alerts.first().is_some_and(|a| a.state == AlertState::Firing);
        match (&self.check, self.explanation()) {
            (Some(check), Some(words)) if is_firing && check.verdict == Verdict::Up => {
                words.headline.clone()
            }
            (Some(check), _) => describe_check(check, now),
            (None, Some(words)) => words.headline.clone(),
            (None, None) => self.alerts.first().map(|a| describe_alert(a, now)).unwrap_or_default(),
        }
    }

    /// The entries, from the error to the notification.
    pub fn rows(&self, now: Timestamp) -> Vec<Row> {
        self.local_rows(&now.to_zoned(TimeZone::UTC))
    }

    /// Like [`Why::rows`], with times in the time zone of `now`.
    pub fn local_rows(&self, now: &Zoned) -> Vec<Row> {
        let mut rows = self.cause();
        if let Some(check) = &self.check {
            rows.extend(evaluation_rows(check, now));
        }
        if self.alerts.is_empty() {
            rows.push(Row::Text(Topic::Alert, "none: the probe has no `alerts`".to_owned()));
        }
        for alert in self.alerts.iter().take(ALERTS_MAX) {
            rows.push(Row::Text(Topic::Alert, describe_alert(alert, now)));
            if alert.state != AlertState::Resolved {
                rows.push(Row::Text(Topic::Silences, describe_holds(alert, now)));
            }
            rows.push(Row::Text(Topic::Notification, describe_notifications(alert, now)));
        }
        if self.alerts.len() > ALERTS_MAX {
            rows.push(Row::Text(Topic::Alert, format!("{} more", self.alerts.len() - ALERTS_MAX)));
        }
        if let Some(words) = self.explanation() {
            let steps = words.rollback.iter().chain(&words.next_step);
            rows.extend(steps.map(|step| Row::Text(Topic::NextStep, step.clone())));
        }
        rows
    }

    /// The text of the notification. That of a past alert does not describe the current runs.
    fn explanation(&self) -> Option<&Explanation> {
        let is_relevant = |a: &&AlertStep| self.check.is_none() || a.state != AlertState::Resolved;
        self.alerts.iter().filter(is_relevant).find_map(|alert| alert.explanation.as_ref())
    }

    /// The error and the response, and then all other lines of the notification.
    fn cause(&self) -> Vec<Row> {
        let words = self.explanation();
        let mut facts = Vec::from_iter(words.iter().flat_map(|words| &words.facts));
        let position = facts.iter().position(|fact| fact.kind == FactKind::Why);
        let mut error = position.map(|at| facts.remove(at).text.clone());
        let mut response = words.and_then(|words| words.body_excerpt.clone());
        if let Some(run) = self.check.as_ref().and_then(|check| check.failure.as_ref()) {
            let message = run.message.clone().unwrap_or_else(|| run.reason.to_string());
            let peer = run.peer.as_ref().map(|peer| format!(" (from {peer})")).unwrap_or_default();
            error = Some(match error {
                Some(error) if !message.contains(&error) => {
                    format!("{error}\nlatest run: {message}{peer}")
                }
                Some(_) | None => format!("{message}{peer}"),
            });
            response = run.body_excerpt.clone().or(response);
        }
        let mut rows = Vec::from_iter(error.map(|e| Row::Text(Topic::Fact(FactKind::Why), e)));
        rows.extend(response.map(|text| Row::Text(Topic::Response, text)));
        rows.extend(facts.iter().map(|f| Row::Text(Topic::Fact(f.kind.clone()), f.text.clone())));
        rows
    }
}

fn moment(at: Timestamp, now: &Zoned) -> String {
    let at = at.to_zoned(now.time_zone().clone());
    let format = if at.date() == now.date() { "%H:%M:%S %Z" } else { "%Y-%m-%d %H:%M:%S %Z" };
    at.strftime(format).to_string()
}

fn age(at: Timestamp, now: &Zoned) -> String {
    times::duration(now.timestamp().duration_since(at).as_secs().max(1).unsigned_abs() * 1_000_000)
}

fn describe_check(check: &CheckStep, now: &Zoned) -> String {
    if let Some(until) = check.paused_until {
        return format!("{} is PAUSED until {}", check.name, moment(until, now));
    }
    let state = match check.verdict {
        Verdict::Up => "is UP",
        Verdict::Down => "is DOWN",
        Verdict::Unknown | Verdict::Other(_) => "has NO DATA",
    };
    let mut text = format!("{} {state}", check.name);
    text.extend(check.since.map(|at| format!(" since {} ({})", moment(at, now), age(at, now))));
    if check.others_down > 0 {
        text += &format!("; other targets down: {}", check.others_down);
    }
    text
}

fn evaluation_rows(check: &CheckStep, now: &Zoned) -> Vec<Row> {
    if let Some(why) = &check.unplaced {
        return vec![Row::Text(Topic::Runs, format!("none: {why}"))];
    }
    let Some(Evaluation { unit, counted, failing, needed, zones, .. }) = &check.evaluation else {
        return Vec::new();
    };
    let strips = zones.iter().flatten().map(|zone| strip(zone, now)).collect();
    let threshold =
        format!("{failing} of {counted} counted {unit} failing; {needed} needed for DOWN");
    vec![Row::Runs(strips), Row::Text(Topic::Threshold, threshold)]
}

fn strip(timeline: &ZoneTimeline, now: &Zoned) -> Strip {
    let runs = timeline.runs.iter().filter(|run| run.origin != RunOrigin::Repeats);
    let mut runs = Vec::from_iter(runs.rev().take(RUNS_MAX).cloned());
    runs.reverse();
    let latest = runs.iter().rfind(|run| run.outcome != RunOutcome::Missed);
    let mut no_data = "no data".to_owned();
    no_data.extend(latest.map(|run| format!(" for {}", age(run.at, now))));
    let mut note = match &timeline.condition {
        None | Some(ZoneCondition::Up | ZoneCondition::Down) => String::new(),
        Some(ZoneCondition::Unknown) => "too few results".to_owned(),
        Some(ZoneCondition::Silent) => no_data,
        Some(ZoneCondition::Sick) => "its probers are unhealthy".to_owned(),
        Some(ZoneCondition::NeverWorked) => "has never succeeded here".to_owned(),
        Some(other) => other.to_string(),
    };
    let is_failing = timeline.failing_periods.last().is_some_and(|period| period.end.is_none());
    if !note.is_empty() && is_failing {
        note += ", last seen failing";
    }
    Strip { zone: zone::shown(&timeline.zone).to_owned(), runs, note }
}

fn describe_alert(alert: &AlertStep, now: &Zoned) -> String {
    let mut text = format!("{} is {}", alert.name, alert.state);
    text.extend(alert.since.map(|at| format!(" since {}", moment(at, now))));
    text.extend(alert.condition.iter().map(|condition| format!(" ({condition})")));
    text.extend(alert.incident.map(|number| format!(", in incident/{number}")));
    if let Some(words) = &alert.explanation
        && alert.state == AlertState::Resolved
    {
        let errors = words.facts.iter().filter(|fact| fact.kind == FactKind::Why);
        text.extend(errors.map(|error| format!("\nit fired for: {}", error.text)));
    }
    text
}

fn describe_holds(alert: &AlertStep, now: &Zoned) -> String {
    let holds = Vec::from_iter(alert.holds.iter().map(|hold| match hold.until {
        Some(until) => format!("{}, until {}", hold.what, moment(until, now)),
        None => hold.what.clone(),
    }));
    if holds.is_empty() { "none".to_owned() } else { holds.join("\n") }
}

fn describe_notifications(alert: &AlertStep, now: &Zoned) -> String {
    let lines = Vec::from_iter(alert.deliveries.iter().map(|one| describe_delivery(one, now)));
    let mut text = if lines.is_empty() { describe_routing(alert) } else { lines.join("\n") };
    if let Some(ack) = &alert.acknowledged {
        text += &format!("; acknowledged by {} at {}", ack.by, moment(ack.at, now));
    } else if alert.state == AlertState::Firing && !lines.is_empty() {
        text += "; not acknowledged";
    }
    text
}

fn describe_routing(alert: &AlertStep) -> String {
    let Some(reach) = &alert.reach else { return "none".to_owned() };
    if let Some(reason) = &reach.reason {
        return format!("NONE: {reason}\n{}", reach.fix.as_deref().unwrap_or_default());
    }
    let receivers = Vec::from_iter(reach.receivers.iter().map(|one| one.name.as_str()));
    let receivers = receivers.join(", ");
    if matches!(alert.state, AlertState::Firing | AlertState::CoolingDown) {
        return format!("none yet; the alert is routed to {receivers}");
    }
    format!("the next time the alert fires, it is routed to {receivers}")
}

fn describe_delivery(delivery: &Delivery, now: &Zoned) -> String {
    let receiver = &delivery.receiver;
    let error = if delivery.delivered { None } else { delivery.last_error.as_ref() };
    if delivery.covered {
        return format!("{receiver} was already notified of the incident");
    }
    match (delivery.first_delivered_at.or(delivery.delivered_at), error) {
        (Some(at), None) => format!("delivered to {receiver} at {}", moment(at, now)),
        (Some(at), Some(error)) => {
            format!("delivered to {receiver} at {}; the update FAILED: {error}", moment(at, now))
        }
        (None, Some(error)) => format!("NOT delivered to {receiver}: {error}"),
        (None, None) if delivery.suppressed && delivery.grouped_by.is_some() => {
            format!("not sent to {receiver}: suppressed, or waiting for its group")
        }
        (None, None) if delivery.suppressed => format!("not sent to {receiver}: suppressed"),
        (None, None) if delivery.delivered => format!("not sent to {receiver}"),
        (None, None) => format!("queued for {receiver}"),
    }
}
