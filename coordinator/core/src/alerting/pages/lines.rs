//! The rows that one route sends to one receiver for people, and the steps that change them.

use std::collections::BTreeMap;

use probity_proto::key;
use probity_proto::v1::*;

use crate::alerting::alerts::failure::HasFailure;
use crate::alerting::alerts::labels::Labels;
use crate::alerting::outbox::stage::{Stage, Transition};
use crate::alerting::recipients::routes::{self, Audience};
use crate::alerting::{incidents, outbox};
use crate::state::State;
use crate::table::Key;

/// One alert in the messages to a receiver.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) row: &'a OutboxRecord,
    pub(super) episode: &'a EpisodeRecord,
}

impl Line<'_> {
    pub(super) fn incident(self) -> u64 {
        incidents::own_number(self.episode)
    }

    pub(super) fn stage(self) -> Stage {
        Stage::of(self.row)
    }

    /// Whether the receiver may have the alert, and its outage is not over.
    pub(super) fn is_open(self) -> bool {
        self.stage().is_live() || self.stage().owes_resolve() && self.episode.awaits_outage_end()
    }
}

/// The lines of one route and receiver, oldest first.
pub(super) struct Channel<'a> {
    /// `None`: the route does not group, or is gone. Each incident is then a group.
    pub(super) route: Option<&'a RouteSpec>,
    pub(super) is_pager: bool,
    pub(super) lines: Vec<Line<'a>>,
}

/// The channels of a namespace.
pub(super) fn channels<'a>(state: &'a State, namespace: &str) -> Vec<Channel<'a>> {
    let mut found: BTreeMap<(&str, &str), Vec<Line<'_>>> = BTreeMap::new();
    for row in state.outbox.prefix(&key::prefix(&[namespace])).filter(|r| !r.route.is_empty()) {
        if let Some(episode) = state.episodes.get(&row.episode) {
            found.entry((&row.route, &row.receiver)).or_default().push(Line { row, episode });
        }
    }
    let channel = |((name, receiver), mut lines): ((&str, &str), Vec<Line<'a>>)| {
        lines.sort_unstable_by_key(|line| line.episode.number);
        let route = routes::find(state, namespace, name);
        let deleted = outbox::deleted_receivers::find(state, namespace, receiver);
        let audience = routes::audience(state, namespace, receiver)
            .or_else(|| Some(deleted?.receiver.as_ref()?.audience()));
        Channel {
            route: route.filter(|route| routes::groups_for(state, namespace, route, receiver)),
            is_pager: audience == Some(Audience::Pager),
            lines,
        }
    };
    found.into_iter().map(channel).collect()
}

/// The key of a page at its receiver.
#[derive(Clone)]
pub(super) struct PageKey {
    /// The number of its first episode.
    pub(super) group: u64,
    pub(super) labels: Labels,
    /// The cluster in which the page began, and the time of its first episode.
    pub(super) cluster_id: String,
    /// Empty if the key has the name of its route.
    pub(super) episode: String,
}

impl PageKey {
    pub(super) fn of(row: &OutboxRecord) -> PageKey {
        PageKey {
            group: row.group,
            labels: row.group_labels.clone(),
            cluster_id: row.group_cluster_id.clone(),
            episode: row.key_episode.clone(),
        }
    }

    /// A new key, which `first` begins.
    pub(super) fn new(state: &State, first: Line<'_>, labels: &Labels) -> PageKey {
        let has_route = first.row.route != routes::BY_OUTAGE;
        let cluster_id = &state.meta().cluster_id;
        let is_of_this_cluster = first.episode.cluster_id.starts_with(cluster_id);
        let prefix = if is_of_this_cluster { &first.episode.cluster_id } else { cluster_id };
        PageKey {
            group: first.episode.number,
            labels: if has_route { labels.clone() } else { Labels::new() },
            cluster_id: prefix.clone(),
            episode: if has_route { String::new() } else { first.episode.id.clone() },
        }
    }
}

/// A change of one row.
pub(super) enum Step {
    Send(PageKey),
    /// The outage was over before it could be sent.
    SendAsOver(PageKey),
    /// The message of this other row stands for the alert too.
    Cover(Box<OutboxRecord>),
    /// The receiver needs no message about the end.
    Drop,
    DelayResolve,
    SendResolve,
}

pub(super) fn take(state: &mut State, key: &Key, step: Step) {
    match step {
        Step::Send(page) => send(state, key, page),
        Step::SendAsOver(page) => {
            send(state, key, page);
            outbox::advance(state, key, Transition::End);
        }
        Step::Cover(by) => outbox::cover(state, key, by),
        Step::Drop => outbox::advance(state, key, Transition::HandOver),
        Step::DelayResolve => outbox::advance(state, key, Transition::Hold),
        Step::SendResolve => outbox::advance(state, key, Transition::ReleaseResolve),
    }
}

fn send(state: &mut State, key: &Key, page: PageKey) {
    let Some(row) = state.outbox.get_mut(key) else { return };
    row.group = page.group;
    row.group_labels = page.labels;
    row.group_cluster_id = page.cluster_id;
    row.key_episode = page.episode;
    outbox::release(state, key);
}
