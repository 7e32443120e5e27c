//! Tests that a skipped test cannot pass unnoticed, whether it is written in Rust or is a script.

use std::path::Path;
use std::process::{Command, Output};

use probity_test_support::skip_without;

/// If this variable is set, the test of Rust's skips plays a test that lacks a program.
const PLAY: &str = "PROBITY_PLAY_SKIP";
const REASON: &str = "no-such-program is not installed";

/// Runs `command`, which skips `test`, with several values of `CI`.
fn assert_skip_is_noticed(test: &str, mut command: Command) {
    for (ci, passes) in [("", true), ("false", true), ("true", false), ("1", false)] {
        let list = tempfile::NamedTempFile::new().expect("a file");

        let Output { status, stdout, stderr } =
            command.env("CI", ci).env("PROBITY_SKIPPED", list.path()).output().expect("it runs");

        let shown = String::from_utf8([stdout, stderr].concat()).expect("text");
        assert_eq!(status.success(), passes, "CI={ci}: {shown}");
        if passes {
            let line = format!("SKIPPED {test}: {REASON}\n");
            assert!(shown.contains(&line), "CI={ci}: {shown}");
            assert_eq!(std::fs::read_to_string(list.path()).expect("the list"), line);
        } else {
            let error = format!("{test} must not be skipped in CI: {REASON}");
            assert!(shown.contains(&error), "CI={ci}: {shown}");
        }
    }
}

#[test]
fn rust_test_shows_its_skip_or_fails_in_ci() {
    if std::env::var_os(PLAY).is_some() {
        return assert!(skip_without("no-such-program"));
    }
    let test = "skips::rust_test_shows_its_skip_or_fails_in_ci";
    let mut command = Command::new(std::env::current_exe().expect("this program"));
    command.args(["--exact", test]).env(PLAY, "1");
    assert_skip_is_noticed(test, command);
}

#[test]
fn script_shows_its_skip_or_fails_in_ci() {
    let mut command =
        Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/support/skip"));
    command.args(["a script", REASON]);
    assert_skip_is_noticed("a script", command);
}
