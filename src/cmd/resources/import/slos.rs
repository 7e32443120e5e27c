//! The commands `import sloth` and `import pyrra`.

use probity_resources::import::{data_source_url, pyrra, sloth};

use super::files::{print_imported, read_sources};
use crate::args::SloImportArgs;
use crate::{Fail, Outcome};

pub(super) fn sloth(args: &SloImportArgs, period_us: u64) -> Outcome {
    let options = sloth::Options { prometheus: url(args)?, period_us };
    print_imported(sloth::import(&read_sources(&args.files)?, options), "SLO")
}

pub(super) fn pyrra(args: &SloImportArgs) -> Outcome {
    let url = url(args)?;
    print_imported(pyrra::import(&read_sources(&args.files)?, url), "SLO")
}

/// The URL is not checked with the other arguments, because their errors quote the value.
fn url(args: &SloImportArgs) -> Result<Option<&str>, Fail> {
    let Some(url) = &args.prometheus else { return Ok(None) };
    data_source_url(url).map_err(|why| Fail::misuse(format!("--prometheus: {why}")))?;
    Ok(Some(url))
}
