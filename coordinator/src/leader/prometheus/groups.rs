//! Decides to which group of an objective each series belongs.
//!
//! A value gets a group with its first event, the busiest first, while there is room. The reads of
//! the present and of the past share one roster, so that both fill the same room.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use probity_proto::text::shorten;
use probity_proto::v1::Feed;

use super::answer::Series;

/// Limit for the value of a label. Longer values with the same start share a group.
const VALUE_BYTES_MAX: usize = 256;

/// The labels of a group. The group for the values above the limit has none.
pub(super) type Labels = BTreeMap<String, String>;
/// `None` is the whole objective.
pub(super) type Group = Option<Labels>;

/// The groups of an objective, and how many more it can get.
#[derive(Debug, Default)]
pub(super) struct Roster {
    known: BTreeSet<Labels>,
    room: usize,
}

impl Roster {
    pub(super) fn of(feed: &Feed, room: usize) -> Roster {
        Roster { known: feed.groups.values().map(|group| group.labels.clone()).collect(), room }
    }

    /// Sets the place of each series' group, and returns the groups by their places. `traffic`
    /// estimates the events of a series.
    pub(super) fn assign(
        &mut self,
        by: &[String],
        found: &mut [Vec<Series>],
        traffic: impl Fn(&Series) -> f64,
    ) -> Vec<Group> {
        let mut values: BTreeMap<Labels, (f64, Vec<&mut Series>)> = BTreeMap::new();
        for series in found.iter_mut().flatten() {
            let label =
                |name: &String| (name.clone(), shorten(series.label(name), VALUE_BYTES_MAX));
            let (events, members) = values.entry(by.iter().map(label).collect()).or_default();
            *events += traffic(series);
            members.push(series);
        }
        let mut values = Vec::from_iter(values);
        values.sort_by(|(_, a), (_, b)| b.0.total_cmp(&a.0));
        let mut groups = vec![None];
        let mut places = BTreeMap::new();
        for (labels, (events, members)) in values {
            let Some(labels) = self.admit(labels, events > 0.0) else { continue };
            let place = *places.entry(labels.clone()).or_insert(groups.len());
            if place == groups.len() {
                groups.push(Some(labels));
            }
            members.into_iter().for_each(|series| series.group = place);
        }
        groups
    }

    fn admit(&mut self, mut labels: Labels, has_events: bool) -> Option<Labels> {
        if !self.known.contains(&labels) && self.room == 0 {
            labels.clear();
        }
        if has_events && self.known.insert(labels.clone()) {
            self.room = self.room.saturating_sub(1);
        }
        self.known.contains(&labels).then_some(labels)
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct SharedRoster(Arc<Mutex<Roster>>);

impl SharedRoster {
    pub(super) fn new(roster: Roster) -> SharedRoster {
        SharedRoster(Arc::new(Mutex::new(roster)))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Roster> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A label of `by` that none of these series has.
pub(super) fn lacking<'b>(by: &'b [String], found: &[Series]) -> Option<&'b String> {
    by.iter().find(|name| !found.is_empty() && found.iter().all(|s| s.label(name).is_empty()))
}

/// The labels of `by` that some series has, or else all. As in Prometheus, `cluster, host` makes
/// groups of hosts where no series has a cluster.
pub(super) fn in_use(by: &[String], found: &[Vec<Series>]) -> Vec<String> {
    let is_used = |name: &&String| found.iter().flatten().any(|s| !s.label(name).is_empty());
    let used: Vec<String> = by.iter().filter(is_used).cloned().collect();
    if used.is_empty() { by.to_vec() } else { used }
}
