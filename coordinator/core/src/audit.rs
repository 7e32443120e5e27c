//! The audit log: a bounded history of changes and their authors, kept in the state.
//!
//! All namespaces share the limit. When it is reached, the namespace with the most records loses
//! its oldest one. So many changes in one namespace cannot remove the records of another.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::{AuditRecord, Command};

use crate::bounds::shortened;
use crate::state::State;
use crate::table::{Key, number_key};

/// Maximum number of records.
pub const AUDIT_KEPT: usize = 2_000;

/// Limit in bytes for each of a record's two texts: the old value and the new value. Longer reasons
/// and names are cut. Documents stay below the limit, because only their changed fields are kept
/// (`difference.rs`).
pub const TEXT_BYTES_KEPT: usize = 8 * 1024;

/// Records a change of the whole cluster that `command` asked for.
pub(crate) fn record(
    state: &mut State,
    command: &Command,
    action: &str,
    subject: &str,
    before: &str,
    after: &str,
) {
    record_in(state, command, "", action, subject, before, after);
}

/// Records a change in a namespace.
pub(crate) fn record_in(
    state: &mut State,
    command: &Command,
    namespace: &str,
    action: &str,
    subject: &str,
    before: &str,
    after: &str,
) {
    let at_us = state.now();
    let meta = state.meta_mut();
    let sequence = meta.next_audit;
    meta.next_audit += 1;
    let mut record = AuditRecord { sequence, at_us, ..state.audit.blank() };
    record.actor.push_str(&command.actor);
    record.origin.push_str(&command.origin);
    record.credential.push_str(&command.credential);
    record.namespace.push_str(namespace);
    record.action.push_str(action);
    record.subject.push_str(subject);
    push_kept(&mut record.before_json, before);
    push_kept(&mut record.after_json, after);
    state.index.audit.add(&record);
    state.audit.put(record);
    if state.audit.len() > AUDIT_KEPT
        && let Some(old) = state.index.audit.take_oldest_of_largest()
    {
        state.audit.recycle(&number_key(old));
    }
}

fn push_kept(field: &mut String, text: &str) {
    if text.len() <= TEXT_BYTES_KEPT {
        field.push_str(text);
    } else {
        *field = shortened(text, TEXT_BYTES_KEPT);
    }
}

/// The sequence numbers of all audit records, in groups called shares. When the audit log is full,
/// the largest share loses its oldest record. There is one share per namespace, and one each for
/// halts, certificate renewals and all other cluster-wide records.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Shares {
    records: BTreeMap<Key, BTreeSet<u64>>,
    /// The size and key of each share, ordered by size.
    sizes: BTreeSet<(usize, Key)>,
}

impl Shares {
    pub(crate) fn add(&mut self, record: &AuditRecord) {
        self.change(&share(record), |records| records.insert(record.sequence));
    }

    /// Removes the oldest record of the largest share, and returns its sequence number. Among
    /// equally large shares, the last one by name is chosen.
    fn take_oldest_of_largest(&mut self) -> Option<u64> {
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

/// Returns the key of the share that a record belongs to. The key is the record's namespace, which
/// is empty for cluster-wide records.
///
/// Halts and certificate renewals have their own shares, so that they cannot push other
/// cluster-wide records out of the audit log. This matters because even a user with a role in only
/// one namespace can cause a halt or a renewal. The keys of these two shares begin with a slash, so
/// they cannot collide with a namespace.
fn share(record: &AuditRecord) -> Key {
    match record.action.as_str() {
        own @ ("halt" | "renew") if record.namespace.is_empty() => Key::from("/") + own,
        _ => record.namespace.as_str().into(),
    }
}
