//! Puts an explanation into words. The texts are not escaped, and can quote a target's response.

use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};
use probity_proto::zone;

use super::alert::AlertStep;
use super::block::{CheckStep, Why};
use super::moments::{age, moment};
use super::status::{describe_check, describe_outage};
use crate::alerting::{AlertState, Delivery};
use crate::health::evidence::{Explanation, Fact, FactKind, Outage, OutageState};
use crate::health::status::{HealthReason, HealthState};
use crate::health::triggers::AlertTrigger;
use crate::probe::probes::Evaluation;
use crate::probe::recent_runs::{RecentRun, RunOrigin, RunOutcome, ZoneCondition, ZoneRuns};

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
    /// The start and the end of the outage, and its runs.
    Outage,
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
            Topic::Outage => "Outage",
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
        let now = &now.to_zoned_datetime(TimeZone::UTC);
        // Such an alert is about a certificate, for example, and the status does not show it.
        let fires_apart = |a: &AlertStep| a.state == AlertState::Firing && a.outage.is_none();
        let is_apart = self.main_alert().is_some_and(fires_apart);
        match (&self.check, self.explanation()) {
            (Some(check), Some(words)) if is_apart && check.health.state == HealthState::Up => {
                words.headline.clone()
            }
            (Some(check), _) => describe_check(check, now),
            (None, Some(words)) => words.headline.clone(),
            (None, None) => self.alerts.first().map(|a| describe_state(a, now)).unwrap_or_default(),
        }
    }

    /// The entries, from the outage to the notification.
    pub fn rows(&self, now: Timestamp) -> Vec<Row> {
        self.local_rows(&now.to_zoned_datetime(TimeZone::UTC))
    }

    /// Like [`Why::rows`], with times in the time zone of `now`.
    pub fn local_rows(&self, now: &ZonedDateTime) -> Vec<Row> {
        let mut rows = self.cause(now);
        if let Some(check) = &self.check {
            rows.extend(evaluation_rows(check, now));
        }
        if self.alerts.is_empty() {
            rows.push(Row::Text(Topic::Alert, "none: the probe has no `alerts`".to_owned()));
        }
        for alert in self.alerts.iter().take(ALERTS_MAX) {
            rows.push(Row::Text(Topic::Alert, self.describe_alert(alert, now)));
            let is_delivered = alert.deliveries.iter().any(|one| one.first_delivered_at.is_some());
            if alert.state != AlertState::Resolved && !(is_delivered && alert.holds.is_empty()) {
                rows.push(Row::Text(Topic::Silences, describe_holds(alert, now)));
            }
            rows.push(Row::Text(Topic::Notification, describe_notifications(alert, now)));
        }
        if self.alerts.len() > ALERTS_MAX {
            rows.push(Row::Text(Topic::Alert, format!("{} more", self.alerts.len() - ALERTS_MAX)));
        }
        if let Some(words) = self.explanation().filter(|_| !self.is_recovering()) {
            let steps = words.rollback.iter().chain(&words.next_step);
            rows.extend(steps.map(|step| Row::Text(Topic::NextStep, step.clone())));
        }
        rows
    }

    fn is_recovering(&self) -> bool {
        self.check.as_ref().is_some_and(|check| check.health.state == HealthState::Recovering)
    }

    /// The alert that the first rows describe. Beside a check, that is neither an alert of another
    /// target, nor one whose page has closed.
    fn main_alert(&self) -> Option<&AlertStep> {
        let is_relevant = |alert: &&AlertStep| {
            let is_open = alert.state != AlertState::Resolved || self.is_recovering();
            self.check.as_ref().is_none_or(|check| is_open && check.concerns(alert))
        };
        self.alerts.iter().filter(is_relevant).find(|alert| alert.explanation.is_some())
    }

    /// The text of the notification.
    fn explanation(&self) -> Option<&Explanation> {
        self.main_alert()?.explanation.as_ref()
    }

    /// The outage behind the status, or else that of the alert.
    fn outage(&self) -> Option<&Outage> {
        let alert = self.main_alert();
        // The outage of an alert can have begun before the check was last down.
        let goes_on = alert.and_then(|a| a.outage.as_ref()).is_some_and(|own| !own.is_over());
        if let Some(health) = self.check.as_ref().map(|check| &check.health)
            && let Some(outage) = &health.outage
            && !(goes_on && *health.observed() == HealthState::Down)
        {
            return Some(outage.as_ref());
        }
        alert?.outage.as_ref()
    }

    /// Whether the row of the outage says what this line of the notification says.
    fn repeats_outage(&self, fact: &Fact) -> bool {
        let Some(outage) = self.outage() else { return false };
        let trigger = self.main_alert().and_then(|alert| alert.trigger.as_ref());
        if fact.kind == FactKind::HowBad {
            return trigger.is_some_and(AlertTrigger::is_down_for);
        }
        fact.kind == FactKind::Since
            || fact.kind == FactKind::Now && outage.state != OutageState::Unknown
    }

    /// The outage, the error and the response, and then all other lines of the notification.
    fn cause(&self, now: &ZonedDateTime) -> Vec<Row> {
        let words = self.explanation();
        let mut facts = Vec::from_iter(words.iter().flat_map(|words| &words.facts));
        facts.retain(|fact| !self.repeats_outage(fact));
        let position = facts.iter().position(|fact| fact.kind == FactKind::Why);
        let mut error = position.map(|at| facts.remove(at).text.clone());
        let mut response = words.and_then(|words| words.body_excerpt.clone());
        let mut outage = self.outage().map(|found| describe_outage(found, now));
        if let Some(run) = self.check.as_ref().and_then(|check| check.failure.as_ref()) {
            let message = run.message.clone().unwrap_or_else(|| run.reason.to_string());
            // A ping's message begins with the address, from which nothing has come.
            let peer =
                run.peer.as_ref().filter(|peer| !message.starts_with(&format!("{peer}: no reply")));
            let peer = peer.map(|peer| format!(" (from {peer})")).unwrap_or_default();
            error = Some(match error {
                Some(error) if !message.contains(&error) => {
                    format!("{error}\nlatest run: {message}{peer}")
                }
                Some(_) | None => format!("{message}{peer}"),
            });
            response = run.body_excerpt.clone().or(response);
        } else if self.is_recovering()
            && let Some(outage) = &mut outage
        {
            // A row of its own would read as a current error.
            outage.extend(error.take().map(|error| format!(" ({error})")));
            response = None;
            facts.retain(|fact| !matches!(fact.kind, FactKind::SeenFrom | FactKind::Target));
        }
        let mut rows = Vec::from_iter(outage.map(|text| Row::Text(Topic::Outage, text)));
        rows.extend(error.map(|text| Row::Text(Topic::Fact(FactKind::Why), text)));
        rows.extend(response.map(|text| Row::Text(Topic::Response, text)));
        rows.extend(facts.iter().map(|f| Row::Text(Topic::Fact(f.kind.clone()), f.text.clone())));
        rows
    }

    fn describe_alert(&self, alert: &AlertStep, now: &ZonedDateTime) -> String {
        let mut text = describe_state(alert, now);
        let is_main = self.main_alert().is_some_and(|main| std::ptr::eq(main, alert));
        if !is_main && alert.state == AlertState::Resolved {
            let facts = alert.explanation.iter().flat_map(|words| &words.facts);
            let errors = facts.filter(|fact| fact.kind == FactKind::Why);
            text.extend(errors.map(|error| format!("\nit fired for: {}", error.text)));
        }
        let closes_at = self.check.as_ref().and_then(|check| check.health.until);
        // Otherwise the row of the notification has this time.
        if let Some(at) = closes_at
            && is_main
            && self.is_recovering()
            && alert.deliveries.iter().all(|delivery| delivery.resolves_at.is_none())
        {
            text += &format!("\nits incident closes at {} at the earliest", moment(at, now));
        }
        text
    }
}

fn evaluation_rows(check: &CheckStep, now: &ZonedDateTime) -> Vec<Row> {
    if let Some(why) = &check.unplaced {
        return vec![Row::Text(Topic::Runs, format!("none: {why}"))];
    }
    let Some(Evaluation { unit, counted, failing, needed, zones, .. }) = &check.evaluation else {
        return Vec::new();
    };
    let strips = zones.iter().flatten().map(|zone| strip(zone, now)).collect();
    let mut rows = vec![Row::Runs(strips)];
    // Without a failing vote, the threshold explains nothing: not even an alert that fires.
    if *failing > 0 {
        // Zones keep their votes after an edit, and while they are silent.
        let is_outdated = *check.health.observed() == HealthState::NoData
            || check.health.reason == Some(HealthReason::Edited);
        let when = if is_outdated { " when they last voted" } else { "" };
        let text = format!("{failing} of {counted} counted {unit} failing{when}");
        rows.push(Row::Text(Topic::Threshold, format!("{text}; {needed} needed for DOWN")));
    }
    rows
}

fn strip(of_zone: &ZoneRuns, now: &ZonedDateTime) -> Strip {
    let runs = of_zone.runs.iter().filter(|run| run.origin != RunOrigin::Repeats);
    let mut runs = Vec::from_iter(runs.rev().take(RUNS_MAX).cloned());
    runs.reverse();
    let latest = runs.iter().rfind(|run| run.outcome != RunOutcome::Missed);
    let mut no_data = "no data".to_owned();
    no_data.extend(latest.map(|run| format!(" for {}", age(run.at, now))));
    let mut note = match &of_zone.condition {
        None | Some(ZoneCondition::Up | ZoneCondition::Down) => String::new(),
        Some(ZoneCondition::Unknown) => "too few results".to_owned(),
        Some(ZoneCondition::Silent) => no_data,
        Some(ZoneCondition::Sick) => "its probers are unhealthy".to_owned(),
        Some(ZoneCondition::NeverWorked) => "has never succeeded here".to_owned(),
        Some(other) => other.to_string(),
    };
    let is_failing = of_zone.failing_periods.last().is_some_and(|period| period.end.is_none());
    if !note.is_empty() && is_failing {
        note += ", last seen failing";
    }
    Strip { zone: zone::shown(&of_zone.zone).to_owned(), runs, note }
}

/// When and why an alert fired, and what has become of it.
fn describe_state(alert: &AlertStep, now: &ZonedDateTime) -> String {
    let since = alert.since.map(|at| format!(" since {}", moment(at, now))).unwrap_or_default();
    let mut text = match alert.fired_at {
        Some(at) => format!("{} fired at {}", alert.name, moment(at, now)),
        None => format!("{} is {}{since}", alert.name, alert.state),
    };
    if let Some(trigger) = &alert.trigger {
        let fired = if alert.fired_at.is_some() { "," } else { "; it fired" };
        text += &format!("{fired} because {}", trigger.because());
    }
    text.extend(alert.condition.iter().map(|condition| format!(" ({condition})")));
    text.extend(alert.incident.map(|number| format!(", in incident/{number}")));
    if alert.fired_at.is_none() {
        return text;
    }
    let has_ended = alert.outage.as_ref().is_some_and(|outage| outage.state == OutageState::Ended);
    if alert.state != AlertState::Firing {
        text += &format!("\nit is {}{since}", alert.state);
    } else if has_ended {
        text += "\nit keeps firing until the failures have left its window";
    }
    text
}

fn describe_holds(alert: &AlertStep, now: &ZonedDateTime) -> String {
    let holds = Vec::from_iter(alert.holds.iter().map(|hold| match hold.until {
        Some(until) => format!("{}, until {}", hold.what, moment(until, now)),
        None => hold.what.clone(),
    }));
    if holds.is_empty() { "none".to_owned() } else { holds.join("\n") }
}

fn describe_notifications(alert: &AlertStep, now: &ZonedDateTime) -> String {
    let lines = Vec::from_iter(alert.deliveries.iter().map(|one| describe_delivery(one, now)));
    let mut text = if lines.is_empty() { describe_routing(alert) } else { lines.join("\n") };
    let is_failing = alert.outage.as_ref().is_none_or(|outage| !outage.is_over());
    if let Some(ack) = &alert.acknowledged {
        text += &format!("; acknowledged by {} at {}", ack.by, moment(ack.at, now));
    } else if alert.state == AlertState::Firing && is_failing && !lines.is_empty() {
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

fn describe_delivery(delivery: &Delivery, now: &ZonedDateTime) -> String {
    let receiver = &delivery.receiver;
    let error = if delivery.delivered { None } else { delivery.last_error.as_ref() };
    let end = delivery.resolves_at.map(|at| moment(at, now));
    let end = end.map(|at| format!("; it resolves at {at} at the earliest")).unwrap_or_default();
    if delivery.covered {
        return format!("{receiver} was already notified of the incident{end}");
    }
    if let Some(why) = delivery.unsent_because.as_ref().filter(|_| error.is_none()) {
        return format!("not sent to {receiver}: {why}");
    }
    match (delivery.first_delivered_at.or(delivery.delivered_at), error) {
        (Some(at), None) => format!("delivered to {receiver} at {}{end}", moment(at, now)),
        (Some(at), Some(error)) => {
            format!("delivered to {receiver} at {}; the update FAILED: {error}", moment(at, now))
        }
        (None, Some(error)) => format!("NOT delivered to {receiver}: {error}"),
        (None, None) if delivery.suppressed && delivery.resolved => {
            format!("not sent to {receiver}: the alert has ended")
        }
        (None, None) if delivery.suppressed && delivery.grouped_by.is_some() => {
            format!("not sent to {receiver}: suppressed, or waiting for its group")
        }
        (None, None) if delivery.suppressed => format!("not sent to {receiver}: suppressed"),
        (None, None) if delivery.delivered => format!("not sent to {receiver}"),
        (None, None) => format!("queued for {receiver}"),
    }
}
