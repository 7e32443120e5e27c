//! The input and the output that the imports of SLOs, of jobs and of endpoints share.

use std::path::PathBuf;
use std::process::ExitCode;

use probity_resources::import::Imported;
use probity_resources::{Problem, SourceFile};

use crate::cmd::shared::files::read_files;
use crate::render::output::{print_err, print_out, print_text, yaml_text};
use crate::{Fail, Outcome};

pub(super) fn read_sources(paths: &[PathBuf]) -> Result<Vec<SourceFile>, Fail> {
    let files = read_files(paths)?.into_iter();
    Ok(files.map(|file| SourceFile { name: file.name, text: file.text }).collect())
}

/// Prints the resources and the notes. The exit code is 1 if the import counts a loss. `what` is
/// the singular of what was imported.
pub(super) fn print_imported(imported: Result<Imported, Problem>, what: &str) -> Outcome {
    let imported = imported.map_err(|problem| Fail::no(problem.to_string()))?;
    let Imported { documents, notes, converted, left_out, incomplete, lost_settings } = imported;
    notes.iter().for_each(|note| print_err!("note: {note}"));
    if documents.is_empty() {
        return Err(Fail::no(format!("no {what} was imported")));
    }
    notes.iter().for_each(|note| print_out!("# {note}"));
    let texts: Vec<String> = documents.iter().map(|d| yaml_text(d).trim_end().to_owned()).collect();
    print_text(&texts.join("\n---\n"));
    let summary = format!("imported {converted} {what}{}", if converted == 1 { "" } else { "s" });
    let settings = if lost_settings == 1 { "setting as not kept" } else { "settings as not kept" };
    let losses =
        [(left_out, "as left out"), (incomplete, "as incomplete"), (lost_settings, settings)];
    let losses: Vec<String> = losses
        .iter()
        .filter(|(count, _)| *count > 0)
        .map(|(n, how)| format!("{n} {how}"))
        .collect();
    if !losses.is_empty() {
        return Err(Fail::no(format!("{summary}, but the notes name {}", losses.join(" and "))));
    }
    print_err!("{summary}; check the result with `probity validate -f FILE`");
    Ok(ExitCode::SUCCESS)
}
