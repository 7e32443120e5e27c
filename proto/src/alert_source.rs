//! The source of an alert: what the alert is about. This can be an SLO, a prober, a member, one
//! target of a probe, or a probe's set of discovered targets. Alerts and episodes store the source
//! as a [`SourceRecord`]. Its text form is a part of their keys and ids.

use std::fmt;

use compact_str::CompactString;

use crate::key;
use crate::v1::{AlertRecord, AlertState, EpisodeRecord, Origin, SourceKind, SourceRecord};

const PROBER: &str = "prober";
const MEMBER: &str = "member";
const TARGETS: &str = "targets";
const DRILLS: &str = "drills";
const SCENARIO: &str = "scenario";
const RECEIVER: &str = "receiver";
const PROBE: &str = "probe";
const FLEET: &str = "fleet";
const PROBERS: &str = "probers";

/// What an alert is about. The text form of an SLO source is just the SLO's name. The other sources
/// have a prefix: `prober:NAME`, `fleet:probers`, `member:NAME`, `targets:PROBE`, `probe:NAME` or
/// `probe:NAME/TARGET`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AlertSource<'a> {
    /// The SLO with this name.
    Slo(&'a str),
    /// The prober with this name.
    Prober(&'a str),
    /// The probers as a whole.
    Fleet,
    /// The coordinator with this name.
    Member(&'a str),
    /// The discovered targets of the probe with this name.
    Targets(&'a str),
    /// The scheduled drills of the probe with this name.
    Drills(&'a str),
    /// The scheduled game days of the scenario with this name.
    Scenario(&'a str),
    /// The receiver with this name.
    Receiver(&'a str),
    /// A target of a probe, with its key. The key is empty for a probe with one unnamed target.
    Probe {
        /// The name of the probe.
        probe: &'a str,
        /// The name that identifies the target within its probe.
        target: &'a str,
    },
}

/// The state of an alert as people see it. The rule of an SLO goes on cooling down after its
/// episode has resolved, but for the receivers that alert is over.
pub fn shown_state(alert: &AlertRecord) -> AlertState {
    let is_over = alert.state() == AlertState::CoolingDown && alert.episode.is_empty();
    if is_over { AlertState::Inactive } else { alert.state() }
}

/// A record that has the source of an alert.
pub trait HasSource {
    /// What the alert is about.
    fn source(&self) -> AlertSource<'_>;
}

impl HasSource for AlertRecord {
    fn source(&self) -> AlertSource<'_> {
        AlertSource::stored(self.source.as_ref(), &self.slo)
    }
}

impl HasSource for EpisodeRecord {
    fn source(&self) -> AlertSource<'_> {
        AlertSource::stored(self.source.as_ref(), &self.slo)
    }
}

impl<'a> AlertSource<'a> {
    /// Reads a stored source. The records of older releases have only its `text`.
    fn stored(record: Option<&'a SourceRecord>, text: &'a str) -> Self {
        let Some(record) = record else { return AlertSource::parse(text) };
        let name = record.name.as_str();
        match record.kind() {
            SourceKind::Slo => AlertSource::Slo(name),
            SourceKind::Probe => AlertSource::Probe { probe: name, target: &record.target },
            SourceKind::Targets => AlertSource::Targets(name),
            SourceKind::Drills => AlertSource::Drills(name),
            SourceKind::Scenario => AlertSource::Scenario(name),
            SourceKind::Receiver => AlertSource::Receiver(name),
            SourceKind::Prober => AlertSource::Prober(name),
            SourceKind::Fleet => AlertSource::Fleet,
            SourceKind::Member => AlertSource::Member(name),
        }
    }

    /// The form in which alerts and episodes store the source.
    pub fn record(self) -> SourceRecord {
        let (kind, name, target) = match self {
            AlertSource::Slo(name) => (SourceKind::Slo, name, ""),
            AlertSource::Probe { probe, target } => (SourceKind::Probe, probe, target),
            AlertSource::Targets(name) => (SourceKind::Targets, name, ""),
            AlertSource::Drills(name) => (SourceKind::Drills, name, ""),
            AlertSource::Scenario(name) => (SourceKind::Scenario, name, ""),
            AlertSource::Receiver(name) => (SourceKind::Receiver, name, ""),
            AlertSource::Prober(name) => (SourceKind::Prober, name, ""),
            AlertSource::Fleet => (SourceKind::Fleet, PROBERS, ""),
            AlertSource::Member(name) => (SourceKind::Member, name, ""),
        };
        let (name, target) = (name.to_owned(), target.to_owned());
        SourceRecord { kind: kind as i32, name, target, origin: Origin::Resource as i32 }
    }

    /// Parses a source such as `prober:p1`. A text without a known prefix is the name of an SLO.
    /// The two cannot be confused, because an SLO's name never contains a colon.
    pub fn parse(text: &'a str) -> Self {
        match text.split_once(':') {
            Some((PROBER, name)) => AlertSource::Prober(name),
            Some((FLEET, _)) => AlertSource::Fleet,
            Some((MEMBER, name)) => AlertSource::Member(name),
            Some((TARGETS, probe)) => AlertSource::Targets(probe),
            Some((DRILLS, probe)) => AlertSource::Drills(probe),
            Some((SCENARIO, name)) => AlertSource::Scenario(name),
            Some((RECEIVER, name)) => AlertSource::Receiver(name),
            Some((PROBE, name)) => {
                let (probe, target) = name.split_once('/').unwrap_or((name, ""));
                AlertSource::Probe { probe, target }
            }
            Some(_) | None => AlertSource::Slo(text),
        }
    }

    /// Returns the kind and name of the object that the alert is about, such as `SLO/shop`. Events
    /// and the audit log use this form.
    pub fn subject(self) -> String {
        match self {
            AlertSource::Slo(name) => format!("SLO/{name}"),
            AlertSource::Prober(name) => format!("Prober/{name}"),
            AlertSource::Scenario(name) => format!("Scenario/{name}"),
            AlertSource::Receiver(name) => format!("Receiver/{name}"),
            AlertSource::Fleet => "Cluster/cluster".to_owned(),
            AlertSource::Member(name) => format!("Member/{name}"),
            AlertSource::Targets(probe)
            | AlertSource::Drills(probe)
            | AlertSource::Probe { probe, .. } => {
                format!("Probe/{probe}")
            }
        }
    }

    /// The key and the value of the alert label that names this source, such as `slo` and `shop`.
    pub fn label(self) -> (&'static str, &'a str) {
        match self {
            AlertSource::Slo(name) => ("slo", name),
            AlertSource::Prober(name) => ("prober", name),
            AlertSource::Scenario(name) => (SCENARIO, name),
            AlertSource::Receiver(name) => (RECEIVER, name),
            AlertSource::Fleet => (FLEET, PROBERS),
            AlertSource::Member(name) => ("member", name),
            AlertSource::Targets(probe)
            | AlertSource::Drills(probe)
            | AlertSource::Probe { probe, .. } => ("probe", probe),
        }
    }

    /// The name by which people and scenarios refer to an alert: `SLO/RULE` or `PROBE/RULE`. The
    /// alerts of all targets of a probe have the same name.
    pub fn alert_name(self, rule: &str) -> CompactString {
        match self {
            AlertSource::Probe { probe, .. } => key::joined(&[probe, rule]).into(),
            AlertSource::Slo(_)
            | AlertSource::Prober(_)
            | AlertSource::Fleet
            | AlertSource::Member(_)
            | AlertSource::Drills(_)
            | AlertSource::Receiver(_)
            | AlertSource::Scenario(_)
            | AlertSource::Targets(_) => key::joined(&[&self.to_string(), rule]).into(),
        }
    }
}

impl fmt::Display for AlertSource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            AlertSource::Slo(name) => f.write_str(name),
            AlertSource::Prober(name) => write!(f, "{PROBER}:{name}"),
            AlertSource::Scenario(name) => write!(f, "{SCENARIO}:{name}"),
            AlertSource::Receiver(name) => write!(f, "{RECEIVER}:{name}"),
            AlertSource::Fleet => write!(f, "{FLEET}:{PROBERS}"),
            AlertSource::Member(name) => write!(f, "{MEMBER}:{name}"),
            AlertSource::Targets(probe) => write!(f, "{TARGETS}:{probe}"),
            AlertSource::Drills(probe) => write!(f, "{DRILLS}:{probe}"),
            AlertSource::Probe { probe, target: "" } => write!(f, "{PROBE}:{probe}"),
            AlertSource::Probe { probe, target } => write!(f, "{PROBE}:{probe}/{target}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_is_read_back_from_its_text() {
        for (source, text) in [
            (AlertSource::Slo("web"), "web"),
            (AlertSource::Prober("p1"), "prober:p1"),
            (AlertSource::Fleet, "fleet:probers"),
            (AlertSource::Member("c1"), "member:c1"),
            (AlertSource::Targets("tills"), "targets:tills"),
            (AlertSource::Drills("tills"), "drills:tills"),
            (AlertSource::Scenario("outage"), "scenario:outage"),
            (AlertSource::Receiver("pager"), "receiver:pager"),
            (AlertSource::Probe { probe: "web", target: "" }, "probe:web"),
            (AlertSource::Probe { probe: "web", target: "http://a/b" }, "probe:web/http://a/b"),
        ] {
            assert_eq!(source.to_string(), text);
            assert_eq!(AlertSource::parse(text), source);
            assert_eq!(AlertSource::stored(Some(&source.record()), ""), source);
        }
    }
}
