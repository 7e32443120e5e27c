//! Names the tickets about a problem that too few zones see.
//!
//! Such a ticket is a second alert of its rule, with an outage of its own. So it neither delays the
//! rule's page nor keeps it open, and a game day does not take it for that page. It has the labels
//! of the rule, so that routes and silences of the probe apply.

use probity_proto::severity::{self, TICKET};
use probity_proto::v1::alert_evidence::Problem;
use probity_proto::v1::*;

use super::labels::{Labels, PROBE_DOWN, PROBE_SLOW};

/// No written name has a colon.
const SUFFIX: &str = ":zone";
/// The label that tells the ticket from the rule's own alert.
pub(crate) const LABEL: &str = "extent";

/// The name under which the ticket of a rule is stored.
pub(crate) fn name(rule: &str) -> String {
    format!("{rule}{SUFFIX}")
}

/// Whether this is the name of a ticket.
pub(crate) fn is_name(name: &str) -> bool {
    name.ends_with(SUFFIX)
}

/// The written rule behind the name of an alert.
pub(crate) fn written(name: &str) -> &str {
    name.strip_suffix(SUFFIX).unwrap_or(name)
}

/// The severity of a problem in few zones.
pub(crate) fn severity_of(written: &str) -> &str {
    if severity::is_urgent(written) { TICKET } else { written }
}

/// Whether the rule with these labels has such a ticket.
pub(crate) fn has_ticket(labels: &Labels) -> bool {
    labels.get("alertname").is_some_and(|name| name == PROBE_DOWN || name == PROBE_SLOW)
}

/// Turns the labels of a rule's alert into those of its ticket.
pub(crate) fn mark(labels: &mut Labels) {
    labels.insert(LABEL.to_owned(), "zone".to_owned());
    labels.entry("severity".to_owned()).and_modify(|text| *text = severity_of(text).to_owned());
}

/// Whether an episode is a ticket about a problem in few zones.
pub(crate) fn is_ticket(episode: &EpisodeRecord) -> bool {
    episode.evidence.as_ref().is_some_and(|evidence| evidence.is_regional)
}

/// What a notice about a zone that does not count says.
pub(crate) fn notice_of(episode: &EpisodeRecord) -> Option<&UncountedZone> {
    let problem = episode.evidence.as_ref()?.problem.as_ref()?;
    if let Problem::UncountedZone(notice) = problem { Some(notice) } else { None }
}

/// The zone that has fallen silent together with the prober of this ticket.
pub(crate) fn silent_zone(episode: &EpisodeRecord) -> Option<&SilentZone> {
    let problem = episode.evidence.as_ref()?.problem.as_ref()?;
    if let Problem::ProberSilent(silent) = problem { silent.zone.as_ref() } else { None }
}
