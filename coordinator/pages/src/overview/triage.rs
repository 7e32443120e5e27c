//! Sorts the problems on the overview page into those that need a person at once, and those that
//! do not page. The firing alerts of one incident are one problem.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use probity_api::{
    Alert, AlertState, AlertTrigger, Annotation, GameDay, HealthReason, HealthState, Incident,
    List, Maintenance, Metadata, Object, Outage, OutageState, Probe, Slo,
};
use probity_proto::alert_source::AlertSource;
use probity_proto::severity::is_urgent;

use super::groups::Group;
use super::probe_table::ProbeTable;
use crate::health::alert_handling::{Handling, knows, outage, source, subject, summary};
use crate::health::outage_words::{aftermath, age, began};
use crate::health::status_badge::recovery;
use crate::ui::search::Search;
use crate::ui::table::contains_words;
use crate::ui::times::Now;
use crate::ui::words::{capitalized, text};

/// The data of the overview page.
#[derive(Debug, Clone, Default)]
pub struct Overview {
    /// The viewer's search.
    pub search: Search,
    /// How many probes match the search.
    pub total: usize,
    /// The probes that are not up, up to a limit, in the order of the table.
    pub affected: Vec<Object<Probe>>,
    /// The number of probes in trouble that did not fit into `troubled`.
    pub affected_more: usize,
    /// The table of probes. `probity top` has only its counts.
    pub table: ProbeTable,
    /// The probes, divided into groups and keyed by group name. The viewer chooses how to group
    /// them, for example by namespace or by team.
    pub groups: BTreeMap<String, Group>,
    /// The alerts that are pending, firing or cooling down.
    pub alerts: List<Alert>,
    /// The SLOs.
    pub slos: List<Slo>,
    /// The newest incidents.
    pub incidents: List<Incident>,
    /// The newest game days.
    pub game_days: List<GameDay>,
    /// The newest notes about changes to services, such as "checkout v2 was deployed".
    pub changes: List<Annotation>,
    /// The maintenances.
    pub maintenances: List<Maintenance>,
}

impl Overview {
    /// How many probes are down or degraded.
    pub(crate) fn failing(&self) -> usize {
        self.table.count(&HealthState::Down) + self.table.count(&HealthState::Degraded)
    }

    /// The first probes with this status.
    pub(crate) fn with_state(&self, state: &HealthState) -> Vec<&Object<Probe>> {
        self.affected.iter().filter(|probe| probe.status.health.state == *state).collect()
    }
}

/// Whether an alert fires in an open incident. A burn alert can outlast its incident for days.
pub(crate) fn is_open(alert: &Alert) -> bool {
    alert.state == AlertState::Firing
        && alert.outage.as_ref().is_none_or(|outage| outage.state != OutageState::Ended)
}

/// What the newest runs say about a firing alert, from most to least pressing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Condition {
    Failing,
    /// The alert is not about failed runs, but about a certificate or a prober, for example.
    Other,
    Unknown,
    Recovered,
}

/// A firing alert, together with the SLO and the probe that the alert is about. The field `probe`
/// is set only if that probe is among the troubled probes of the overview.
pub(crate) struct Firing<'a> {
    pub(crate) alert: &'a Object<Alert>,
    pub(crate) slo: Option<&'a Object<Slo>>,
    pub(crate) probe: Option<&'a Object<Probe>>,
    probe_name: Option<&'a str>,
    display_name: Option<&'a str>,
    incident: Option<&'a Incident>,
    /// The outage of the alert's probe in its incident, or else of the alert.
    outage: Option<&'a Outage>,
    /// When the problem of the incident began, or else when the alert fired.
    since: Option<Timestamp>,
    /// The other firing alerts of the incident.
    pub(crate) others: Vec<Firing<'a>>,
}

impl<'a> Firing<'a> {
    fn of(alert: &'a Object<Alert>, view: &'a Overview) -> Firing<'a> {
        let namespace = &alert.metadata.namespace;
        let (mut slo, mut probe_name) = (None, None);
        let (source, _) = source(&alert.metadata);
        if let AlertSource::Probe { probe, .. }
        | AlertSource::Targets(probe)
        | AlertSource::Drills(probe) = source
        {
            probe_name = Some(probe);
        }
        if let AlertSource::Slo(name) = source {
            let mut slos = view.slos.items.iter().flat_map(Object::with_objectives);
            slo = slos.find(|s| s.metadata.name == name && s.metadata.namespace == *namespace);
            probe_name = slo.map(|slo| slo.status.probe.as_str()).filter(|name| !name.is_empty());
        }
        let is_own = |metadata: &Metadata| {
            metadata.namespace == *namespace && Some(metadata.name.as_str()) == probe_name
        };
        let probe = view.affected.iter().find(|probe| is_own(&probe.metadata));
        let row = view.table.rows.iter().find(|row| is_own(&row.metadata));
        let metadata = probe.map(|probe| &probe.metadata).or(row.map(|row| &row.metadata));
        let display_name = metadata.map(Metadata::shown_name);
        let mut incidents = view.incidents.items.iter().map(|incident| &incident.status);
        let incident = incidents.find(|incident| Some(incident.number) == alert.status.incident);
        let outage = incident.and_then(|i| i.outage_of(namespace, probe_name.unwrap_or_default()));
        let outage = outage.or(alert.status.outage.as_ref());
        let since = incident.map(began).or(alert.status.since);
        Firing {
            alert,
            slo,
            probe,
            probe_name,
            display_name,
            incident,
            outage,
            since,
            others: Vec::new(),
        }
    }

    /// This alert, and the others of its incident.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Firing<'a>> {
        [self].into_iter().chain(&self.others)
    }

    pub(crate) fn is_urgent(&self) -> bool {
        is_urgent(&self.alert.status.severity)
    }

    pub(crate) fn is_blindness(&self) -> bool {
        matches!(source(&self.alert.metadata), (AlertSource::Fleet, rule) if rule != "went-back")
    }

    pub(crate) fn is_about(&self, probe: &Object<Probe>) -> bool {
        self.all().any(|firing| firing.probe.is_some_and(|found| std::ptr::eq(found, probe)))
    }

    pub(crate) fn subject(&self) -> String {
        self.probe_name.map_or_else(|| subject(source(&self.alert.metadata).0), text)
    }

    /// Like [`Firing::subject`], with the display name of a probe that the overview has read.
    pub(crate) fn shown_name(&self) -> String {
        self.display_name.map_or_else(|| self.subject(), text)
    }

    /// Whether the alert has no probe, and so no row in the table.
    pub(crate) fn lacks_probe(&self) -> bool {
        self.probe_name.is_none()
    }

    /// The names of the incident's other probes that fail now.
    pub(crate) fn also_failing(&self) -> Vec<&'a str> {
        let failing = self.others.iter().filter(|other| other.condition() == Condition::Failing);
        let others = failing.filter(|other| other.probe_name != self.probe_name);
        let names = others.filter_map(|other| other.display_name.or(other.probe_name));
        BTreeSet::from_iter(names).into_iter().collect()
    }

    pub(crate) fn handling(&self) -> Handling<'a> {
        let others = self.others.iter().flat_map(|other| &other.alert.status.receivers);
        // The alert that notified the receivers may have resolved.
        let episodes = self.incident.into_iter().flat_map(|incident| &incident.alerts);
        let resolved = episodes.filter(|episode| episode.status.state == AlertState::Resolved);
        let resolved = resolved.flat_map(|episode| &episode.status.receivers);
        let mut handling = Handling::of(&self.alert.status).with(others.chain(resolved));
        // An alert whose receivers know of it from an earlier outage shows no holds.
        if self.alert.status.receivers.iter().any(knows) {
            let holds = self.others.iter().map(|other| other.alert.status.held_by.as_slice());
            handling = holds.fold(handling, Handling::or_held_by);
        }
        handling
    }

    pub(crate) fn condition(&self) -> Condition {
        let status = &self.alert.status;
        match status.outage.as_ref().map(|outage| &outage.state) {
            Some(OutageState::Failing) => Condition::Failing,
            Some(OutageState::Unknown | OutageState::Other(_)) => Condition::Unknown,
            // Another target can be down before its own alert fires.
            Some(OutageState::Recovered | OutageState::Ended) if self.is_down() => {
                Condition::Failing
            }
            Some(OutageState::Recovered | OutageState::Ended) => Condition::Recovered,
            None => Condition::Other,
        }
    }

    /// Whether the alert's probe is down now. Runs can also fail too rarely for that, or be slow.
    pub(crate) fn is_down(&self) -> bool {
        self.probe.is_some_and(|probe| *probe.status.health.observed() == HealthState::Down)
    }

    /// For how long the problem has lasted.
    pub(crate) fn age(&self, now: Now<'_>) -> String {
        age(self.outage, self.since, now).unwrap_or_default()
    }

    /// The state of things in a few words, for the title of the page.
    pub(crate) fn title(&self) -> String {
        let subject = self.shown_name();
        match self.condition() {
            Condition::Failing => format!("{subject} is failing"),
            Condition::Other => format!("alert about {subject}"),
            Condition::Unknown => format!("{subject} unknown"),
            Condition::Recovered => format!("{subject} is recovering"),
        }
    }

    /// The state of things, as a sentence.
    pub(crate) fn sentence(&self, now: Now<'_>) -> String {
        if let Some(probe) = self.probe.filter(|_| self.is_down())
            && self.condition() == Condition::Failing
        {
            return outage(probe, now);
        }
        let subject = self.shown_name();
        let after = self.outage.and_then(|outage| aftermath(&subject, outage, now));
        let health = self.probe.map(|probe| probe.status.health.clone()).unwrap_or_default();
        if after.is_none() && self.condition() == Condition::Failing {
            // The summary of a slow or a burning alert has numbers that the status lacks.
            let is_of_verdict =
                self.alert.status.trigger.as_ref().is_some_and(AlertTrigger::is_down_for);
            if health.state == HealthState::Recovering {
                return format!("{subject} is recovering: {}.", recovery(&health, now));
            } else if health.state == HealthState::Degraded && is_of_verdict {
                return format!("{subject} is degraded: {}.", text(&health.degradation()));
            }
        }
        after.unwrap_or_else(|| match summary(&self.alert.status) {
            Some(summary) => format!("{}.", capitalized(&text(summary))),
            None => format!("Alert {} fires.", text(&self.alert.metadata.name)),
        })
    }

    /// Sorts the most pressing alert first: unhandled before handled, then failing before the rest.
    fn urgency(&self) -> impl Ord + use<> {
        (!self.is_urgent(), Reverse(self.handling().tone()), self.condition())
    }

    /// Whether this alert began its incident. Later alerts may only be consequences.
    fn is_lead(&self) -> bool {
        let Alert { episode, incident, .. } = &self.alert.status;
        let number = episode.as_deref().and_then(|id| id.rsplit_once('#')?.1.parse().ok());
        number == *incident
    }

    fn matches(&self, words: &str) -> bool {
        if words.is_empty() || self.probe.is_some() {
            return true;
        }
        let Object { metadata, status, .. } = self.alert;
        let labels = status.labels.iter().flatten().map(|(name, value)| format!("{name}={value}"));
        let texts = labels.chain([format!("{}/{}", metadata.namespace, metadata.name)]);
        let texts = texts.collect::<Vec<_>>().join("\n").to_lowercase();
        words.to_lowercase().split(' ').all(|word| texts.contains(word))
    }
}

/// Keeps the most pressing alert of each incident, and moves the others into it. The result is
/// sorted by urgency.
fn by_incident(mut all: Vec<Firing<'_>>) -> Vec<Firing<'_>> {
    all.sort_by_key(|firing| {
        (
            firing.urgency(),
            firing.alert.status.consequence,
            !firing.is_lead(),
            firing.alert.status.since,
        )
    });
    let (mut places, mut firsts) = (BTreeMap::new(), Vec::<Firing<'_>>::new());
    for firing in all {
        let place = match firing.alert.status.incident {
            Some(incident) => *places.entry(incident).or_insert(firsts.len()),
            None => firsts.len(),
        };
        match firsts.get_mut(place) {
            Some(first) => first.others.push(firing),
            None => firsts.push(firing),
        }
    }
    firsts.sort_by_key(|firing| (firing.urgency(), !firing.is_down(), firing.alert.status.since));
    firsts
}

/// The open incidents that match the search, and in which no alert fires.
fn find_closing(view: &Overview) -> Vec<&Object<Incident>> {
    let firing = view.alerts.items.iter().filter(|alert| is_open(&alert.status));
    let firing: BTreeSet<u64> = firing.filter_map(|alert| alert.status.incident).collect();
    let is_closing = |Object { status, .. }: &&Object<Incident>| {
        let texts =
            Vec::from_iter(status.probes.iter().chain([&status.headline]).map(String::as_str));
        status.state != AlertState::Resolved
            && !firing.contains(&status.number)
            && contains_words(&texts, &view.search.words)
    };
    view.incidents.items.iter().filter(is_closing).collect()
}

/// The problems that the overview shows, sorted by urgency.
pub(crate) struct Findings<'a> {
    /// The incidents in which an urgent alert fires.
    pub(crate) urgent: Vec<Firing<'a>>,
    /// The other incidents in which an alert fires.
    pub(crate) tickets: Vec<Firing<'a>>,
    /// The number of urgent alerts that do not match the search, and still need a person.
    pub(crate) elsewhere: usize,
    /// The probes that are down, degraded or without data, and have no urgent alert.
    pub(crate) probes: Vec<&'a Object<Probe>>,
    /// The number of further such probes, which the overview has not read.
    pub(crate) probes_more: usize,
    /// The other probes that are not up, and have no urgent alert. They need no person.
    pub(crate) harmless: Vec<&'a Object<Probe>>,
    /// The open incidents in which no alert fires.
    pub(crate) closing: Vec<&'a Object<Incident>>,
}

impl<'a> Findings<'a> {
    pub(crate) fn of(view: &'a Overview) -> Findings<'a> {
        let firing = view.alerts.items.iter().filter(|alert| is_open(&alert.status));
        let all = firing.map(|alert| Firing::of(alert, view));
        let (found, others): (Vec<_>, Vec<_>) =
            all.partition(|firing| firing.matches(&view.search.words));
        let (urgent, tickets): (Vec<_>, Vec<_>) =
            by_incident(found).into_iter().partition(Firing::is_urgent);
        let is_affected = |f: &&Firing<'_>| f.condition() != Condition::Recovered;
        let paged = || urgent.iter().flat_map(Firing::all).filter(is_affected);
        let is_paged =
            |probe| paged().any(|firing| firing.probe.is_some_and(|p| std::ptr::eq(p, probe)));
        let (problems, mut harmless): (Vec<_>, Vec<_>) = view
            .affected
            .iter()
            .partition(|probe| probe.status.health.state <= HealthState::NoData);
        let unread = view.failing() + view.table.count(&HealthState::NoData);
        let unread = unread.saturating_sub(problems.len());
        let has_page = |probe| urgent.iter().any(|firing| firing.is_about(probe));
        harmless.retain(|probe| !has_page(*probe));
        // After an edit, the runs can recover before the probe has a verdict again.
        let is_edited =
            |probe: &Object<Probe>| probe.status.health.reason == Some(HealthReason::Edited);
        let mut probes = problems;
        probes.retain(|probe| !(is_paged(*probe) || is_edited(probe) && has_page(*probe)));
        let paging = paged().filter(|f| f.probe.is_none() && f.condition() != Condition::Other);
        let paging = paging.filter(|firing| firing.slo.is_none() || firing.probe_name.is_some());
        let paging: BTreeSet<_> =
            paging.map(|firing| (&firing.alert.metadata.namespace, firing.probe_name)).collect();
        let probes_more = unread.saturating_sub(paging.len());
        let elsewhere = others.iter().filter(is_affected).filter(|f| f.is_urgent()).count();
        let closing = find_closing(view);
        Findings { urgent, tickets, elsewhere, probes, probes_more, harmless, closing }
    }

    /// Returns the tickets that need their own entry on the page. A ticket is a firing alert that
    /// is not urgent. A ticket is skipped if the page already lists its probe as having a problem.
    pub(crate) fn other_tickets(&self) -> impl Iterator<Item = &Firing<'a>> {
        let is_shown = |firing: &&Firing<'_>| self.probes.iter().any(|p| firing.is_about(p));
        self.tickets.iter().filter(move |firing| !is_shown(firing))
    }
}
