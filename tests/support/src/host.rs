//! Helpers for tests that need something from their host, such as root or a program.
//!
//! Rust's test harness cannot skip a test at run time, and it hides the output of a test that
//! passes. So a test that cannot do its work calls [`skip`], which shows the skip, or fails in CI.
//! Scripts call `tests/support/skip`, which behaves in the same way.

use std::io::Write;
use std::panic::Location;
use std::process::Command;

use nix::sched::{CloneFlags, unshare};

/// The first tier of `tests/run` must pass on any host. So a test of that tier fails if it asks for
/// something, even if this host has it.
#[track_caller]
fn forbid_in_basic_tier(need: &str) {
    assert!(
        !std::env::var("PROBITY_TIER").is_ok_and(|tier| tier == "basic"),
        "this test depends on its host ({need}): add it to tests/support/needs-host"
    );
}

/// Reports that the calling test, or a part of it, cannot run on this host.
///
/// If `CI` is set (but not to `false` or `0`), the test fails. Otherwise the report goes to the
/// terminal, and to the file named in `PROBITY_SKIPPED`, from which `tests/run` makes its list.
#[track_caller]
pub fn skip(reason: &str) {
    forbid_in_basic_tier(reason);
    let (thread, place) = (std::thread::current(), Location::caller().to_string());
    let test = thread.name().unwrap_or(&place);
    let is_ci = std::env::var("CI").is_ok_and(|ci| !["", "false", "0"].contains(&ci.as_str()));
    assert!(!is_ci, "{test} must not be skipped in CI: {reason}");

    let line = format!("SKIPPED {test}: {reason}\n");
    // The harness captures `eprintln!`, but not a direct write.
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
    if let Some(path) = std::env::var_os("PROBITY_SKIPPED").filter(|path| !path.is_empty()) {
        let list = std::fs::OpenOptions::new().create(true).append(true).open(path);
        list.and_then(|mut list| list.write_all(line.as_bytes())).expect("the list is writable");
    }
}

/// Calls [`skip`] and returns true if `program` is not installed.
#[track_caller]
#[must_use = "the test must return if the program is missing"]
pub fn skip_without(program: &str) -> bool {
    forbid_in_basic_tier(program);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let is_missing = !std::env::split_paths(&path).any(|folder| folder.join(program).is_file());
    if is_missing {
        skip(&format!("{program} is not installed"));
    }
    is_missing
}

/// Runs `test` in a new network namespace that has only a loopback interface. The threads and
/// processes that `test` starts are in that namespace too, so no packet can leave the host.
///
/// Calls [`skip`] instead if this process may not create a namespace.
pub fn in_own_network(test: impl FnOnce() + Send) {
    forbid_in_basic_tier("root");
    let enter_and_test = || {
        if let Err(error) = unshare(CloneFlags::CLONE_NEWNET) {
            return skip(&format!("a network namespace needs root: {error}"));
        }
        if skip_without("ip") {
            return;
        }
        let up = Command::new("ip").args(["link", "set", "lo", "up"]).status();
        assert!(up.expect("ip runs").success(), "the loopback interface did not come up");
        test();
    };
    // The namespace belongs to a thread, and the harness may use its thread for another test.
    let name = std::thread::current().name().unwrap_or("a test").to_owned();
    let ended = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(name).spawn_scoped(scope, enter_and_test);
        thread.expect("a thread starts").join()
    });
    if let Err(panic) = ended {
        std::panic::resume_unwind(panic);
    }
}
