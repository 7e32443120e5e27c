//! The index of maintenance windows. It is consulted for the outcome of every run, so the cost of a
//! lookup must not grow with the number of windows that are over.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::*;

use crate::table::{Key, Record, number_key, path_key};

/// The key of a window: its maintenance and its start.
pub(crate) fn key_of(window: &MaintenanceWindowRecord) -> Key {
    let start = number_key(window.start_us.max(0) as u64);
    path_key([&window.namespace, &window.maintenance, &start])
}

/// Indexes over the table of maintenance windows. They are derived from that table, and never
/// stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct WindowIndex {
    /// All windows, sorted by when they next change. A future window changes when it begins, a
    /// running window when it ends, and an ended window when its record is deleted.
    turns: BTreeSet<(i64, Key)>,
    /// The running windows of each namespace.
    running: BTreeMap<String, BTreeSet<Key>>,
    /// The windows that have begun, per namespace and sorted by end time. Ended windows stay
    /// listed, because a prober can report a run a day late.
    begun: BTreeMap<String, BTreeSet<(i64, Key)>>,
}

fn turn_at(window: &MaintenanceWindowRecord) -> i64 {
    match window.phase() {
        MaintenancePhase::Planned => window.start_us,
        MaintenancePhase::Running => window.end_us,
        MaintenancePhase::Over => window.forget_at_us,
    }
}

fn remove_from<T: Ord>(map: &mut BTreeMap<String, BTreeSet<T>>, namespace: &str, entry: &T) {
    if let Some(entries) = map.get_mut(namespace) {
        entries.remove(entry);
        if entries.is_empty() {
            map.remove(namespace);
        }
    }
}

impl WindowIndex {
    pub(crate) fn add(&mut self, window: &MaintenanceWindowRecord) {
        let (key, namespace) = (window.key(), &window.namespace);
        if window.phase() == MaintenancePhase::Running {
            self.running.entry(namespace.clone()).or_default().insert(key.clone());
        }
        if window.spec.is_some() {
            let entry = (window.end_us, key.clone());
            self.begun.entry(namespace.clone()).or_default().insert(entry);
        }
        self.turns.insert((turn_at(window), key));
    }

    pub(crate) fn remove(&mut self, window: &MaintenanceWindowRecord) {
        let key = window.key();
        remove_from(&mut self.running, &window.namespace, &key);
        let turn = (turn_at(window), key);
        self.turns.remove(&turn);
        remove_from(&mut self.begun, &window.namespace, &(window.end_us, turn.1));
    }

    /// Returns when the next change to any window is due, and the key of that window. A window
    /// changes when it begins, when it ends, and when its record is deleted.
    pub(crate) fn next_turn(&self) -> Option<&(i64, Key)> {
        self.turns.first()
    }

    /// Returns the keys of all windows, sorted by when each window next changes. A window changes
    /// three times: it begins, it ends, and its record is deleted.
    pub(crate) fn in_turn(&self) -> impl Iterator<Item = &Key> {
        self.turns.iter().map(|(_, key)| key)
    }

    /// The running windows of all namespaces.
    pub(crate) fn all_running(&self) -> impl Iterator<Item = &Key> {
        self.running.values().flatten()
    }

    /// The running windows of a namespace.
    pub(crate) fn running(&self, namespace: &str) -> impl Iterator<Item = &Key> {
        self.running.get(namespace).into_iter().flatten()
    }

    /// Returns the keys of the windows in `namespace` that have begun, and end after `time`.
    pub(crate) fn begun_after(&self, namespace: &str, time: i64) -> impl Iterator<Item = &Key> {
        let of_namespace = self.begun.get(namespace).into_iter();
        let first = (time.saturating_add(1), Key::default());
        of_namespace.flat_map(move |all| all.range(first.clone()..)).map(|(_, key)| key)
    }
}
