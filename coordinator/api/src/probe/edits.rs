//! Finds the edits of probes in the audit log, so that pages show them among the announced changes.
//! An edit can cause an incident as well as a deploy can.

use probity_api::{Annotation, Object};
use probity_core::State;
use probity_proto::v1::{AnnotationRecord, AuditRecord};
use serde_json::Value;

use crate::read::convert::{text, timestamp};
use crate::read::item::named;
use crate::read::scope::Scope;

/// An apply can edit thousands of probes, and a page has room for a few.
const EDITS_MAX: usize = 20;
const FIELDS_MAX: usize = 3;

/// The newest edits that are `wanted`, newest first.
pub(crate) fn newest(
    state: &State,
    wanted: impl Fn(&AuditRecord) -> bool,
) -> Vec<AnnotationRecord> {
    let edits = state.audit.iter().rev().filter(|record| record.action == "configured");
    let edits = edits.filter(|record| record.subject.starts_with("Probe/") && wanted(record));
    edits.take(EDITS_MAX).filter_map(as_change).collect()
}

/// The newest edits of all probes that a reader may see.
pub fn probe_edits(state: &State, scope: &Scope) -> Vec<Object<Annotation>> {
    newest(state, |record| scope.may_read(&record.namespace)).iter().map(annotation).collect()
}

/// The object for an announced change, or for an edit.
pub(crate) fn annotation(a: &AnnotationRecord) -> Object<Annotation> {
    named("Annotation", &a.namespace, &a.sequence.to_string()).with(Annotation {
        at: timestamp(a.at_us),
        text: a.text.clone(),
        subject: text(&a.subject),
        url: text(&a.url),
        rollback: text(&a.rollback),
        author: text(&a.author),
        actor: text(&a.actor),
    })
}

/// `None` if the edit has left the `spec` alone.
fn as_change(record: &AuditRecord) -> Option<AnnotationRecord> {
    let sides = [&record.before_json, &record.after_json]
        .map(|side| serde_json::from_str::<Value>(side).unwrap_or_default());
    let specs = sides.iter().filter_map(|side| side["spec"].as_object());
    let mut fields: Vec<&str> = specs.flat_map(|spec| spec.keys()).map(String::as_str).collect();
    fields.sort_unstable();
    fields.dedup();
    let more = if fields.len() > FIELDS_MAX { " and more" } else { "" };
    let fields = fields.chunks(FIELDS_MAX).next()?.join(", ");
    let name = record.subject.strip_prefix("Probe/")?;
    Some(AnnotationRecord {
        at_us: record.at_us,
        namespace: record.namespace.clone(),
        subject: record.subject.clone(),
        text: format!("Edit of probe {name} ({fields}{more})"),
        actor: record.actor.clone(),
        ..AnnotationRecord::default()
    })
}
