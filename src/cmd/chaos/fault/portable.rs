//! Replaces this folder on systems other than Linux: the commands for host faults are refused.

use probity_host_faults::needs_linux;

use crate::args::{FaultCommand, FaultRunArgs, Global};
use crate::{Fail, Outcome};

pub(crate) fn run(command: FaultCommand, _global: &Global) -> Outcome {
    let refuse = |args: &FaultRunArgs| Fail::no(needs_linux(&args.kind));
    Err(match command {
        FaultCommand::Run(args) | FaultCommand::Plan(args) => refuse(&args),
        FaultCommand::List { .. }
        | FaultCommand::Undo { .. }
        | FaultCommand::Doctor { .. }
        | FaultCommand::Worker => Fail::no(needs_linux("`probity fault`")),
    })
}

pub(crate) mod injector {
    use std::path::{Path, PathBuf};

    use probity_host_faults::needs_linux;

    use crate::args::{Global, InjectorArgs, UpArgs};
    use crate::{Fail, Outcome};

    pub(crate) fn run(_args: InjectorArgs, _global: &Global) -> Outcome {
        Err(Fail::no(needs_linux("`probity injector`")))
    }

    /// The injector of `probity up`.
    pub(crate) struct OwnInjector {
        pub(crate) socket: PathBuf,
    }

    impl OwnInjector {
        /// Starts none. The probers announce why each allowed host fault is not available.
        pub(crate) fn start(_args: &UpArgs, _data_dir: &Path) -> Result<Option<OwnInjector>, Fail> {
            Ok(None)
        }
    }
}
