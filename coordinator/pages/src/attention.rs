//! Decides which alerts need a person, and writes the sentences about them. All pages follow the
//! same rule: the head of a page is red only while an unhandled urgent alert fires.

use std::collections::BTreeSet;

use maud::{Markup, html};
use probity_api::{
    Acknowledged, Alert, AlertState, Delivery, Episode, Hold, MaintenanceProbing, Metadata, Object,
    Probe, RunningMaintenance, Verdict,
};
use probity_core::alerting::AlertSource;
use probity_proto::severity::is_urgent;

use crate::controls::Permissions;
use crate::shell::Tone;
use crate::times::{Now, moment};
use crate::words::{between, capitalized, duration, names, optional, text};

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
        AlertSource::Targets(probe) => format!("the targets of {}", text(probe)),
    }
}

/// One of the texts of an alert's notification, such as `summary`.
pub(crate) fn annotation<'a>(alert: &'a Alert, name: &str) -> Option<&'a str> {
    alert.annotations.as_ref()?.get(name).map(String::as_str)
}

/// How a firing alert is being handled: its acknowledgement, its holds and its deliveries.
pub(crate) struct Handling<'a> {
    state: &'a AlertState,
    severity: &'a str,
    acknowledged: Option<&'a Acknowledged>,
    held_by: &'a [Hold],
    receivers: &'a [Delivery],
}

impl<'a> Handling<'a> {
    pub(crate) fn of(alert: &'a Alert) -> Handling<'a> {
        Handling {
            state: &alert.state,
            severity: &alert.severity,
            acknowledged: alert.acknowledged.as_ref(),
            held_by: &alert.held_by,
            receivers: &alert.receivers,
        }
    }

    pub(crate) fn of_incident(episode: &'a Episode, held_by: &'a [Hold]) -> Handling<'a> {
        Handling {
            state: &episode.state,
            severity: &episode.severity,
            acknowledged: episode.acknowledged.as_ref(),
            held_by,
            receivers: &episode.receivers,
        }
    }

    fn is_accepted(&self) -> bool {
        self.receivers.iter().any(|receiver| receiver.delivered)
    }

    /// Returns how much attention the alert needs. An urgent alert that fires is an `Alarm`. It
    /// drops to `Taken` in two cases:
    ///
    /// - A person has acknowledged the alert.
    /// - A hold, such as a silence, keeps the notification back on purpose. The hold counts only if
    ///   no receiver has accepted the notification yet.
    pub(crate) fn tone(&self) -> Tone {
        let is_held = !self.held_by.is_empty() && !self.is_accepted();
        match (*self.state == AlertState::Firing, is_urgent(self.severity)) {
            (false, _) => Tone::Fine,
            (true, false) => Tone::Finding,
            (true, true) if self.acknowledged.is_some() || is_held => Tone::Taken,
            (true, true) => Tone::Alarm,
        }
    }

    /// Says which person acknowledged the alert, or else how far its notification got.
    pub(crate) fn sentence(&self, now: Now<'_>) -> Markup {
        if let Some(taken) = self.acknowledged {
            return html! { (text(&taken.by)) " acknowledged it at " (moment(taken.at, now)) "." };
        }
        match self.held_by.first() {
            _ if self.is_accepted() => html! { "Nobody has acknowledged it." },
            Some(hold) => html! { "Notifications are held back by " (text(&hold.what)) "." },
            None if self.receivers.is_empty() => html! { "No receiver gets it." },
            None => html! { "No receiver has accepted it yet." },
        }
    }

    /// Returns one pair for each receiver. The flag is true if the receiver accepted the alert. The
    /// markup is a sentence for the viewer, such as `PagerDuty accepted it at 03:04.`
    pub(crate) fn receivers(&self, now: Now<'_>) -> Vec<(bool, Markup)> {
        let knows = |delivery: &Delivery| {
            let known = html! {
                (text(&delivery.receiver))
                @match (delivery.delivered_at, self.held_by.first()) {
                    (Some(at), _) if delivery.delivered => { " accepted it at " (moment(at, now)) }
                    (_, Some(hold)) if delivery.suppressed => {
                        " is not notified: " (text(&hold.what))
                    }
                    _ if delivery.suppressed => " is not notified now",
                    _ if delivery.last_error.is_none() => " has not accepted it yet",
                    _ => { " did not accept it: " (optional(&delivery.last_error)) }
                }
                "."
            };
            (delivery.delivered, known)
        };
        self.receivers.iter().map(knows).collect()
    }
}

/// A button that acknowledges an alert. It only works with the page's script, so it is hidden until
/// the script shows it.
pub(crate) fn acknowledge_button(
    may: &Permissions,
    namespace: &str,
    source: AlertSource<'_>,
    rule: &str,
    is_one_of_several: bool,
) -> Markup {
    let alert = source.alert_name(rule);
    html! {
        @if may.publish.contains(namespace) {
            button.btn.one.ack hidden data-namespace=(namespace) data-alert=(alert.as_str()) {
                "Acknowledge" @if is_one_of_several { " " (subject(source)) }
            }
        }
    }
}

/// The maintenance that pauses a probe.
pub(crate) fn pause(probe: &Probe) -> Option<&RunningMaintenance> {
    probe.maintenance.iter().find(|maintenance| maintenance.probing == MaintenanceProbing::Pause)
}

/// Says for how long a probe has been down, and from where:
/// `Checkout has been down for 8 min in all 5 zones.`
pub(crate) fn outage(probe: &Object<Probe>, now: Now<'_>) -> String {
    let Object { metadata, status, .. } = probe;
    let name = text(&metadata.name);
    // After two minutes, omit the seconds: they would only make the head flicker.
    let began = status.since.unwrap_or_default();
    let since = match now.at.as_second() - began.as_second() {
        ..120 => between(began, now),
        seconds => duration((seconds / 60 * 60) as f64),
    };
    let down = status.checks().iter().filter(|check| check.verdict == Verdict::Down).count();
    if status.check_count > 1 && (1..status.check_count).contains(&down) {
        let count = status.check_count;
        return format!("{down} of {count} targets of {name} are down, the first for {since}.");
    }
    let place = place(status);
    let space = if place.is_empty() { "" } else { " " };
    format!("{} has been down for {since}{space}{place}.", capitalized(&name))
}

/// Returns a phrase that names the locations where a probe fails:
///
/// - `in all 5 zones` or `in ams and fra`, if the probe is down.
/// - `from fra only`, if the probe is up but some probers cannot reach its target.
/// - An empty string, if the probe runs in only one zone and is down, or if the function finds no
///   location to name.
pub(crate) fn place(probe: &Probe) -> String {
    let cut_off =
        probe.cut_off().map(|v| v.zone.as_deref().filter(|z| !z.is_empty()).unwrap_or(&v.prober));
    let cut_off: BTreeSet<&str> = cut_off.collect();
    if probe.verdict == Verdict::Up && !cut_off.is_empty() {
        return format!("from {} only", names(cut_off));
    }
    let checks = probe.checks().iter().filter(|check| check.verdict == Verdict::Down);
    let voters: Vec<_> = checks.flat_map(|check| &check.probers).collect();
    let zones = |is_down: bool| -> BTreeSet<&str> {
        let of = voters.iter().filter(|voter| (voter.voice == Verdict::Down) == is_down);
        of.filter_map(|voter| voter.zone.as_deref()).filter(|zone| !zone.is_empty()).collect()
    };
    let (down, others) = (zones(true), zones(false));
    match (down.len(), others.is_empty()) {
        (0, _) | (1, true) => String::new(),
        (count, true) => format!("in all {count}\u{a0}zones"),
        (_, false) => format!("in {}", names(down)),
    }
}

#[cfg(test)]
mod tests {
    use probity_api::{Check, Voter};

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
        let voter = |zone: &str, voice: &str| Voter {
            zone: Some(zone.to_owned()),
            voice: voice.into(),
            ..Voter::default()
        };
        let probe = |voters: &[(&str, &str)]| {
            let probers = voters.iter().map(|(zone, voice)| voter(zone, voice)).collect();
            let check = Check { verdict: Verdict::Down, probers, ..Check::default() };
            let status = Probe { checks: Some(vec![check]), check_count: 1, ..Probe::default() };
            let metadata = Metadata { name: "checkout".to_owned(), ..Metadata::default() };
            Object { metadata, status, ..Object::default() }
        };
        let at = jiff::Timestamp::from_second(480).expect("a time");
        let now = Now { at, zone: &Default::default() };
        for (voters, sentence) in [
            (&[("fra", "down")][..], "Checkout has been down for 8 min."),
            (
                &[("fra", "down"), ("ams", "down")],
                "Checkout has been down for 8 min in all 2 zones.",
            ),
            (&[("fra", "down"), ("ams", "up")], "Checkout has been down for 8 min in fra."),
        ] {
            assert_eq!(outage(&probe(voters), now).replace('\u{a0}', " "), sentence);
        }
        let mut many = probe(&[("fra", "down"), ("ams", "down")]);
        many.status.check_count = 10;
        let sentence = outage(&many, now).replace('\u{a0}', " ");
        assert_eq!(sentence, "1 of 10 targets of checkout are down, the first for 8 min.");
    }
}
