//! The audit log: a history of who changed what. It is part of the replicated state.
//!
//! The log keeps a limited number of records for the whole cluster. When it is full, the namespace
//! with the most records loses its oldest one. This way, a busy namespace cannot push out the
//! records of a quiet one.

use std::collections::{BTreeMap, BTreeSet};

use probity_proto::v1::{AuditRecord, Command};

use crate::bounds::shortened;
use crate::state::State;
use crate::table::{Key, number_key};

/// Maximum number of records.
pub const AUDIT_KEPT: usize = 2_000;

/// Maximum size in bytes of the "before" text of an audit record, and also of its "after" text. A
/// longer text is cut. A change to a resource stays below this limit, because only the changed
/// fields are stored (`difference.rs`).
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
