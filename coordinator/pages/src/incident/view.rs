//! The data of an incident's page, which all its sections read.

use jiff::Timestamp;
use probity_api::{Check, Episode, History, Object, Outage, Probe, Slo};
use probity_proto::alert_source::AlertSource;
use probity_proto::check::CheckName;

use crate::health::outage_words::began;
use crate::ui::surroundings::{Spending, Surroundings};

/// What the page of an incident shows.
#[derive(Debug, Clone, Default)]
pub struct Incident {
    /// The incident, with its alerts and its timeline.
    pub whole: Object<probity_api::Incident>,
    /// The alert that the page describes: one that is still failing, if there is one.
    pub episode: Object<Episode>,
    /// The probe that the incident is about, if the probe still exists.
    pub probe: Option<Object<Probe>>,
    /// Background on the affected probe, such as its other incidents and recent deployments.
    pub around: Surroundings,
    /// The history of the incident's probe around [`Incident::past`].
    pub history: History,
    /// The SLO that the incident is about, and the history of its budget.
    pub slo: Option<(Object<Slo>, Spending)>,
    /// The instructions in the `steps` annotation of the probe, the SLO and the policy.
    pub steps: Vec<String>,
    /// Links to further information.
    pub links: Vec<Link>,
    /// The probes and targets of the incident. Those that still fail come first.
    pub affected: Vec<Affected>,
    /// How many did not fit into `affected`.
    pub affected_more: usize,
}

/// A probe, or one of its targets, with an alert in the incident.
#[derive(Debug, Clone, Default)]
pub struct Affected {
    /// The namespace of the probe.
    pub namespace: String,
    /// The name of the probe.
    pub probe: String,
    /// Its display name, or else its name.
    pub shown_name: String,
    /// The key of the target. Empty if the alert is about the whole probe.
    pub target: String,
    /// The alert that has the error.
    pub episode: Episode,
}

/// A link, such as the runbook.
#[derive(Debug, Clone)]
pub struct Link {
    /// The text of the link.
    pub name: String,
    /// The URL that the link opens.
    pub url: String,
}

impl Incident {
    /// The start and the end of an incident whose problem is over.
    pub fn past(incident: &probity_api::Incident) -> Option<(Timestamp, Timestamp)> {
        match &incident.outage {
            Some(outage) => outage.is_over().then_some((outage.started_at, outage.ended_at)),
            None => Some((incident.opened_at, incident.resolved_at?)),
        }
    }

    /// The number that the episodes of this incident share.
    pub(super) fn number(&self) -> u64 {
        self.whole.status.alerts.first().map_or(0, |lead| lead.status.incident)
    }

    /// The name to show for a probe that is given as `NAMESPACE/NAME`.
    pub(super) fn shown_name<'a>(&'a self, path: &'a str) -> &'a str {
        let (namespace, probe) = path.split_once('/').unwrap_or_default();
        let found = self.affected.iter().find(|a| a.namespace == namespace && a.probe == probe);
        found.map_or(path, |found| found.shown_name.as_str())
    }

    pub(super) fn outage(&self) -> Option<&Outage> {
        self.whole.status.outage.as_ref()
    }

    pub(super) fn began(&self) -> Timestamp {
        began(&self.whole.status)
    }

    /// The checks that the page's alert is about. Other targets can fail in other ways.
    pub(super) fn checks<'a>(&self, probe: &'a Probe) -> &'a [Check] {
        let AlertSource::Probe { target, .. } = AlertSource::parse(&self.episode.status.slo) else {
            return probe.checks();
        };
        let is_own = |c: &&Check| CheckName::parse(&c.check).is_some_and(|c| c.target == target);
        probe.checks().iter().find(is_own).map_or(probe.checks(), std::slice::from_ref)
    }

    pub(super) fn is_over(&self) -> bool {
        Incident::past(&self.whole.status).is_some()
    }

    /// Returns the present status of the affected probe, if that probe still exists. Returns `None`
    /// once the problem is over, because the probe's newest runs then say nothing about it.
    pub(super) fn present(&self) -> Option<&Probe> {
        self.probe.as_ref().filter(|_| !self.is_over()).map(|probe| &probe.status)
    }
}
