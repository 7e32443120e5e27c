//! The audit log: a history of who changed what. It is part of the replicated state.
//!
//! The state has the latest records. When it is full, the namespace with the most records moves its
//! oldest one to the archive.

use probity_proto::v1::{ArchiveKind, ArchivedRecord, AuditRecord, Command};
use prost::Message;

use super::{State, archive, shares};
use crate::bounds::shortened;
use crate::table::{number_key, refill};

/// Maximum number of records in the state.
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
    refill(&mut record.actor, &command.actor);
    refill(&mut record.origin, &command.origin);
    refill(&mut record.credential, &command.credential);
    refill(&mut record.namespace, namespace);
    refill(&mut record.action, action);
    refill(&mut record.subject, subject);
    push_kept(&mut record.before_json, before);
    push_kept(&mut record.after_json, after);
    state.index.audit.add(&record);
    state.audit.put(record);
    if state.audit.len() > AUDIT_KEPT
        && let Some(old) = state.index.audit.take_oldest_of_largest()
    {
        if let Some(record) = state.audit.get(&number_key(old)).map(pack) {
            archive::add(state, record);
        }
        state.audit.recycle(&number_key(old));
    }
}

/// The changed fields are the details of a record.
fn pack(record: &AuditRecord) -> ArchivedRecord {
    let mut summary = record.clone();
    let detail = AuditRecord {
        before_json: std::mem::take(&mut summary.before_json),
        after_json: std::mem::take(&mut summary.after_json),
        ..AuditRecord::default()
    };
    ArchivedRecord {
        kind: ArchiveKind::Audit as i32,
        share: shares::share(record).into(),
        serial: 0,
        order: record.sequence as i64,
        from_us: record.at_us,
        until_us: record.at_us,
        subjects: archive::pack_subjects([&record.subject]).into(),
        summary: summary.encode_to_vec().into(),
        detail: detail.encode_to_vec().into(),
    }
}

fn push_kept(field: &mut String, text: &str) {
    if text.len() <= TEXT_BYTES_KEPT {
        refill(field, text);
    } else {
        *field = shortened(text, TEXT_BYTES_KEPT);
    }
}
