//! Sorts the problems on the overview page into those that need a person at once, and those that
//! can wait.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use probity_api::{
    Alert, AlertState, Annotation, Episode, GameDay, List, Maintenance, Object, Probe, Slo, Verdict,
};
use probity_core::alerting::AlertSource;
use probity_proto::severity::is_urgent;

use crate::attention::{Handling, annotation, outage, source, subject};
use crate::healthy::Group;
use crate::search::Search;
use crate::surroundings::Event;
use crate::times::Now;
use crate::trends::Trend;
use crate::words::{capitalized, text};

/// The data of the overview page.
#[derive(Debug, Clone, Default)]
pub struct Overview {
    /// The viewer's search.
    pub search: Search,
    /// How many probes match the search.
    pub total: usize,
    /// How many of the matching probes are down.
    pub down: usize,
    /// The probes in trouble, up to a limit: down, unknown, or unreachable from some places. Those
    /// that are down come first.
    pub troubled: Vec<Object<Probe>>,
    /// The number of probes in trouble that did not fit into `troubled`.
    pub troubled_more: usize,
    /// The probes in `troubled` that are down and have no alert, as pairs of namespace and name.
    pub unnotified: BTreeSet<(String, String)>,
    /// The probes, divided into groups and keyed by group name. The viewer chooses how to group
    /// them, for example by namespace or by team.
    pub groups: BTreeMap<String, Group>,
    /// Data for small charts that each show the last 24 hours of one probe. Each probe in
    /// `troubled` gets a chart. The healthy probes get charts only if at most 100 probes are
    /// healthy.
    pub trends: Vec<Trend>,
    /// The maintenance periods that are in progress, followed by the most recent ones that have
    /// ended.
    pub windows: Vec<Event>,
    /// When the oldest of the matching probes was created.
    pub watched_since: Option<Timestamp>,
    /// The alerts that are pending, firing or cooling down.
    pub alerts: List<Alert>,
    /// The SLOs.
    pub slos: List<Slo>,
    /// The newest incidents.
    pub episodes: List<Episode>,
    /// The newest game days.
    pub game_days: List<GameDay>,
    /// The newest notes about changes to services, such as "checkout v2 was deployed".
    pub changes: List<Annotation>,
    /// The maintenances.
    pub maintenances: List<Maintenance>,
}

impl Overview {
    /// Returns the number of healthy probes. A probe is healthy if it is up and has no broken
    /// network path between a prober and a target.
    pub(crate) fn up(&self) -> usize {
        self.total.saturating_sub(self.troubled.len() + self.troubled_more)
    }
}

/// A firing alert, together with the SLO and the probe that the alert is about. The field `probe`
/// is set only if that probe is down, unknown or partly unreachable.
pub(crate) struct Firing<'a> {
    pub(crate) alert: &'a Object<Alert>,
    pub(crate) slo: Option<&'a Object<Slo>>,
    pub(crate) probe: Option<&'a Object<Probe>>,
}

impl<'a> Firing<'a> {
    fn of(alert: &'a Object<Alert>, view: &'a Overview) -> Firing<'a> {
        let namespace = &alert.metadata.namespace;
        let (source, _) = source(&alert.metadata);
        let slo = match source {
            AlertSource::Slo(name) => {
                let mut slos = view.slos.items.iter().map(|slo| (&slo.metadata, slo));
                slos.find(|(m, _)| m.name == name && m.namespace == *namespace).map(|(_, slo)| slo)
            }
            _ => None,
        };
        let probe = match source {
            AlertSource::Probe { probe, .. } | AlertSource::Targets(probe) => probe,
            AlertSource::Slo(_)
            | AlertSource::Prober(_)
            | AlertSource::Fleet
            | AlertSource::Member(_) => slo.map_or("", |s| &s.status.probe),
        };
        let mut troubled = view.troubled.iter();
        let is_it =
            |p: &&Object<Probe>| p.metadata.namespace == *namespace && p.metadata.name == probe;
        Firing { alert, slo, probe: troubled.find(is_it) }
    }

    pub(crate) fn is_urgent(&self) -> bool {
        is_urgent(&self.alert.status.severity)
    }

    pub(crate) fn is_about(&self, probe: &Object<Probe>) -> bool {
        self.probe.is_some_and(|found| std::ptr::eq(found, probe))
    }

    pub(crate) fn subject(&self) -> String {
        match (self.probe, self.slo) {
            (Some(probe), _) => text(&probe.metadata.name),
            (None, Some(slo)) => text(&slo.status.probe),
            (None, None) => subject(source(&self.alert.metadata).0),
        }
    }

    /// Whether the alert's probe is down now. The alert alone does not show this, because the alert
    /// of an SLO still fires for minutes after an outage.
    pub(crate) fn is_down(&self) -> bool {
        self.probe.is_some_and(|probe| probe.status.verdict == Verdict::Down)
    }

    /// What is wrong, as a sentence.
    pub(crate) fn sentence(&self, now: Now<'_>) -> String {
        match (self.probe, annotation(&self.alert.status, "summary")) {
            (Some(probe), _) if self.is_down() => outage(probe, now),
            (_, Some(summary)) => format!("{}.", capitalized(&text(summary))),
            (_, None) => format!("Alert {} fires.", text(&self.alert.metadata.name)),
        }
    }

    fn matches(&self, words: &str) -> bool {
        let Object { metadata, status, .. } = self.alert;
        let labels = status.labels.iter().flatten().map(|(name, value)| format!("{name}={value}"));
        let texts = labels.chain([format!("{}/{}", metadata.namespace, metadata.name)]);
        let texts = texts.collect::<Vec<_>>().join("\n").to_lowercase();
        self.probe.is_some() || words.to_lowercase().split(' ').all(|word| texts.contains(word))
    }
}

/// The problems that the overview shows, sorted by urgency.
pub(crate) struct Findings<'a> {
    /// The alerts that a person must handle immediately.
    ///
    /// Unhandled alerts come first. Ties are broken by putting alerts about a down probe first, and
    /// then by age, oldest first. If a probe has several alerts, only its first alert in this order
    /// is kept.
    pub(crate) urgent: Vec<Firing<'a>>,
    /// The firing alerts that are not urgent.
    pub(crate) tickets: Vec<Firing<'a>>,
    /// The number of urgent alerts that do not match the search.
    pub(crate) elsewhere: usize,
    /// The probes that have a problem but no urgent alert. Each of these probes is down, unknown or
    /// partly unreachable.
    pub(crate) probes: Vec<&'a Object<Probe>>,
}

impl<'a> Findings<'a> {
    pub(crate) fn of(view: &'a Overview) -> Findings<'a> {
        let firing =
            view.alerts.items.iter().filter(|alert| alert.status.state == AlertState::Firing);
        let all = firing.map(|alert| Firing::of(alert, view));
        let (found, others): (Vec<_>, Vec<_>) =
            all.partition(|firing| firing.matches(&view.search.words));
        let (mut urgent, tickets): (Vec<_>, Vec<_>) =
            found.into_iter().partition(Firing::is_urgent);
        urgent.sort_by_key(|firing| {
            let alert = &firing.alert.status;
            (std::cmp::Reverse(Handling::of(alert).tone()), !firing.is_down(), alert.since)
        });
        let mut seen = BTreeSet::new();
        urgent.retain(|firing| {
            seen.insert((firing.alert.metadata.namespace.clone(), firing.subject()))
        });
        let is_paged = |probe: &Object<Probe>| urgent.iter().any(|firing| firing.is_about(probe));
        let probes = view.troubled.iter().filter(|probe| !is_paged(probe)).collect();
        let elsewhere = others.iter().filter(|firing| firing.is_urgent()).count();
        Findings { urgent, tickets, elsewhere, probes }
    }

    /// Returns the urgent alerts to mention below the headline of the overview page.
    ///
    /// If only the first urgent alert has a probe that is down, the headline describes that outage.
    /// The function then returns the remaining urgent alerts. In all other cases it returns an
    /// empty list.
    pub(crate) fn beside_the_outage(&self) -> &[Firing<'a>] {
        match &self.urgent[..] {
            [first, rest @ ..] if first.is_down() && !rest.iter().any(Firing::is_down) => rest,
            _ => &[],
        }
    }

    /// Returns the tickets that need their own entry on the page. A ticket is a firing alert that
    /// is not urgent. A ticket is skipped if the page already lists its probe as having a problem.
    pub(crate) fn other_tickets(&self) -> impl Iterator<Item = &Firing<'a>> {
        let is_shown = |firing: &&Firing<'_>| firing.probe.is_some();
        self.tickets.iter().filter(move |firing| !is_shown(firing))
    }
}
