//! The words for an outage. All pages take its length from here, so they agree with each other and
//! with the notifications. A length runs from the first to the last bad run, and does not follow
//! the clock.

use jiff::Timestamp;
use probity_api::{Health, HealthState, Incident, Outage, OutageKind, OutageState};

use crate::ui::times::{Now, moment};
use crate::ui::words::between;

/// When the problem of an incident began. If that is not known: when its first alert fired.
pub(crate) fn began(incident: &Incident) -> Timestamp {
    let of_alert = || incident.alerts.first()?.status.began_at;
    incident.outage.as_ref().map(|o| o.started_at).or_else(of_alert).unwrap_or(incident.opened_at)
}

/// The length: `2 min 35 s`, `6 min, on and off`, or `at least 2 min` if no run saw the end.
pub(crate) fn length(outage: &Outage) -> String {
    outage.describe_length(&between(outage.started_at, outage.ended_at))
}

/// The end of a sentence about something that is down: `for 8 min`, or `since 02:30`.
pub(crate) fn for_how_long(outage: &Outage, now: Now<'_>) -> String {
    match outage.has_length() {
        true => format!("for {}", length(outage)),
        false => format!("since {}", moment(outage.started_at, now)),
    }
}

/// The length for a table, with how final it is: `8 min so far`, `at least 8 min`.
pub(crate) fn lasted(outage: &Outage, now: Now<'_>) -> String {
    match outage.state {
        _ if !outage.has_length() => for_how_long(outage, now),
        OutageState::Failing => outage
            .describe_length(&format!("{} so far", between(outage.started_at, outage.ended_at))),
        OutageState::Recovered
        | OutageState::Ended
        | OutageState::Unknown
        | OutageState::Other(_) => length(outage),
    }
}

/// For how long a state has lasted: the length of its outage, or else the time since it began.
pub(crate) fn age(
    outage: Option<&Outage>,
    since: Option<Timestamp>,
    now: Now<'_>,
) -> Option<String> {
    match outage {
        Some(outage) if outage.state == OutageState::Failing && outage.has_length() => {
            Some(length(outage))
        }
        Some(outage) => Some(lasted(outage, now)),
        None => since.map(|since| between(since, now)),
    }
}

/// For how long a probe or a check has had its status.
pub(crate) fn state_age(health: &Health, now: Now<'_>) -> Option<String> {
    let outage = health.outage.as_deref().filter(|_| health.state != HealthState::Recovering);
    age(outage, health.since, now)
}

/// Says what has become of an outage that is not failing now. `subject` begins the sentence.
pub(crate) fn aftermath(subject: &str, outage: &Outage, now: Now<'_>) -> Option<String> {
    let (length, end) = (length(outage), moment(outage.ended_at, now));
    match outage.state {
        OutageState::Failing | OutageState::Other(_) => None,
        OutageState::Recovered => {
            let last = moment(outage.recovered_at.unwrap_or(outage.ended_at), now);
            let bad = if outage.kind == OutageKind::Slow { "slow run" } else { "failure" };
            let since = format!("no {bad} since {last}, after a problem of {length}");
            Some(format!("{subject} is recovering: {since}."))
        }
        OutageState::Unknown if outage.recovered_at.is_some() => Some(format!(
            "{subject} had a problem of {length} until {end}, and its state is not known now."
        )),
        OutageState::Unknown => {
            let what = outage.describe_kind();
            Some(format!("{subject} {what} for {length}, and its state is not known since {end}."))
        }
        OutageState::Ended => Some(has_ended(subject, outage, now)),
    }
}

/// Describes an outage in the past tense, and says nothing about the present.
pub(crate) fn has_ended(subject: &str, outage: &Outage, now: Now<'_>) -> String {
    let (length, end) = (length(outage), moment(outage.ended_at, now));
    let what = outage.describe_kind();
    match outage.end_unseen {
        true => format!("{subject} {what} for {length}."),
        false => format!("{subject} {what} for {length}, until {end}."),
    }
}
