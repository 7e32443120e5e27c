//! Decides which records a full table loses: the oldest ones of the namespace that has the most.
//! So a busy namespace cannot push out the records of a quiet one.
//!
//! [`surplus`] examines a whole table. The audit log and the events change too often for that, so
//! they keep the index [`Shares`].

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::{AuditRecord, EventRecord};

use crate::table::Key;

/// Returns the records beyond `kept`, in the order in which they go. Each comes with its share.
/// Among equally large shares, the oldest record goes first.
pub(crate) fn surplus<'a, T>(
    oldest_first: impl DoubleEndedIterator<Item = (&'a str, T)>,
    kept: usize,
) -> Vec<T> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for (share, record) in oldest_first.rev() {
        let newer = counts.entry(share).or_default();
        ranked.push((*newer, record));
        *newer += 1;
    }
    ranked.reverse();
    ranked.sort_by_key(|(newer, _)| Reverse(*newer));
    ranked.truncate(ranked.len().saturating_sub(kept));
    ranked.into_iter().map(|(_, record)| record).collect()
}

/// The sequence numbers of all records of a table, sorted into groups called shares.
///
/// Each namespace has one share, and the cluster-wide records have their own.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Shares {
    records: BTreeMap<Key, BTreeSet<u64>>,
    /// One entry per share: how many records it has, and its key (usually a namespace). The
    /// largest share comes last.
    sizes: BTreeSet<(usize, Key)>,
}

impl Shares {
    pub(crate) fn add(&mut self, record: &AuditRecord) {
        self.change(&share(record), |records| records.insert(record.sequence));
    }

    pub(crate) fn add_event(&mut self, event: &EventRecord) {
        self.change(&Key::new(&event.namespace), |records| records.insert(event.sequence));
    }

    /// Finds the group with the most records, and removes its oldest record. Returns the
    /// sequence number of that record. In a tie, takes the group whose name sorts last.
    pub(crate) fn take_oldest_of_largest(&mut self) -> Option<u64> {
        let (_, largest) = self.sizes.last()?.clone();
        self.change(&largest, BTreeSet::pop_first)
    }

    fn change<T>(&mut self, share: &Key, change: impl FnOnce(&mut BTreeSet<u64>) -> T) -> T {
        let records = self.records.entry(share.clone()).or_default();
        self.sizes.remove(&(records.len(), share.clone()));
        let changed = change(records);
        if records.is_empty() {
            self.records.remove(share);
        } else {
            self.sizes.insert((records.len(), share.clone()));
        }
        changed
    }
}

/// Returns the key of an audit record's group. When the audit log is full, the largest group loses
/// a record. The key is the record's namespace, which is empty for a cluster-wide record.
///
/// Two cluster-wide actions get separate keys, so that repeating them cannot push the other
/// cluster-wide records out of the log. Even a user who is limited to one namespace can repeat
/// them.
///
/// - Certificate renewals have the key `/renew`.
/// - Emergency stops of all faults have the key `/halt`.
///
/// The slash keeps these keys distinct from namespaces.
pub(super) fn share(record: &AuditRecord) -> Key {
    match record.action.as_str() {
        own @ ("halt" | "renew") if record.namespace.is_empty() => Key::from("/") + own,
        _ => record.namespace.as_str().into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn largest_share_loses_its_oldest_records() {
        let records = [("pay", 1), ("shop", 2), ("shop", 3), ("shop", 4), ("shop", 5), ("pay", 6)];
        for (kept, expected) in [(9, vec![]), (4, vec![2, 3]), (2, vec![2, 3, 1, 4])] {
            assert_eq!(surplus(records.into_iter(), kept), expected, "{kept} kept");
        }
    }
}
