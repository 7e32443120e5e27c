//! Groups the audit records, so that the largest group can lose its oldest record.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::AuditRecord;

use crate::table::Key;

/// The sequence numbers of all audit records, sorted into groups called shares. When the audit log
/// is full, the share with the most records loses its oldest one.
///
/// Each namespace has one share. Cluster-wide records have three shares: one for halts (emergency
/// stops of all faults), one for certificate renewals, and one for the rest.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Shares {
    records: BTreeMap<Key, BTreeSet<u64>>,
    /// One entry per share: how many audit records it has, and its key (usually a namespace). The
    /// largest share comes last.
    sizes: BTreeSet<(usize, Key)>,
}

impl Shares {
    pub(crate) fn add(&mut self, record: &AuditRecord) {
        self.change(&share(record), |records| records.insert(record.sequence));
    }

    /// Finds the group with the most audit records, and removes its oldest record. Returns the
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
fn share(record: &AuditRecord) -> Key {
    match record.action.as_str() {
        own @ ("halt" | "renew") if record.namespace.is_empty() => Key::from("/") + own,
        _ => record.namespace.as_str().into(),
    }
}
