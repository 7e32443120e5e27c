//! The command `import chaostoolkit`. It prints the resources of an experiment with notes on what
//! differs, or prints nothing and names the parts that it cannot keep.

use std::process::ExitCode;

use probity_input::text;
use probity_resources::chaostoolkit::{Options, import};

use crate::args::{ChaosToolkitArgs, named_values};
use crate::render::output::{print_err, print_out, print_text, yaml_text};
use crate::{Fail, Outcome};

/// Limit for the size of an experiment.
const FILE_BYTES_MAX: u64 = 1 << 20;

pub(super) fn run(args: ChaosToolkitArgs) -> Outcome {
    let options = Options { values: named_values(&args.values)?, skip: args.skip };
    let file = args.file.display().to_string();
    let text = if file == "-" {
        text::read(std::io::stdin(), FILE_BYTES_MAX)
    } else {
        text::read_file(&args.file, FILE_BYTES_MAX)
    };
    let text = text.map_err(|error| Fail::no(format!("cannot read {file}: {error}")))?;
    let imported = import(&file, &text, &options).map_err(|problems| {
        problems.iter().for_each(|problem| print_err!("{problem}"));
        Fail::no("nothing was imported (--skip NAME leaves out an activity or a control)")
    })?;
    for note in &imported.notes {
        print_err!("note: {note}");
        print_out!("# {note}");
    }
    print_text(&imported.documents.iter().map(yaml_text).collect::<Vec<_>>().join("\n---\n"));
    Ok(ExitCode::SUCCESS)
}
