//! Reads the replies of a coordinator of 0.7.0, during a rolling upgrade.

use probity_rpc::v1::ApplyReply;

/// The warnings about an SLO's dropped counts, if the reply has them only among its notes.
pub(crate) fn losses(reply: &ApplyReply) -> impl Iterator<Item = &String> {
    let notes = if reply.losses.is_empty() { reply.notes.as_slice() } else { &[] };
    notes.iter().filter(|note| note.starts_with("warning: this drops counts of "))
}
