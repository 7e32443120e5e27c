//! Makes any panic end the server's process with [`EXIT_CODE`], so that a supervisor restarts the
//! server.
//!
//! By default, a process survives a panic in a tokio task or a thread. The server then looks
//! healthy, but does only part of its work. So this module installs a panic hook that exits the
//! process. The hook runs before any code can catch the panic. The only exception is a panic inside
//! [`expected`].

use std::cell::Cell;
use std::io::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The exit code after a panic. It is EX_SOFTWARE from sysexits.h, which means an internal error.
pub const EXIT_CODE: i32 = 70;

/// How many seconds the process has to exit after a panic, before SIGALRM ends it. The exit can
/// hang: writing the message can block on a full pipe, and an exit handler can wait for a lock.
const EXIT_TIMEOUT_S: u32 = 5;

thread_local! {
    /// Whether this thread is inside [`expected`].
    static EXPECTED: Cell<bool> = const { Cell::new(false) };
}

/// From now on a panic in any thread writes its message and location to standard error, and ends
/// the process.
pub fn end_the_process() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if EXPECTED.get() {
            return;
        }
        nix::unistd::alarm::set(EXIT_TIMEOUT_S);
        crate::log::finish();
        // The log is not used: it can be the cause of the panic, and `RUST_LOG` can disable it.
        print(panic);
        // Use a single write, so that a panic in another thread cannot split the line.
        let line =
            format!("this is a bug in Probity; the process ends with exit code {EXIT_CODE}\n");
        let _ = std::io::stderr().write_all(line.as_bytes());
        std::process::exit(EXIT_CODE);
    }));
}

/// Runs `work`, and returns `None` if it panics. The process continues, and nothing is printed.
///
/// Use this only for third-party code that panics on bad input and cannot be replaced. One such
/// case is redb, which panics when it opens a damaged file.
#[allow(clippy::disallowed_methods, reason = "the hook knows of this one")]
pub fn expected<T>(work: impl FnOnce() -> T) -> Option<T> {
    let before = EXPECTED.replace(true);
    let done = catch_unwind(AssertUnwindSafe(work));
    EXPECTED.set(before);
    done.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_panic_returns_none() {
        assert_eq!(expected(|| 7), Some(7));
        assert_eq!(expected(|| if EXPECTED.get() { panic!("a damaged file") } else { 7 }), None);
        assert!(!EXPECTED.get(), "the next panic counts again");
    }
}
