//! One notification of a group, and the steps that a plan can take with it.

use probity_proto::v1::*;

use crate::alerting::course::Course;
use crate::alerting::labels::{Labels, PROBE_SLOW};
use crate::alerting::routes::BY_INCIDENT;
use crate::alerting::stage::Stage;
use crate::alerting::{AlertSource, HasSource, incidents, news, rehearsals};
use crate::state::State;
use crate::table::{Key, Record};

/// A grouped notification, and its alert.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) row: &'a OutboxRecord,
    pub(super) episode: &'a EpisodeRecord,
}

/// What an alert is about.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Subject<'a> {
    incident: u64,
    /// The probe, or else the source of the alert.
    name: &'a str,
    /// Empty: the whole.
    target: &'a str,
    /// A slow target that goes down is news.
    is_slow: bool,
}

impl<'a> Member<'a> {
    pub(super) fn incident(self) -> u64 {
        incidents::own_number(self.episode)
    }

    pub(super) fn subject(self, state: &'a State) -> Subject<'a> {
        let name = news::probe_of(state, self.episode).unwrap_or(&self.episode.slo);
        let target =
            if let AlertSource::Probe { target, .. } = self.episode.source() { target } else { "" };
        let is_slow = self.episode.labels.get("alertname").is_some_and(|name| name == PROBE_SLOW);
        Subject { incident: self.incident(), name, target, is_slow }
    }

    /// A message about one target is also a message about its probe.
    pub(super) fn tells_of(self, state: &'a State) -> [Subject<'a>; 2] {
        let own = self.subject(state);
        [own, Subject { target: "", ..own }]
    }

    pub(super) fn is_urgent(self) -> bool {
        self.episode.is_urgent()
    }

    pub(super) fn is_live(self) -> bool {
        Stage::of(self.row).is_live()
    }

    pub(super) fn owes_resolve(self) -> bool {
        Stage::of(self.row).owes_resolve()
    }

    /// Whether the receiver may have the alert, and must go on believing in it.
    pub(super) fn is_open(self) -> bool {
        self.is_live() || self.owes_resolve() && self.episode.calming
    }

    pub(super) fn is_waiting(self) -> bool {
        Stage::of(self.row) == Stage::Waiting && !self.episode.held
    }

    /// The step that delays or sends the resolve, unless the row is in that stage.
    pub(super) fn resolve(self, waits: bool) -> Option<(Key, Step)> {
        let step = if waits { Step::DelayResolve } else { Step::SendResolve };
        (waits != (Stage::of(self.row) == Stage::ResolveWaits)).then(|| (self.row.key(), step))
    }
}

/// A change of one row.
pub(super) enum Step {
    Send {
        group: u64,
        labels: Labels,
        /// The cluster in which the group began. `None`: it begins now.
        cluster_id: Option<String>,
        /// Empty if the group has the name of its route.
        key_episode: String,
    },
    /// The route no longer groups.
    SendAlone,
    /// The message of this other row stands for the alert too.
    Cover(Box<OutboxRecord>),
    DelayResolve,
    SendResolve,
}

/// The values of the route's `groupBy` for an alert. Alerts that lack a label share a group.
pub(super) fn group_labels(route: &RouteSpec, member: Member<'_>) -> Labels {
    let value = |name: &String| match name.as_str() {
        BY_INCIDENT => Some(member.incident().to_string()),
        name => member.episode.labels.get(name).cloned(),
    };
    let apart = member.episode.rehearsal.as_ref().map(|_| rehearsals::LABEL.to_owned());
    route
        .group_by
        .iter()
        .chain(&apart)
        .filter_map(|name| Some((name.clone(), value(name)?)))
        .collect()
}
