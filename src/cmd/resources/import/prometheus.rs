//! The command `import prometheus`. It converts the modules of the jobs as `import blackbox` does.

use probity_prober::blackbox::load;
use probity_resources::import::KnownModules;
use probity_resources::import::prometheus::import;

use super::blackbox::read_ca;
use super::files::{print_imported, read_sources};
use crate::args::PrometheusImportArgs;
use crate::{Fail, Outcome};

pub(super) fn run(args: &PrometheusImportArgs) -> Outcome {
    let known = match &args.blackbox {
        Some(path) => {
            let config = load(path).map_err(Fail::no)?;
            KnownModules::of_file(path.display().to_string(), config, read_ca)
        }
        None => KnownModules::usual(),
    };
    print_imported(import(&read_sources(&args.files)?, &known, args.down_for), "job")
}
