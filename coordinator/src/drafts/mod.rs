//! Turns the fields of forms into definitions, and reads them back for the editor of a probe.
//!
//! Its short form has no model of its own. It changes single values in the document, so it keeps
//! each field that it does not show.

pub(crate) mod access;
pub(crate) mod added_file;
mod check_from;
pub(crate) mod durations;
mod headers;
pub(crate) mod mail;
pub(crate) mod parse;
pub(crate) mod settings;
pub(crate) mod yaml;

use probity_api::ProbeDraft;
use tonic::Status;

/// Writes the settings of a draft into its definition. Returns that, with all its settings.
pub(crate) fn change(
    ProbeDraft { mut definition, settings }: ProbeDraft,
) -> Result<ProbeDraft, Status> {
    let old = parse::probe(&definition)?;
    let mut new = old.clone();
    settings::write(&mut new, settings)?;
    if new != old {
        new = parse::probe(&probity_proto::text::json_safe(&new.to_string()))?;
        definition = yaml::rewrite(&definition, &new);
    }
    Ok(ProbeDraft { definition, settings: settings::read(&new) })
}
