//! Annotations: announcements of changes, such as a deploy, by people or their programs. A
//! notification mentions the changes that were made shortly before the failure
//! ([`crate::alerting`]).

use probity_proto::v1::*;
use prost::Message;

use crate::number_key;
use crate::state::{State, archive, audit, events, shares};

/// Maximum number of annotations. When there are more, the namespace with the most annotations
/// loses its oldest one. So a busy namespace cannot push out the annotations of a quiet one.
/// A note on an incident then moves to the archive.
pub const ANNOTATIONS_KEPT: usize = 2_000;

/// The kinds of objects that an annotation can be about.
pub const SUBJECT_KINDS: [&str; 4] = ["Probe", "SLO", "Service", "Incident"];

/// Whether an annotation with this subject is a note in the timeline of an incident, or of an
/// archived game day. A note is not a change, so no failure is blamed on it.
pub fn is_note(subject: &str) -> bool {
    subject.starts_with("Incident/") || subject.starts_with("GameDay/")
}

/// Adds an annotation. Returns its number.
pub(crate) fn add(state: &mut State, command: &Command, op: &Annotate) -> u64 {
    let at_us = state.now();
    let meta = state.meta_mut();
    let sequence = meta.next_annotation;
    meta.next_annotation += 1;
    let annotation = AnnotationRecord {
        sequence,
        at_us,
        namespace: op.namespace.clone(),
        subject: op.subject.clone(),
        text: op.text.clone(),
        url: op.url.clone(),
        rollback: op.rollback.clone(),
        author: op.author.clone(),
        actor: command.actor.clone(),
    };
    let subject = if op.subject.is_empty() {
        format!("Namespace/{}", op.namespace)
    } else {
        op.subject.clone()
    };
    audit::record_in(state, command, &op.namespace, "annotate", &subject, "", &op.text);
    let message = format!("{} ({})", op.text, command.actor);
    events::record(state, "annotation", &op.namespace, &subject, message);
    state.annotations.put(annotation);
    if state.annotations.len() > ANNOTATIONS_KEPT {
        let all = state.annotations.iter().map(|a| (a.namespace.as_str(), a.sequence));
        for old in shares::surplus(all, ANNOTATIONS_KEPT) {
            let gone = state.annotations.remove(&number_key(old));
            if let Some(note) = gone.filter(|annotation| is_note(&annotation.subject)) {
                archive::add(state, pack(&note));
            }
        }
    }
    sequence
}

fn pack(note: &AnnotationRecord) -> ArchivedRecord {
    ArchivedRecord {
        kind: ArchiveKind::Note as i32,
        share: note.namespace.clone(),
        order: note.sequence as i64,
        from_us: note.at_us,
        until_us: note.at_us,
        subjects: archive::pack_subjects([&note.subject]).into(),
        summary: note.encode_to_vec().into(),
        ..ArchivedRecord::default()
    }
}
