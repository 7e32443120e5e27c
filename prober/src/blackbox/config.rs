//! Loads `blackbox.yml`, and adds the checks that only the prober can make: it compiles the CEL
//! expressions, and knows the features of this build.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use probity_error::{Context, Error};
use probity_resources::blackbox::{Config, Prober, parse};
use probity_resources::{Problem, SourceFile};

use super::cel::{Program, Refusal};
use crate::failure::NO_HTTP3;

/// Maximum size of the configuration. A real one has a few kilobytes.
const CONFIG_BYTES_MAX: u64 = 16 << 20;

/// A configuration that is ready for probes.
#[derive(Debug, Default)]
pub(super) struct Loaded {
    /// The text of the file.
    pub(super) text: String,
    pub(super) config: Config,
    /// The CEL expressions, by their text.
    pub(super) programs: BTreeMap<String, Arc<Program>>,
}

/// Reads a configuration file. The error has one line per problem.
pub fn load(path: &Path) -> Result<Config, Error> {
    Loaded::read(path).map(|loaded| loaded.config)
}

pub(super) fn read_text(path: &Path) -> Result<String, Error> {
    probity_input::text::read_file(path, CONFIG_BYTES_MAX)
        .context(format_args!("cannot read {}", path.display()))
}

impl Loaded {
    pub(super) fn read(path: &Path) -> Result<Loaded, Error> {
        let file = SourceFile { name: path.display().to_string(), text: read_text(path)? };
        Loaded::of(file).map_err(|problems| {
            let lines: Vec<String> = problems.iter().map(Problem::to_string).collect();
            lines.join("\n").into()
        })
    }

    pub(super) fn of(file: SourceFile) -> Result<Loaded, Vec<Problem>> {
        let mut config = parse(&file)?;
        let mut programs = BTreeMap::new();
        let mut mistakes = Vec::new();
        for module in config.modules.values_mut() {
            let Prober::Http(http) = &module.prober else { continue };
            if http.enable_http3 && !cfg!(feature = "http3") {
                let message = NO_HTTP3.to_owned();
                module.problems.push(Problem { message, ..module.place.clone() });
            }
            for expression in http.fail_if_json_matches.iter().chain(&http.fail_if_json_not_matches)
            {
                let problem = |message| Problem { message, ..expression.place.clone() };
                match Program::compile(&expression.text) {
                    Ok(program) => {
                        programs.insert(expression.text.clone(), Arc::new(program));
                    }
                    Err(Refusal::Unsupported(why)) => module.problems.push(problem(why)),
                    Err(Refusal::Invalid(why)) => mistakes.push(problem(why)),
                }
            }
        }
        if !mistakes.is_empty() {
            return Err(mistakes);
        }
        Ok(Loaded { text: file.text, config, programs })
    }

    /// Logs why modules cannot run.
    pub(super) fn log_problems(&self) {
        for (name, module) in &self.config.modules {
            for problem in &module.problems {
                tracing::warn!(module = name, %problem, "every probe of this module will fail");
            }
        }
    }
}
