//! Checks that no declared dependency is unused. A crate's sources must mention each dependency in
//! its `Cargo.toml`. Each dependency of the workspace must be declared by at least one crate.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use probity_style::root;

/// Dependencies that are needed although no source file mentions them. Each entry has the crate's
/// folder, the dependency and the reason. Remove an entry when a source file mentions the
/// dependency, or when the crate no longer declares it.
const NEEDED_ANYWAY: [(&str, &str, &str); 8] = [
    ("", "protobuf", SHARED),
    ("", "regex-automata", SHARED),
    ("", "email_address", TIERS),
    ("", "hashbrown", TIERS),
    ("", "hyper-rustls", TIERS),
    ("", "num-integer", TIERS),
    ("", "tower", TIERS),
    ("", "tower-http", TIERS),
];
const TIERS: &str = "it has the same features in all tiers of tests/run";
const SHARED: &str = "it gives build scripts and the program the same features";

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}

/// Collects the files below a folder whose names have this ending. Skips folders of other crates.
fn files(folder: &Path, ending: &str, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(folder).expect("a folder") {
        let path = entry.expect("an entry").path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let is_left_out = name.starts_with('.') || name == "target";
        if path.is_dir() && !is_left_out && !path.join("Cargo.toml").exists() {
            files(&path, ending, found);
        } else if path.is_file() && name.ends_with(ending) {
            found.push(path);
        }
    }
}

/// The folders of all crates, relative to the root.
fn crates() -> Vec<String> {
    let manifest = read(&root().join("Cargo.toml"));
    let members = manifest.split("members = [").nth(1).and_then(|rest| rest.split(']').next());
    let members = members.expect("the workspace has members").split(',');
    let members = members.map(|member| member.trim().trim_matches('"').to_owned());
    let others = ["tests/fuzz/libfuzzer".to_owned(), String::new()];
    members.filter(|member| !member.is_empty()).chain(others).collect()
}

/// Returns the dependencies in a manifest as (table, name), such as `("dev-dependencies",
/// "tempfile")`.
fn dependencies(manifest: &str) -> Vec<(String, String)> {
    let mut table = "";
    let mut found = Vec::new();
    for line in manifest.lines() {
        if let Some(name) = line.strip_prefix('[') {
            table = name.trim_end_matches(']');
        } else if table.ends_with("dependencies")
            && let Some((key, _)) = line.split_once('=')
            && !line.starts_with('#')
        {
            let name = key.trim().trim_end_matches(".workspace");
            found.push((table.to_owned(), name.to_owned()));
        }
    }
    found
}

/// All words in the code of these files. Comments do not count.
fn words(files: &[PathBuf]) -> BTreeSet<String> {
    let mut words = BTreeSet::new();
    for file in files {
        let text = read(file);
        let code = text.lines().filter(|line| !line.trim_start().starts_with("//"));
        let all = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
        words.extend(all.map(str::to_owned));
    }
    words
}

#[test]
fn every_declared_dependency_is_used() {
    let root = root();
    let mut problems = Vec::new();
    let mut declared = BTreeSet::new();
    let mut needed_anyway = BTreeSet::new();

    for folder in crates() {
        let (mut in_src, mut everywhere) = (Vec::new(), Vec::new());
        files(&root.join(&folder), ".rs", &mut everywhere);
        // This file names dependencies without using them.
        everywhere.retain(|path| !path.ends_with(file!()));
        let outside = |path: &PathBuf| path.starts_with(root.join(&folder).join("tests"));
        in_src.extend(everywhere.iter().filter(|path| !outside(path)).cloned());
        let (in_src, everywhere) = (words(&in_src), words(&everywhere));
        for (table, name) in dependencies(&read(&root.join(&folder).join("Cargo.toml"))) {
            if table == "workspace.dependencies" {
                continue;
            }
            declared.insert(name.clone());
            let words = if table == "dependencies" { &in_src } else { &everywhere };
            let is_used = words.contains(&name.replace('-', "_"));
            let entry = NEEDED_ANYWAY.iter().find(|(f, n, _)| *f == folder && *n == name);
            match entry {
                _ if is_used => {}
                Some(entry) => {
                    needed_anyway.insert(entry);
                }
                None => {
                    problems.push(format!("{folder}/Cargo.toml: [{table}] {name} is not used"));
                }
            }
        }
    }
    for (table, name) in dependencies(&read(&root.join("Cargo.toml"))) {
        if table == "workspace.dependencies" && !declared.contains(&name) {
            problems.push(format!("Cargo.toml: [{table}] no crate declares {name}"));
        }
    }
    for entry in NEEDED_ANYWAY.iter().filter(|entry| !needed_anyway.contains(entry)) {
        problems
            .push(format!("tests/style/tests/dependencies.rs: {entry:?} is not needed any more"));
    }

    assert!(problems.is_empty(), "{}", problems.join("\n"));
}

/// The crates that a build with these arguments compiles, each with its features.
fn built_crates(arguments: &[&str]) -> BTreeSet<String> {
    let mut tree = std::process::Command::new(env!("CARGO"));
    tree.args(["tree", "--locked", "--edges=no-dev", "--prefix=none", "--format={p} {f}"]);
    let output = tree.args(arguments).current_dir(root()).output().expect("cargo runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8_lossy(&output.stdout).replace(" (*)", "");
    text.lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
}

#[test]
fn default_members_add_nothing_to_the_program() {
    let mut added = &built_crates(&[]) - &built_crates(&["--package=probity"]);

    // These packages serve only tests.
    added.retain(|line| {
        !line.starts_with("probity-sim-seeds ") && !line.starts_with("probity-style ")
    });
    assert!(added.is_empty(), "`cargo run` and the packages would also get {added:#?}");
}
