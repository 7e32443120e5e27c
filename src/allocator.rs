//! Sets up the memory allocator of a server. A user's `MIMALLOC_` variables take precedence.

use std::env;
use std::os::unix::process::CommandExt;

use crate::args::Command::{self, Blackbox, Coordinator, Prober, Up};

const PURGE_DELAY: &str = "MIMALLOC_PURGE_DELAY";

/// Call this before any thread starts: it may replace the process with a new start of itself.
pub(crate) fn configure(command: &Command) {
    let runs_probes = matches!(command, Up(_) | Prober(_) | Blackbox(_));
    if !runs_probes && !matches!(command, Coordinator(_)) {
        return;
    }
    avoid_huge_pages();
    if runs_probes && probity_prober::kinds::is_memory_scarce() {
        return_memory_at_once();
    }
    if let Err(error) = probity_allocator::keep_returning_memory() {
        crate::render::output::print_err!(
            "warning: cannot start the thread that returns memory: {error}"
        );
    }
}

/// With huge pages, the first byte that a thread touches costs 2 MB.
fn avoid_huge_pages() {
    if env::var_os("MIMALLOC_ALLOW_THP").is_none() {
        probity_os::avoid_huge_pages();
    }
}

/// mimalloc keeps freed memory for a second, in which a few large answers can fill a small cgroup.
/// It reads its variables before `main`, and has no safe function to change them.
fn return_memory_at_once() {
    let mut args = env::args_os();
    if env::var_os(PURGE_DELAY).is_none()
        && let (Ok(program), Some(name)) = (env::current_exe(), args.next())
    {
        let mut again = std::process::Command::new(program);
        let error = again.arg0(name).args(args).env(PURGE_DELAY, "0").exec();
        crate::render::output::print_err!(
            "warning: cannot start again with {PURGE_DELAY}=0: {error}"
        );
    }
}
