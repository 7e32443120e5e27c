//! The head of an incident's page: what is true now, since when, and who takes care.

use maud::{Html, html};
use probity_api::{AlertState, HealthState, OutageState};

use super::view::Incident;
use crate::health::alert_handling::{Handling, incident_subject, outage};
use crate::health::outage_words::{aftermath, has_ended, length};
use crate::health::status_badge::recovery;
use crate::probe::run_details::{failure, newest_bad};
use crate::ui::shell::{Head, Section};
use crate::ui::times::{Now, dated_clock, moment};
use crate::ui::words::{between, capitalized, names, text};

pub(super) fn head(view: &Incident, handling: &Handling<'_>, now: Now<'_>) -> Head {
    let (incident, episode) = (&view.whole.status, &view.episode.status);
    let about = match &view.probe {
        Some(probe) => text(probe.metadata.shown_name()),
        None => incident_subject(incident),
    };
    let own = match &view.probe {
        Some(probe) => incident.outage_of(&probe.metadata.namespace, &probe.metadata.name),
        None => {
            incident.probes.first().and_then(|p| incident.probe_outages.get(p)).or(view.outage())
        }
    };
    let own = own.or(episode.outage.as_ref());
    // A probe that is down is not recovering, but its failure may belong to a later incident.
    let is_down =
        view.probe.as_ref().is_some_and(|p| *p.status.health.observed() == HealthState::Down);
    let after = own.and_then(|outage| match outage.state {
        OutageState::Recovered if is_down => Some(has_ended(&about, outage, now)),
        _ => aftermath(&about, outage, now),
    });
    // The status of the probe describes the incident only while that is about its current runs.
    let is_current = own.is_some() && after.is_none();
    let health =
        view.probe.as_ref().filter(|_| is_current).map(|probe| probe.status.health.clone());
    let health = health.unwrap_or_default();
    let down = view.probe.as_ref().filter(|_| *health.observed() == HealthState::Down);
    let summary = text(episode.annotations.get("summary").unwrap_or(&incident.headline));
    let sentence = match (after, down) {
        (Some(after), _) => after,
        (None, Some(probe)) => outage(probe, now),
        (None, None) if *health.observed() == HealthState::Degraded => {
            format!("{about} is degraded: {}.", text(&health.degradation()))
        }
        (None, None) if health.state == HealthState::Recovering => {
            format!("{about} is recovering: {}.", recovery(&health, now))
        }
        (None, None) if incident.state == AlertState::CoolingDown => {
            format!("The alert about {about} is cooling down.")
        }
        (None, None) => format!("{}.", capitalized(&summary)),
    };
    let mut head =
        Head::new(Section::Incidents, handling.tone(), incident.shown_headline(), sentence);
    head.more = html! {
        @if let Some(probe) = down && let Some((_, run)) = newest_bad(view.checks(&probe.status)) {
            @let (step, what) = failure(&probe.status.kind, run);
            @let began = health.since.unwrap_or(view.began());
            // The error can have changed since the outage began.
            (step) " " (what) " now; failing since " (dated_clock(began, now))
            @if let Some(change) = view.around.change_before(began) {
                ", " (between(change.from, began)) " after a change"
            }
            ". "
            // The probe worked in between, or another probe failed first.
            @if let Some(whole) = view.outage().filter(|whole| is_longer(whole, began)) {
                "The incident has lasted " (length(whole)) ". "
            }
        } @else { (state(incident, handling, now)) " " }
        @if incident.probes.len() > 1 {
            "Its probes: " (names(incident.probes.iter().map(|path| view.shown_name(path)))) ". "
            @if let Some(whole) = view.outage().filter(|_| down.is_none()) {
                "Together they " (whole.describe_kind().replace("was ", "were ")) " for "
                (length(whole)) ". "
            }
        }
        @if incident.state != AlertState::Resolved { (handling.sentence(now)) }
    };
    head
}

/// Whether the outage of the incident is more than the failure that began at `began`.
fn is_longer(whole: &probity_api::Outage, began: jiff::Timestamp) -> bool {
    whole.relapses > 0 || began.duration_since(whole.started_at).as_secs() >= 60
}

/// Says when the first alert fired, and whether an alert still fires.
fn state(incident: &probity_api::Incident, handling: &Handling<'_>, now: Now<'_>) -> Html {
    let fired = moment(incident.opened_at, now);
    match incident.resolved_at {
        Some(at) => html! { "It opened at " (fired) " and was resolved at " (moment(at, now)) "." },
        None if incident.closes_at.is_some() => html! {
            "It opened at " (fired) ", and closes at "
            (moment(incident.closes_at.unwrap_or_default(), now)) " at the earliest."
        },
        None if handling.has_recovered() => {
            html! { "An alert fires until the failures have left its window." }
        }
        None if incident.state == AlertState::Firing => html! { "Firing since " (fired) "." },
        None => html! { "It opened at " (fired) ", and closes if the results stay good." },
    }
}
