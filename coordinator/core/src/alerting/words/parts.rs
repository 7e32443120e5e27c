//! The parts of the words about a problem, and how they are put together.

use probity_proto::suggested;
use probity_proto::v1::{EpisodeRecord, Observed, Reason};

use super::zones;
use crate::alerting::outages::outage::{Kind, Outage, Status};
use crate::alerting::outages::subjects;

/// The parts from which the words about a problem are put together. Empty parts are left out.
#[derive(Debug, Default)]
pub(super) struct Parts {
    /// What is broken for users: `checkout is failing`.
    pub(super) present: String,
    /// The same in the past tense. Empty if `present` is quoted instead.
    pub(super) past: String,
    /// How bad it is, in a few words: `62 % of runs in the last 5 min`.
    pub(super) extent: String,
    /// More about the extent, or its consequence.
    pub(super) outlook: String,
    /// The cause, as far as a prober can tell: `connect_refused`.
    pub(super) why: String,
    /// What the person who gets the alert should do.
    pub(super) next_step: String,
    /// The probe, if the next step is only to look at its runs.
    pub(super) next_step_probe: Option<String>,
    /// Where the problem is not seen: `It works from office`.
    pub(super) elsewhere: String,
}

impl Parts {
    /// Makes a look at a probe the next step. `shown` says what the reader finds there.
    pub(super) fn pointing_at(self, probe: &str, namespace: &str, shown: &str) -> Parts {
        let next_step = format!("`{}` shows {shown}", suggested::describe_probe(probe, namespace));
        Parts { next_step, next_step_probe: Some(probe.to_owned()), ..self }
    }

    /// Like [`Parts::pointing_at`], for the probe of an episode, which may have moved.
    pub(super) fn pointing_at_own(
        self,
        episode: &EpisodeRecord,
        probe: &str,
        shown: &str,
    ) -> Parts {
        let (namespace, probe) = subjects::locate_probe(episode, probe);
        self.pointing_at(probe, namespace, shown)
    }

    pub(super) fn of_state(subject: &str, state: &str) -> Parts {
        let (present, past) = (format!("{subject} is {state}"), format!("{subject} was {state}"));
        Parts { present, past, ..Parts::default() }
    }

    /// Names the zones, if only some see the problem.
    pub(super) fn in_zones(mut self, observed: &Observed) -> Parts {
        if !observed.failing_zones.is_empty() {
            let place = format!(" from {}", zones::list(&observed.failing_zones));
            self.present += &place;
            self.past += &place;
            self.elsewhere = format!(". It works from {}", zones::list(&observed.working_zones));
        }
        self
    }

    /// Adds the rate of scattered errors, unless the extent has one. When an outage has ended, the
    /// counts of its failed and slow runs replace an extent that names only one kind.
    pub(super) fn add_kind(&mut self, outage: Option<Outage>) {
        let Some(outage) = outage else { return };
        let was_mixed = outage.kind == Kind::FailedAndSlow && outage.status != Status::Failing;
        if self.extent.is_empty() || was_mixed {
            self.extent = outage.kind_text().unwrap_or_default();
        }
    }

    /// What was broken.
    pub(super) fn in_the_past(&self) -> String {
        if self.past.is_empty() {
            format!("when it fired: {}", self.present)
        } else {
            self.past.clone()
        }
    }

    /// Puts the extent and the cause behind `headline`.
    pub(super) fn summary(&self, headline: &str) -> String {
        match self.extent.is_empty() {
            true => self.label(headline),
            false => self.label(&format!("{headline}: {}", self.extent)),
        }
    }

    /// Puts the cause behind `headline`.
    pub(super) fn label(&self, headline: &str) -> String {
        if self.why.is_empty() { headline.to_owned() } else { format!("{headline} ({})", self.why) }
    }
}

/// Names the reasons of bad runs. A wrong HTTP status is named by its number.
pub(super) fn reasons(observed: &Observed) -> String {
    let status = observed.run.as_ref().map_or(0, |run| run.http_status);
    let name = |reason: Reason| match reason == Reason::StatusMismatch && status != 0 {
        true => format!("status {status}"),
        false => reason.label(),
    };
    observed.reasons().map(name).collect::<Vec<_>>().join(", ")
}
