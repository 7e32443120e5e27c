//! Tests the commands with which the program describes itself.

use serde_json::{Value, json};

use crate::harness::run;

#[test]
fn version_names_commit_features_and_store_format() {
    let commit = option_env!("PROBITY_COMMIT");

    let line = run(&["version"]).out;
    let value: Value = serde_json::from_str(&run(&["version", "-o", "json"]).out).expect("JSON");

    let start = format!(
        "probity {} (commit {}, store format {}, ",
        env!("CARGO_PKG_VERSION"),
        commit.unwrap_or("unknown"),
        probity_coordinator::STORE_FORMAT
    );
    assert!(line.starts_with(&start), "{line}");
    assert_eq!(value["commit"], json!(commit));
    assert_eq!(value["storeFormat"], probity_coordinator::STORE_FORMAT);
    let features = value["features"].as_array().expect("a list");
    for (name, is_built) in [
        ("cel", cfg!(feature = "cel")),
        ("http3", cfg!(feature = "http3")),
        ("json-schema", cfg!(feature = "json-schema")),
        ("kubernetes", cfg!(feature = "kubernetes")),
        ("openssl", cfg!(feature = "openssl")),
    ] {
        assert_eq!(features.contains(&json!(name)), is_built, "{name} in {features:?}");
    }
}

#[test]
fn each_command_has_a_man_page() {
    let dir = tempfile::tempdir().expect("a directory");
    let pages = dir.path().join("man/man1");

    let output = run(&["man", &pages.display().to_string()]);

    assert_eq!(output.code, 0, "{output:?}");
    for command in probity::command_line().get_subcommands() {
        let page = pages.join(format!("probity-{}.1", command.get_name()));
        assert_eq!(page.exists(), !command.is_hide_set(), "{}", page.display());
    }
    let nested = std::fs::read_to_string(pages.join("probity-gameday-run.1")).expect("a page");
    assert!(nested.contains(r"\-\-detach"), "{nested}");
}

#[test]
fn man_names_the_directory_that_it_cannot_write() {
    let output = run(&["man", "/dev/null/man1"]);

    assert_eq!(output.code, 1);
    assert!(output.err.contains("cannot write man pages to /dev/null/man1"), "{output:?}");
}
