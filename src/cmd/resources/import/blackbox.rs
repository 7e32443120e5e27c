//! The command `import blackbox`: converts each module of a `blackbox.yml` to a Probe. Options that
//! cannot be converted are listed in the output and on standard error.

use std::collections::BTreeSet;
use std::process::ExitCode;

use probity_input::text;
use probity_prober::blackbox::load;
use probity_resources::import::blackbox::{Import, resource_name};

use crate::args::BlackboxImportArgs;
use crate::render::output::{print_err, print_lines, yaml_text};
use crate::{Fail, Outcome};

pub(super) fn run(args: BlackboxImportArgs) -> Outcome {
    let config = load(&args.file).map_err(Fail::no)?;
    if let Some((unknown, _)) =
        args.targets.iter().find(|(module, _)| !config.modules.contains_key(module))
    {
        return Err(Fail::misuse(format!(
            "--target: {} has no module {unknown:?}",
            args.file.display()
        )));
    }
    let mut taken = BTreeSet::new();
    let (mut lines, mut has_document) = (Vec::new(), false);
    for (name, module) in &config.modules {
        let targets: Vec<&str> =
            args.targets.iter().filter(|(m, _)| m == name).map(|(_, t)| t.as_str()).collect();
        let mut import = Import::new(resource_name(name, &mut taken), read_ca);
        let document = import.probe(module, &targets, args.interval);
        if document.is_some() && std::mem::replace(&mut has_document, true) {
            lines.push("---".to_owned());
        }
        lines.push(format!("# From module {name} of {}.", args.file.display()));
        for note in &import.notes {
            print_err!("{name}: {note}");
            lines.push(format!("# {note}"));
        }
        if let Some(document) = document {
            lines.extend(yaml_text(&document).trim_end().split('\n').map(str::to_owned));
        }
    }
    print_lines(&lines);
    Ok(ExitCode::SUCCESS)
}

/// Limit for the size of a `ca_file`, which is copied into the probe.
const CA_BYTES_MAX: u64 = 4 << 20;

pub(super) fn read_ca(path: &str) -> std::io::Result<String> {
    text::read_file(path.as_ref(), CA_BYTES_MAX)
}
