//! Reads the names in OpenSLO documents. The specification's own examples have capitals, `_` and
//! spaces in them. A name and its references are respelled alike, so they still match.

use crate::define::shape::Format;
use crate::define::*;
use crate::read::{self, At};
use crate::stored_document::Reading;

/// The name of a resource, or a reference to one.
pub(crate) fn openslo_name() -> Type<String> {
    formatted(Format::OpenSloName, "web", parse).then(note_spelling)
}

fn parse(text: &str) -> Result<String, String> {
    read::name(&text.to_ascii_lowercase().replace(['_', ' '], "-")).or_else(|_| read::name(text))
}

/// A reference that is checked later, or not at all.
pub(super) fn reference(example: &'static str) -> Type<String> {
    parsed(|text| Ok(parse(text).unwrap_or_else(|_| text.to_owned())), example).then(note_spelling)
}

fn note_spelling(name: String, at: &At<'_>, errors: &mut ValidationErrors) -> Option<String> {
    if at.scalar() != Some(&name) {
        let message = format!("is read as {name:?}");
        errors.warn(&at.path, at.place(), &message, "a name has only a-z, 0-9 and -");
        errors.readings.insert(at.path.clone(), Reading::Respelled(name.clone()));
    }
    Some(name)
}
