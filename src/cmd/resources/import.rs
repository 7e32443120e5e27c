//! The command `import`: converts the configuration of another tool to resources.

pub(crate) mod args;
mod blackbox;
mod chaostoolkit;
mod files;
mod gatus;
mod prometheus;
mod slos;

use crate::Outcome;
use crate::args::ImportCommand;

pub(crate) fn run(command: ImportCommand) -> Outcome {
    match command {
        ImportCommand::Blackbox(args) => blackbox::run(args),
        ImportCommand::Chaostoolkit(args) => chaostoolkit::run(args),
        ImportCommand::Gatus { path } => gatus::run(&path),
        ImportCommand::Prometheus(args) => prometheus::run(&args),
        ImportCommand::Sloth { slos, period } => slos::sloth(&slos, period),
        ImportCommand::Pyrra(args) => slos::pyrra(&args),
    }
}
