//! Decides which alerts need a person, and writes the sentences about them. All pages follow the
//! same rule: the head of a page is red only while an unhandled urgent alert fires.

use jiff::Timestamp;
use maud::{Html, html};
use probity_api::{
    Acknowledged, Alert, AlertState, Delivery, Health, HealthState, Hold, Incident,
    MaintenanceProbing, Metadata, Object, Outage, Probe, RunningMaintenance,
};
use probity_proto::alert_source::AlertSource;
use probity_proto::severity::is_urgent;

use super::outage_words::for_how_long;
use crate::ui::controls::Permissions;
use crate::ui::shell::Tone;
use crate::ui::times::{Now, moment};
use crate::ui::words::{between, names, optional, text};

/// Splits the name of an alert into its source and its rule.
pub(crate) fn source(alert: &Metadata) -> (AlertSource<'_>, &str) {
    let (source, rule) = alert.name.rsplit_once('/').unwrap_or((&alert.name, ""));
    (AlertSource::parse(source), rule)
}

/// Names the subject of an alert for display, such as `checkout` or `prober fra-1`.
pub(crate) fn subject(source: AlertSource<'_>) -> String {
    match source {
        AlertSource::Slo(name) | AlertSource::Probe { probe: name, .. } => text(name),
        AlertSource::Prober(name) => format!("prober {}", text(name)),
        AlertSource::Fleet => "the probers".to_owned(),
        AlertSource::Member(name) => format!("coordinator {}", text(name)),
        AlertSource::Receiver("*") => "the routes".to_owned(),
        AlertSource::Receiver(name) => format!("receiver {}", text(name)),
        AlertSource::Targets(probe) => format!("the targets of {}", text(probe)),
        AlertSource::Scenario(name) => format!("the game days of {}", text(name)),
        AlertSource::Drills(probe) => format!("the drills of {}", text(probe)),
    }
}

/// Names what an incident is about: its first probe, or else the subject of its first alert.
pub(crate) fn incident_subject(incident: &Incident) -> String {
    match (incident.probes.first(), incident.alerts.first()) {
        (Some(probe), _) => text(probe.split_once('/').map_or(probe.as_str(), |(_, name)| name)),
        (None, Some(alert)) => subject(AlertSource::parse(&alert.status.slo)),
        (None, None) => String::new(),
    }
}

/// The title of a notification. The pages show it as it is, and never take it apart.
pub(crate) fn summary(alert: &Alert) -> Option<&str> {
    alert.annotations.as_ref()?.get("summary").map(String::as_str)
}

/// Whether a receiver has learned of an alert, even if a newer message is still on its way.
pub(crate) fn knows(delivery: &Delivery) -> bool {
    delivery.delivered || delivery.first_delivered_at.is_some() || delivery.covered
}

/// How an alert or an incident is being handled: its acknowledgement, its holds and its deliveries.
pub(crate) struct Handling<'a> {
    state: &'a AlertState,
    severity: &'a str,
    acknowledged: Option<&'a Acknowledged>,
    held_by: &'a [Hold],
    receivers: Vec<&'a Delivery>,
    /// The deliveries that have failed so far. A receiver can have accepted another alert.
    rejected: Vec<&'a Delivery>,
    /// Whether the runs are good again.
    is_over: bool,
    /// When the outage began.
    began: Option<Timestamp>,
    /// When the outage of an alert last returned.
    recurred: Option<Timestamp>,
}

impl<'a> Handling<'a> {
    pub(crate) fn of(alert: &'a Alert) -> Handling<'a> {
        Handling {
            state: &alert.state,
            severity: &alert.severity,
            acknowledged: alert.acknowledged.as_ref(),
            held_by: &alert.held_by,
            receivers: alert.receivers.iter().collect(),
            rejected: Vec::new(),
            is_over: alert.outage.as_ref().is_some_and(Outage::is_over),
            began: alert.outage.as_ref().map(|outage| outage.started_at),
            recurred: alert.outage.as_ref().and_then(|outage| outage.recurred_at),
        }
    }

    pub(crate) fn of_incident(incident: &'a Incident) -> Handling<'a> {
        let handling = Handling {
            state: &incident.state,
            severity: &incident.severity,
            acknowledged: incident.acknowledged.as_ref(),
            held_by: &incident.held_by,
            receivers: Vec::new(),
            rejected: Vec::new(),
            is_over: incident.outage.as_ref().is_some_and(Outage::is_over),
            began: incident.outage.as_ref().map(|outage| outage.started_at),
            recurred: None,
        };
        handling.with(incident.alerts.iter().flat_map(|alert| &alert.status.receivers))
    }

    /// Adds the deliveries of further alerts. Each receiver keeps the one that it accepted first.
    pub(crate) fn with(mut self, more: impl Iterator<Item = &'a Delivery>) -> Handling<'a> {
        self.receivers.extend(more);
        let latest = self.receivers.iter().filter_map(|d| d.first_delivered_at).max();
        // An alert that still fires from an earlier outage has told nobody about this one. A
        // recurrence counts as a new outage if it has a notification of its own.
        let began = self.recurred.filter(|at| Some(*at) <= latest).or(self.began);
        let is_new = |d: &&Delivery| d.first_delivered_at.is_none_or(|at| Some(at) >= began);
        if self.receivers.iter().any(is_new) {
            self.receivers.retain(is_new);
        }
        self.rejected.extend(self.receivers.iter().filter(|d| !knows(d) && d.last_error.is_some()));
        self.receivers.sort_by_key(|delivery| {
            let at = delivery.first_delivered_at;
            (&delivery.receiver, at.is_none(), at, !knows(delivery))
        });
        self.receivers.dedup_by_key(|delivery| &delivery.receiver);
        self
    }

    /// Whether the alert fires only because its window still has the bad runs of a past outage.
    pub(crate) fn has_recovered(&self) -> bool {
        self.is_over && *self.state == AlertState::Firing
    }

    /// Takes the holds of another alert of the incident, unless this one has its own.
    pub(crate) fn or_held_by(self, other: &'a [Hold]) -> Handling<'a> {
        if self.held_by.is_empty() { Handling { held_by: other, ..self } } else { self }
    }

    /// Whether the alerts have resolved without any message.
    fn has_ended_unnotified(&self) -> bool {
        (*self.state == AlertState::Resolved || !self.receivers.is_empty())
            && self.receivers.iter().all(|delivery| delivery.resolved && delivery.suppressed)
    }

    fn is_accepted(&self) -> bool {
        self.receivers.iter().any(|delivery| knows(delivery))
    }

    /// Returns how much attention the alert needs. An urgent alert that fires is an `Alarm`, until
    /// the runs are good again. It drops to `Taken` in two cases:
    ///
    /// - A person has acknowledged the alert.
    /// - A hold, such as a silence, keeps the notification back on purpose. The hold counts only if
    ///   no receiver has accepted the notification yet.
    pub(crate) fn tone(&self) -> Tone {
        let is_held = !self.held_by.is_empty() && !self.is_accepted();
        match (*self.state == AlertState::Firing, is_urgent(self.severity) && !self.is_over) {
            (false, _) => Tone::Fine,
            (true, false) => Tone::Finding,
            (true, true) if self.acknowledged.is_some() || is_held => Tone::Taken,
            (true, true) => Tone::Alarm,
        }
    }

    /// Names the first receiver that was notified. Ends with a space, unless it is empty.
    pub(crate) fn first_delivery(&self, now: Now<'_>) -> Html {
        let all = self.receivers.iter().filter_map(|d| Some((d.first_delivered_at?, &d.receiver)));
        html! {
            @if let Some((at, receiver)) = all.min() {
                "Delivered to " (text(receiver)) " at " (moment(at, now)) ". "
            }
        }
    }

    /// Says which person acknowledged the alert, or else how far its notification got.
    pub(crate) fn sentence(&self, now: Now<'_>) -> Html {
        let held = html! {
            @if let Some(Hold { what, until: Some(until) }) = self.held_by.first() {
                " Until " (moment(*until, now)) " it is suppressed by " (text(what)) "."
            }
        };
        if let Some(Acknowledged { by, at, .. }) = self.acknowledged {
            return html! { (text(by)) " acknowledged it at " (moment(*at, now)) "." (held) };
        }
        match self.held_by.first() {
            _ if self.is_accepted() => html! { "Nobody has acknowledged it." (held) },
            Some(hold) => html! { "Notifications are suppressed by " (text(&hold.what)) "." },
            None if self.has_ended_unnotified() => html! { "No receiver was notified." },
            None if self.receivers.is_empty() => html! { "No receiver gets it." },
            None => html! { "No receiver has been notified yet." },
        }
    }

    /// Returns one pair for each receiver. The flag is true if the receiver accepted the alert. The
    /// markup is a sentence for the viewer, such as `PagerDuty: delivered at 03:04.`
    pub(crate) fn receivers(&self, now: Now<'_>) -> Vec<(bool, Html)> {
        let describe = |delivery: &&Delivery| {
            let last = delivery.delivered_at.filter(|_| delivery.delivered);
            let rejected = self.rejected.iter().find(|other| other.receiver == delivery.receiver);
            let known = html! {
                (text(&delivery.receiver))
                @match (delivery.first_delivered_at.or(last), self.held_by.first()) {
                    (Some(at), _) => {
                        ": delivered at " (moment(at, now))
                        @if !delivery.delivered && let Some(error) = &delivery.last_error {
                            ", but not the latest change: " (text(error))
                        } @else if let Some(other) = rejected {
                            ", but not each alert: " (optional(&other.last_error))
                        }
                    }
                    _ if delivery.covered => " knows it from an earlier alert",
                    (_, Some(hold)) if delivery.suppressed => {
                        " is not notified: " (text(&hold.what))
                    }
                    _ if delivery.suppressed => {
                        @match &delivery.unsent_because {
                            Some(why) => { " is not notified: " (text(why)) }
                            None => " is not notified now",
                        }
                    }
                    _ if delivery.last_error.is_none() => " has not been notified yet",
                    _ => { " did not accept it: " (optional(&delivery.last_error)) }
                }
                "."
            };
            (knows(delivery), known)
        };
        self.receivers.iter().map(describe).collect()
    }
}

/// A button that acknowledges an alert, and with it the whole incident. It only works with the
/// page's script, so it is hidden until the script shows it.
pub(crate) fn acknowledge_button(
    may: &Permissions,
    namespace: &str,
    source: AlertSource<'_>,
    rule: &str,
    is_one_of_several: bool,
) -> Html {
    let alert = source.alert_name(rule);
    html! {
        @if may.publish.contains(namespace) {
            button.btn.one.ack hidden data-namespace=(namespace) data-alert=(alert.as_str()) {
                "Acknowledge" @if is_one_of_several { " the incident of " (subject(source)) }
            }
        }
    }
}

/// Whether a probe is a push check, to which a job reports.
pub(crate) fn is_job(probe: &Probe) -> bool {
    probe.kind == "push"
}

/// The maintenance that pauses a probe.
pub(crate) fn pause(probe: &Probe) -> Option<&RunningMaintenance> {
    probe.maintenance.iter().find(|maintenance| maintenance.probing == MaintenanceProbing::Pause)
}

/// The state of a probe with a target that is down, for a title.
pub(crate) fn down_word(probe: &Probe) -> &'static str {
    let is_partial = probe.health.target_count.is_some_and(|down| down < probe.check_count);
    if is_partial { "partly down" } else { "down" }
}

/// Says for how long a probe has been down, and from where:
/// `checkout has been down for 8 min in all 5 zones.`
pub(crate) fn outage(probe: &Object<Probe>, now: Now<'_>) -> String {
    let Object { metadata, status, .. } = probe;
    let name = text(metadata.shown_name());
    let health = &status.health;
    let began = health.since.unwrap_or_default();
    let since = match &health.outage {
        Some(_) if is_job(status) => {
            return format!("{name} has been failing since {}.", moment(began, now));
        }
        Some(outage) => for_how_long(outage, now),
        None if health.since.is_none() => return format!("{name} is {}.", down_word(status)),
        None => format!("for {}", between(began, now)),
    };
    if let Some(down) = health.target_count.filter(|down| *down < status.check_count) {
        let count = status.check_count;
        return format!("{down} of {count} targets of {name} are down, the first {since}.");
    }
    let place = place(health);
    // The length can end in "on and off".
    let has_comma = since.contains(',');
    let space = if place.is_empty() {
        ""
    } else if has_comma {
        ", "
    } else {
        " "
    };
    format!("{name} has been down {since}{space}{place}.")
}

/// Names the zones in which a probe fails:
///
/// - `in all 5 zones` or `in ams and fra`, if it is down.
/// - `from fra only`, if it is degraded.
/// - Nothing if it has one zone, or if no zone is known to work: naming some would say that.
pub(crate) fn place(health: &Health) -> String {
    let Health { failing_zones, working_zones, unknown_zones, failing_probers, .. } = health;
    let zones = names(failing_zones.iter().map(|name| probity_proto::zone::shown(name)));
    let is_regional = !failing_zones.is_empty() && !working_zones.is_empty();
    match (*health.observed() == HealthState::Down, is_regional) {
        (true, true) => format!("in {zones}"),
        (true, false) if failing_zones.len() > 1 && unknown_zones.is_empty() => {
            format!("in all {}\u{a0}zones", failing_zones.len())
        }
        (false, true) => format!("from {zones} only"),
        (false, false) if !failing_probers.is_empty() => {
            format!("from {} only", names(failing_probers.iter().map(String::as_str)))
        }
        (true | false, false) => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_urgent_alert_that_nobody_has_is_an_alarm() {
        let alert = |state: &str, severity: &str| Alert {
            state: state.into(),
            severity: severity.to_owned(),
            ..Alert::default()
        };
        let tone = |alert: &Alert| Handling::of(alert).tone();
        assert_eq!(tone(&alert("firing", "page")), Tone::Alarm);
        assert_eq!(tone(&alert("firing", "ticket")), Tone::Finding);
        assert_eq!(tone(&alert("pending", "page")), Tone::Fine);
        assert_eq!(tone(&alert("cooling down", "page")), Tone::Fine);
        let by = Acknowledged { by: "anna".to_owned(), ..Acknowledged::default() };
        let taken = Alert { acknowledged: Some(by), ..alert("firing", "page") };
        assert_eq!(tone(&taken), Tone::Taken);
        let held_by = vec![Hold { what: "silence s-1 of anna".to_owned(), until: None }];
        let silenced = Alert { held_by, ..alert("firing", "page") };
        assert_eq!(tone(&silenced), Tone::Taken);
        // One receiver was notified before the silence began, and waits for an acknowledgement.
        let receivers = vec![Delivery { delivered: true, ..Delivery::default() }];
        assert_eq!(tone(&Alert { receivers, ..silenced }), Tone::Alarm);
    }

    #[test]
    fn outage_says_from_where() {
        let probe = |zones: &[(&str, &str)]| {
            let named = |wanted: &str| {
                let found = zones.iter().filter(|(_, state)| *state == wanted);
                found.map(|(zone, _)| (*zone).to_owned()).collect()
            };
            let health = Health {
                since: Some(Timestamp::UNIX_EPOCH),
                failing_zones: named("down"),
                working_zones: named("up"),
                unknown_zones: named("unknown"),
                ..Health::of(HealthState::Down)
            };
            let status = Probe { health, check_count: 1, ..Probe::default() };
            let metadata = Metadata { name: "checkout".to_owned(), ..Metadata::default() };
            Object { metadata, status, ..Object::default() }
        };
        let at = jiff::Timestamp::from_second(480).expect("a time");
        let now = Now { at, zone: &Default::default() };
        for (voters, sentence) in [
            (&[("fra", "down")][..], "checkout has been down for 8 min."),
            (
                &[("fra", "down"), ("ams", "down")],
                "checkout has been down for 8 min in all 2 zones.",
            ),
            (&[("fra", "down"), ("ams", "unknown")], "checkout has been down for 8 min."),
            (&[("fra", "down"), ("ams", "up")], "checkout has been down for 8 min in fra."),
        ] {
            assert_eq!(outage(&probe(voters), now).replace('\u{a0}', " "), sentence);
        }
        let mut many = probe(&[("fra", "down"), ("ams", "down")]);
        many.status.check_count = 10;
        many.status.health.target_count = Some(1);
        let sentence = outage(&many, now).replace('\u{a0}', " ");
        assert_eq!(sentence, "1 of 10 targets of checkout are down, the first for 8 min.");
    }
}
