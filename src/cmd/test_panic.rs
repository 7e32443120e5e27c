//! Panics on demand, for `tests/panics.rs`. Only debug builds have this module: a release cannot be
//! made to panic.
//!
//! `PROBITY_TEST_PANIC` names a file. A test writes `thread`, `task` or `blocking` into this file,
//! to cause a panic in a thread, an async task or a blocking task.

use std::time::Duration;

use tokio::runtime::Handle;

/// If `PROBITY_TEST_PANIC` is set, starts a thread that watches the file with that name.
pub(super) fn wait() {
    let Some(file) = std::env::var_os("PROBITY_TEST_PANIC") else { return };
    let tokio = Handle::current();
    std::thread::spawn(move || {
        loop {
            match std::fs::read_to_string(&file).unwrap_or_default().as_str() {
                "thread" => panic!("wanted by a test"),
                "task" => drop(tokio.spawn(async { panic!("wanted by a test") })),
                "blocking" => drop(tokio.spawn_blocking(|| panic!("wanted by a test"))),
                _ => {}
            }
            std::thread::sleep(Duration::from_millis(50));
        }
    });
}
