//! `add --all-zones`: replaces the `count: 1` that earlier releases wrote for each target.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use probity_resources::proposal::{Vantage, with_present_placement};
use serde_json::json;

use super::folder::{Folder, Known};
use crate::Outcome;
use crate::args::Format;
use crate::cmd::shared::{apply, files};
use crate::render::output::print_result;

/// More files than this are counted, and not named.
const NAMED_MAX: usize = 5;

pub(super) fn run(dir: &Path, next_step: String, format: Format) -> Outcome {
    let files = files::read_files(&[dir.to_owned()])?;
    apply::read_names(&files, &BTreeMap::new())?;
    let mut folder = Folder::default();
    let [mut changed, mut kept, mut protected] = [const { Vec::new() }; 3];
    for file in apply::parser_files(&files) {
        let Some((yaml, vantage)) = with_present_placement(&file.text) else { continue };
        let found = std::fs::symlink_metadata(&file.name);
        if vantage != Vantage::AllZones {
            kept.push(file.name);
        } else if found.is_ok_and(|old| old.is_file() && !old.permissions().readonly()) {
            folder.plan_replacement(&Known { name: String::new(), file: file.name.clone() }, yaml);
            changed.push(file.name);
        } else {
            protected.push(file.name);
        }
    }
    folder.write()?;
    let result = json!({"changed": changed, "kept": kept, "protected": protected});
    print_result(format, &result, || {
        let none = "No file was changed. In files of your own, write `placement: {zones: all}`.";
        let mut lines = vec![line("Now in all zones", &changed).unwrap_or(none.to_owned())];
        lines.extend(line("Still on one prober, as private or not to be repeated", &kept));
        lines.extend(line("Left alone, as read-only or a link", &protected));
        if !changed.is_empty() {
            lines.push(next_step);
        }
        lines
    });
    Ok(ExitCode::SUCCESS)
}

fn line(title: &str, files: &[String]) -> Option<String> {
    match files {
        [] => None,
        [first, more @ ..] if files.len() > NAMED_MAX => {
            Some(format!("{title}: {first} and {} more.", more.len()))
        }
        few => Some(format!("{title}: {}.", few.join(", "))),
    }
}
